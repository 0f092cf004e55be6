"""The states and outputs of a `RaftAdapter`. Checkpoints store these classes by the name of this module."""

from __future__ import annotations

from typing import Any, Final

from attrs import evolve, field, frozen

from checker.model.environment import without_clock
from checker.model.system import Send, State
from checker.raft.view import DOWN, ServerView

VIEW_FIELDS: Final = ("role", "term", "vote", "commit", "applied", "log", "members", "learners", "data")
NO_OPS: Final[tuple[object, ...]] = (None, "", b"")  # as the command of an entry
WAS_PAUSED: Final = "was_paused"  # the mark of a delivery in which the server may also finish earlier work

Waiting = tuple[tuple[int, int, int], ...]


@frozen
class Confirmation:
    """A client learns that its command *number* is committed, or that its read *number* has returned *value*."""

    kind: str
    number: int
    value: int | None = None

    def __str__(self) -> str:
        return f"{self.kind} {self.number}: {'ok' if self.kind == 'command' else self.value}"


@frozen(cache_hash=True)
class AdaptedServer:
    """The state of one server of a `RaftAdapter`. It has the attributes of its view, and then those of `state`.

    state: the state in the user's system. A server that is down has the state in which it will start again.
    support: the servers that have voted for this candidate, or acknowledged entries of this leader, in its term. Each
        comes with the last index that it has acknowledged.
    waiting: number, index and term of the commands that the adapter answers itself, when they are applied.
    greetings: the messages that a server which is down will send when it starts.
    """

    state: State
    view: ServerView = field(eq=False)
    is_up: bool = True
    support: tuple[tuple[str, float], ...] = ()
    waiting: Waiting = ()
    greetings: tuple[Send, ...] = ()

    @property
    def role(self) -> str:
        """The role, or `down`."""
        return self.view.role if self.is_up else DOWN

    def _without_clock(self) -> AdaptedServer:
        return evolve(self, state=without_clock(self.state))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") or name in ("state", "view") or name.startswith("_attrs"):
            raise AttributeError(name)
        return getattr(self.view if name in VIEW_FIELDS else self.state, name)

    def __getitem__(self, name: Any) -> Any:
        own: Any = self.state
        return own[name]


class IdleServer(AdaptedServer):
    """A server whose last event was a `partial timer` without work. A second one would only let its time run away."""

    __slots__ = ()


class ExpiredServer(AdaptedServer):
    """A server that has had a `partial expire`, and since then no request of a leader."""

    __slots__ = ()


class SilentServer(AdaptedServer):
    """A server whose last event was a `timeout` in which its timers fired, and it never campaigned.

    So it has no work left on a timer, no lease, and no unusually long timeout. A recovery check would otherwise look
    for these in each round, and replay thousands of timers each time.
    """

    __slots__ = ()
