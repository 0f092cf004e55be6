"""The servers on TiKV's `raft` crate run as live nodes."""

import pytest

from checker import PipeSystem, build_program
from scenarios.runner.files import run_file
from tests.tidy.repository import ROOT
from tests.unit.checker.pipes.walks import compare_runs

ADDED_AGAIN = """scenario: a server that the leader's snapshot does not list catches up
system: raft
servers: 3
requires: snapshots, membership

elect s1
exchange
reconfigure remove s3 to s1
exchange
client c1 write to s1 as x => ok
compact s1
reconfigure add s3 to s1
eventually s3 has applied x
"""


@pytest.mark.parametrize(("place", "slow_disk"), [(0, False), (-1, False), (0, True)])
def test_live_servers_answer_like_stepped_ones(place, slow_disk):
    system = PipeSystem([build_program(ROOT / "examples" / "raft_rs")])
    settings = {name: values[place] for name, values in system.settings.items()}

    seen = compare_runs(system.with_settings(settings | {"slow_disk": slow_disk, "outsiders": 0}), runs=16, events=400)

    assert seen.keys() >= {"timeout", "heartbeat", "command", "read", "restart", "remove", "message"}
    assert seen["finish_write" if slow_disk else "compact"] > 0


def test_a_server_that_is_added_behind_the_snapshot_catches_up(tmp_path):
    (tmp_path / "added.scenario").write_text(ADDED_AGAIN)

    (result,) = run_file(tmp_path / "added.scenario", system="examples.raft_rs.adapter:raft").instances

    assert result.verdict == "pass", result.failures
