"""The engine "ray": the same search by actors of a Ray cluster, here one of this machine's own."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bank_app.app import BankingApp
from benchmarks.planted_bugs import open_arguments
from checker import Unbounded
from checker.engine.distributed import ray_pool
from checker.engine.distributed.ray_pool import LostWorkers, RayCluster, RayPool
from checker.errors import UsageError
from checker.explore import Distributed, Full, Limits, Report, check
from checker.model.system import Bounds
from checker.raft.builtin.system import RaftSystem
from checker.raft.mutants import find_mutant
from examples import small_raft
from examples.raft_core import raft_core
from raftframe import StandardStateMap
from raftframe.comms.udp import loopback_addresses
from scenarios.cli import main

from .raft_spaces import OPTIONS, TWO_TIMEOUTS
from .shares import check_in_shares, everything

PROCESSORS = 3


@pytest.fixture(scope="module")
def cluster() -> Iterator[RayCluster]:
    """One cluster for the tests of this module, with room for little."""
    cluster = RayCluster(None, PROCESSORS, store_bytes=100 << 20)
    yield cluster
    cluster.close()


def on_ray(workers: int, **options: Any) -> Report:
    """raft_core with three servers, explored on the cluster."""
    return check(raft_core(3), strategy=Distributed(workers), **options)


@pytest.mark.parametrize("workers", [1, 2, 3])
@pytest.mark.usefixtures("cluster")
def test_counts(workers: int) -> None:
    """States, transitions and depth are exact for any number of workers, and each holds its share."""
    report = on_ray(workers, **TWO_TIMEOUTS)

    assert (report.states, report.transitions, report.depth) == (33_052, 141_639, 18)
    assert (report.verdict, report.complete) == ("pass", True)
    assert sum(holding.states for holding in report.worker_stats) == report.states
    assert len({holding.process for holding in report.worker_stats} | {os.getpid()}) == workers + 1


@pytest.mark.parametrize("name", ["a violation", "fifo"])
@pytest.mark.usefixtures("cluster")
def test_it_is_the_search_in_shares(name: str) -> None:
    """All that is reported is what owners in one process find, whom `test_shares.py` compares with the local engine."""
    assert everything(on_ray(2, **OPTIONS[name])) == everything(
        check_in_shares(raft_core(3), workers=1, **OPTIONS[name])
    )


@pytest.mark.usefixtures("cluster")
def test_a_limit_is_told() -> None:
    """A limit that is hit makes the verdict unknown, and is named."""
    report = on_ray(2, **TWO_TIMEOUTS, limits=Limits(states=20_000))

    assert (report.verdict, report.complete, report.limits_hit) == ("unknown", False, ("max_states",))
    assert report.states == 20_000


@pytest.mark.usefixtures("cluster")
def test_whoever_asks_for_the_end_is_told_what_was_found() -> None:
    """As Ctrl-C does."""
    asked: list[int] = []

    report = on_ray(2, **TWO_TIMEOUTS, stop=lambda: bool(asked.append(1)) or len(asked) > 40)

    assert (report.verdict, report.limits_hit) == ("unknown", ("interrupted",))
    assert report.states > 1


@pytest.mark.usefixtures("cluster")
def test_a_worker_that_dies_is_missed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The search ends with a sentence that says who died, what is lost with it, and what to do."""
    crews: list[RayPool] = []
    begin = RayPool.begin

    def begin_watched(self: RayPool, *how: Any) -> None:
        begin(self, *how)
        crews.append(self)

    def kill_one() -> bool:
        os.kill(crews[0].where[1][1], signal.SIGKILL)
        return False

    monkeypatch.setattr(RayPool, "begin", begin_watched)

    with pytest.raises(
        LostWorkers, match=r"worker 2 \(process \d+ on .*\) of 2 is lost, .* 1 in 2 of the .* start again"
    ):
        on_ray(2, **TWO_TIMEOUTS, stop=kill_one)


def test_a_worker_that_never_answers_ends_the_search(cluster: RayCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ray_pool, "LONGEST_ANSWER_S", 0.1)

    class Stalled:
        def __init__(self, *_: object) -> None:
            pass

        def where(self) -> None:
            signal.pause()

    monkeypatch.setattr(ray_pool, "Owner", Stalled)

    with pytest.raises(LostWorkers, match=r"has not answered for 0\.1 s, which is the limit"):
        on_ray(1, **TWO_TIMEOUTS)


