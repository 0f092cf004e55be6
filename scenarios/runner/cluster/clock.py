"""Logical time and the servers' timers.

Time is a number of milliseconds that only the scheduler moves. A running timer has a deadline; that of a paused server
has the time that it had left instead, so that resuming causes no timeout. Each purpose has a generator of
random numbers, so that what one server does never changes what another one draws.
"""

from __future__ import annotations

import random
from collections.abc import Collection
from typing import Generic, TypeVar

from attrs import define, evolve, field, frozen

TimerT = TypeVar("TimerT", bound=str)

TICK_MS = 10
"""The length of a tick (`within 20 ticks`)."""


@frozen
class _RunningTimer:
    deadline: int
    duration: int


@define(eq=False)
class Clock(Generic[TimerT]):
    """The timers of all servers on a logical clock. The seed determines every deadline."""

    seed: int
    latency_ms: tuple[int, int] = (5, 5)
    now: int = 0
    draws: int = field(default=0, init=False)  # of random numbers
    _timers: dict[tuple[str, TimerT], _RunningTimer] = field(factory=dict)
    _stopped: set[str] = field(factory=set)
    _generators: dict[str, random.Random] = field(factory=dict)

    def start(self, server: str, timer: TimerT, duration: int) -> None:
        """Start *timer* of *server*, to fire in *duration* milliseconds."""
        self._run(server, timer, duration)

    def _run(self, server: str, timer: TimerT, duration: int) -> None:
        begin = 0 if server in self._stopped else self.now
        self._timers[server, timer] = _RunningTimer(begin + duration, duration)

    def forget(self, server: str) -> None:
        """Delete the timers of *server*, which went down."""
        self._timers = {key: running for key, running in self._timers.items() if key[0] != server}
        self._stopped.discard(server)

    def pause_timers(self, server: str) -> None:
        """Stop the timers of the paused *server*, and keep the time that they have left."""
        self._stopped.add(server)
        self._postpone({server}, -self.now)

    def resume_timers(self, server: str) -> None:
        """Let the timers of *server* continue with the time that they had left."""
        self._stopped.discard(server)
        self._postpone({server}, self.now)

    def next(self, servers: Collection[str] | None = None) -> tuple[int, str, TimerT] | None:
        """Return time, server and timer of the next timeout among *servers* (None: all). Paused servers have none."""
        due = [
            (running.deadline, server, timer)
            for (server, timer), running in self._timers.items()
            if server not in self._stopped and (servers is None or server in servers)
        ]
        return min(due, default=None)

    def hasten(self, servers: Collection[str], milliseconds: int) -> None:
        """Let *milliseconds* pass for the timers of *servers* alone."""
        self._postpone(servers, -milliseconds)

    def expire(self, server: str, timer: TimerT) -> None:
        """End *timer*, because it fires. The step may start it again."""
        self._timers.pop((server, timer), None)

    def duration(self, server: str, timer: TimerT) -> int | None:
        """Return the duration that *timer* was started with, or None if it is not running."""
        running = self._timers.get((server, timer))
        return None if running is None else running.duration

    def left(self, server: str, timer: TimerT) -> int | None:
        """Return the time until *timer* fires, or None if it is not running."""
        running = self._timers.get((server, timer))
        if running is None:
            return None
        return running.deadline - (0 if server in self._stopped else self.now)

    def latency(self) -> int:
        """Return the latency of the next message."""
        low, high = self.latency_ms
        return low if low == high else self._generator("latency").randint(low, high)

    def choose(self, count: int) -> int:
        """Return which of *count* outcomes of a step the scheduler takes."""
        return self._generator("choice").randrange(count) if count > 1 else 0

    def _generator(self, purpose: str) -> random.Random:
        self.draws += 1
        if purpose not in self._generators:
            self._generators[purpose] = random.Random(f"{self.seed} {purpose}")
        return self._generators[purpose]

    def _postpone(self, servers: Collection[str], milliseconds: int) -> None:
        for key, running in self._timers.items():
            if key[0] in servers:
                self._timers[key] = evolve(running, deadline=running.deadline + milliseconds)
