"""Lets a duration of a line pass on the nodes' own clocks, so that no timer fires before it is due.

Messages and background work take no time, unless a line has delayed them. A dialect may have its own rules.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import product, starmap

from checker.model.abilities import abilities_of
from checker.model.environment import elapse_kind
from checker.runs.clock import PERIOD_MS, Condition, VirtualClock
from scenarios.language.terms import Amount
from scenarios.runner.cluster import scheduler
from scenarios.runner.cluster.node_timers import ClusterTimers
from scenarios.runner.errors import ActionError
from scenarios.runner.run import AnyRun


def has_clocks(run: AnyRun) -> bool:
    """Check whether the system says when its timers are due, or how long a tick is."""
    system = run.setup.system
    return run.cluster.is_generic and bool(abilities_of(system)._clock_s or getattr(system, "tick_period_ms", None))


class NodeClocks(ClusterTimers):
    """The clocks of all nodes during one line. Without a `Service`, the ticks are the event `elapse` or `tick`.

    If the line *takes_turns*, the other events without a budget happen too, as under the fair scheduler.
    """

    def __init__(self, run: AnyRun, *, takes_turns: bool) -> None:
        from checker.simulation.guide import guide_of  # slow to import

        guide, own_ticks = guide_of(run.setup.system), [kind for kind in ("elapse", "tick") if kind in run.setup.kinds]
        super().__init__(run.cluster, guide.deadline_kinds, guide.prompt_kinds(run.cluster.run.rules))
        self._ticks: Mapping[str, int] = guide.ticks or dict.fromkeys(own_ticks[:1], 1)
        if not self._ticks and run.setup.kind(elapse_kind(1)) is None:
            raise ActionError("this system has no clock; give it an event `tick`, or name the `timers` of a Service")
        self._scenario, self._takes_turns = run, takes_turns
        self._period_ms = guide.tick_period_ms or PERIOD_MS
        self._clock = VirtualClock(self._settle_on_time, timers=self, tick=self._tick)
        self._alarms: set[int] = set()
        self._is_timing: Callable[[], bool] = bool

    def milliseconds_of(self, amount: Amount) -> int:
        """Return the length of *amount*, which may count ticks."""
        return self._scenario.resolver().number(amount.value) * (self._period_ms if amount.unit == "ticks" else 1)

    def wait(self, duration_ms: int, until: Condition = bool, is_timing: Callable[[], bool] | None = None) -> bool:
        """Let at most *duration_ms* pass, and return whether *until* holds. *is_timing* is that of `wait_until`."""
        if until():
            return True
        clock, self._is_timing = self._clock, is_timing or bool
        self.vary_random_numbers()
        if self._ticks:
            clock.tick_after(self._period_ms, repeats=True, passed_ms=self._cluster.elapsed_ms % self._period_ms)

        def has_ended() -> bool:
            if clock.ticks + self.fired.total() > scheduler.MOST_STEPS:
                raise ActionError(f"more than {scheduler.MOST_STEPS:,} timers have fired; let less time elapse")
            return until()

        return clock.advance(duration_ms, has_ended) or until()

    def pass_time(self, milliseconds: int) -> None:
        self._cluster.clock.now += milliseconds
        self._cluster.elapsed_ms += milliseconds
        super().pass_time(milliseconds)

    def _tick(self, _number: int) -> Iterator[bool]:
        due = [kind for kind, gap in self._ticks.items() if self._cluster.elapsed_ms // self._period_ms % gap < 1]
        return starmap(self.try_event, product(self.run.rules.nodes, due))

    def _settle_on_time(self, until: Condition) -> None:
        cluster = self._cluster
        scheduler.settle(cluster, cluster.names, lambda: self.work() or self._take_turn(), until, keeps_delays=True)
        for envelope in cluster.messages.live:
            if envelope.due > cluster.clock.now + cluster.clock.latency_ms[1]:
                self._wake_at(envelope.due)
        if self._is_timing():
            self._wake_at(cluster.clock.now + scheduler.LASTING_MS)

    def _take_turn(self) -> bool:
        if not self._takes_turns:
            return False
        if (turn := self._cluster.next_turn({*self._kinds, *self._ticks, *self._background})) is None:
            return False
        when, take = turn
        if when > self._cluster.clock.now:
            self._wake_at(when)
            return False
        take()
        return True

    def _wake_at(self, when: int) -> None:
        if when not in self._alarms:
            self._alarms.add(when)
            self._clock.after(when - self._cluster.clock.now, bool)
