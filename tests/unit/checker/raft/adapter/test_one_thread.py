"""A Raft whose only thread blocks in its calls is blamed for its own bugs, and for no others."""

import inspect
import json
from pathlib import Path

import pytest

from checker import RaftAdapter
from checker.objects.memory.snapshots import Snapshotter
from checker.objects.runtimes.threads.scheduler import Scheduler
from checker.objects.steps.driver import NodeDriver
from checker.raft.operations.scheduler import RunScheduler
from checker.runs.run import Run
from examples import small_raft
from tests.unit.checker.raft.adapter import one_thread_raft

SLEEPS_AFTER_EACH_DATAGRAM = """import time
def post(peer, message):
    udp.sendto(json.dumps([node.name, message]).encode(), (peer, PORT))
    time.sleep(0.001)
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", PORT))
node = Blocking(sys.argv[2], sys.argv[3].split(","), post)
while True:
    node.receive(*json.loads(udp.recv(65000)))
"""


@pytest.fixture(autouse=True)
def _with_program(tmp_path, monkeypatch):
    """Give the program its own copy of `Server`. The module of that class would bring the checker into each node."""
    monkeypatch.chdir(tmp_path)
    head = "from __future__ import annotations\nimport json, os\nfrom pathlib import Path\n"
    Path("small.py").write_text(f"{head}ELECTION_TICKS, HEARTBEAT_TICKS = 5, 2\n{inspect.getsource(small_raft.Server)}")
    Path("node.py").write_text(inspect.getsource(one_thread_raft).replace("examples.small_raft", "small"))


def adapt(program, *, is_ticked=False, servers=3):
    return RaftAdapter(
        f"python node.py {program} {{name}} {{all:{{name}}}} {'tick' if is_ticked else 'timer'}",
        command=lambda s, number: s.node.propose(number),
        server=lambda s: small_raft.server(s.node),
        events={"tick": lambda s: s.node.tick()} if is_ticked else {},
        servers=servers,
        without=["split_votes"],
    )


@pytest.mark.parametrize("is_ticked", [False, True])
def test_the_suite_ends_the_lost_call_of_a_follower(result_of, is_ticked):
    result = result_of(adapt("Blocking", is_ticked=is_ticked), "replication/lost_acknowledgements")

    assert result.verdict == "pass", "\n".join([result.reason, *result.failure_texts()])


def test_a_lost_connection_that_waits_for_the_thread_brings_no_driver_into_the_state(result_of, monkeypatch):
    kinds, take = set(), Snapshotter.take
    monkeypatch.setattr(Snapshotter, "take", lambda one, *given: (take(one, *given), kinds.update(one.kinds))[0])

    result_of(adapt("Blocking", is_ticked=True), "replication/lost_acknowledgements")

    assert Scheduler in kinds
    assert NodeDriver not in kinds


@pytest.mark.parametrize(
    ("name", "is_ticked", "verdict"),
    [
        ("elections/candidate_stands_again", False, "pass"),
        ("elections/forgetting_the_leader_keeps_the_vote", False, "skip"),
        ("elections/forgetting_the_leader_keeps_the_vote", True, "skip"),
        ("elections/conceding_with_a_gap_keeps_the_vote", True, "pass"),
        ("commit/different_majorities", True, "pass"),
        ("persistence/restarted_voter_refuses_a_rival", True, "skip"),
    ],
)
def test_the_suite_allows_for_a_server_that_calls_its_peers_in_turn(result_of, name, is_ticked, verdict):
    result = result_of(adapt("Blocking", is_ticked=is_ticked, servers=None), name)

    assert result.verdict == verdict, (result.reason, result.failure_texts())


def test_a_ticked_server_gives_up_a_client_that_connects_and_sends_nothing(call):
    Path("twin.py").write_text(f"from {__name__} import adapt\nraft = adapt('Blocking', is_ticked=True, servers=4)\n")
    head = "scenario: s4 is cut off after its connect\nformat: 3\nsystem: twin.py:raft\nservers: 4\n"
    Path("cut.scenario").write_text(f"{head}\ntimeout s4\nrecovers keeping faults losing messages seed 2139544248\n")

    code, output, _ = call("run", "cut.scenario")

    assert code == 0, output


def test_a_ticked_server_wakes_from_a_sleep_in_its_work(result_of):
    head, _ = Path("node.py").read_text().split("def post")
    Path("node.py").write_text(head + SLEEPS_AFTER_EACH_DATAGRAM)

    result = result_of(adapt("Blocking", is_ticked=True), "replication/lost_acknowledgements")

    assert result.verdict == "pass", "\n".join([result.reason, *result.failure_texts()])


def test_a_leader_takes_a_request_only_after_its_call_has_ended():
    raft = adapt("Blocking")
    run = Run.of(raft, network="tcp")
    scheduler = RunScheduler(run, raft.probes.background_kinds)
    assert run.fire(0, "timeout") and scheduler.settle()
    scheduler = RunScheduler(run, raft.probes.background_kinds, gone=[2])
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
