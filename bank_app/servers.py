"""Bank servers in memory, each with a teller's window."""

from __future__ import annotations

from concurrent.futures import Future

from bank_app.app import BANK_OPTIONS, BankingApp, Operation
from bank_app.window import TellerWindow
from raftframe import Options, StandardStateMap
from raftframe.clusters.pausing import PausingCluster
from raftframe.effects import Outcome
from raftframe.ids import ServerId
from raftframe.server import Timing
from raftframe.server_status import ServerStatus


def memory_bank(
    servers: int = 3, *, options: Options | None = None, timing: Timing | None = None, seed: int = 0
) -> PausingCluster:
    """Return a cluster of bank servers in memory, not started. See `raftframe.clusters.pausing` for its methods."""
    return PausingCluster(servers, StandardStateMap(BankingApp(), options or BANK_OPTIONS), timing=timing, seed=seed)


class MemoryBankTellerServer(TellerWindow):
    """One server of an in-memory bank cluster, with the methods `query`, `credit` and `debit`.

        bank = memory_bank(3)
        tellers = [MemoryBankTellerServer(bank, name) for name in bank.names]
        for teller in tellers:
            teller.start()

    See `TellerWindow` for its methods. The window outlives its server: it works again after a crash and a restart.
    """

    def __init__(self, cluster: PausingCluster, identity: ServerId) -> None:
        super().__init__(identity)
        self.cluster = cluster

    def start(self) -> None:
        """Start the server from its storage, on a thread of its own.

        Raise `raftframe.server.ServerError` if it is up.
        """
        self.cluster.start(self.identity)

    def stop(self) -> None:
        """Stop the server in an orderly way. Raise `raftframe.server.ServerError` if it is not up."""
        self.cluster.stop(self.identity)

    def status(self) -> ServerStatus:
        """Return the server's status."""
        return self.cluster.status(self.identity)

    def _submit(self, operation: Operation, serial: int) -> Future[Outcome]:
        return self.cluster.submit(self.identity, operation, client=self.client, serial=serial)
