"""An adapter leaves out timers that would have no effect."""

import asyncio
from contextlib import closing

import pytest

from benchmarks.corpus.catalog import PROGRAMS
from checker import ObjectSystem, RaftAdapter
from checker.model.preemption import PREEMPTION
from checker.objects.steps.live import LiveNode
from checker.raft.simulation.adapted import AdapterGuide
from checker.runs.run import Run
from examples import small_raft


def test_a_leader_whose_rpcs_are_all_open_gives_its_heartbeat_up(monkeypatch):
    raft = RaftAdapter(
        f"python {PROGRAMS}/raft_grpc_threads/server.py {{index}} {{all:localhost:5005{{index}}}}",
        command=lambda s, number: s.raft.Put({"key": "x", "value": number}, None),
        server=lambda s: {
            "role": s.raft.state,
            "term": s.raft.current_term,
            "log": s.raft.entries,
            "commit": s.raft.commit_index,
        },
    )
    run, events, take = Run.of(raft), [], LiveNode.take
    with closing(run.nodes), PREEMPTION.only_if(False):
        run.fire(0, "timeout")
        run.settle(100)
        assert [run.fire(0, "heartbeat"), run.fire(0, "heartbeat")] == [True, False]
        monkeypatch.setattr(LiveNode, "take", lambda *given: events.append(given[1]) or take(*given))

        run.fire(0, "heartbeat")

    assert len(events) in range(1, 4)


class AppliesLater(small_raft.Server):
    """A timer of its own applies the committed entries."""

    applied, alarm = 0, None

    async def start(self):
        self.set_alarm()
        return self

    def set_alarm(self):
        if self.alarm:
            self.alarm.cancel()
        self.alarm = asyncio.get_running_loop().call_later(0.2 if self.role == "leader" else 1, self.ring)

    def ring(self):
        self.ticks = small_raft.ELECTION_TICKS
        self.tick()
        self.set_alarm()

    def receive(self, sender, message):
        super().receive(sender, message)
        self.set_alarm()
        if self.applied < self.commit:
            asyncio.get_running_loop().call_later(0.01, self.apply)

    def apply(self):
        self.applied = self.commit


@pytest.mark.parametrize("method", ["forward_kind", "cautious_kind"])
def test_a_forward_run_tries_a_background_timer_only_if_one_with_work_is_pending(method, monkeypatch):
    def cluster(names):
        make, events = (
            lambda name, node: AppliesLater(name, names, node.send).start(),
            {"command": AppliesLater.propose},
        )
        return ObjectSystem(names, make, AppliesLater.receive, events=events)

    raft = RaftAdapter(cluster, server=lambda s: small_raft.server(s) | {"applied": s.applied})
    run, events, take = Run.of(raft), [], LiveNode.take
    run.replace_kind = getattr(AdapterGuide(raft), method)
    with closing(run.nodes):
        for kind in "timeout", "command":
            run.fire(0, kind)
            run.settle(100)
        monkeypatch.setattr(LiveNode, "take", lambda *given: events.append(given[1]) or take(*given))

        assert [run.fire(1, "timer"), run.fire(0, "timer")] == [False, True]

    assert len(events) == 1
