"""A restart loses what was not flushed, and a power failure what was not synced."""

from __future__ import annotations

import os
import sqlite3
from pathlib import Path

import pytest

from checker import Bounds, Local, ObjectSystem, check


def write(name, *, flush=True, sync=True):
    file = Path(name).open("w")  # noqa: SIM115
    file.write("new")
    if flush:
        file.flush()
    if sync:
        os.fsync(file.fileno())
    return file


def replace(*, sync_file, sync_folder):
    write("vote.tmp", sync=sync_file).close()
    Path("vote.tmp").replace("vote")
    if sync_folder:
        os.fsync(os.open(".", os.O_RDONLY))


def found_after(crash, save, load=lambda: Path("vote").read_text(), files={"vote": "old"}):  # noqa: B006
    """Return everything that a node can find after it has saved, and then crashed."""

    class Voter:
        def __init__(self, _name, _node):
            self.found, self.has_saved = load(), False

        def save(self):
            self.kept, self.has_saved = save(), True

    system = ObjectSystem(["a"], Voter, events={"save": Voter.save}, files=files)
    assert check(system, bounds=Bounds({"save": 1, f"{crash}s": 1})).verdict == "pass"
    result = system.step("a", system.step("a", system.initial("a"), Local("save")).state, Local(crash))
    return {step.state.found for step in (result if isinstance(result, tuple) else [result])}


@pytest.mark.parametrize(
    ("save", "after_restart", "after_power_failure"),
    [
        (lambda: write("vote", flush=False, sync=False), {""}, {"", "old"}),
        (lambda: write("vote", flush=False), {""}, {""}),
        (lambda: write("vote", sync=False), {"new"}, {"new", "old"}),
        (lambda: write("vote"), {"new"}, {"new"}),
        (lambda: replace(sync_file=False, sync_folder=False), {"new"}, {"new", "old", ""}),
        (lambda: replace(sync_file=False, sync_folder=True), {"new"}, {"new", ""}),
        (lambda: replace(sync_file=True, sync_folder=False), {"new"}, {"new", "old"}),
        (lambda: replace(sync_file=True, sync_folder=True), {"new"}, {"new"}),
    ],
)
def test_a_crash_keeps_what_a_machine_would(save, after_restart, after_power_failure):
    assert found_after("restart", save) == after_restart
    assert found_after("power_failure", save) == after_power_failure


def rows():
    database = sqlite3.connect("log.db")
    database.execute("CREATE TABLE IF NOT EXISTS log (n)")
    return database.execute("SELECT count(*) FROM log").fetchone()[0]


INSERT = "INSERT INTO log VALUES (1);"
WAL = "PRAGMA journal_mode = WAL;"


@pytest.mark.parametrize(
    ("script", "after_power_failure"),
    [
        (INSERT, {0, 1}),  # removing the journal commits, and only EXTRA syncs its folder
        (f"PRAGMA synchronous = EXTRA; {INSERT}", {1}),
        (f"/* safe */ PRAGMA main.synchronous('3'); {INSERT}", {1}),
        (f"PRAGMA temp.synchronous = EXTRA; {INSERT}", {0, 1}),
        (f"PRAGMA synchronous = EXTRA; BEGIN; {INSERT}", {0}),
        (f"PRAGMA synchronous = OFF; {INSERT}", {0, 1}),
        (f"PRAGMA journal_mode = TRUNCATE; {INSERT}", {1}),
        (f"PRAGMA journal_mode = TRUNCATE; PRAGMA synchronous = NORMAL; {INSERT}", {0, 1}),
        (f"PRAGMA journal_mode = PERSIST; {INSERT}", {1}),
        (f"{WAL} {INSERT}", {1}),
        (f"{WAL} PRAGMA synchronous = NORMAL; {INSERT}", {0, 1}),
        (f"-- fast\nPRAGMA main.journal_mode = 'wal'; PRAGMA synchronous = 1; {INSERT}", {0, 1}),
        (f"{WAL} PRAGMA synchronous = NORMAL; {INSERT} PRAGMA wal_checkpoint;", {1}),
        (f"PRAGMA locking_mode = EXCLUSIVE; {WAL} PRAGMA synchronous = NORMAL; {INSERT}", {0, 1}),
    ],
)
def test_a_power_failure_keeps_what_sqlite_has_synced(script, after_power_failure):
    def save():
        return sqlite3.connect("log.db").executescript(script)

    assert found_after("power_failure", save, rows, files={}) == after_power_failure
    assert found_after("restart", save, rows, files={}) == {max(after_power_failure)}


def test_the_last_connection_that_closes_syncs_the_write_ahead_log():
    def save():
        sqlite3.connect("log.db").executescript(f"{WAL} PRAGMA synchronous = NORMAL; {INSERT}").connection.close()

    assert found_after("power_failure", save, rows, files={}) == {1}


@pytest.mark.parametrize("mode", ["DELETE", "PERSIST", "WAL"])
def test_a_restart_takes_back_a_transaction_that_has_spilled_into_the_file(mode):
    fill = "INSERT INTO log SELECT zeroblob(3000) FROM (VALUES (1), (2), (3), (4), (5), (6)) AS a, log;"

    def save():
        start = f"PRAGMA journal_mode = {mode}; PRAGMA cache_size = 1; PRAGMA cache_spill = 1; {INSERT} BEGIN;"
        cursor = sqlite3.connect("log.db").executescript(f"{start} UPDATE log SET n = 2; {fill} {fill}")
        assert max(path.stat().st_size for path in Path().glob("log.db*")) > 50_000 or mode == "WAL"
        return cursor

    def load():
        return rows(), *sqlite3.connect("log.db").execute("SELECT sum(n) FROM log").fetchone()

    assert found_after("restart", save, load, files={}) == {(1, 1)}


def test_a_write_ahead_log_lasts_with_its_file():
    def save():
        assert sqlite3.connect("log.db").execute("PRAGMA journal_mode = WAL").fetchone() == ("wal",)
        return sqlite3.connect("log.db").executescript(f"PRAGMA synchronous = NORMAL; {INSERT}")

    assert found_after("power_failure", save, rows, files={}) == {0, 1}


@pytest.mark.parametrize(
    ("settings", "states"),
    [
        ("PRAGMA synchronous = EXTRA;", 2),
        ("PRAGMA journal_mode = TRUNCATE;", 2),
        (WAL, 2),
        ("", 3),  # a power failure can undo the last commit, which is the first row or a flip
    ],
)
def test_equal_rows_are_one_state_however_many_commits_made_them(settings, states):
    def make(_name, _node):
        database = sqlite3.connect("log.db", isolation_level=None)
        database.executescript(f"{settings} CREATE TABLE vote (n); INSERT INTO vote VALUES (2)")
        return database

    def flip(database):
        database.execute("UPDATE vote SET n = 5 - n")

    report = check(ObjectSystem(["a"], make, events={"flip": flip}, unbounded=["flip"]), bounds=Bounds({}))

    assert (report.verdict, report.states) == ("pass", states)
