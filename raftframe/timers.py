"""Timers that run on a thread of their own, by a real or a manual clock, and that can be paused.

Theory of operation
-------------------
An `Alarms` object has one condition, `_changed`, which guards all its data, and one thread, started with the first
alarm. The thread sleeps until the earliest deadline, removes the due alarm from the table *under the condition*,
releases the condition, and calls `fire`. Therefore:

* `fire` runs without a lock, and may start and cancel alarms.
* An alarm that is cancelled, restarted or paused before its removal never fires. An alarm that was removed a moment
  earlier does. A caller that restarts alarms and must not see the old one numbers them, as `raftframe.server` does.
* Starting an alarm that is later than the deadline slept for wakes no thread. A follower restarts its election timer
  with every message of the leader, so this is the usual case, and costs one dictionary entry.

While `PausableTimers` are paused, they keep the remaining time of each timer instead of its deadline. `pause_together`
pauses several of them, with the same clock, at one instant: it holds all their conditions at once, so each timer either
fired before that instant or has time left.

The time comes from a `ClockAPI`: `MonotonicClock` is real, `ManualClock` moves only when told to. A clock is called
with the condition held, and never calls back. `ManualClock.advance` first moves the time under its own lock, then
notifies each condition in turn, so that it never holds both locks.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Hashable, Iterable
from contextlib import ExitStack
from typing import Generic, Protocol, TypeVar, runtime_checkable

from attrs import define

from raftframe.effects import Timer

STOP_TIMEOUT_S = 10.0
"""The time that `stop` waits for a `fire` that does not return."""


@runtime_checkable
class ClockAPI(Protocol):
    """The clock of timers. Both methods may be called from any thread."""

    def now_s(self) -> float:
        """Return the seconds since some moment in the past. The value never decreases."""

    def wait(self, changed: threading.Condition, until_s: float | None) -> None:
        """Return when *changed*, which the caller holds, is notified, or at *until_s* (None: never). It may return
        earlier.
        """


class MonotonicClock:
    """Real time."""

    def now_s(self) -> float:
        """Return the seconds since the machine started, or about that."""
        return time.monotonic()

    def wait(self, changed: threading.Condition, until_s: float | None) -> None:
        """Sleep until *until_s* or a notification."""
        changed.wait(None if until_s is None else max(0.0, until_s - time.monotonic()))


class ManualClock:
    """A clock that stands still until `advance` is called. Tests use it, and clusters whose timers fire only on
    command.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._now_s = 0.0
        self._waiting: set[threading.Condition] = set()

    def now_s(self) -> float:
        """Return the seconds advanced so far."""
        with self._lock:
            return self._now_s

    def advance(self, seconds: float) -> None:
        """Advance the clock by *seconds*. Due timers fire soon afterwards, on their own thread. Raises ValueError if
        *seconds* < 0.
        """
        if seconds < 0:
            raise ValueError(f"time does not go back: {seconds} s")
        with self._lock:
            self._now_s += seconds
            waiting = tuple(self._waiting)
        for changed in waiting:
            with changed:
                changed.notify_all()

    def wait(self, changed: threading.Condition, until_s: float | None) -> None:
        """Sleep until the clock advances, or until a notification."""
        with self._lock:
            self._waiting.add(changed)  # from here on, advance wakes us; before, we see the time it made
            passed = until_s is not None and until_s <= self._now_s
        if not passed:
            changed.wait()
        with self._lock:
            self._waiting.discard(changed)


K = TypeVar("K", bound=Hashable)


@define
class _Alarm:
    at_s: float  # the deadline; while paused, the time left
    fire: Callable[[], None]


