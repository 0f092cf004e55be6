"""The common part of clusters of real servers, on threads and in processes.

The view of a `Cluster` and the real servers must agree. So this module

* turns the errors of a server into errors of the line;
* marks a server as down that has failed by itself;
* compares the state of a restarted server with the disk in the view;
* gives each client the outcome that its future received.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Literal

from checker.model.properties import Property
from checker.raft.builtin.system import RaftServer, ServerDisk
from raftframe import effects as fx
from raftframe.api.storage import StorageError
from raftframe.events import TIMEOUTS
from raftframe.server import ServerError
from scenarios.raft.builtin.cluster import BuiltInCluster
from scenarios.raft.builtin.setup import RaftParts
from scenarios.raft.clock import RaftClock
from scenarios.raft.setup import RaftSetup
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.errors import ActionError

ANSWER_TIMEOUT_S = 10.0


TIMER_OF = {type(event): timer for timer, event in TIMEOUTS.items()}


class RealCluster(BuiltInCluster):
    """A controlled cluster whose steps are taken by real servers."""

    def __init__(
        self,
        setup: RaftSetup,
        parts: RaftParts,
        clock: RaftClock,
        *,
        title: str = "",
        properties: Iterable[Property] | None = None,
    ) -> None:
        super().__init__(setup, parts, clock, title=title, properties=properties)
        self._promises: dict[tuple[str, str, int], Future[fx.Outcome]] = {}
        self._stuck = False  # a server did not answer in time

    @abstractmethod
    def _start_server(self, name: str, disk: ServerDisk) -> RaftServer:
        """Start *name* from its own disk, and return its state. In the view, that disk is *disk*."""

    @abstractmethod
    def _end_server(self, name: str, how: Literal["crashed", "stopped"], *, losing_unsynced: bool) -> RaftServer:
        """End *name*, unless it has already ended, and return what its disk has kept."""

    @abstractmethod
    def _empty_disk(self, name: str) -> None:
        """Empty the real disk of *name*, which is down."""

    def wipe(self, name: str) -> None:
        self._empty_disk(name)
        super().wipe(name)

    def _restart_server(self, name: str, before: RaftServer) -> RaftServer:
        if before.disk == ServerDisk():
            self._empty_disk(name)
        with self._as_action_errors():
            after = self._start_server(name, before.disk)
        expected = self.system.restarted(name, before)
        if after != expected:
            raise ActionError(f"{name} should have started with {expected.state}, but started with {after.state}")
        return after

    def _go_down(self, name: str, how: Literal["crashed", "stopped"], after: RaftServer, *, detail: str = "") -> None:
        """End *name*. Its disk in the view becomes what its real store has kept."""
        with self._as_action_errors():
            after = self._end_server(name, how, losing_unsynced=detail == "losing unsynced")
        super()._go_down(name, how, after, detail=detail)
        self._promises = {key: promise for key, promise in self._promises.items() if key[0] != name}

    def _record_failure(self, name: str, reason: str, label: str, envelope: Envelope | None) -> None:
        """Record that *name* has ended during the step *label*. In most cases the rules or the application raised."""
        self._record_exception(name, reason, label, envelope)
        self._go_down(name, "crashed", self.servers[name])

    def _resolve_replies(self, name: str, replies: Iterable[fx.Reply]) -> list[fx.Reply]:
        """Return *replies* with the outcomes that the clients' futures received."""
        kept = []
        for reply in replies:
            promise = self._promises.pop((name, reply.client, reply.serial), None)
            outcome = reply.outcome if promise is None else promise.result(ANSWER_TIMEOUT_S)
            kept.append(fx.Reply(reply.client, reply.serial, outcome))
        return kept

    @contextmanager
    def _as_action_errors(self) -> Iterator[None]:
        """Turn errors and timeouts of a server into ActionError, which fails the line and ends the run."""
        try:
            yield
        except TimeoutError as error:
            self._stuck = True
            raise ActionError(str(error) or "a server did not answer in time") from error
        except (ServerError, StorageError, ValueError) as error:
            raise ActionError(str(error)) from error
