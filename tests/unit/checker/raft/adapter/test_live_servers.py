"""The live servers of an adapted Raft ask their program no more often than they must."""

import sys

import pytest

from checker import PipeSystem, RaftAdapter, UsageError, check
from checker.model.system import EVENT_IGNORED, Local
from checker.raft.adapter.timers import TIMEOUTS_OF_SILENCE

# Only s1 stands at its first timeout. s2 stands at its ninth, which it counts in `details`. s3 never does.
PROGRAM = """
import json, sys
nodes, events = {}, [{"name": "timeout"}, {"name": "heartbeat"}, {"name": "command", "numbered": True}]
def answer(request):
    if request.get("drop"):
        return {}
    event = request["event"]
    node = nodes.setdefault(request["id"], {"left": {"s1": 1, "s2": 9}.get(event.get("node"), -1)})
    if event["name"] == "timeout":
        node["left"] -= node["left"] > 0
        with open(sys.argv[1], "a") as timeouts:
            timeouts.write("x" * (node["left"] < 0))
    role = "follower" if node["left"] else "candidate"
    return {"state": {"role": role, "term": int(not node["left"]), "commit": 0, "log": []}, "details": node}
print(json.dumps({"version": 2, "nodes": ["s1"], "events": events, "partial": sys.argv[2] == "True"}), flush=True)
for line in sys.stdin:
    print(json.dumps([answer(request) for request in json.loads(line)]), flush=True)
"""


@pytest.fixture
def timeouts(tmp_path):
    return tmp_path / "timeouts"


def live_servers(timeouts, is_partial):
    command = [sys.executable, "-c", PROGRAM, timeouts, str(is_partial)]
    servers = RaftAdapter(lambda names: PipeSystem(command, nodes=names), events={"restart": None}, trial=False).live()
    servers.begin(0)
    timeouts.write_text("")
    return servers


def test_a_server_that_never_stands_gets_only_a_few_timeouts_in_each_step(timeouts):
    servers = live_servers(timeouts, is_partial=True)

    answers = servers.take([(0, "s3", Local("timeout"), "")] * 3)

    assert [EVENT_IGNORED in step.marks for step in answers] == [True] * 3
    assert len(timeouts.read_text()) == 3 * TIMEOUTS_OF_SILENCE


def test_a_server_whose_details_stay_the_same_gets_no_further_timeout(timeouts):
    (step,) = live_servers(timeouts, is_partial=False).take([(0, "s3", Local("timeout"), "")])

    assert EVENT_IGNORED in step.marks
    assert len(timeouts.read_text()) == 3


def test_a_server_that_counts_its_timeouts_in_details_stands(timeouts):
    (step,) = live_servers(timeouts, is_partial=False).take([(0, "s2", Local("timeout"), "")])

    assert step.state.role == "candidate"


@pytest.mark.parametrize("readers", [{}, {"ticks_left": len, "has_timer_work": bool}], ids=["printed", "given"])
def test_a_server_that_fails_to_start_is_named_in_a_usage_error(readers):
    """A search leaves out a size of the cluster only after such an error."""
    program = PROGRAM.replace('event = request["event"]', 'return {"error": "no folder"}')
    command = [sys.executable, "-c", program, "unused", "False"]
    raft = RaftAdapter(lambda names: PipeSystem(command, nodes=names), events={"restart": None}, **readers)

    with pytest.raises(UsageError, match=r"initial\('s1'\) raised ProgramError: no folder"):
        check(raft)