@pytest.mark.usefixtures("cluster")
def test_more_workers_than_processors_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """Else the search would wait for ever."""
    monkeypatch.setattr(ray_pool, "FREE_WITHIN_S", 0.1)

    with pytest.raises(UsageError, match="3 of its processors free: use at most that many workers"):
        on_ray(PROCESSORS + 1, **TWO_TIMEOUTS)


def test_a_local_cluster_has_no_api_server_that_would_query_cloud_metadata(cluster):
    processes = cluster.ray._private.worker._global_node.all_processes

    assert "raylet" in processes and "dashboard" not in processes


def test_where_nobody_listens_there_is_a_sentence(monkeypatch: pytest.MonkeyPatch) -> None:
    """At once, and Ray is not asked: it would go on knocking for minutes."""
    monkeypatch.setitem(sys.modules, "ray", SimpleNamespace(is_initialized=lambda: False))
    address = "{}:{}".format(*loopback_addresses(["nobody"])["nobody"])

    with pytest.raises(UsageError, match=f"there is no Ray cluster at '{address}' to join: .* refused"):
        check(raft_core(3), strategy=Distributed(1, address), bounds=Bounds({"timeouts": 1}))


def test_without_ray_there_is_a_sentence(monkeypatch: pytest.MonkeyPatch) -> None:
    """It says what to install."""
    monkeypatch.setitem(sys.modules, "ray", None)

    with pytest.raises(UsageError, match=r"needs Ray, which is not installed: pip install 'raftframe\[ray\]'"):
        on_ray(2, **TWO_TIMEOUTS)


@pytest.mark.usefixtures("cluster")
def test_raft_by_the_command(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """`raftframe check --engine ray` explores the protocol, of which no worker runs a line, and says what each held."""
    words = "raftframe check --bound timeouts=1 --engine ray --workers 2"
    monkeypatch.setattr("sys.argv", words.split())
    local = check(RaftSystem(StandardStateMap(BankingApp())), bounds=Bounds({"timeouts": 1}), strategy=Full())

    with pytest.raises(SystemExit) as ended:
        main()

    out = capsys.readouterr().out
    assert ended.value.code == 0
    assert f"{local.states:,} states, {local.transitions:,} transitions, depth {local.depth}" in out
    assert "2 workers on 1 machine" in out


@pytest.mark.usefixtures("cluster")
def test_workers_share_the_sampled_runs_of_an_adapted_raft() -> None:
    raft = small_raft.raft

    report = check(raft, properties=raft.properties, strategy=Unbounded(runs=40, workers=2, ray=True))

    assert (report.verdict, report.sampling.workers) == ("pass", 2)
    assert report.sampling.runs >= 40


@pytest.mark.usefixtures("cluster")
def test_the_seed_of_a_worker_repeats_its_finding_without_ray() -> None:
    arguments = open_arguments(find_mutant("commits_unverified_entries"), is_planted=True)

    found = check(**arguments, strategy=Unbounded(runs=3_000, workers=2, ray=True))
    again = check(**arguments, strategy=Unbounded(runs=3_000, workers=1, seed=found.sampling.seed))

    assert (found.verdict, again.verdict) == ("fail", "fail")
    assert again.violations[0].property == found.violations[0].property


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lists sockets in /proc")
@pytest.mark.usefixtures("cluster")
def test_a_local_cluster_listens_on_loopback_only() -> None:
    on_ray(2, **TWO_TIMEOUTS)
    family, sockets = [str(os.getpid())], set()
    for process in family:
        with suppress(OSError):  # it has ended
            family += [
                one for file in Path(f"/proc/{process}/task").glob("*/children") for one in file.read_text().split()
            ]
            sockets |= {str(link.readlink()) for link in Path(f"/proc/{process}/fd").iterdir() if link.exists()}

    rows = [row.split() for table in Path("/proc/net").glob("tcp*") for row in table.read_text().splitlines()[1:]]
    hosts = {row[1].partition(":")[0] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets}

    assert hosts
    assert hosts <= {"0100007F", "0000000000000000FFFF00000100007F", "00000000000000000000000001000000"}


def test_a_ray_without_tokens_starts_no_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("RAY_ADDRESS", raising=False)
    monkeypatch.setattr(ray_pool, "load_ray", lambda: SimpleNamespace(__version__="2.51.1", is_initialized=bool))

    with pytest.raises(UsageError, match=r"Ray 2\.51\.1 has no tokens"):
        RayCluster(None, 1)
