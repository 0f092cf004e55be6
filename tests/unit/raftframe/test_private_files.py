"""Only its owner can read the files of a server."""

import os
from contextlib import closing

import pytest

from bank_app.udp_server import UDPBankTellerServer
from raftframe import ClusterKey, SqliteLogStore, loopback_addresses
from raftframe.client import HistoryFile


@pytest.fixture(autouse=True)
def _open_umask():
    before = os.umask(0)
    yield
    os.umask(before)


def open_to_others(folder):
    return [path.name for path in folder.rglob("*") if path.stat().st_mode & 0o077]


def test_a_server_creates_private_files_and_folders(tmp_path):
    places = {"data": tmp_path / "bank" / "data", "event_logs": tmp_path / "events"}
    addresses = loopback_addresses(("s1", "s2"))
    HistoryFile(tmp_path / "history").close()

    teller = UDPBankTellerServer("s1", addresses, key=ClusterKey.random(), create=True, join=True, **places)
    names, found = {path.name for path in tmp_path.rglob("*")}, open_to_others(tmp_path)
    teller.stop()

    assert names >= {"s1.sqlite", "s1.sqlite-wal", "s1.sqlite-synced", "s1.sqlite-joins", "s1.jsonl", "history"}
    assert found == []


def test_a_log_that_others_can_read_becomes_private_when_it_opens(tmp_path):
    SqliteLogStore(tmp_path / "log", cluster="c", identity="s1", create=True).close()
    (tmp_path / "log-wal").touch()
    for path in tmp_path.iterdir():
        path.chmod(0o664)

    with closing(SqliteLogStore(tmp_path / "log", cluster="c", identity="s1")):
        assert open_to_others(tmp_path) == []
