"""A restart loses what was not flushed, and a power failure what was not synced."""

from __future__ import annotations

import fcntl
import mmap
import os
import sqlite3
import struct
import threading
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker import Bounds, Local, ObjectSystem, check
from checker.model.faults.write_faults import FaultMark
from checker.model.forward import FORWARD
from checker.model.system import as_steps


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
    assert check(system, bounds=Bounds({"save": 1, f"{crash}s": 1})).violations == ()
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


def test_a_name_that_only_the_sync_of_its_file_has_kept_is_named():
    def gaps(save):
        system = ObjectSystem(["a"], lambda _name, _node: [], events={"save": lambda _thing: save() and None})
        return check(system, bounds=Bounds({"save": 1, "power_failures": 1})).not_explored or ""

    assert "a new file was fsynced, but not its folder" in gaps(lambda: write("vote"))
    renamed = gaps(lambda: (write("new"), Path("new").replace("vote")))
    assert "can undo the rename" in renamed
    assert "Btrfs" not in renamed
    assert gaps(lambda: (write("vote"), os.fsync(os.open(".", os.O_RDONLY)))) == ""


def test_a_map_keeps_what_was_written_into_its_buffer_and_syncs_only_the_pages_that_are_flushed():
    def save():
        shared = mmap.mmap(os.open("vote", os.O_RDWR), 0)
        struct.pack_into("c", shared, 0, b"1")
        shared[-1:] = b"1"
        shared.flush(0, 1)
        struct.pack_into("c", shared, 1, b"1")
        return shared

    def load():
        data = Path("vote").read_text()
        return data[:2] + data[-1]

    files = {"vote": "0" * (mmap.PAGESIZE + 1)}

    assert found_after("restart", save, load, files) == {"111"}
    assert found_after("power_failure", save, load, files) == {"111", "100"}


