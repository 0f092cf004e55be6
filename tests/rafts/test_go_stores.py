"""A search finds the seeded bugs of Go stores on real files. Their fixed twins, bbolt and etcd's WAL pass."""

from __future__ import annotations

from pathlib import Path

import pytest

from checker import PipeSystem, Unbounded, UsageError, build_program, check
from scenarios import check_scenario, gotest
from tests.rafts.tools import PROBE, last

STORES = Path(__file__).with_name("stores")


@pytest.fixture(autouse=True)
def _in_the_package(monkeypatch):
    monkeypatch.chdir(STORES)


def identifier(test):
    return test.replace("/", "__").replace("-", "_X2D")


def search(test, runs):
    return check(getattr(gotest, identifier(test)), strategy=Unbounded(seed=0, runs=runs, workers=1))


def play(test, body):
    header = f"scenario: a test\nformat: 3\nsystem: scenarios.gotest:{identifier(test)}\n"
    check_scenario(header + body, beside=__file__)


@pytest.mark.parametrize(
    "store",
    [
        "table-rename_before_sync",
        "table-no_folder_sync",
        "table-rewrite_in_place",
        "journal-no_sync",
        "journal-truncate_before_checkpoint",
        "journal-partial_record",
        "bolt-no_sync",
        "wal-no_sync",
    ],
)
def test_a_search_finds_a_seeded_bug(store):
    report = search(f"TestStore/{store}", 20_000)  # it ends at the first violation

    assert report.verdict == "fail" and "linearizable violated" in str(report)


def test_a_search_finds_a_torn_log_that_is_not_repaired():
    assert "panic: unexpected EOF" in " ".join(str(search("TestStore/wal-no_repair", 20_000)).split())


def test_a_sweep_finds_a_sync_that_is_retried():
    body = """
sweep fail db
  client c1 put x 1 to db
  settle
restart db
client c2 get x to db
settle
"""
    play("TestStore/journal", body)
    with pytest.raises(AssertionError, match=r"(?s)FAILED invariant linearizable.*write 2 of db fails"):
        play("TestStore/journal-retried_sync", body)


@pytest.mark.parametrize("store", ["table", "journal", "bolt", "wal", "short_wal"])
def test_a_search_passes_a_correct_store(store):
    assert search(f"TestStore/{store}", 200).verdict == "pass"


@pytest.mark.parametrize("fault", ["power_failure", "fail"])
@pytest.mark.parametrize("store", ["table", "journal", "bolt", "wal", "short_wal"])
def test_a_correct_store_survives_a_fault_at_each_write(store, fault):
    body = f"""
client c1 put x 1 to db => ok
sweep {fault} db
  repeat 3
    client c2 put y 2 to db
    settle
restart db
client c3 put y 3 to db => ok
restart db
client c1 get x to db => ok 1
client c1 get y to db => ok 3
"""
    play(f"TestStore/{store}", body)


@pytest.mark.parametrize(
    ("test", "violated"),
    [
        ("TestWALNoRepair", "linearizable"),
        ("TestWALIgnoredSync", "linearizable"),
        ("TestSnapNoDirSync", "linearizable"),
        ("TestSnapRenameFirst", "no_handler_error"),
        ("TestSegEarlyDelete", "no_handler_error"),
        ("TestSegUnsynced", "linearizable"),
    ],
)
def test_a_search_finds_the_bug_of_a_store_that_goes_on_after_errors(test, violated, monkeypatch):
    monkeypatch.chdir("recovering")

    assert f"{violated} violated" in str(search(test, 20_000))


@pytest.mark.parametrize("test", ["TestWAL", "TestSnap", "TestSeg"])
def test_a_search_passes_a_correct_store_that_goes_on_after_errors(test, monkeypatch):
    monkeypatch.chdir("recovering")

    assert search(test, 200).verdict == "pass"


def test_a_service_on_hashicorp_raft_passes_with_its_own_stores():
    assert search("TestRaft/bolt", 50).verdict == "pass"


SNAPSHOT_AND_RESTARTS = """
timeout s1
settle
isolate s3
client c1 put x 1 to s1 => ok
compact s1
settle
heal
repeat 4
  heartbeat s1
  settle
client c1 put y 2 to s1 => ok
settle
restart all
expect s1.snapshot[0] == 3 and s3.snapshot[0] == 3
expect s3.log.length == 1 and s3.term == 2
timeout s3
settle
client c1 get x to s3 => ok 1
client c1 get y to s3 => ok 2
"""


def test_the_own_stores_have_the_log_and_the_snapshots_after_a_restart():
    play("TestRaft/bolt", SNAPSHOT_AND_RESTARTS)


def test_an_own_log_store_without_syncs_fails():
    with pytest.raises(AssertionError, match=r"FAILED.*s3.log.length == 1"):
        play("TestRaft/bolt-no_sync", SNAPSHOT_AND_RESTARTS)


def test_a_file_of_c_code_is_refused(monkeypatch):
    monkeypatch.setenv("CGO_ENABLED", "1")
    monkeypatch.setenv("CC", "gcc")
    system = PipeSystem([build_program(PROBE / "cgo")])

    assert last(system, "create")["exists"]
    with pytest.raises(UsageError, match="as by cgo"):
        last(system, "create", "restart")
    assert "calls C code, whose writes and syncs are not seen" in system.not_explored()
