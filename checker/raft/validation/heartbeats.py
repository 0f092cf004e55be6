"""The heartbeats that a network may have sent for a server, which its event log does not have."""

from __future__ import annotations

from collections import defaultdict

from raftframe.ids import ServerId, Term
from raftframe.messages import AppendEntries, Message


class SubstituteHeartbeats:
    """The heartbeats that a network may have sent in place of a leader's messages (`raftframe.comms.backlog`). Each has
    the previous entry of one message with entries, and the commit index and the round of another message.
    """

    def __init__(self) -> None:
        self._previous: defaultdict[tuple[ServerId, ServerId, Term], set[tuple[int, int]]] = defaultdict(set)
        self._rest: defaultdict[tuple[ServerId, ServerId, Term], set[tuple[int, int]]] = defaultdict(set)

    def add(self, message: Message) -> None:
        """Record that the protocol has sent *message*."""
        if isinstance(message, AppendEntries):
            link = message.source, message.target, message.term
            self._rest[link].add((message.commit_index, message.read_round))
            if message.entries:
                self._previous[link].add((message.previous_index, message.previous_term))

    def __contains__(self, message: Message) -> bool:
        if not isinstance(message, AppendEntries) or message.entries:
            return False
        link = message.source, message.target, message.term
        previous, rest = (message.previous_index, message.previous_term), (message.commit_index, message.read_round)
        return previous in self._previous[link] and rest in self._rest[link]
