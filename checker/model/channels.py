"""The contents of channels: bags, queues and sets of messages. `network.py` says how they change."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias

from attrs import frozen

from checker.model.identity import is_same
from checker.model.system import Message


class ExactMessage:
    """A message as a key. Keys are equal only if no step could tell the messages apart, as in the engine's tables.

    `==` alone would merge 1 with 1.0, and two mappings whose keys are in another order.
    """

    __slots__ = ("_hash", "message")

    def __init__(self, message: Message) -> None:
        self.message, self._hash = message, hash(message)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, ExactMessage):
            return NotImplemented
        return self.message is other.message or (self.message == other.message and is_same(self.message, other.message))

    def __hash__(self) -> int:
        return self._hash

    def __reduce__(self) -> tuple[type[ExactMessage], tuple[Message]]:
        return ExactMessage, (self.message,)  # another process has other hashes

    def __repr__(self) -> str:
        return repr(self.message)


def place_of(message: Message, messages: Sequence[Message]) -> int:
    """Return the place of *message* among *messages*: of the same one if there is one, else of an equal one."""
    equal = [place for place, other in enumerate(messages) if other is message or other == message]
    if len(equal) == 1:
        return equal[0]
    return next((place for place in equal if is_same(messages[place], message)), equal[0])


class Bag:
    """An unordered channel: the number of copies of each message in flight. Equality ignores the order of sending."""

    __slots__ = ("_counts", "_hash")

    def __init__(self, counts: Mapping[Any, int] | None = None) -> None:
        self._counts: dict[ExactMessage, int] = {
            key if type(key) is ExactMessage else ExactMessage(key): count for key, count in (counts or {}).items()
        }
        self._hash = hash(frozenset(self._counts.items()))

    def __setstate__(self, state: tuple[None, dict[str, Any]]) -> None:
        Bag.__init__(self, state[1]["_counts"])  # checkpoints may have bare messages as keys

    def choices(self) -> tuple[Message, ...]:
        """Return the distinct messages that can arrive next, in order of sending."""
        return tuple([key.message for key in self._counts])

    def messages(self) -> tuple[Message, ...]:
        """Return every message in flight, copies repeated."""
        return tuple(key.message for key, count in self._counts.items() for _ in range(count))

    def add(self, message: Message) -> Bag:
        """Return the content after *message* was sent."""
        key = ExactMessage(message)
        return Bag({**self._counts, key: self._counts.get(key, 0) + 1})

    def take(self, message: Message) -> Bag:
        """Return the content after one copy of *message* left."""
        counts = dict(self._counts)
        key = self._key_of(message)
        counts[key] -= 1
        if not counts[key]:
            del counts[key]
        return Bag(counts)

    def duplicate(self, message: Message) -> Bag:
        """Return the content after *message*, which is in it, was duplicated."""
        return self.add(self._key_of(message).message)

    def _key_of(self, message: Message) -> ExactMessage:
        return [*self._counts][place_of(message, self.choices())]

    def __bool__(self) -> bool:
        return bool(self._counts)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Bag) and self._counts == other._counts

    def __hash__(self) -> int:
        return self._hash

    def __repr__(self) -> str:
        return f"Bag({self._counts!r})"


@frozen
class Fifo:
    """A queue, oldest message first."""

    queue: tuple[Message, ...] = ()

    def choices(self) -> tuple[Message, ...]:
        """Return the head, if there is one."""
        return self.queue[:1]

    def messages(self) -> tuple[Message, ...]:
        """Return every message in flight, oldest first."""
        return self.queue

    def add(self, message: Message) -> Fifo:
        """Return the content after *message* was sent."""
        return Fifo((*self.queue, message))

    def take(self, message: Message) -> Fifo:
        """Return the content after the head, *message*, left."""
        assert self.queue[0] == message
        return Fifo(self.queue[1:])

    def duplicate(self, message: Message) -> Fifo:
        """Return the content after the head, *message*, was duplicated."""
        return Fifo((message, *self.queue))

    def __bool__(self) -> bool:
        return bool(self.queue)


class EverSent(Bag):
    """The set of all messages ever sent. No message leaves it."""

    __slots__ = ()

    def add(self, message: Message) -> EverSent:
        """Return the content after *message* was sent, perhaps not for the first time."""
        key = ExactMessage(message)
        return self if key in self._counts else EverSent({**self._counts, key: 1})

    def take(self, message: Message) -> EverSent:
        """Return the same content: a delivered message can arrive again."""
        return self

    def duplicate(self, message: Message) -> EverSent:
        """Return the same content: it has no copies."""
        return self


Content: TypeAlias = Bag | Fifo | EverSent
