"""A server that has lost its log does not begin anew; another one takes its place, as `docs/guides/servers.md` says."""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import pytest

from bank_app.app import Balance, Credit, Query
from bank_app.client import bank_client
from bank_app.udp_server import UDPBankTellerServer, udp_bank
from raftframe.api.storage import StorageError
from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import Address, loopback_addresses
from raftframe.effects import Done
from raftframe.ids import ServerId

SOON_S = 20.0
KEY = ClusterKey.random()
Servers = dict[ServerId, UDPBankTellerServer]


def server(name: ServerId, addresses: Mapping[ServerId, Address], data: Path, *, create: bool) -> UDPBankTellerServer:
    """The server *name*, with a disk of its own, not started."""
    return UDPBankTellerServer(name, addresses, key=KEY, data=data / name, create=create)


@contextmanager
def running(addresses: Mapping[ServerId, Address], data: Path, *, new: Iterable[ServerId]) -> Iterator[Servers]:
    """All servers of a cluster, of which *new* start for the first time."""
    servers = {name: server(name, addresses, data, create=name in new) for name in addresses}
    try:
        for one in servers.values():
            one.start()
        yield servers
    finally:
        for one in servers.values():
            one.stop()


def balance(addresses: Mapping[ServerId, Address], operation: Credit | Query) -> int:
    """The balance after *operation*, which the cluster acknowledges."""
    with bank_client(addresses, KEY) as client:
        outcome = client.ask(operation, timeout_s=SOON_S)
    assert isinstance(outcome, Done)
    assert isinstance(outcome.answer, Balance)
    return outcome.answer.amount


def test_a_server_with_a_lost_disk_is_replaced_and_nothing_is_lost(tmp_path: Path) -> None:
    """s3 loses its disk. s4 takes its place, and then one of the other two may fail as well."""
    places = loopback_addresses(["s1", "s2", "s3", "s4"])
    before = {name: places[name] for name in ("s1", "s2", "s3")}
    after = {name: places[name] for name in ("s1", "s2", "s4")}
    with running(before, tmp_path, new=before) as servers:
        assert balance(before, Credit(100)) == 100
        servers["s3"].stop()
        shutil.rmtree(tmp_path / "s3")
        with pytest.raises(StorageError, match=r"s3.sqlite is missing\. If this server has run before, mount the disk"):
            server("s3", before, tmp_path, create=False)
        assert balance(before, Credit(1000)) == 1100

    with running(after, tmp_path, new=["s4"]) as servers:
        assert balance(after, Query()) == 1100
        servers["s1"].stop()
        assert balance(after, Query()) == 1100
        assert servers["s4"].status().applied_index > 0


def test_a_cluster_of_processes_begins_anew_only_in_an_empty_folder(tmp_path: Path) -> None:
    """If the others have logs, a server without one has lost it."""
    with udp_bank(2, data=tmp_path) as cluster:
        cluster.start_all()
    for file in tmp_path.glob("s2.sqlite*"):
        file.unlink()

    with (
        udp_bank(2, data=tmp_path) as cluster,
        pytest.raises(Exception, match=r"s2.sqlite is missing\. If this server has run before, mount the disk"),
    ):
        cluster.start_all()
