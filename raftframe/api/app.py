"""The application that a cluster replicates."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, Protocol, runtime_checkable

from attrs import field, frozen

from raftframe.values import key_of


@frozen
class Applied:
    """The result of one operation: the application's next state, and the client's answer."""

    state: object = field(eq=key_of)
    answer: object = field(eq=key_of)


@runtime_checkable
class AppAPI(Protocol):
    """A deterministic state machine. Everything that it remembers is in its state, not on the object: a restarted
    server starts with a new object.

    A state is any data that can be copied: a number, a frozen class, a dict, a list, an object. `apply` may change the
    state that it gets. Servers copy a mutable state when they take a snapshot, when `Server.state` is read, and for
    each step if the server has monitors. Immutable states are never copied.

    A snapshot stores the state as bytes, so a server's codec must know the classes in it (`Codec(classes=...)`).
    Otherwise the server warns, and takes no snapshots.

    The protocol calls every method on the server's thread. Scenarios and searches report an exception from a method as
    a violation. A real server logs it, and ends only if `apply` raises on an operation that may change the state.
    """

    def initial_state(self) -> object:
        """Return the state before the first command."""

    def problem_with(self, operation: Hashable) -> str | None:
        """Return why *operation* is malformed, so that no state could accept it, or None. The leader calls this before
        it appends the command to the log.
        """

    # The operation and the state are the application's own types: Any is the boundary.
    def apply(self, state: Any, operation: Any) -> Applied:
        """Carry out *operation* on *state*. Equal arguments must give equal results on every server."""


@runtime_checkable
class SupportsReadOnlyOperations(Protocol):
    """Optional: an application that can tell which operations only read. These need no log entry (option
    `linearizable_reads`).
    """

    def only_reads(self, operation: Hashable) -> bool:
        """Return whether *operation* changes no state."""


@runtime_checkable
class SupportsChunkedState(Protocol):
    """Optional: an application that splits its state into parts, each small enough for one message. Otherwise the state
    is one part.
    """

    # The state is the application's own type: Any is the boundary.
    def parts_of(self, state: Any) -> tuple[object, ...]:
        """Split *state* into one or more parts. Equal states must have equal parts on every server."""

    def joined(self, parts: tuple[Any, ...]) -> object:
        """Restore the state from *parts*."""


class RecordingApp:
    """A minimal application that records its operations in order, and answers with the count so far. It accepts every
    operation, and does not record `read`.
    """

    def initial_state(self) -> tuple[Hashable, ...]:
        """Return no operations."""
        return ()

    def problem_with(self, operation: Hashable) -> str | None:
        """Accept everything."""
        return None

    def apply(self, state: tuple[Hashable, ...], operation: Hashable) -> Applied:
        """Append *operation*, unless it only reads."""
        if self.only_reads(operation):
            return Applied(state, len(state))
        return Applied((*state, operation), len(state) + 1)

    def only_reads(self, operation: Hashable) -> bool:
        """Return whether *operation* is `read`."""
        return operation == "read"


class RecordingInParts(RecordingApp):
    """A `RecordingApp` whose state has one part per operation, the latest first."""

    def parts_of(self, state: tuple[Hashable, ...]) -> tuple[Hashable, ...]:
        """Return the operations in reverse order, or (None,) if there are none, because a state has at least one
        part.
        """
        return state[::-1] or (None,)

    def joined(self, parts: tuple[Hashable, ...]) -> tuple[Hashable, ...]:
        """Return the operations."""
        return tuple(part for part in reversed(parts) if part is not None)
