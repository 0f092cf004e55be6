"""The interface of timers."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, runtime_checkable

from raftframe.effects import Timer


@runtime_checkable
class TimerAPI(Protocol):
    """The timers of one server. They call *fire* later, on a thread of their own, never from within `start`.

    With the option `lease_reads`, also implement `left_s(timer)`, which returns the seconds until *timer* fires. The
    server calls it before each lease read, to notice that a stall of the process has outlasted the lease.
    """

    def start(self, timer: Timer, after_s: float, fire: Callable[[], None]) -> None:
        """Call *fire* once, *after_s* seconds from now. This replaces an earlier start of *timer*."""

    def cancel(self, timer: Timer) -> None:
        """Stop *timer*. Cancelling an idle timer does nothing."""

    def stop(self) -> None:
        """Stop all timers. After this returns, *fire* is not called again."""
