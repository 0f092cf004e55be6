"""A bank server for production: UDP to the other servers, storage in SQLite, and a port for clients."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import Final

from attrs import evolve

from bank_app.app import BANK_OPTIONS, BankingApp, Operation
from bank_app.client import CLUSTER
from bank_app.window import TellerWindow
from bank_app.wire import BANK_CODEC
from raftframe import Configuration, Options, StandardStateMap
from raftframe.client import ClientPort
from raftframe.clusters.processes import TIMING, ProcessCluster
from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import Address, UDPComms
from raftframe.effects import Outcome
from raftframe.event_log import open_event_log
from raftframe.ids import ServerId
from raftframe.private_files import FILE_MODE, make_private, make_private_folder
from raftframe.server import Server, Timing
from raftframe.server_status import ServerStatus
from raftframe.storage.sqlite import SqliteLogStore
from raftframe.timers import ThreadTimers

SERVER_OPTIONS: Final = evolve(BANK_OPTIONS, membership=True, catch_up=True)
"""The default options of the bank's servers over UDP, which can add and remove members."""


def bank_states(options: Options | None = None) -> StandardStateMap:
    """Return the rules of Raft with the bank as the application."""
    return StandardStateMap(BankingApp(), options if options is not None else SERVER_OPTIONS)


def udp_bank(
    servers: int = 3,
    *,
    data: Path | str | None = None,
    options: Options | None = None,
    timing: Timing = TIMING,
    key: ClusterKey | None = None,
    seed: int = 0,
    event_logs: Path | None = None,
) -> ProcessCluster:
    """Return a cluster of bank servers, one process each, not started. See `raftframe.clusters.processes` for its
    methods.
    """
    states = partial(bank_states, options)
    return ProcessCluster(
        servers,
        states,
        codec=BANK_CODEC,
        data=data,
        timing=timing,
        key=key,
        cluster=CLUSTER,
        seed=seed,
        event_logs=event_logs,
    )


class UDPBankTellerServer(TellerWindow):
    """A bank server in this process, with the teller's window and a port for clients.

    Its log is in the directory *data*. *create* creates the log, and the directory if necessary; use it only for the
    first start. With *join*, the new server is no member until the cluster adds it; a file beside the log remembers
    that. The server's `EventLog` is in the directory *event_logs*. See `TellerWindow` for the methods.
    `bank_app.client` follows redirects, and this class does not.

    Raise ValueError for invalid addresses, CommsError and StorageError.
    """

    def __init__(
        self,
        identity: ServerId,
        addresses: Mapping[ServerId, Address],
        *,
        key: ClusterKey,
        data: Path | str,
        create: bool = False,
        cluster: str = CLUSTER,
        options: Options | None = None,
        timing: Timing = TIMING,
        event_logs: Path | None = None,
        join: bool = False,
    ) -> None:
        super().__init__(identity)
        self.path = Path(data) / f"{identity}.sqlite"
        if create:
            make_private_folder(self.path.parent)
        first_members = _first_members(identity, addresses, self.path, create=create, join=join)
        with contextlib.ExitStack() as undo:
            comms = UDPComms(identity, addresses, cluster=cluster, key=key, codec=BANK_CODEC)
            undo.callback(comms.stop)
            store = SqliteLogStore(self.path, cluster=cluster, identity=identity, codec=BANK_CODEC, create=create)
            undo.callback(store.close)
            states = bank_states(options)
            self.server = Server(
                identity,
                first_members,
                states,
                store=store,
                comms=comms,
                timers=ThreadTimers(),
                timing=timing,
                event_log=open_event_log(event_logs, identity, states.options),
            )
            self.port = ClientPort(self.server, addresses[identity], cluster=cluster, key=key, codec=BANK_CODEC)
            undo.pop_all()

    def start(self) -> None:
        """Start the server on a thread of its own, then accept clients."""
        try:
            self.server.start()
        except BaseException:
            self.port.stop()
            raise
        self.port.start()

    def stop(self) -> None:
        """Stop in an orderly way; a leader hands its leadership over first. Stopping twice is allowed. To start again,
        create a new UDPBankTellerServer.
        """
        try:
            self.server.stop()
        finally:
            self.port.stop()

    def status(self) -> ServerStatus:
        """Return the server's status."""
        return self.server.status()

    def _submit(self, operation: Operation, serial: int) -> Future[Outcome]:
        return self.server.submit(operation, client=self.client, serial=serial)


def _first_members(
    identity: ServerId, addresses: Mapping[ServerId, Address], log: Path, *, create: bool, join: bool
) -> Configuration:
    """Return the configuration that holds until the log has one. It lacks a server that joins, also after a restart:
    joining servers with empty logs could otherwise elect one of them.
    """
    marker = log.with_name(f"{log.name}-joins")
    if join and len(addresses) < 2:
        raise ValueError(f"{identity} joins a cluster, so the servers must name its members too")
    if join and not log.exists() and create:
        marker.touch(FILE_MODE)
    elif create and not log.exists():
        marker.unlink(missing_ok=True)  # left by a first start that failed
    make_private(marker)
    return Configuration(name for name in addresses if name != identity or not (join or marker.exists()))
