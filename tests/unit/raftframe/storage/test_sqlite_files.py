"""The files of an SQLite store: links, syncs that reach the drive, and the extended format."""

from __future__ import annotations

import fcntl
import shutil
import sqlite3
from contextlib import closing

import pytest

from raftframe import Configuration, Entry
from raftframe.api.storage import StorageError
from raftframe.effects import AppendToLog, WriteOwnFields, WriteTermAndVote
from raftframe.storage.sqlite import SqliteLogStore

ADDRESSED = Entry(1, Configuration(("s1", "s2"), addresses={"s2": ("db.example", 7002)}))


def opened(path, *, create=False):
    return SqliteLogStore(path, cluster="c", identity="s1", create=create)


def format_after(path, write):
    with closing(opened(path, create=True)) as store:
        store.write(write)
        store.sync()
    with closing(sqlite3.connect(path)) as connection:
        return connection.execute("PRAGMA user_version").fetchone()[0]


@pytest.mark.parametrize("moved", ["s1.sqlite", "s1.sqlite*"], ids=["the database", "all files"])
def test_a_log_behind_a_symbolic_link_survives_a_crash(tmp_path, moved):
    running, link = tmp_path / "running", tmp_path / "running" / "s1.sqlite"
    (running / "disk").mkdir(parents=True)
    opened(link, create=True).close()
    for file in list(running.glob(moved)):
        file.rename(running / "disk" / file.name)
    link.symlink_to("disk/s1.sqlite")

    with closing(opened(link)) as store:
        store.write(WriteTermAndVote(7, "s2"))
        store.sync()
        shutil.copytree(running, tmp_path / "crashed", symlinks=True)

    with closing(opened(tmp_path / "crashed" / "s1.sqlite")) as store:
        assert store.load().term == 7


def test_syncs_empty_the_cache_of_the_drive_on_macos(tmp_path, monkeypatch):
    requests = []
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", lambda _descriptor, request: requests.append(request))

    with closing(opened(tmp_path / "s1.sqlite", create=True)) as store:
        assert store._connection.execute("PRAGMA fullfsync").fetchone() == (1,)

    assert requests == [51, 51, 51]  # the database, the witness and the directory


@pytest.mark.parametrize(
    ("write", "number"),
    [(WriteTermAndVote(1, None), 3), (WriteOwnFields((("a", 1),)), 4), (AppendToLog(1, (ADDRESSED,)), 4)],
)
def test_a_file_gets_the_extended_format_only_when_it_needs_it(tmp_path, write, number):
    assert format_after(tmp_path / "s1.sqlite", write) == number


def test_addresses_are_read_back(tmp_path):
    format_after(tmp_path / "s1.sqlite", AppendToLog(1, (ADDRESSED,)))

    with closing(opened(tmp_path / "s1.sqlite")) as store:
        assert list(store.load().log) == [ADDRESSED]


def test_changed_own_fields_are_detected(tmp_path):
    format_after(tmp_path / "s1.sqlite", WriteOwnFields((("a", 1),)))
    with closing(sqlite3.connect(tmp_path / "s1.sqlite", isolation_level=None)) as connection:
        connection.execute("UPDATE head SET own_fields = x'9100'")

    with pytest.raises(StorageError, match="fails its checksum"):
        opened(tmp_path / "s1.sqlite")
