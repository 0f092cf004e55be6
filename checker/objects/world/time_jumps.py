"""Lets time pass for code that only reads the clock, so that a lease can expire.

The event `time_jump` advances the clock of one node. The search tries each amount that the node's code may tell apart:
just beyond each moment that the node has stored, and just beyond each duration that its code names, counted from now
and from each stored moment. It also tries a long time, after which everything has expired.
"""

from __future__ import annotations

import datetime
import sys
import types
from collections.abc import Iterable, Iterator
from typing import Any, Final, Protocol

from attrs import frozen

from checker.model.real_types import codes_in
from checker.objects.ground.clock import START, Instant
from checker.objects.ground.libraries import is_service_module
from checker.objects.memory.paths import MAX_OBJECTS, attributes, identity, parts
from checker.objects.world.node_memory import NodeMemory


class NodeWithClock(Protocol):
    """The part of `Node` that a jump uses."""

    memory: NodeMemory
    now: float
    gaps: set[str]
    has_read_clock: bool

    def choose(self, options: Iterable[Amount]) -> Amount:
        """Return one of *options*."""

    def sleep(self, seconds: float) -> None:
        """Advance the clock."""


TIME_JUMP: Final = "time_jump"
TIME_JUMPS: Final = "time_jumps"
CLOCK_GAP: Final = (
    "the code reads the clock, but no time passed between its timers and sleeps, so no lease or deadline ran out "
    "there: the budget time_jumps lets time pass (--bound time_jumps=1)"
)
PLAIN_TIME_GAP: Final = (
    "the code keeps a time as a date or a rounded number, so states that differ only in how long ago it was counted "
    "as one: the budget time_jumps tries a later time, and a float from time.time() or time.monotonic() is exact"
)
MARGIN_S: Final = 0.001  # beyond a deadline, so that both `>` and `>=` see it
LONG_S: Final = 366 * 86_400.0
MAX_AMOUNTS: Final = 32
_UNITS: Final = (1, 10**3, 10**6, 10**9)  # in a second
_CLOCK_NAMES: Final = frozenset(
    {"time", "monotonic", "perf_counter", "time_ns", "monotonic_ns", "perf_counter_ns", "now", "utcnow"}
)


@frozen(repr=False)
class Amount:
    """The length of a jump."""

    seconds: float

    def __repr__(self) -> str:
        return "a year" if self.seconds == LONG_S else f"{self.seconds:.10g} s"


def is_read_by_service() -> bool:
    """Check whether the service's own code has called the clock. Event loops and loggers read it too."""
    frame: types.FrameType | None = sys._getframe(1)
    while frame is not None and str(frame.f_globals.get("__name__")).startswith("checker.objects."):
        frame = frame.f_back
    return frame is not None and is_service_module(frame.f_globals.get("__name__"))


def jump(node: NodeWithClock) -> None:
    """Advance the clock of *node* by an amount that the search chooses."""
    things = list(_reachable([node.memory.object, node.memory.variables]))
    distances = {float(thing) - node.now for thing in things if isinstance(thing, Instant)}
    durations = {number for thing in things for number in _durations_of(thing)}
    deadlines = distances | {start + length for start in (0.0, *distances) for length in durations}
    amounts = sorted({round(deadline + MARGIN_S, 6) for deadline in deadlines if 0 <= deadline < LONG_S - 1})
    if len(amounts) > MAX_AMOUNTS:
        node.gaps.add(f"a time jump could end behind more than {MAX_AMOUNTS} deadlines; the later ones were not tried")
    node.sleep(node.choose([Amount(seconds) for seconds in (*amounts[:MAX_AMOUNTS], LONG_S)]).seconds)
    if any(_is_plain_time(thing, node.now) for thing in things):
        node.memory.jumped_to = float(node.now)  # else nothing would tell this state from the one before


def note_plain_times(node: NodeWithClock) -> None:
    """Name the gap if a node whose timer has fired keeps a time that is no `Instant`."""
    if node.has_read_clock and node.memory.jumped_to is None and PLAIN_TIME_GAP not in node.gaps:
        things = _reachable([node.memory.object, node.memory.variables])
        if any(_is_plain_time(thing, node.now) for thing in things):
            node.gaps.add(PLAIN_TIME_GAP)


def _is_plain_time(thing: Any, now: float) -> bool:
    """Check whether *thing* is a date or a plain number that was computed from the clock."""
    if isinstance(thing, datetime.datetime):
        thing = (thing if thing.tzinfo else thing.replace(tzinfo=datetime.UTC)).timestamp()
    return type(thing) in (int, float) and any(
        (START - LONG_S) * unit <= thing <= (now + 10 * LONG_S) * unit for unit in _UNITS
    )


def _reachable(things: list[Any]) -> Iterator[Any]:
    """Yield *things*, and the data of the service that they refer to."""
    known = set(map(identity, things))
    for thing in things:
        yield thing
        if type(thing).__module__ in ("builtins", "collections") or is_service_module(type(thing).__module__):
            for _, part in parts(thing):
                if identity(part) not in known and len(things) < MAX_OBJECTS:
                    known.add(identity(part))
                    things.append(part)


def _durations_of(thing: Any) -> Iterator[float]:
    """Yield the numbers that those methods of *thing* name which read the clock: constants, globals and attributes."""
    classes = [kind for kind in type(thing).__mro__ if is_service_module(kind.__module__)]
    for member in [member for kind in classes for member in vars(kind).values()]:
        function = getattr(member, "fget", member)
        if isinstance(function, types.FunctionType):
            codes = list(codes_in(function.__code__))
            names = {name for code in codes for name in code.co_names}
            if not _CLOCK_NAMES.isdisjoint(names):
                spaces = [function.__globals__, attributes(thing), *map(vars, classes)]
                values = [space[name] for space in spaces for name in names if name in space]
                yield from _seconds([*values, *(value for code in codes for value in code.co_consts)])


def _seconds(values: list[Any]) -> Iterator[float]:
    for value in values:
        seconds = value.total_seconds() if type(value).__name__ == "timedelta" else value
        if type(seconds) in (int, float) and 0 < seconds < LONG_S:
            yield float(seconds)
