"""Keeps the messages to one peer from overtaking or repeating a large message that still waits to be sent.

The fragments of a large message wait in a `Pacer`, and small messages pass them. A follower rejects an AppendEntries
that has overtaken its predecessor. The leader then sends the large entry again, and each copy delays the next entry.

A heartbeat cannot wait behind the fragments, or the follower would start an election. So it passes them as a heartbeat
for the entry *before* the waiting ones, which the follower accepts. Messages with further entries wait their turn.
"""

from __future__ import annotations

from collections import deque

from attrs import define, evolve, field

from raftframe.messages import AppendEntries, InstallSnapshot, Message


@define
class Backlog:
    """The messages of which a `Pacer` has not released the last fragment, oldest first."""

    _messages: deque[Message] = field(factory=deque)

    def add(self, message: Message) -> None:
        """Record that the pacer has accepted *message*."""
        self._messages.append(message)

    def keep_latest(self, count: int) -> None:
        """Forget all but the latest *count* messages, which are those that the pacer still has."""
        while len(self._messages) > count:
            self._messages.popleft()

    def must_wait(self, message: Message) -> bool:
        """Return whether *message* has entries that continue waiting ones, and so must not overtake them."""
        if not isinstance(message, AppendEntries) or not message.entries:
            return False
        return any(one.previous_index <= message.previous_index for one in self._entries_of(message.term))

    def substitute(self, message: Message) -> Message | None:
        """Return what to send for *message*: itself, a heartbeat in its place, or None for a part of a snapshot that
        waits already.
        """
        if isinstance(message, InstallSnapshot):
            waiting = (one for one in self._messages if isinstance(one, InstallSnapshot))
            return None if _part_of(message) in map(_part_of, waiting) else message
        if not isinstance(message, AppendEntries) or not (earlier := self._entries_of(message.term)):
            return message
        first, last = earlier[0], earlier[-1]
        if message.previous_index < first.previous_index or (message.entries and message.last_index > last.last_index):
            return message
        return evolve(message, previous_index=first.previous_index, previous_term=first.previous_term, entries=())

    def _entries_of(self, term: int) -> list[AppendEntries]:
        return [one for one in self._messages if isinstance(one, AppendEntries) and one.term == term]


def _part_of(message: InstallSnapshot) -> tuple[int, int, int]:
    return message.term, message.index, message.offset
