"""The clock of a cluster of threads. It moves only when the scenario thread moves it.

One `SharedClock` drives all timers of the cluster. It counts milliseconds where the timers expect seconds, so every
deadline is a whole number, and sums are exact. The scenario thread moves it in two calls: `set` changes the time, and
`wake` wakes the timer threads whose time has come. Between the two calls the cluster handles the messages that are due
at that moment. So a leader's message that arrives just in time prevents the election, as in `sim` mode.

The scenario thread must know when all due timers have fired. A timer thread is always in one of three places: asleep in
`SharedClock.wait`, about to look for due timers, or firing one. So if all threads are asleep and no timer is due, then
every due timer has fired.

The clock advances only when every server is idle. Sleeping until the threads have probably finished would be slow, and
still flaky.
"""

from __future__ import annotations

import math
import random
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial

from attrs import field, frozen

from raftframe.clusters.controlled import LogicalTiming
from raftframe.clusters.gates import GatedServer
from raftframe.effects import StartTimer, StopTimer, Timer
from scenarios.raft.clock import RaftClock, ScenarioTiming

THREAD_NAME = "raftframe "
"""The prefix of a server thread's name, as `raftframe.server` sets it."""


class SharedClock:
    """A clock that only the scenario thread moves. Implements `raftframe.timers.ClockAPI`."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self.now = 0  # milliseconds since the cluster was made
        self._asleep: dict[threading.Condition, float] = {}

    def now_s(self) -> float:
        """Return the same number for the timers, which read it as seconds."""
        return float(self.now)

    def wait(self, changed: threading.Condition, until_s: float | None) -> None:
        """Sleep until `wake` finds that *until_s* has come, or until a notification. Runs on a timer thread."""
        until = math.inf if until_s is None else until_s
        with self._lock:
            if until <= self.now:
                return
            self._asleep[changed] = until
            self._changed.notify_all()
        changed.wait()
        with self._lock:
            self._asleep.pop(changed, None)

    def set(self, now: int) -> None:
        """Set the time to *now*, without waking a thread."""
        with self._lock:
            self.now = max(self.now, now)

    def wake(self) -> None:
        """Wake the threads whose time has come."""
        with self._lock:
            due = [changed for changed, until in self._asleep.items() if until <= self.now]
            for changed in due:
                del self._asleep[changed]
        for changed in due:
            with changed:
                changed.notify_all()

    def wait_for_sleepers(self, number: int, timeout_s: float) -> bool:
        """Wait until *number* threads are asleep. Return False after *timeout_s*."""
        with self._changed:
            return self._changed.wait_for(lambda: len(self._asleep) >= number, timeout_s)


@frozen
class DrawnTiming(LogicalTiming):
    """Election timeouts as `sim` draws them: whole milliseconds, from the same generators. `drawn` keeps the last."""

    drawn: dict[tuple[str, Timer], int] = field(factory=dict)

    def duration_s(self, effect: StartTimer, rng: random.Random) -> float:
        """Return the duration of the timer that *effect* starts. Runs on the thread of its server."""
        length = super().duration_s(effect, rng)
        self.drawn[threading.current_thread().name.removeprefix(THREAD_NAME), effect.timer] = int(length)
        return length


class ThreadClock(RaftClock):
    """The timers of real servers, for verbs and scheduler.

    *servers* returns the servers that are up, by name. They start, stop, pause and resume their own timers, so these
    methods do nothing here.
    """

    def __init__(
        self,
        timing: ScenarioTiming,
        seed: int,
        shared: SharedClock,
        drawn: DrawnTiming,
        servers: Callable[[], Mapping[str, GatedServer]],
    ) -> None:
        self._shared, self._drawn, self._servers = shared, drawn.drawn, servers
        super().__init__(seed, timing=timing)

    @property
    def now(self) -> int:
        """Milliseconds since the cluster was made."""
        return self._shared.now

    @now.setter
    def now(self, milliseconds: int) -> None:
        self._shared.set(milliseconds)

    def carry_out(self, server: str, effect: StartTimer | StopTimer) -> None:
        """Do nothing: the server has done it."""

    def forget(self, server: str) -> None:
        """Forget the durations. The timers ended with the server."""
        for timer in Timer:
            self._drawn.pop((server, timer), None)

    def pause_timers(self, server: str) -> None:
        """Do nothing: a closed gate stops the timers."""

    def resume_timers(self, server: str) -> None:
        """Do nothing: an open gate lets the timers run."""

    def expire(self, server: str, timer: Timer) -> None:
        """Do nothing: a timer that fires ends by itself."""

    def start(self, server: str, timer: Timer, duration: int) -> None:
        """Start *timer* of *server*, to fire in *duration* milliseconds, but not before the clock has moved."""
        running = self._servers()[server]
        self._drawn[server, timer] = duration
        running.timers.start(timer, float(max(1, duration)), partial(running.fire, timer))

    def hasten(self, servers: Collection[str], milliseconds: int) -> None:
        """Let *milliseconds* pass for the timers of *servers* only. The caller fires those that become due."""
        for server, timer, left in self._running(servers):
            running = self._servers()[server]
            running.timers.start(timer, float(max(1, left - milliseconds)), partial(running.fire, timer))

    def next(self, servers: Collection[str] | None = None) -> tuple[int, str, Timer] | None:
        due = [(self.now + left, server, timer) for server, timer, left in self._running(servers)]
        return min(due, default=None)

    def due(self) -> list[tuple[str, Timer]]:
        """Return the due timers that have not fired yet. Paused servers have none."""
        return [(server, timer) for server, timer, left in self._running(None) if left <= 0]

    def duration(self, server: str, timer: Timer) -> int | None:
        return None if self.left(server, timer) is None else self._drawn.get((server, timer))

    def left(self, server: str, timer: Timer) -> int | None:
        running = self._servers().get(server)
        left = None if running is None else running.timers.left_s(timer)
        return None if left is None else int(left)

    def _running(self, servers: Collection[str] | None) -> Iterator[tuple[str, Timer, int]]:
        """Yield server, timer and remaining time of each running timer."""
        for name, server in self._servers().items():
            if server.gate.closed or not (servers is None or name in servers):
                continue
            for timer in Timer:
                left = server.timers.left_s(timer)
                if left is not None:
                    yield name, timer, int(left)
