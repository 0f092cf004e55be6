"""hashicorp/raft runs with its goroutines, the same way each time, and the suite finds its bugs."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from checker import PipeSystem
from checker.errors import UsageError
from checker.model.system import Local
from examples.hashicorp_raft import adapter
from tests.unit.adapter.test_portable_suite import failures_of, fetch_or_skip, run  # noqa: F401  # a fixture
from tests.unit.pipes.walks import compare_runs

pytestmark = pytest.mark.slow

FOLDER = Path(adapter.__file__).parent


@pytest.fixture(scope="module", autouse=True)
def _toolchain():
    fetch_or_skip("hashicorp_raft", "go mod download")
    version = subprocess.check_output(["go", "env", "GOVERSION"], cwd=FOLDER, text=True)
    if not version.startswith("go1.26"):
        pytest.skip(f"the overlay does not know {version}")


@pytest.mark.parametrize("place", [0, -1])
def test_live_servers_answer_like_those_that_repeat_their_histories(place):
    system = PipeSystem([adapter.build(), "-prevote"])
    system = system.with_settings({name: values[place] for name, values in system.settings.items()})

    seen = compare_runs(system, runs=48, events=200)  # more nodes than can rest, so that stepped ones are made again

    assert seen.keys() >= {"timeout", "heartbeat", "command", "read", "restart", "remove", "message"}


def test_the_seed_selects_the_order_of_a_step_in_every_process():
    def orders():
        system = PipeSystem([adapter.build()], nodes=["s1", "s2", "s3"])
        for seed in range(8):
            yield compare_runs(system.with_settings({"seed": seed}), runs=1, events=150)

    first, second = list(orders()), list(orders())

    assert first == second
    assert any(seen != first[0] for seen in first)


def test_a_dropped_node_leaves_no_goroutine_behind():
    system = PipeSystem([adapter.build()])
    nodes, process = system.live(), str(system._connection.program()._process.pid)

    def resident_kib(runs):
        for _ in range(runs):
            nodes.begin(0)
            for kind in "timeout", "restart", "timeout":
                nodes.take([(0, "s1", Local(kind), "")])
        return int(subprocess.check_output(["ps", "-o", "rss=", "-p", process]))

    assert resident_kib(1_000) + 30_000 > resident_kib(2_000)


def test_a_build_without_the_overlay_says_what_is_missing(tmp_path):
    subprocess.run(["go", "build", "-buildvcs=false", "-o", tmp_path / "plain", "."], cwd=FOLDER, check=True)

    with pytest.raises(UsageError, match="build this program with: go build -overlay"):
        PipeSystem([tmp_path / "plain"])


def test_the_suite_fails_only_for_the_bugs_that_go_test_shows(run):  # noqa: F811  # the fixture
    results = run(adapter.raft)

    assert sorted(failures_of(results)) == [
        "membership/leader_restarts_while_it_leaves",
        "membership/open_change_stays_out_of_a_snapshot",
        "reads/round_of_one_read_confirms_no_later_one",
        "reads/slow_heartbeat_confirms_no_read",
        "snapshots/deposed_leader_has_compacted",
        "snapshots/entries_behind_a_conflicting_snapshot",
        "snapshots/follower_compacts_unacknowledged_entries",
        "snapshots/late_snapshot",
        "snapshots/snapshot_replaces_a_conflict",
    ]
    assert sum(result.verdict == "pass" for result in results.values()) >= 160
    subprocess.run(["go", "test", "."], cwd=FOLDER, check=True)
