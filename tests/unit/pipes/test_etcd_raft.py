"""Servers in Go that use etcd's Raft library are explored through a pipe."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from checker import Bounds, PipeSystem, check
from examples.etcd_raft import cluster
from examples.etcd_raft.adapter import build
from tests.unit.pipes.walks import compare_runs

pytestmark = pytest.mark.slow  # Go compiles its standard library the first time


@pytest.fixture(scope="module", autouse=True)
def _modules() -> None:
    """Skip the tests if Go or the library is missing. A server that cannot be compiled is an error."""
    if shutil.which("go") is None:
        pytest.skip("go is not installed")
    folder = Path(cluster.__file__).parent
    download = subprocess.run(["go", "mod", "download"], cwd=folder, capture_output=True, text=True, check=False)
    if download.returncode:
        pytest.skip(f"the modules of go.mod cannot be had: {download.stderr.strip()}")


def test_a_server_that_stores_entries_before_it_sends_is_safe() -> None:
    properties = [cluster.same_log, cluster.election_safety]

    report = check(cluster.etcd_raft(), properties=properties, bounds=Bounds({"timeouts": 2, "restarts": 1}))

    assert report.verdict == "pass", report.violations[0].reason


def test_a_server_that_sends_while_it_stores_entries_loses_a_committed_one() -> None:
    report = check(
        cluster.sending_early(), properties=[cluster.same_log], bounds=Bounds({"timeouts": 2, "restarts": 1})
    )

    (violation,) = report.violations
    assert violation.reason == "at index 1, s1 applied t1 and s2 applied t2"
    assert len(violation.schedule) == 11


@pytest.mark.parametrize("flags", [[], ["-prevote"], ["-send-early"]])
def test_live_servers_answer_like_stepped_ones(flags: list[str]) -> None:
    system = PipeSystem([build(), *flags])

    seen = compare_runs(system, runs=16, events=400)

    assert seen.keys() >= {"timeout", "heartbeat", "command", "read", "compact", "restart", "remove", "message"}
