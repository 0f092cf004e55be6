"""The servers on the crate `noraft` run as live nodes."""

from checker import PipeSystem, build_program
from scenarios.runner import run_file
from tests.tidy.repository import ROOT
from tests.unit.checker.pipes.walks import compare_runs


def test_live_servers_answer_like_stepped_ones():
    seen = compare_runs(PipeSystem([build_program(ROOT / "examples" / "noraft")]), runs=16, events=400)

    assert seen.keys() >= {"timeout", "heartbeat", "command", "read", "compact", "restart", "remove", "message"}


def test_a_response_to_a_heartbeat_beyond_the_log_acknowledges_that_log(tmp_path):
    path = tmp_path / "gap.scenario"
    path.write_text("""scenario: s2 reports its last entry, and s1 commits it
system: raft

elect s1
exchange
isolate s3
client c1 write to s1 as x
deliver AppendEntries s1 -> s2
drop AppendEntriesResponse s2 -> s1
client c2 write to s1 as y
drop AppendEntries s1 -> s2
heartbeat s1
deliver AppendEntries s1 -> s2
deliver AppendEntriesResponse s2 -> s1
expect s1 has applied x
""")

    (result,) = run_file(path, system=f"{ROOT}/examples/noraft/adapter.py:raft").instances

    assert (result.verdict, result.failure_texts()) == ("pass", [])


def test_no_leader_is_demanded_without_a_majority_of_the_unseen_new_voters(tmp_path):
    path = tmp_path / "joint.scenario"
    path.write_text("""scenario: the adapter shows the old voters, but the new ones need s1
system: raft

elect s1
exchange
reconfigure remove s2 to s1
deliver AppendEntries s1 -> s3
recovers without s1 keeping faults losing messages
""")

    (result,) = run_file(path, system=f"{ROOT}/examples/noraft/adapter.py:raft").instances

    assert (result.verdict, result.failure_texts()) == ("unknown", [])
