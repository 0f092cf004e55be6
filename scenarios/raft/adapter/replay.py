"""Carries out the events of an adapted Raft: the `restart` of a running server, and the requests of a search."""

from __future__ import annotations

from collections.abc import Mapping

from scenarios.raft.adapter.cluster import AdaptedCluster
from scenarios.raft.reader import written_command
from scenarios.raft.replay import RaftReplayer
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.trace_recorder import ReplayableEvent


class AdaptedReplayer(RaftReplayer):
    """Also restarts a running server.

    requests: the client and the command that an event of a search stands for, by its kind and server.
    """

    cluster: AdaptedCluster

    def __init__(self, cluster: Cluster, requests: Mapping[tuple[str, str], tuple[str, str]] | None = None) -> None:
        super().__init__(cluster)
        self._requests = requests or {}

    def _at(self, name: str, event: ReplayableEvent) -> bool:
        if event.verb == "event" and (event.detail, name) in self._requests:
            client, text = self._requests[event.detail, name]
            self.cluster.ask_exactly(self._begin_operation(client, written_command(text), 0), name, event.choice)
            return True
        if event.verb == "crash" and self.cluster.is_up(name):
            self.cluster.crash(name, choice=event.choice)  # the adapter and the choice decide about unsynced writes
            return True
        if event.verb == "restart" and self.cluster.is_up(name):
            self._crash_before_restart(name)
        return super()._at(name, event)

    def _crash_before_restart(self, name: str) -> None:
        """Lose the outbox of the running *name*, as the line `restart` does. Messages that have left need a `flush`."""
        cluster = self.cluster
        if cluster.count_as_flushed(name):
            cluster.recorder.act("flush", name)
        if cluster.messages.of(name, "sent"):
            cluster.crash(name)
