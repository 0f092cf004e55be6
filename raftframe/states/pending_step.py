"""The intermediate value of one step: the state so far, and the effects so far."""

from __future__ import annotations

from functools import cache
from typing import Any, Final

from attrs import define

from raftframe.effects import Apply, Reply, StartTimer, StopTimer, Timer
from raftframe.fast_evolve import with_fields
from raftframe.ids import Term
from raftframe.marks import Mark
from raftframe.messages import Message
from raftframe.server_state import ServerState

_shared_start_timer = cache(StartTimer)  # most steps start a timer, and the effect is immutable


@define  # a step makes many, and a frozen class takes twice as long; `Final` guards the fields
class PendingStep:
    """A rule takes a pending step and returns the next one. Each method here returns a changed copy.

    Storage writes are not listed, because they follow from the change of the state.
    """

    state: Final[ServerState]
    sends: Final[tuple[Message, ...]] = ()
    applied: Final[tuple[Apply, ...]] = ()
    replies: Final[tuple[Reply, ...]] = ()
    timers: Final[tuple[StartTimer | StopTimer, ...]] = ()
    marks: Final[tuple[Mark, ...]] = ()

    # The names and types of the fields are attrs' business: Any is the boundary of changed.
    def change(self, **fields: Any) -> PendingStep:
        """Change *fields* of the server's state."""
        state = with_fields(self.state, fields)
        return PendingStep(state, self.sends, self.applied, self.replies, self.timers, self.marks)

    def store(self, **fields: Any) -> PendingStep:
        """Change *fields* of the durable state."""
        state = with_fields(self.state, {"durable": with_fields(self.state.durable, fields)})
        return PendingStep(state, self.sends, self.applied, self.replies, self.timers, self.marks)

    def send(self, *messages: Message) -> PendingStep:
        """Add *messages*, in order, behind those that are there."""
        return PendingStep(self.state, self.sends + messages, self.applied, self.replies, self.timers, self.marks)

    def add_applied(self, *applied: Apply) -> PendingStep:
        """Add entries that were applied, in order."""
        return PendingStep(self.state, self.sends, self.applied + applied, self.replies, self.timers, self.marks)

    def reply(self, *replies: Reply) -> PendingStep:
        """Add *replies* to clients."""
        return PendingStep(self.state, self.sends, self.applied, self.replies + replies, self.timers, self.marks)

    def start_timer(self, timer: Timer, *, longest: bool = False) -> PendingStep:
        """Restart *timer*, with the *longest* possible duration or a random one."""
        timers = (*self.timers, _shared_start_timer(timer, longest))
        return PendingStep(self.state, self.sends, self.applied, self.replies, timers, self.marks)

    def stop_timer(self, timer: Timer) -> PendingStep:
        """Stop *timer*."""
        return PendingStep(
            self.state, self.sends, self.applied, self.replies, (*self.timers, StopTimer(timer)), self.marks
        )

    def mark(self, *marks: Mark) -> PendingStep:
        """Add *marks*."""
        return PendingStep(self.state, self.sends, self.applied, self.replies, self.timers, self.marks + marks)

    @property
    def term(self) -> Term:
        """The server's term so far."""
        return self.state.term
