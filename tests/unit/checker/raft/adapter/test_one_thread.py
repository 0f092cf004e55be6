"""A Raft whose only thread blocks in its calls is blamed for its own bugs, and for no others."""

import inspect
import json
from pathlib import Path

import pytest

from checker import RaftAdapter
from checker.raft.operations.scheduler import RunScheduler
from checker.runs.run import Run
from examples import small_raft
from tests.unit.checker.raft.adapter import one_thread_raft


@pytest.fixture(autouse=True)
def _with_program(tmp_path, monkeypatch):
    """Give the program its own copy of `Server`. The module of that class would bring the checker into each node."""
    monkeypatch.chdir(tmp_path)
    head = "from __future__ import annotations\nimport json\nfrom pathlib import Path\n"
    Path("small.py").write_text(f"{head}ELECTION_TICKS, HEARTBEAT_TICKS = 5, 2\n{inspect.getsource(small_raft.Server)}")
    Path("node.py").write_text(inspect.getsource(one_thread_raft).replace("examples.small_raft", "small"))


def adapt(program, *, is_ticked=False):
    return RaftAdapter(
        f"python node.py {program} {{name}} {{all:{{name}}}} {'tick' if is_ticked else 'timer'}",
        command=lambda s, number: s.node.propose(number),
        server=lambda s: small_raft.server(s.node),
        events={"tick": lambda s: s.node.tick()} if is_ticked else {},
        servers=3,
        edition="0.9",
        opt_out=["power_failures", "disk_faults", "crash_points"],
    )


@pytest.mark.parametrize("is_ticked", [False, True])
def test_the_suite_ends_the_lost_call_of_a_follower(result_of, is_ticked):
    result = result_of(adapt("Blocking", is_ticked=is_ticked), "replication/lost_acknowledgements")

    assert result.verdict == "pass", (result.reason, result.failure_texts())


def test_a_leader_takes_a_request_only_after_its_call_has_ended():
    raft = adapt("Blocking")
    run = Run.of(raft, network="tcp")
    scheduler = RunScheduler(run, raft.background_kinds)
    assert run.fire(0, "timeout") and scheduler.settle()
    scheduler = RunScheduler(run, raft.background_kinds, gone=[2])
    assert run.fire(2, "crash") and run.fire(0, "heartbeat") and scheduler.settle()

    taken = run.fire(0, "command"), scheduler.request(0, "command")
    log = run.states[0].view.log
    run.nodes.close()

    assert (taken, log.last_index) == ((False, True), 1)


@pytest.mark.parametrize(("program", "violated"), [("Blocking", []), ("Careless", ["leader_completeness"])])
def test_a_search_tells_the_twins_apart(call, program, violated):
    Path("twin.py").write_text(f"from {__name__} import adapt\nraft = adapt({program!r})\n")

    output = call("check", "--system", "twin.py:raft", "--workers", "1", "--runs", "20", "--json")[1]

    assert [found["property"] for found in json.loads(output)["violations"]] == violated
