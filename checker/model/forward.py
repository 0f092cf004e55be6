"""Tells a system that the caller of `System.step` follows one run, as a scenario does.

The next step of an actor then begins in its newest state. So a system whose nodes cannot be copied keeps each node
running, and repeats only a sample of its steps to test their determinism. The steps are the same either way.

The replay of a long run computes only the outcomes that it takes (`named_first`). Each other outcome repeats the node's
events, which takes quadratic time. A short run gets all outcomes, since another one may raise.
"""

from __future__ import annotations

from collections.abc import Callable, Sized
from contextvars import ContextVar
from typing import Final, TypeVar

T = TypeVar("T")

LONG_RUN_STEPS: Final = 100
"""The replay of a longer run computes only the outcome that it takes. Each other one would repeat a node's events."""


class ForwardRun:
    """A context in which steps belong to one run. It may be nested."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self) -> None:
        self._depth = 0

    def __enter__(self) -> None:
        self._depth += 1

    def __exit__(self, *_error: object) -> None:
        self._depth -= 1

    @property
    def is_on(self) -> bool:
        """True within the context."""
        return self._depth > 0


FORWARD: Final = ForwardRun()
EXACT_TIMES: Final = ForwardRun()
"""In this context, a step never ends in a state with another time, even if a periodic timer makes endless states."""
LAZY_LOOKUPS: Final = ForwardRun()
"""In this context, the result of `running_objects` is used at once, so it may search only as far as it is read."""
NAMED_OUTCOMES: Final = ForwardRun()
"""In this context, a run on saved states asks for each step with `named_first`."""
UNSAVED_STATES: Final = ForwardRun()
"""In this context, nobody compares states. So a node whose code waits may do without the snapshots that merge them."""


def is_long_run(steps: Sized) -> bool:
    """Check whether a run is too long for the replays that compute all outcomes."""
    return len(steps) > LONG_RUN_STEPS


class OnlyOutcome:
    """The `choice` of the one outcome that a caller needs. An adapter joins several steps of a node into that one.

    `rests` has the part of the choice that is left after each of those steps, by the node's state.
    """

    def __init__(self, choice: str) -> None:
        self.choice, self.rests = choice, dict[object, str]()


ONLY_OUTCOME: Final[ContextVar[OnlyOutcome | None]] = ContextVar("ONLY_OUTCOME", default=None)


def named_first(choice: str, take: Callable[[], T], has_outcome: Callable[[T], object]) -> T:
    """Return what *take* returns while a step may have only the outcome *choice*. If that fails, let it have all."""
    token = ONLY_OUTCOME.set(OnlyOutcome(choice))
    try:
        result = take()
    finally:
        ONLY_OUTCOME.reset(token)
    return result if has_outcome(result) else take()


def only_choice() -> str | None:
    """Return the choice of `named_first`, or None if steps have all outcomes. A cache of steps needs it in its key."""
    only = ONLY_OUTCOME.get()
    return None if only is None else only.choice
