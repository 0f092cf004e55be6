"""After a failed write or sync, SQLite finds the same rows on a node's disk as in real files."""

import _sqlite3
import ctypes
import itertools
import shutil
import sqlite3
from contextlib import chdir, closing
from ctypes import CFUNCTYPE, c_int, c_int64, c_void_p
from pathlib import Path

import pytest

from checker import Local, ObjectSystem
from checker.objects.world.sqlite import database_disk, vfs

from .world.comparing import only_linux

pytestmark = only_linux

IO_ERROR = 10
TABLES = "PRAGMA page_size = 512; CREATE TABLE a (x); CREATE TABLE b (x); CREATE TABLE c (x)"
SCRIPTS = (
    "BEGIN; INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1); COMMIT",
    "INSERT INTO c VALUES (2)",  # it overwrites a part of the longer transaction
    "PRAGMA wal_checkpoint",
    "BEGIN; INSERT INTO a VALUES (3); INSERT INTO b VALUES (3); COMMIT",
    "DELETE FROM c",
)


class Fault:
    """Fails *count* calls of one *kind*, from the call *first* on."""

    IS_ENVIRONMENT = True

    def aim(self, kind="", first=0, count=0):
        self.kind, self.numbers, self.calls = kind, range(first, first + count), 0

    def fails(self, kind, _path=""):
        self.calls += kind == self.kind
        return kind == self.kind and self.calls in self.numbers

    def wrap(self, kind, function):
        return lambda *given: IO_ERROR if self.fails(kind) else function(*given)


@pytest.fixture
def fault(monkeypatch):
    """Yield a fault that reaches both the node's VFS and `vfs=faulty`, a copy of SQLite's VFS for real files."""
    library, fault, tables = ctypes.CDLL(getattr(_sqlite3, "__file__", None)), Fault(), []
    if not hasattr(library, "sqlite3_vfs_find"):
        pytest.skip("this Python hides the functions of SQLite")
    monkeypatch.setattr(vfs, "write_fails", fault.fails)
    for kind in (database_disk.DatabaseHandle, database_disk.JournalHandle):
        monkeypatch.setattr(kind, "write", write_with(fault, kind.write))

    def replace(table, place, wrap, *arguments):
        prototype = CFUNCTYPE(c_int, c_void_p, *arguments)
        table[place] = ctypes.cast(prototype(wrap(prototype(table[place]))), c_void_p)

    def with_faults(real_open):
        def open_file(system, name, file, *flags):
            result, pointer = real_open(system, name, file, *flags), c_void_p.from_address(file)
            if pointer.value:
                tables.append(words_at(pointer.value, 19))  # sqlite3_io_methods
                replace(tables[-1], 3, lambda real: fault.wrap("write", real), c_void_p, c_int, c_int64)
                replace(tables[-1], 5, lambda _real: fault.wrap("sync", lambda *_: 0), c_int)  # no power fails
                pointer.value = ctypes.addressof(tables[-1])
            return result

        return open_file

    library.sqlite3_vfs_find.restype = c_void_p
    faulty, name = words_at(library.sqlite3_vfs_find(None), 21), ctypes.create_string_buffer(b"faulty")  # sqlite3_vfs
    faulty[3] = ctypes.addressof(name)
    replace(faulty, 5, with_faults, c_void_p, c_void_p, c_int, c_void_p)
    library.sqlite3_vfs_register(faulty, 0)
    yield fault
    library.sqlite3_vfs_unregister(faulty)


def words_at(address, count):
    return (c_void_p * count).from_buffer_copy((c_void_p * count).from_address(address))


def write_with(fault, write):
    return lambda handle, data, offset: IO_ERROR if data and fault.fails("write") else write(handle, data, offset)


def outcome(function, *given):
    try:
        return function(*given)
    except sqlite3.Error as error:
        return error.sqlite_errorname


def rows(db):
    return [db.execute(f"SELECT * FROM {table}").fetchall() for table in ("a", "b", "c", "pragma_integrity_check")]


def rows_after_a_kill():
    """Open a copy of the files as they are now."""
    Path("copy").mkdir()
    for path in map(Path, ("db", "db-wal", "db-journal")):
        if path.exists():
            Path("copy", path).write_bytes(path.read_bytes())
    with closing(sqlite3.connect("copy/db")) as db:
        found = outcome(lambda: rows(db.execute("PRAGMA synchronous = OFF").connection))
    shutil.rmtree("copy")
    return found


def observe(address, settings, fault, aim):
    """Return what each script gives, and what a new process would find after it."""
    seen = []
    fault.aim()
    with closing(sqlite3.connect(address, uri=True, isolation_level=None)) as db:
        db.executescript(f"{TABLES}; {settings}")
        fault.aim(*aim)
        for script in SCRIPTS:
            error = outcome(lambda text: db.executescript(text).close(), script)
            kind, fault.kind = fault.kind, ""
            seen.append((script, error, rows_after_a_kill(), outcome(db.rollback), outcome(rows, db)))
            fault.kind = kind
    fault.kind = ""
    return [*seen, rows_after_a_kill()]


@pytest.mark.parametrize(
    ("kind", "journal", "setting", "count"),
    [
        *itertools.product(["sync"], ["WAL", "DELETE"], ["synchronous = FULL", "locking_mode = EXCLUSIVE"], [1, 2]),
        *itertools.product(["write"], ["WAL", "DELETE"], ["synchronous = FULL"], [1]),
        ("sync", "TRUNCATE", "synchronous = NORMAL", 1),
        ("write", "PERSIST", "synchronous = OFF", 2),
    ],
)
def test_each_failure_leaves_the_rows_that_it_leaves_in_real_files(kind, journal, setting, count, fault, tmp_path):
    settings = f"PRAGMA {setting}; PRAGMA journal_mode = {journal}"

    def go(seen, number):
        seen += observe("file:db", settings, fault, (kind, number, count))

    with chdir(tmp_path):
        runner = ObjectSystem(["a"], lambda *_: [], events={"go": go}).runner
        start = runner.begin("a")
    for first in itertools.count(1):
        (tmp_path / str(first)).mkdir()
        with chdir(tmp_path / str(first)):
            real = observe("file:db?vfs=faulty", settings, fault, (kind, first, count))
        if fault.calls < first:
            break

        assert runner.read(runner.run(start, Local("go", number=first))[0], list) == real, f"{kind} {first} fails"
    assert first > len(SCRIPTS)
