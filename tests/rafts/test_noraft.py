"""The servers on the crate `noraft` run as live nodes."""

from checker import PipeSystem, build_program
from tests.tidy.repository import ROOT
from tests.unit.pipes.walks import compare_runs


def test_live_servers_answer_like_stepped_ones():
    seen = compare_runs(PipeSystem([build_program(ROOT / "examples" / "noraft")]), runs=16, events=400)

    assert seen.keys() >= {"timeout", "heartbeat", "command", "read", "compact", "restart", "remove", "message"}
