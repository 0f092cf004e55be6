"""The servers in Rust run as live nodes."""

from __future__ import annotations

from importlib import import_module

import pytest

from checker import PipeSystem
from scenarios.runner.files import run_file
from tests.unit.adapter.test_portable_suite import fetch_or_skip
from tests.unit.pipes.walks import compare_runs

pytestmark = pytest.mark.slow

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


@pytest.mark.parametrize(("example", "place"), [("raft_rs", 0), ("raft_rs", -1), ("noraft", 0)])
def test_live_servers_answer_like_stepped_ones(example, place):
    fetch_or_skip(example, "cargo fetch")
    system = PipeSystem([import_module(f"examples.{example}.adapter").build()])
    system = system.with_settings({name: values[place] for name, values in system.settings.items()})

    seen = compare_runs(system, runs=16, events=400)

    assert seen.keys() >= {"timeout", "heartbeat", "command", "read", "compact", "restart", "remove", "message"}


def test_a_server_of_raft_rs_that_is_added_behind_the_snapshot_catches_up(tmp_path):
    fetch_or_skip("raft_rs", "cargo fetch")
    (tmp_path / "added.scenario").write_text(ADDED_AGAIN)

    (result,) = run_file(tmp_path / "added.scenario", system="examples.raft_rs.adapter:raft").instances

    assert result.verdict == "pass", result.failures
