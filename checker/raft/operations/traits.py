"""The differences between Rafts that operations must allow for."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from checker.raft.features import EXPIRE_LEADER
from checker.raft.view import RaftReader


class TickLengths(NamedTuple):
    """The ticks of an election timeout, and those after which open RPCs fail."""

    election: int
    rpc: int


class RaftTraits:
    """Describes the built-in Raft. An adapter overrides the methods, most of them with a slow measurement.

    background: the kinds of events in which a server does its own work.
    checks_quorum: a leader ignores candidates until it misses its quorum.
    """

    has_threads = False

    def __init__(
        self, reader: RaftReader, background: Sequence[str], *, checks_quorum: bool, has_lease: bool = False
    ) -> None:
        self.reader, self.background, self.checks_quorum, self._has_lease = reader, background, checks_quorum, has_lease

    def expiry(self, meaning: str) -> str | None:
        """Return the kind of event that has *meaning*, which is one of `EXPIRIES`, or None if there is none."""
        return "expire" if meaning == EXPIRE_LEADER else "timeout"

    def has_lease(self) -> bool:
        """Check whether a leader answers reads without asking its followers."""
        return self._has_lease

    def sticks(self, *, is_new: bool) -> bool:
        """Check whether a follower ignores candidates until it campaigns: after its start, or else after a leader."""
        return False

    def asks_in_turn(self) -> bool:
        """Check whether a candidate asks one voter after the other."""
        return False

    def has_rpc_timeouts(self) -> bool:
        """Check whether a timer ends the RPCs of a leader. Its heartbeat may then reach only some followers."""
        return False

    def greetings(self) -> Collection[str]:
        """Return the types of the messages that must arrive before anybody can be elected."""
        return ()

    def tick_lengths(self) -> TickLengths | None:
        """Return the lengths of the timeouts, or None if the servers have no usable clock."""
        return None
