"""Exhaustive searches beside the random runs, if every budget has a bound. One that completes ends the simulation."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final, TypeAlias

from attrs import evolve

from checker.engine.watchdog import Limits, Watchdog
from checker.model.abilities import abilities_of
from checker.model.determinism.second_process import RecordedStep
from checker.model.faults.table import Draw, budgets_drawn
from checker.model.state_space import DROPS
from checker.model.support.machine import peak_resident_bytes
from checker.model.system import Bounds
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.simulation import NO_BOUND
from checker.simulation.guide import Guide
from checker.simulation.ledger import TimeShare

FIRST_SLICE_S, SHORTEST_SLICE_S = 1.0, 0.25
PATIENCE: Final = 3  # a slice counts processor time, but ends after so many times as much on the wall clock
MOST_MEMORY_BYTES: Final = 256 << 20  # by which all searches may grow the process; objects keep each state they meet

Explore: TypeAlias = Callable[[SearchProblem], Report]


class Rounds:
    """Lets *explore* search the whole space for a slice of time. If that is too short, the next slice is twice as long.

    report: that of the search which has covered every run within `bounds`.
    """

    def __init__(self, problem: SearchProblem, guide: Guide, explore: Explore, time_s: float) -> None:
        self._problem, self._explore, space = problem, explore, problem.space
        # A message that never arrives is as good as lost, unless others wait behind it.
        names = (name for name in space.budgets if name != DROPS or space.network == "fifo")
        self.bounds = {name: space.bounds.of(name) for name in names if space.bounds.of(name)}
        has_bounds = all(count < NO_BOUND for count in self.bounds.values())
        is_sampled = self.bounds.keys() & {*guide.sampled_only, *budgets_drawn(Draw.AT_START)}
        is_timed = abilities_of(space.system)._max_delay_ms
        self._can_end = guide.has_exhaustive_part and has_bounds and not (is_sampled or is_timed)
        self.report: Report | None = None
        self.steps: list[RecordedStep] = []  # a sample of that search's
        self.slice_s = max(SHORTEST_SLICE_S, min(FIRST_SLICE_S, TimeShare.FIRST_SLICE * time_s))
        self.spent_s = 0.0
        self._most_bytes = problem.watch.limits.memory_bytes or MOST_MEMORY_BYTES
        self._grown_bytes = 0
        self.engine_bytes = 0  # by which the first search has grown the process, mostly with the engine's modules

    @property
    def is_whole(self) -> bool:
        """True if a search has covered every run."""
        return self.report is not None

    def is_due(self, allowed_s: float) -> bool:
        """Check whether to search next, if all searches so far are *allowed_s*. Most need a small part of a slice."""
        has_more = self._can_end and not self.is_whole and self._grown_bytes < self._most_bytes
        return has_more and self.spent_s + self.slice_s / 8 <= allowed_s

    def take_next(self, is_over: Callable[[], bool]) -> Report:
        """Search for at most a slice, or until *is_over*. Return the report."""
        problem, clock = self._problem, self._problem.watch.clock
        begin_s, before_bytes = clock.wall(), peak_resident_bytes()
        last_bytes = before_bytes + self._most_bytes - self._grown_bytes if self.spent_s else math.inf
        end_of_work_s, end_s = clock.cpu() + self.slice_s, begin_s + PATIENCE * self.slice_s

        def should_stop() -> bool:
            is_late = clock.cpu() > end_of_work_s or clock.wall() > end_s
            return is_late or peak_resident_bytes() > last_bytes or is_over()

        watch = Watchdog(Limits(memory_bytes=self._most_bytes), should_stop=should_stop, clock=clock)
        space = evolve(problem.space, bounds=Bounds(self.bounds))
        problem = evolve(problem, space=space, watch=watch, workers=1, tables=[])
        report = self._explore(problem)
        if report.complete:
            from checker.search.step_comparison import sample_steps  # slow to import: the engine

            self.report, self.steps = report, sample_steps(report, problem)
        if self.spent_s:
            self._grown_bytes += peak_resident_bytes() - before_bytes
        else:
            self.engine_bytes = peak_resident_bytes() - before_bytes
        self.spent_s += min(clock.wall() - begin_s, PATIENCE * self.slice_s)  # more is the engine's start
        self.slice_s *= 2
        return report
