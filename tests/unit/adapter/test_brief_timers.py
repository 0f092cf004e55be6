"""A heartbeat that waits for an RPC fires the leader's other timers only for one election timeout."""

from contextlib import closing

import pytest

from benchmarks.corpus.catalog import PROGRAMS
from checker import RaftAdapter
from checker.model.preemption import PREEMPTION
from checker.objects.steps.live import LiveNode
from checker.raft.adapter.timers import LEAST_TICKS
from checker.runs.run import Run

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(("opt_out", "timers"), [((), range(1, 4)), (["brief_timers"], [LEAST_TICKS])])
def test_a_leader_whose_rpcs_are_all_open_gives_its_heartbeat_up(opt_out, timers, monkeypatch):
    raft = RaftAdapter(
        f"python {PROGRAMS}/raft_grpc_threads/server.py {{index}} {{all:localhost:5005{{index}}}}",
        command=lambda s, number: s.raft.Put({"key": "x", "value": number}, None),
        server=lambda s: {
            "role": s.raft.state,
            "term": s.raft.current_term,
            "log": s.raft.entries,
            "commit": s.raft.commit_index,
        },
        edition="0.8",
        opt_out=opt_out,
    )
    run, events, take = Run.of(raft), [], LiveNode.take
    with closing(run.nodes), PREEMPTION.only_if(False):
        run.fire(0, "timeout")
        run.settle(100)
        assert [run.fire(0, "heartbeat"), run.fire(0, "heartbeat")] == [True, False]
        monkeypatch.setattr(LiveNode, "take", lambda *given: events.append(given[1]) or take(*given))

        run.fire(0, "heartbeat")

    assert len(events) in timers
