"""The virtual clock of all nodes: a queue of events by time, as in any discrete-event simulation.

Three things are due at some time: a node's timer at its deadline, an action that the caller has scheduled, such as the
arrival of a message, and the next tick of a system that has no deadlines. Time is a whole number of milliseconds.
"""

from __future__ import annotations

import heapq
import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import count
from typing import Final, TypeAlias

from checker.model.abilities import abilities_of
from checker.model.environment import Timeout, elapse_kind
from checker.runs.run import Run

PERIOD_MS: Final = 10  # of a tick, whose real length is unknown
Condition: TypeAlias = Callable[[], bool]


class NodeTimers:
    """The timers of the nodes in *run* that the events *kinds* fire.

    Unless it *moves_clocks*, a node's clock advances only when its timer fires, as in an untimed run.

    paused: the nodes whose timers wait. Their clocks go on.
    speeds: the factor by which the timers of a node run fast.
    fired: the number of timers that each node has had.
    """

    def __init__(self, run: Run, kinds: Collection[str], *, moves_clocks: bool = True) -> None:
        self.run, self._kinds, self._moves_clocks = run, kinds, moves_clocks
        self.paused: set[int] = set()
        self.speeds: dict[int, float] = {}
        self.fired: Counter[int] = Counter()
        self._leads_ms = [0.0] * len(run.rules.nodes)  # by which the next timer is early
        self._refused: dict[int, object] = {}  # the state in which a timer could not fire, as behind a held thread

    def of(self, node: int) -> list[Timeout]:
        """Return the timers of *node* that can fire, the next one first."""
        state = self.run.states[node]
        if node in self.paused or self._refused.get(node) is state:
            return []
        return [timeout for timeout in self.run.rules.timeouts(state) if timeout.kind in self._kinds]

    def remaining_ms(self) -> list[int]:
        """Return the time that each timer of any node has left."""
        return [max(0, timeout.left_ms) for node in self.run.rules.nodes for timeout in self.of(node)]

    def earliest(self) -> tuple[float, int]:
        """Return the time until the next timer, which is infinite if there is none, and its node."""
        due = [(math.inf, 0, 0)]
        for node, lead_ms in enumerate(self._leads_ms):
            if timeouts := self.of(node):
                left_ms = math.ceil((timeouts[0].left_ms - lead_ms) / self.speeds.get(node, 1))
                due.append((left_ms, self.fired[node], node))
            else:
                self._leads_ms[node] = 0
        wait_ms, _, node = min(due)
        return max(0, wait_ms), node

    def pass_time(self, milliseconds: int) -> None:
        """Let time pass at all nodes, and fire no timer."""
        if self._moves_clocks:
            self.elapse(elapse_kind(milliseconds))
        for node in range(len(self._leads_ms)):
            self._leads_ms[node] += milliseconds * (self.speeds.get(node, 1) - (1 if self._moves_clocks else 0))

    def synchronise(self) -> None:
        """Advance each clock to the latest one. A timer that fires out of turn moves only the clock of its node."""
        run, clock_s = self.run, abilities_of(self.run.rules.system)._clock_s
        assert clock_s is not None, "a system with timers has clocks"
        times_s = [clock_s(run.states[node]) for node in run.rules.nodes]
        for node, time_s in enumerate(times_s):
            if lag_ms := round(1000 * (max(times_s) - time_s)):
                run.fire(node, elapse_kind(lag_ms))

    def fire_next(self, node: int) -> None:
        """Fire the next timer of *node*."""
        self.fired[node] += 1
        for timeout in self.of(node)[:1]:
            self._leads_ms[node] = max(0, self._leads_ms[node] - max(0, timeout.left_ms))
            if not self.fire(node, timeout):
                self._refused[node] = self.run.states[node]

    def elapse(self, kind: str) -> None:
        """Advance the clocks of the nodes. A scenario overrides this and `fire`, to record the steps."""
        self.run.set_environment(kind)

    def fire(self, node: int, timeout: Timeout) -> bool:
        """Fire *timeout*, or return False."""
        return self.run.fire_outcome(node, timeout.kind, timeout.choice)


class VirtualClock:
    """Fires *timers*, scheduled actions and ticks in the order of their times.

    settle: follows each event, and does all that takes no time. It may stop once the condition that it gets holds.
    tick: takes the number of a tick, from 1. It tries the events of that tick lazily, and yields whether each happened.
    """

    def __init__(
        self,
        settle: Callable[[Condition], object],
        *,
        timers: NodeTimers | None = None,
        tick: Callable[[int], Iterable[bool]] = lambda _number: (),
    ) -> None:
        self._settle, self._timers, self._tick = settle, timers, tick
        self.now_ms = self.ticks = 0
        self._queue: list[tuple[int, int, Callable[[], object]]] = []
        self._serials = count()
        self._rest_of_tick: Iterator[bool] = iter(())

    def after(self, delay_ms: int, action: Callable[[], object]) -> None:
        """Schedule *action*. Those of the same time keep their order, and come before timers."""
        heapq.heappush(self._queue, (self.now_ms + delay_ms, next(self._serials), action))

    def tick_after(self, delay_ms: int, *, repeats: bool = False, passed_ms: int = 0) -> None:
        """Schedule a tick, or one for each such period. A part of the first period may have *passed_ms*."""

        def begin() -> None:
            self.ticks += 1
            self._rest_of_tick = iter(self._tick(self.ticks))
            if repeats:
                self.after(delay_ms, begin)

        self.after(delay_ms - passed_ms, begin)

    def advance(self, duration_ms: int, until: Condition = bool) -> bool:
        """Let at most *duration_ms* pass. Return True as soon as *until* holds."""
        end_ms = self.now_ms + duration_ms
        while True:
            self._settle(until)
            if until():
                return True
            if not self._take_next(end_ms):
                self.jump(end_ms - self.now_ms)
                return False

    def jump(self, duration_ms: int) -> None:
        """Let time pass without any event. All that was due meanwhile comes late, in its order."""
        if duration_ms > 0:
            self.now_ms += duration_ms
            if self._timers is not None:
                self._timers.pass_time(duration_ms)

    def _take_next(self, end_ms: int) -> bool:
        if self._continue_tick():
            return True
        timer_ms, node = (math.inf, 0) if self._timers is None else self._timers.earliest()
        action_ms = self._queue[0][0] - self.now_ms if self._queue else math.inf
        if self.now_ms + min(timer_ms, action_ms) > end_ms:
            return False
        self.jump(int(min(timer_ms, action_ms)))
        if self._timers is not None and timer_ms < action_ms:
            self._timers.fire_next(node)
        else:
            heapq.heappop(self._queue)[2]()
            self._continue_tick()
        return True

    def _continue_tick(self) -> bool:
        return True in self._rest_of_tick
