"""The one clock by which a search enforces its time limit, shares its time and reports it."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from attrs import frozen

from checker.errors import UsageError


class ColdTime:
    """The total of `cold_seconds`, to which `native/compiled.py` adds."""

    seconds = 0.0
    is_running = False  # that part is added when it ends


def cold_seconds() -> float:
    """Return the time that this process has spent loading or compiling machine code, or running without it."""
    return ColdTime.seconds


def warm_clock() -> float:
    """Return seconds of a clock that stands still during `cold_seconds`. Limits on time go by this clock."""
    return time.perf_counter() - ColdTime.seconds


@frozen
class SearchClock:
    """Three readings in seconds: wall time, wall time without the compiling of kernels, and processor time.

    Any thread may read them. Workers in other processes always use `REAL_CLOCK`.
    """

    wall: Callable[[], float]
    warm: Callable[[], float]
    cpu: Callable[[], float]

    @classmethod
    def of(cls, now: Callable[[], float] | None) -> SearchClock:
        """Return a clock that takes all readings from *now*, or the real clock for None."""
        if now is None:
            return REAL_CLOCK
        if not callable(now):
            raise UsageError(f"clock is {now!r}; write a function that returns seconds, such as time.process_time")
        return cls(now, now, now)


REAL_CLOCK: Final = SearchClock(time.perf_counter, warm_clock, time.process_time)
