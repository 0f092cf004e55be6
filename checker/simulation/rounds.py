"""Complete searches of growing bounds, beside the sampled runs. They give the part of the answer that is certain."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import Final, TypeAlias

from attrs import evolve

from checker.engine.watchdog import Limits, Watchdog
from checker.model.determinism.second_process import RecordedStep
from checker.model.state_space import DROPS
from checker.model.support.machine import peak_resident_bytes
from checker.model.system import Bounds
from checker.model.write_faults import SWARM_BUDGETS
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.simulation import NO_BOUND
from checker.simulation.guide import Guide
from checker.simulation.ledger import Share

FIRST_SLICE_S, SHORTEST_SLICE_S = 1.0, 0.25
FRUITLESS_FACTOR: Final = 4  # by which the share falls while searches run out of time and none has completed a bound
PATIENCE: Final = 3  # a slice counts processor time, but ends after so many times as much on the wall clock
MOST_MEMORY_BYTES: Final = 256 << 20  # by which all searches may grow the process; objects keep each state they meet
BACKGROUND_PER_EVENT: Final = 2  # an event may cause a write at its actor, and one at the receiver of its message
LARGEST_LEAD: Final = 2.5  # of a bound over one that has stalled: ten commands say little if no election is allowed

Explore: TypeAlias = Callable[[SearchProblem], Report]


class Rounds:
    """Raises one bound after the other, as long as *explore* can search the space in the time of a slice.

    A bound that takes longer stays where it was. When all do, the slice doubles. The events that the guide gives more
    weight get higher bounds.
    """

    def __init__(self, problem: SearchProblem, guide: Guide, explore: Explore, time_s: float) -> None:
        self._problem, self._guide, self._explore = problem, guide, explore
        space = problem.space
        self.bounds: dict[str, int] = {}
        self.report: Report | None = None  # of the search within `bounds`
        self.steps: list[RecordedStep] = []  # of the latest search, if the searches can end the simulation
        self.slice_s = max(SHORTEST_SLICE_S, min(FIRST_SLICE_S, Share.FIRST_SLICE * time_s))
        self._has_run_out = False  # the last search has needed more than its slice
        self.spent_s = 0.0
        self._most_bytes = problem.watch.limits.memory_bytes or MOST_MEMORY_BYTES
        self._grown_bytes = 0
        self.engine_bytes = 0  # by which the first search has grown the process, mostly with the engine's modules
        self._stalled: set[str] = set()
        self._companions = self._find_companions()
        followers = {name for names in self._companions.values() for name in names}
        # A message that never arrives is as good as lost, unless others wait behind it.
        idle = {DROPS} if space.network != "fifo" else set()
        self._left_out = {*guide.sampled_only, *SWARM_BUDGETS}  # each disk mode would multiply the states
        self._open = [name for name in space.budgets if name not in {*self._left_out, *idle, *followers}]

    def _find_companions(self) -> Mapping[str, list[str]]:
        """Return the budgets that rise with another one: restarts with crashes, background events with all others."""
        kinds = self._problem.space.system.local_kinds
        budgets = {kind.name: kind.budget for kind in kinds}
        background = [budget for name in self._guide.background if (budget := budgets[name]) is not None]
        companions = {}
        for kind in kinds:
            follower = budgets.get(self._guide.follow_up(kind) or "")
            if kind.budget is not None and kind.budget not in background:
                followers = [] if follower is None or follower == kind.budget else [follower]
                companions[kind.budget] = background * BACKGROUND_PER_EVENT + followers
        return companions

    def _raisable(self) -> list[str]:
        return [name for name in self._open if self.bounds.get(name, 0) < self._problem.space.bounds.of(name)]

    @property
    def is_whole(self) -> bool:
        """True if the last search has covered every run, because all budgets have bounds."""
        limit = self._problem.space.bounds.of
        rest = {*self._left_out, *(name for names in self._companions.values() for name in names)}
        has_rest = any(self.bounds.get(name, 0) < limit(name) for name in rest)
        return self.report is not None and not self._raisable() and not has_rest

    @property
    def can_end(self) -> bool:
        """True if each budget that rises has a bound."""
        return all(self._problem.space.bounds.of(name) < NO_BOUND for name in self._open)

    @property
    def has_more(self) -> bool:
        """True if a larger space is left to search, and memory for it."""
        if not self._guide.has_exhaustive_part:
            return False
        return (self.report is None or bool(self._raisable())) and self._grown_bytes < self._most_bytes

    def is_due(self, allowed_s: float, *, is_aside: bool) -> bool:
        """Check whether the next search fits into the time that is *allowed_s* for all so far.

        Most searches need a small part of their slice. Once one has run out of time, the next probably will too. That
        matters if this work *is_aside*, and cannot end the simulation.
        """
        if not (is_aside and self._has_run_out):
            return self.spent_s + self.slice_s / 8 <= allowed_s
        return self.spent_s + self.slice_s <= allowed_s / (FRUITLESS_FACTOR if self.report is None else 1)

    def take_next(self, is_over: Callable[[], bool]) -> Report:
        """Search the next space for at most a slice, or until *is_over*. Return its report."""
        name = min(self._candidates(), key=self._cost, default=None)
        bounds, limit = dict(self.bounds), self._problem.space.bounds.of
        for raised in () if name is None else (name, *self._companions.get(name, ())):
            bounds[raised] = min(limit(raised), bounds.get(raised, 0) + 1)
        report = self._search(bounds, is_over)
        self._has_run_out = not report.complete
        is_idle = report.states == (1 if self.report is None else self.report.states) and limit(name or "") >= NO_BOUND
        if report.complete and not is_idle:  # a bound that adds no state would only seem to cover more
            self.bounds, self.report = {name: count for name, count in bounds.items() if count}, report
        elif name is not None:
            self._stalled.add(name)
        if not self._candidates() and (self._stalled or not report.complete):
            self._stalled.clear()
            self.slice_s *= 2
        return report

    def _candidates(self) -> list[str]:
        """Return the bounds that may rise: those that have not stalled, and are not far above one that has."""
        most = LARGEST_LEAD * min(map(self._cost, self._stalled), default=math.inf)
        return [name for name in self._raisable() if name not in self._stalled and self._cost(name) <= most]

    def _cost(self, name: str) -> float:
        return (self.bounds.get(name, 0) + 1) / self._guide.weights.get(name, 1.0)

    def _search(self, bounds: Mapping[str, int], is_over: Callable[[], bool]) -> Report:
        problem, clock = self._problem, self._problem.watch.clock
        begin_s, before_bytes = clock.wall(), peak_resident_bytes()
        last_bytes = before_bytes + self._most_bytes - self._grown_bytes if self.spent_s else math.inf
        end_of_work_s, end_s = clock.cpu() + self.slice_s, begin_s + PATIENCE * self.slice_s

        def should_stop() -> bool:
            is_late = clock.cpu() > end_of_work_s or clock.wall() > end_s
            return is_late or peak_resident_bytes() > last_bytes or is_over()

        watch = Watchdog(Limits(memory_bytes=self._most_bytes), should_stop=should_stop, clock=clock)
        space = evolve(problem.space, bounds=Bounds(dict(bounds)))
        problem = evolve(problem, space=space, watch=watch, workers=1, tables=[])
        report = self._explore(problem)
        if self.can_end and report.complete:
            from checker.search.step_comparison import sample_steps  # slow to import: the engine

            self.steps = sample_steps(report, problem)
        if self.spent_s:
            self._grown_bytes += peak_resident_bytes() - before_bytes
        else:
            self.engine_bytes = peak_resident_bytes() - before_bytes
        self.spent_s += min(clock.wall() - begin_s, PATIENCE * self.slice_s)  # more is the engine's start
        return report
