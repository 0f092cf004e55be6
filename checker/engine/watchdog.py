"""Ends a search at its limits or on request, and reports progress."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import pairwise
from statistics import linear_regression
from typing import Final, TypeAlias, TypeVar

from attrs import Factory, define, field, frozen

from checker.engine.search_clock import REAL_CLOCK, SearchClock
from checker.model.support.machine import is_container_full

PROGRESS_EVERY_S: Final = 0.5
CHECK_EVERY_S: Final = 0.1  # while the system's code runs, which may take long
TREND_LEVELS: Final = 5  # from whose sizes those to come are told; more make the estimate lag behind
MAX_LEVELS_AHEAD: Final = 1000  # to look ahead


@frozen
class Limits:
    """The limits that end a search; None means no limit. `depth` counts the events of a trace. `time_s` counts from the
    call of `check`, but leaves out the time that compiling takes.
    """

    depth: int | None = None
    states: int | None = None
    time_s: float | None = None
    memory_bytes: int | None = None

    def excludes_level(self, level: int) -> bool:
        """Return True if states at *level* are too deep to be expanded. The initial state is at level 1."""
        return self.depth is not None and level > self.depth


@frozen
class SearchProgress:
    """The progress of a running search.

    `states` counts those of all methods together. `left` is the number of states that the current one has yet to
    expand in its level. `expected` estimates the size of the whole space, and is None if no estimate is possible.
    """

    states: int
    states_per_second: float
    depth: int
    left: int
    seconds: float
    expected: int | None


T = TypeVar("T")
ProgressCallback: TypeAlias = Callable[[SearchProgress], object]


def never_stop() -> bool:
    """Return False: the default of `Watchdog.should_stop`."""
    return False


@define
class ProgressMeter:
    """The progress of all searches of one call. It only rises, also if they take turns or one starts over."""

    states: int = 0
    depth: int = 0
    searches: int = 0
    start_time: float = field(kw_only=True)
    shown_time: float = Factory(lambda self: self.start_time, takes_self=True)


@define
class Watchdog:
    """Watches one search. It calls *on_progress* twice a second and ends the search when *should_stop* returns True.

    The limit on time counts from `call_time`, so that it also covers the work before and after the search. Its clock
    stands still while machine code is missing. Copies made by `evolve` share the time and the `meter`.
    """

    limits: Limits
    on_progress: ProgressCallback | None = None
    should_stop: Callable[[], bool] = never_stop
    level_sizes: list[int] = Factory(list)  # the sizes of those that are complete, of a search level by level
    clock: SearchClock = field(default=REAL_CLOCK, kw_only=True)
    call_time: float = Factory(lambda self: self.clock.warm(), takes_self=True)
    meter: ProgressMeter = Factory(lambda self: ProgressMeter(start_time=self.clock.wall()), takes_self=True)
    _last_check: float = 0.0
    _stops: list[bool] = Factory(list)  # not empty after a request to stop, which may be made only once
    _counted: int | None = field(default=None, init=False)  # the states of this search that the meter has
    _left: int = field(default=0, init=False)

    def start(self) -> None:
        """Note that a search begins, whose states the meter does not have yet."""
        self._last_check, self._counted = self.clock.wall(), None

    @property
    def elapsed_s(self) -> float:
        """Return the seconds that count for the limit on time."""
        return self.clock.warm() - self.call_time

    def room_after(self, states: int) -> int:
        """Return how many more states the limit allows a search that has found *states*."""
        return 1 << 62 if self.limits.states is None else self.limits.states - states

    def check_limits(self, states: int, depth: int, left: int, memory_bytes: Callable[[], int]) -> str | None:
        """Return the limit that ends the search now, "interrupted" on request, or None. Report progress if it is due.

        *states* were found in all. *left* states of the level at *depth* are not expanded yet. *memory_bytes* is called
        only if memory is limited.
        """
        meter = self.meter
        meter.searches += self._counted is None
        meter.states += max(0, states - (self._counted or 0))
        meter.depth, self._counted, self._left = max(meter.depth, depth), states, left
        self._show_progress()
        over = self.check_time()
        if over is not None:
            return over
        if self.limits.memory_bytes is not None and memory_bytes() > self.limits.memory_bytes:
            return "max_memory_bytes"
        return "memory" if is_container_full() else None

    def _show_progress(self) -> None:
        meter, now = self.meter, self.clock.wall()
        if self.on_progress is not None and now - meter.shown_time >= PROGRESS_EVERY_S:
            meter.shown_time, seconds = now, now - meter.start_time
            expected = expected_states(self.level_sizes) if meter.searches == 1 else None
            self.on_progress(
                SearchProgress(meter.states, meter.states / seconds, meter.depth, self._left, seconds, expected)
            )

    def check_time(self) -> str | None:
        """Return "interrupted" or "max_time_s" if no more work may begin, else None."""
        if not self._stops and self.should_stop():
            self._stops.append(True)
        if self._stops:
            return "interrupted"
        return "max_time_s" if self.limits.time_s is not None and self.elapsed_s > self.limits.time_s else None

    def until_time_is_up(self, things: Iterable[T]) -> Iterator[T]:
        """Yield *things* one by one until `check_time` returns a reason to stop."""
        for thing in things:
            now = self.clock.wall()
            if now - self._last_check >= CHECK_EVERY_S:
                self._last_check = now
                self._show_progress()
                if self.check_time() is not None:
                    return
            yield thing


def expected_states(levels: Sequence[int]) -> int | None:
    """Estimate the number of states in all from the sizes of the first *levels*, or return None.

    Levels grow by a factor that falls, and its logarithm falls almost linearly. The estimate extends the line through
    the last few levels until a level is empty. It is far too high early on, and within a third of the truth once the
    largest level is in sight.
    """
    recent = levels[-TREND_LEVELS - 1 :]
    if len(recent) < 4 or not all(recent):
        return None
    growth = [math.log(later / earlier) for earlier, later in pairwise(recent)]
    slope, intercept = linear_regression(range(len(growth)), growth)
    if slope >= 0:
        return None
    size, total = float(levels[-1]), sum(levels)
    for ahead in range(MAX_LEVELS_AHEAD):
        size *= math.exp(intercept + slope * (len(growth) + ahead))
        if size < 1:
            return total
        if size == math.inf:
            break
        total += int(size)
    return None
