"""A cluster of Raft whose timers fire again and again, and in which nothing fails any more."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from checker.model.state_space import GlobalState
from checker.raft.builtin.synchronous import FinalNetwork, Links, SynchronousCluster, SynchronousRaft, isolating
from checker.raft.builtin.system import RaftSystem
from raftframe.ids import ServerId

TIMERS: Final = ("timeout", "heartbeat", "expire")


class CalmRaft(SynchronousRaft):
    """The cluster *raft* on a synchronous network, from the servers in *start* on. No storm comes before.

    The links *cut* do not work. Only *servers* take part: the timers of all others stand still, and they hear nothing.
    """

    def __init__(
        self, raft: RaftSystem, *, start: GlobalState, cut: Links, servers: Collection[ServerId], log: int
    ) -> None:
        self._cut = cut.union(*(isolating(one, raft.actors) for one in raft.actors if one not in servers))
        super().__init__(raft, networks=(), endings=(FinalNetwork(self._cut),), crashes=False, log=log, start=start)
        self._calm = {kind: event for kind, event in self._calm.items() if event[0] in servers and event[1] in TIMERS}
        self.kinds = tuple(self._calm)

    def begin(self) -> SynchronousCluster:
        """Return the cluster in which every run begins."""
        return SynchronousCluster(super().begin().servers, self._cut, is_calm=True)