def test_a_restart_frees_the_locks():
    def lock():
        fcntl.flock(descriptor := os.open("vote", os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
        sqlite3.connect("log.db", timeout=0).executescript("BEGIN EXCLUSIVE; COMMIT")
        return descriptor

    def save():
        return sqlite3.connect("log.db").execute("BEGIN EXCLUSIVE")

    assert len(found_after("restart", save, lock)) == 1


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
        assert mode == "WAL" or Path("log.db").stat().st_size > 50_000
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

    # A start that can still be repeated is a state of its own.
    system = ObjectSystem(["a"], make, events={"flip": flip}, unbounded=["flip"], without=["faults_in_starts"])

    report = check(system, bounds=Bounds({}))

    assert (report.verdict, report.states) == ("pass", states)


def test_open_cursors_and_transactions_tell_states_apart():
    def make(_name, _node):
        database = sqlite3.connect("log.db")
        database.executescript("CREATE TABLE log (n); INSERT INTO log VALUES (2), (3), (4)")
        return database.execute("SELECT n FROM log")

    def count_states(act):
        system = ObjectSystem(["a"], make, events={"act": lambda cursor: act(cursor) and None}, unbounded=["act"])
        return check(system, bounds=Bounds({})).states

    assert count_states(lambda cursor: cursor.fetchone()) == 4
    assert count_states(lambda cursor: cursor.connection.execute("UPDATE log SET n = (n - 1) % 3 + 2")) == 4


@pytest.mark.parametrize("settings", ["PRAGMA synchronous = EXTRA;", WAL])
def test_connections_that_nobody_closes_make_no_new_states(settings):
    def flip(_thing):
        script = "CREATE TABLE IF NOT EXISTS vote AS SELECT 2 AS n; UPDATE vote SET n = 5 - n"
        sqlite3.connect("log.db").executescript(settings + script)

    system = ObjectSystem(["a"], lambda _name, _node: [], events={"flip": flip}, unbounded=["flip"])

    assert check(system, bounds=Bounds({})).states == 3


@pytest.mark.parametrize("settings", ["PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 2;", ""])
def test_states_with_the_same_files_differ_in_whether_their_log_begins_anew(settings):
    def make(_name, _node):
        return sqlite3.connect("log.db").executescript(
            f"{WAL} {settings} CREATE TABLE IF NOT EXISTS t (k PRIMARY KEY, v)"
        )

    def put(cursor, number):
        cursor.executescript(f"REPLACE INTO t VALUES ({number % 2}, {number})")

    events = {"put": put, "checkpoint": lambda cursor: cursor.executescript("PRAGMA wal_checkpoint") and None}
    bounds = Bounds({"put": 3, "checkpoint": 1, "power_failures": 1})

    assert check(ObjectSystem(["a"], make, events=events), bounds=bounds).violations == ()


@pytest.mark.parametrize(
    ("calls", "found"),
    [
        ("a/x>b/x", {"a/d a/d/z a/x b/y", "a/d a/d/z b/x b/y"}),
        ("a/x>b/x .", {"a/d a/d/z a/x b/y", "a/d a/d/z b/x b/y"}),
        ("a/x>b/x b", {"a/d a/d/z b/x b/y"}),
        ("a/x>b/x a", {"a/d a/d/z b/x b/y"}),
        ("a/x>a/w a/w>b/w b/w>b/x b", {"a/d a/d/z b/x b/y"}),
        ("b/y>a/d/y a/x>b/y a", {"a/d a/d/y a/d/z b/y"}),
        ("a/d>b/d", {"a/d a/d/z a/x b/y", "a/x b/d b/d/z b/y"}),
        ("a/d>b/d b", {"a/x b/d b/d/z b/y"}),
        ("a/d>b/d a b", {"a/x b/d b/d/z b/y"}),
        ("a/d>a/e a/e>a/f a", {"a/f a/f/z a/x b/y"}),
        ("a>c b>a c>b .", {"a/y b/d b/d/z b/x"}),
        ("a>c c/d>b/d b .", {"b/d b/d/z b/y c/x"}),
    ],
)
def test_a_rename_is_atomic_in_a_power_failure(calls, found):
    """A call is a rename, or the sync of a folder."""

    def save():
        for call in calls.split():
            source, _, target = call.partition(">")
            Path(source).rename(target) if target else os.fsync(os.open(source, os.O_RDONLY))

    def load():
        return " ".join(sorted(path.as_posix() for path in Path().rglob("*") if len(path.parts) > 1))

    assert found_after("power_failure", save, load, dict.fromkeys(["a/x", "a/d/z", "b/y"], "")) == found


@pytest.mark.parametrize(("folders", "warns"), [("a", True), ("b", False), ("ab", False)])
def test_a_move_that_only_the_sync_of_its_source_has_kept_is_named(folders, warns):
    def move(_thing):
        Path("a/x").replace("b/x")
        for folder in folders:
            os.fsync(os.open(folder, os.O_RDONLY))

    system = ObjectSystem(["a"], lambda _name, _node: [], events={"move": move}, files={"a/x": "", "b/x": ""})

    report = check(system, bounds=Bounds({"move": 1, "power_failures": 1}))

    assert ("old folder was fsynced" in (report.not_explored or "")) == warns


def test_a_restart_on_a_copy_of_the_disk_gives_the_same_state_as_a_replay():
    def make(*_):
        return SimpleNamespace(numbers=(number for number in range(9)), last=None)  # only a replay restores it

    system = ObjectSystem(["a"], make, events={"take": lambda thing: setattr(thing, "last", next(thing.numbers))})
    with FORWARD:
        restarted = system.state_after("a", [Local("take"), Local("restart")])

    assert restarted == system.initial("a")


@pytest.mark.parametrize("budget", ["tears", "failed_writes"])
@pytest.mark.parametrize("syncs_folder", [False, True])
def test_a_fault_before_the_sync_of_the_folder_causes_no_warning(budget, syncs_folder):
    events = {"save": lambda _thing: replace(sync_file=True, sync_folder=syncs_folder)}
    system = ObjectSystem(["a"], lambda _name, _node: [], events=events)

    report = check(system, bounds=Bounds({"save": 1, "power_failures": 1, budget: 1}))

    assert ("but not its folder" in report.not_explored) != syncs_folder


@pytest.mark.parametrize("syncs_folder", [False, True])
def test_a_thread_that_is_held_before_the_sync_of_the_folder_causes_no_warning(syncs_folder):
    def save(_thing):
        threading.Thread(target=replace, kwargs={"sync_file": True, "sync_folder": syncs_folder}).start()

    system = ObjectSystem(["a"], lambda _name, _node: [], events={"save": save})

    report = check(system, bounds=Bounds({"save": 1, "power_failures": 1}))

    assert ("but not its folder" in report.not_explored) != syncs_folder


@pytest.mark.parametrize(
    ("first", "flags", "verdict"), [(b"x" * 5000, 0, "fail"), (b"x" * 5000, os.O_SYNC, "pass"), (b"x", 0, "pass")]
)
def test_a_write_with_o_sync_stores_only_its_own_pages(first, flags, verdict):
    def save(_found):
        for data, more in (first, flags), (b"y", os.O_SYNC):
            os.write(os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND | more), data)

    system = ObjectSystem(["a"], lambda *_: [*map(Path.read_bytes, Path().glob("log"))], events={"save": save})

    def is_whole(nodes):
        return [*nodes["a"]] in ([], [first + b"y"])

    assert check(system, properties=[is_whole], bounds=Bounds({"save": 1, "power_failures": 1})).verdict == verdict


class BreaksOffAQuery:
    def __init__(self, *_):
        self.database = sqlite3.connect("rows.db")
        self.database.executescript("create table rows (row); insert into rows values (1), (2), (3)")

    def read(self):
        try:
            for _ in self.database.execute("select * from rows"):
                raise KeyError("row")
        except KeyError as error:
            self.caught = error.args


def test_an_exception_survives_the_death_of_an_open_cursor():
    system = ObjectSystem(["a"], BreaksOffAQuery, events={"read": BreaksOffAQuery.read})

    step = system.step("a", system.initial("a"), Local("read"))

    assert system.read(step.state, lambda reader: reader.caught) == ("row",)


@pytest.mark.parametrize("settings", [WAL, ""])
def test_only_a_failed_sync_of_the_write_ahead_log_is_marked_as_such(settings):
    def save(cursor):
        with suppress(sqlite3.OperationalError):
            cursor.executescript(INSERT)

    def make(_name, _node):
        return sqlite3.connect("log.db").executescript(f"{settings} CREATE TABLE IF NOT EXISTS log (n)")

    system, marks = ObjectSystem(["a"], make, events={"save": save}), []
    for kind in ("fail write", "fail write 2", "fail write 3"):
        armed = system.step("a", system.initial("a"), Local(kind)).state
        marks += [mark for step in as_steps(system.step("a", armed, Local("save"))) for mark in step.marks]

    assert {mark.is_wal_sync for mark in marks if isinstance(mark, FaultMark)} == {settings == WAL}