class Alarms(Generic[K]):
    """Functions to be called later. Each has a key; a new alarm replaces the old one with the same key."""

    def __init__(self, clock: ClockAPI | None = None, *, name: str = "alarms") -> None:
        self._clock = clock if clock is not None else MonotonicClock()
        self._name = name
        self._changed = threading.Condition()
        self._alarms: dict[K, _Alarm] = {}
        self._asleep_until_s = -math.inf  # -inf: the thread is awake, and will look by itself
        self._paused = False
        self._stopped = False
        self._thread: threading.Thread | None = None

    @property
    def has_real_clock(self) -> bool:
        """True if the alarms fire by themselves, as real time passes."""
        return isinstance(self._clock, MonotonicClock)

    def start(self, timer: K, after_s: float, fire: Callable[[], None]) -> None:
        """Call *fire* once, *after_s* seconds from now. This replaces an earlier start of *timer*."""
        with self._changed:
            if self._stopped:
                return
            at_s = after_s if self._paused else self._clock.now_s() + after_s
            self._alarms[timer] = _Alarm(at_s, fire)
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name=self._name, daemon=True)
                self._thread.start()
            elif at_s < self._asleep_until_s:
                self._changed.notify_all()

    def cancel(self, timer: K) -> None:
        """Stop *timer*. Cancelling an idle timer does nothing."""
        with self._changed:
            self._alarms.pop(timer, None)

    def hasten(self, timer: K, seconds: float) -> None:
        """Let *timer* fire *seconds* earlier. Hastening an idle timer does nothing."""
        with self._changed:
            alarm = self._alarms.get(timer)
            if alarm is None:
                return
            alarm.at_s -= seconds
            if alarm.at_s < self._asleep_until_s and not self._paused:
                self._changed.notify_all()

    def left_s(self, timer: K) -> float | None:
        """Return the seconds until *timer* fires, or None if it is idle."""
        with self._changed:
            alarm = self._alarms.get(timer)
            if alarm is None:
                return None
            return alarm.at_s if self._paused else alarm.at_s - self._clock.now_s()

    def stop(self) -> None:
        """Stop all timers. After this returns, *fire* is not called again. Raises TimeoutError after 10 s."""
        with self._changed:
            self._stopped = True
            self._alarms.clear()
            self._changed.notify_all()
        if self._thread is None or self._thread is threading.current_thread():
            return
        self._thread.join(STOP_TIMEOUT_S)
        if self._thread.is_alive():
            raise TimeoutError(f"{self._name}: the function of a timer has not returned for {STOP_TIMEOUT_S:g} s")

    def _run(self) -> None:
        while (fire := self._next()) is not None:
            fire()

    def _next(self) -> Callable[[], None] | None:
        """Wait for the next due alarm, and return its function. None when stopped."""
        with self._changed:
            while not self._stopped:
                until_s = None
                if self._alarms and not self._paused:
                    first = min(self._alarms, key=self._deadline)
                    if (until_s := self._deadline(first)) <= self._clock.now_s():
                        return self._alarms.pop(first).fire
                self._asleep_until_s = math.inf if until_s is None else until_s
                self._clock.wait(self._changed, until_s)
                self._asleep_until_s = -math.inf
            return None

    def _deadline(self, timer: K) -> float:
        return self._alarms[timer].at_s


class ThreadTimers(Alarms[Timer]):
    """The timers of a real server, which fire on a background thread. That thread starts with the first timer.

    The class implements `raftframe.api.timers.TimerAPI` with a real clock, or with another one.
    """


class PausableTimers(ThreadTimers):
    """Timers that stand still between `pause` and `resume`, and then continue with the remaining time.

    A timer that is started during a pause has its whole time left afterwards.
    """

    @property
    def paused(self) -> bool:
        """True while the timers are paused."""
        return self._paused

    def pause(self) -> None:
        """Pause all timers: none fires before `resume`. Pausing twice is allowed."""
        pause_together([self])

    def resume(self) -> None:
        """Continue with the remaining times. Resuming running timers is allowed."""
        resume_together([self])

    def _shift(self, paused: bool, seconds: float) -> None:
        if self._paused is paused:
            return
        self._paused = paused
        for alarm in self._alarms.values():
            alarm.at_s += seconds
        self._changed.notify_all()


def pause_together(timers: Iterable[PausableTimers]) -> None:
    """Pause all *timers* at one instant. A timer that fires has fired before any of them was paused."""
    _shift_together(timers, paused=True)


def resume_together(timers: Iterable[PausableTimers]) -> None:
    """Resume all *timers* at one instant, so that none gains time."""
    _shift_together(timers, paused=False)


def _shift_together(timers: Iterable[PausableTimers], *, paused: bool) -> None:
    ordered = sorted(timers, key=id)  # one order for everybody, or two callers could wait for each other
    with ExitStack() as held:
        for one in ordered:
            held.enter_context(one._changed)
        instants = [one._clock.now_s() for one in ordered[:1]]
        for one in ordered:
            one._shift(paused, -instants[0] if paused else instants[0])
