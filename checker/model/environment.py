"""The events that set the environment of a node and run none of its code: `elapse 150ms` and `random seed 7`.

A system takes them if it has the hooks `_pending_timers` and `_clock_s`. No exhaustive search makes them.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from checker.errors import UsageError

ELAPSE_PREFIX, SEED_PREFIX = "elapse ", "random seed "
RARE_DRAWS: Final = "random extremes"
"""The next random numbers of a node often are the lowest or the highest of their range."""
ENVIRONMENT_EVENT: Final = re.compile(rf"elapse [0-9]{{1,12}}ms|random seed [0-9]{{1,20}}|{RARE_DRAWS}")
DRAWS_AT_START: Final = "draws at start"  # in `_named_environment`: the event `start` varies the numbers of `make`
EXACT_CLOCK: Final = "elapse 0ms"
"""From this event on, a node's state includes its clock, even after timers without a budget."""


class Timeout(NamedTuple):
    """A pending timer of a node. The outcome `choice` of the event `kind` fires it."""

    left_ms: int
    kind: str
    choice: str = ""
    is_of_socket: bool = False  # so `fail_call` ends the same wait, and advances the clock to its end


def is_environment(kind: str) -> bool:
    """Check whether *kind* names one of these events."""
    return kind.startswith((ELAPSE_PREFIX, SEED_PREFIX, RARE_DRAWS)) and ENVIRONMENT_EVENT.fullmatch(kind) is not None


def elapse_kind(milliseconds: int) -> str:
    """Return the event that advances a node's clocks. It fires no timer, not even an overdue one."""
    return f"{ELAPSE_PREFIX}{milliseconds}ms"


def elapsed_ms(kind: str) -> int | None:
    """Return the time by which the event *kind* advances the clocks, or None for any other event."""
    return int(kind[len(ELAPSE_PREFIX) : -2]) if kind.startswith(ELAPSE_PREFIX) and is_environment(kind) else None


def seed_kind(seed: int) -> str:
    """Return the event after which a node draws new random numbers in each step."""
    return f"{SEED_PREFIX}{seed}"


def without_clock(state: object) -> object:
    """Return a value that is equal for the states of a node that differ only in the current time."""
    method = getattr(type(state), "_without_clock", None)
    return state if method is None else method(state)


MAX_DELAY: Final = "max_delay_s"
"""Also the name of a setting that replaces the argument. It reaches workers and saved counterexamples."""


def read_max_delay(seconds: object) -> int | None:
    """Return the argument `max_delay_s` in milliseconds."""
    return milliseconds_of(MAX_DELAY, seconds, "that a message or a pause may take")


def milliseconds_of(argument: str, seconds: object, meaning: str) -> int | None:
    """Return the *seconds* of a user's *argument* in milliseconds. Raise UsageError, which names their *meaning*."""
    if seconds is None:
        return None
    if isinstance(seconds, bool) or not isinstance(seconds, int | float) or not 0.001 <= seconds <= 86_400:
        raise UsageError(f"{argument} is {seconds!r}; write the seconds {meaning}, from 0.001 to 86400")
    return round(1000 * seconds)
