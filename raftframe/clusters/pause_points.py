"""Pause points: the moments at which a test can stop a server. `gates` explains how servers stop."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Literal, TypeAlias

from attrs import define, field, frozen

from raftframe.batches import CompletedStep
from raftframe.comms.memory import MessageStage, Predicate
from raftframe.effects import Timer
from raftframe.ids import Index, ServerId
from raftframe.marks import Mark
from raftframe.messages import Message
from raftframe.server import ServerError
from raftframe.server_state import Role, ServerState

Scope: TypeAlias = Literal["server", "all"]


@frozen
class AtMessage:
    """Triggers when a matching message first reaches the stage *moment*, such as `BEFORE_HANDLING`.

    The sender pauses if *moment* is before or after sending, the target pauses at all other moments. *matches*, often a
    `MessagePattern`, is called on the thread that moves the message. It must return quickly.
    """

    moment: MessageStage
    matches: Predicate

    def __str__(self) -> str:
        return f"{self.moment} {getattr(self.matches, '__name__', self.matches)}"


@frozen
class OnRole:
    """Triggers after the step that changes the server's role to *role*."""

    role: Role

    def __str__(self) -> str:
        return f"on role {self.role}"


@frozen
class OnMark:
    """Triggers after a step that hits the coverage point *mark*. Scenarios also call that a substate."""

    mark: Mark

    def __str__(self) -> str:
        return f"on substate {self.mark}"


@frozen
class OnTimer:
    """Triggers when *timer* has fired, before the timeout is handled."""

    timer: Timer

    def __str__(self) -> str:
        return f"on timer {self.timer}"


@frozen
class OnCommit:
    """Triggers after the step that commits the entry at *index*."""

    index: Index

    def __str__(self) -> str:
        return f"on commit {self.index}"


@frozen
class OnApply:
    """Triggers after the step that applies the entry at *index*."""

    index: Index

    def __str__(self) -> str:
        return f"on apply {self.index}"


@frozen
class OnCondition:
    """Triggers after the first step that makes *condition* true for the server's state.

    *condition* is called on the server's thread.
    """

    condition: Callable[[ServerState], bool]

    def __str__(self) -> str:
        return f"when {getattr(self.condition, '__name__', self.condition)}"


PauseTrigger: TypeAlias = AtMessage | OnRole | OnMark | OnTimer | OnCommit | OnApply | OnCondition


@define(eq=False)
class PausePoint:
    """Pauses *server* at *trigger*, once. If *server* is None, the first server that gets there pauses.

    With *scope* "all", every other server pauses too.
    """

    trigger: PauseTrigger
    server: ServerId | None
    scope: Scope
    text: str
    pause: Pause | None = None
    _claimed: threading.Event = field(factory=threading.Event)

    @property
    def reached(self) -> bool:
        """Return whether a server has reached this point and every server in scope rests."""
        return self.pause is not None and self.pause.complete

    def wait(self, timeout_s: float) -> Pause:
        """Return the pause when every server in scope rests. Raise TimeoutError if no server gets here in time."""
        if not self._claimed.wait(timeout_s) or self.pause is None:
            raise TimeoutError(f"no server reached the pause point {self.text!r} in {timeout_s:g} s")
        return self.pause.wait(timeout_s)

    def begin(self) -> None:
        """Wake the threads in `wait`: a server has reached this point, and `pause` has begun."""
        self._claimed.set()


@define(eq=False)
class Pause:
    """One request to pause *servers*.

    `reason` is text for people. If a pause point caused the pause, the other fields hold the same as data: the server
    that reached the point; the message that it was sending, receiving or handling; and the marks of its last step, if
    the point comes after a step.
    """

    servers: tuple[ServerId, ...]
    reason: str
    point: PausePoint | None = None
    server: ServerId | None = None
    message: Message | None = None
    marks: tuple[Mark, ...] = ()
    moving: set[ServerId] = field(factory=set)
    resumed_early: tuple[ServerId, ...] = ()  # resumed while others still moved: this pause never completes
    _ended: threading.Event = field(factory=threading.Event)

    @property
    def complete(self) -> bool:
        """Return whether every server has come to rest and the callbacks have run."""
        return self._ended.is_set() and not self.resumed_early

    def wait(self, timeout_s: float) -> Pause:
        """Return this pause when it is complete. Raise ServerError if a server was resumed too early.

        Raise TimeoutError, which names the servers that still move.
        """
        if not self._ended.wait(timeout_s):
            raise TimeoutError(f"after {timeout_s:g} s {', '.join(sorted(self.moving))} still moved: {self.reason}")
        if self.resumed_early:
            raise ServerError(f"{', '.join(self.resumed_early)} resumed before all servers had paused: {self.reason}")
        return self

    def end(self) -> None:
        """Wake the threads in `wait`: the pause is complete, or never will be."""
        self._ended.set()


def is_reached(completed: CompletedStep, trigger: PauseTrigger) -> bool:
    """Return whether the step *completed* has reached *trigger*."""
    before, after = completed.before, completed.step.state
    match trigger:
        case OnRole(role):
            return before.role is not role and after.role is role
        case OnMark(mark):
            return mark in completed.step.marks
        case OnCommit(index):
            return before.commit_index < index <= after.commit_index
        case OnApply(index):
            return before.applied_index < index <= after.applied_index
        case OnCondition(condition):
            return condition(after)
    return False
