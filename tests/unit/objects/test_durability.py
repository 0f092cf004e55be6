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


@pytest.mark.parametrize(
    ("script", "after_power_failure"),
    [
        ("INSERT INTO log VALUES (1)", {1}),
        ("BEGIN; INSERT INTO log VALUES (1)", {0}),
        ("PRAGMA synchronous = OFF; INSERT INTO log VALUES (1)", {0, 1}),
        ("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; INSERT INTO log VALUES (1)", {0, 1}),
        ("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; INSERT INTO log VALUES (1)", {1}),
    ],
)
def test_a_power_failure_keeps_what_sqlite_has_synced(script, after_power_failure):
    found = found_after("power_failure", lambda: sqlite3.connect("log.db").executescript(script), rows, files={})

    assert found == after_power_failure


def test_a_write_ahead_log_lasts_with_its_file():
    def save():
        assert sqlite3.connect("log.db").execute("PRAGMA journal_mode = WAL").fetchone() == ("wal",)
        sqlite3.connect("log.db").executescript("PRAGMA synchronous = NORMAL; INSERT INTO log VALUES (1)")

    assert found_after("power_failure", save, rows, files={}) == {0, 1}


def test_equal_rows_are_one_state_however_many_commits_made_them():
    def make(_name, _node):
        database = sqlite3.connect("log.db", isolation_level=None)
        database.executescript("CREATE TABLE vote (n); INSERT INTO vote VALUES (2)")
        return database

    def flip(database):
        database.execute("UPDATE vote SET n = 5 - n")

    assert check(ObjectSystem(["a"], make, events={"flip": flip}, unbounded=["flip"]), bounds=Bounds({})).states == 2
