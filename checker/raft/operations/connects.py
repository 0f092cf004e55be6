"""Finds the servers whose messages wait behind an unanswered `connect`, or behind a pause before the next one.

A real `connect` always ends: the peer's host refuses it, or the kernel gives up. A simulated one ends only with an
answer, or with the loss of the connection. That loss also discards messages which a scenario may need, so the scheduler
causes it only for a Raft on asyncio that has fallen silent.

A real pause ends too. But no time passes at a follower that hears its leader, so the scheduler gives it a tick for each
request that it cannot answer.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final, cast

from checker.model.network import segment_kind
from checker.model.system import Deliver, Disconnected, Event, Local, Step
from checker.raft.features import FAIL_CALL

if TYPE_CHECKING:  # it imports asyncio, which a scenario of the built-in Raft does not need
    from checker.objects.world.network.packets import Segment

SILENCES: Final = 2
"""A server is blocked after so many events in a row on which it should have sent a message."""


class PendingConnects:
    """The unanswered connects of a cluster, as (client, peer, number of the connection)."""

    def __init__(self) -> None:
        self._pending: set[tuple[str, str, int]] = set()
        self._silences: Counter[str] = Counter()

    def state(self) -> object:
        """Return a value that is equal whenever this object behaves the same."""
        silences = frozenset((name, min(count, SILENCES)) for name, count in self._silences.items())
        return frozenset(self._pending), silences

    def peers_of(self, name: str) -> list[str]:
        """Return the servers whose answer *name* awaits."""
        return sorted({peer for client, peer, _ in self._pending if client == name})

    def is_silent(self, name: str) -> bool:
        """Check whether *name* has stopped sending while it awaits an answer."""
        return self._silences[name] >= SILENCES

    def expect_message(self, name: str) -> None:
        """Note that *name* should send a message now."""
        self._silences[name] += bool(self.peers_of(name))

    def observe(self, name: str, event: Event, step: Step) -> None:
        """Note the connects that *step* of *name* ends and starts."""
        if step.disconnects:
            self._pending = {one for one in self._pending if one[0] != name}
        elif isinstance(event, Disconnected):
            self._pending = {one for one in self._pending if one[:2] != (name, event.peer)}
        elif isinstance(event, Deliver) and segment_kind(event.message):
            segment = cast("Segment", event.message)
            if not segment.to_server:
                self._pending.discard((name, str(event.source), segment.number))
        for send in step.sends:
            if segment_kind(send.message) == "connect":
                self._pending.add((name, str(send.target), cast("Segment", send.message).number))
        if step.sends or not self.peers_of(name):
            del self._silences[name]


class UnansweredRequests:
    """The requests whose responses may wait until their server connects again.

    links: each server that has lost a connection, with the peers to which it owes a response.
    """

    def __init__(self) -> None:
        self.links: set[tuple[str, str]] = set()
        self._disconnected: set[str] = set()
        self._responds_in_place = False  # on the connection of the request, so no response needs a connect

    def state(self) -> object:
        """Return a value that is equal whenever this object behaves the same."""
        return frozenset(self.links), frozenset(self._disconnected), self._responds_in_place

    def observe(self, name: str, event: Event, step: Step, *, is_request: bool) -> None:
        """Note the request that *name* gets in *step*, and the messages that it sends."""
        if isinstance(event, Disconnected) or (isinstance(event, Local) and event.kind == FAIL_CALL):
            self._disconnected.add(name)
        elif isinstance(event, Deliver) and segment_kind(event.message) == "data":
            self._responds_in_place |= not cast("Segment", event.message).to_server
            if is_request and name in self._disconnected and not self._responds_in_place:
                self.links.add((name, str(event.source)))
        self.links -= {(name, send.target) for send in step.sends}
