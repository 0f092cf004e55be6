"""Logs of format 2 are verified and converted, and survive a kill during the conversion."""

import itertools
import multiprocessing
import os
import shutil
import sqlite3
from contextlib import closing

import pytest

from bank_app.wire import BANK_CODEC
from raftframe.api.storage import StorageError
from raftframe.effects import WriteTermAndVote
from raftframe.storage.sqlite import SqliteLogStore

from .support import sample

SAMPLES = ("bank_stopped.tar.xz", "bank_killed.tar.xz")


def opened(folder, identity="s1"):
    return closing(SqliteLogStore(folder / "s1" / "s1.sqlite", cluster="bank", identity=identity, codec=BANK_CODEC))


def loaded(folder):
    with opened(folder) as store:
        return store.load()


def files_of(folder):
    return {path.name: path.read_bytes() for path in (folder / "s1").iterdir() if not path.name.endswith("-shm")}


def sql(folder, statement):
    with closing(sqlite3.connect(folder / "s1" / "s1.sqlite", isolation_level=None)) as connection:
        return connection.execute(statement).fetchall()


def test_a_migrated_log_has_the_current_format_and_takes_writes(tmp_path):
    sample("0.1.0", SAMPLES[0], tmp_path)

    with opened(tmp_path) as store:
        before = store.load()
        store.write(WriteTermAndVote(9, "s2"))
        store.sync()

    after = loaded(tmp_path)
    assert (after.term, after.voted_for, after.log, after.snapshot) == (9, "s2", before.log, before.snapshot)
    assert (sql(tmp_path, "PRAGMA user_version"), sql(tmp_path, "PRAGMA auto_vacuum")) == ([(3,)], [(2,)])


@pytest.mark.parametrize(
    ("statement", "problem"),
    [
        ("UPDATE head SET term = 7", "the row with term and vote fails its checksum"),
        ("DELETE FROM head", "the row with term and vote fails its checksum"),
        ("UPDATE entries SET body = x'9101' WHERE idx = 320", "entry 320 fails its checksum"),
        ("UPDATE entries SET body = NULL WHERE idx = 320", "entry 320 fails its checksum"),
        ("DELETE FROM entries WHERE idx = 320", "entry 320 is missing"),
        ("DELETE FROM entries WHERE idx > 320", "it ends with entry 320"),
        ("UPDATE snapshot SET body = x'01' WHERE number = 1", "the snapshot fails its checksum"),
        ("DELETE FROM snapshot", "the snapshot fails its checksum"),
        ("DROP TABLE entries", "no such table: entries"),
    ],
)
def test_a_damaged_log_is_refused_and_stays_unchanged(tmp_path, statement, problem):
    sample("0.1.0", SAMPLES[0], tmp_path)
    sql(tmp_path, statement)
    before = files_of(tmp_path)

    with pytest.raises(StorageError, match=problem):
        loaded(tmp_path)

    assert files_of(tmp_path) == before


def test_the_log_of_another_server_is_not_migrated(tmp_path):
    sample("0.1.0", SAMPLES[1], tmp_path)
    before = files_of(tmp_path)

    with pytest.raises(StorageError, match="belongs to s1"):
        opened(tmp_path, "s2")

    assert files_of(tmp_path) == before


def test_an_old_copy_of_a_migrated_log_is_refused(tmp_path):
    sample("0.1.0", SAMPLES[0], tmp_path)
    with opened(tmp_path) as store:
        store.write(WriteTermAndVote(9, "s2"))
        store.sync()

    sample("0.1.0", SAMPLES[0], tmp_path)

    with pytest.raises(StorageError, match="replaced by an older copy"):
        loaded(tmp_path)


def open_and_die(folder, moment):
    """Open the log, and end the process before its SQL statement or file operation number *moment*."""
    moments = itertools.count()

    def count(*_):
        if next(moments) == moment:
            os._exit(9)

    def connect(*arguments, connect=sqlite3.connect, **keywords):
        connection = connect(*arguments, **keywords)
        connection.set_trace_callback(count)
        return connection

    def counted(call):
        return lambda *arguments: count() or call(*arguments)

    sqlite3.connect, os.open, os.pwrite, os.fsync = connect, counted(os.open), counted(os.pwrite), counted(os.fsync)
    loaded(folder)
    os._exit(0)


@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")
@pytest.mark.parametrize(("name", "stride"), [(SAMPLES[0], 3), *((name, 1) for name in SAMPLES)])
def test_a_log_opens_whole_after_a_kill_at_any_moment_of_the_migration(tmp_path, name, stride):
    sample("0.1.0", name, tmp_path / "old")
    expected, formats = loaded(shutil.copytree(tmp_path / "old", tmp_path / "whole")), set()

    for moment in itertools.count(0, stride):
        folder = shutil.copytree(tmp_path / "old", tmp_path / str(moment))
        process = multiprocessing.get_context("fork").Process(target=open_and_die, args=(folder, moment))
        process.start()
        process.join()
        if process.exitcode == 0:
            break
        assert process.exitcode == 9
        formats |= set(*sql(shutil.copytree(folder, tmp_path / f"copy{moment}"), "PRAGMA user_version"))
        assert loaded(folder) == expected

    assert formats == {2, 3}
