"""One worker of the search without bounds: it lets the methods take turns, and tests recovery after their runs."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator
from random import Random
from typing import Final

from attrs import Factory, define, evolve, frozen

from checker.engine.watchdog import never_stop
from checker.model.sample import Sample
from checker.model.second_process import RecordedStep
from checker.model.state_space import EventFilter, StateSpace
from checker.search.phases import RECOVERS
from checker.search.phases.guide import Inconclusive, guide_of
from checker.search.phases.methods import random_runs, rare_situations, small_kinds
from checker.search.phases.run import NO_BOUND, Found, SampledRun
from checker.search.phases.shrink import Finding, shrunk
from checker.search.phases.steps import StepMemo, TimeIsUp
from checker.search.problem import Predicates
from checker.traces.replay import Properties

METHODS: Final = {random_runs: 3, rare_situations: 3, small_kinds: 1}  # each with its share of the work
RECOVERY_SHARE: Final = 0.12  # of the work
STEP_BYTES: Final = 1_500  # a step in the table, with its share of states and views
MOVES_PER_STEP: Final = 25  # that take as much memory, in kept runs and checked views
MOST_STEPS: Final = 300_000  # in a table; then the worker begins anew, so that its memory stops growing


@frozen(kw_only=True)
class Task:
    """The job of each worker. It can be sent to another process."""

    space: StateSpace
    properties: Properties
    predicates: Predicates
    runs: int | None = None
    stop_at_first: bool = True
    checks_recovery: bool = True
    tests_every_step: bool = False
    least_tested: int = 0
    most_steps: int = MOST_STEPS


@define
class Tally:
    """The counts and the findings of workers."""

    runs: int = 0
    moves: int = 0
    longest: int = 0
    states: int = 0  # of single actors
    steps: int = 0
    recoveries: int = 0
    inconclusive: int = 0
    tested_every_step: bool = True
    marks: Counter[str] = Factory(Counter)
    events: Counter[str] = Factory(Counter)
    matches: Counter[str] = Factory(Counter)
    findings: list[Finding] = Factory(list)

    def __add__(self, other: Tally) -> Tally:
        return Tally(
            self.runs + other.runs,
            self.moves + other.moves,
            max(self.longest, other.longest),
            self.states + other.states,
            self.steps + other.steps,
            self.recoveries + other.recoveries,
            self.inconclusive + other.inconclusive,
            self.tested_every_step and other.tested_every_step,
            self.marks + other.marks,
            self.events + other.events,
            self.matches + other.matches,
            self.findings + other.findings,
        )


class Sampler:
    """A worker of *task*. Its runs depend on its *seed*, and not on any clock."""

    def __init__(self, task: Task, seed: int) -> None:
        self._task, self._guide = task, guide_of(task.space.system)
        self._random = Random(seed)
        self._seed = seed
        self._sample = Sample(every=task.tests_every_step, least=task.least_tested)
        self._own = Tally()  # without what the present table counts
        self._endings = self._guide.endings if task.checks_recovery and can_end_faults(task.space) else 0
        self._has_ended = False
        self._begin()

    def _begin(self) -> None:
        task = self._task
        self._table = StepMemo(task.space, task.properties, task.predicates, self._guide, self._sample)
        self._table.muted |= {finding.name for finding in self._own.findings}
        self._methods: list[Iterator[SampledRun]] = [
            method(self._guide, self._table, self._random) for method in METHODS
        ]
        self._spent = [0.0] * len(METHODS)
        self._spent_on_recovery = 0

    @property
    def is_done(self) -> bool:
        """True if a finding has ended the search."""
        goal = self._task.predicates.goal
        return any(self._task.stop_at_first or (goal and one.name == goal.name) for one in self._own.findings)

    @property
    def findings(self) -> list[Finding]:
        """The violations so far, one for each property, and the run to the goal."""
        return self._own.findings

    def take_recorded(self) -> list[RecordedStep]:
        """Return some of the steps since the last call, with their results."""
        return self._table.take_recorded()

    def tally(self) -> Tally:
        """Return what was done so far."""
        table = self._table
        counted = Tally(moves=table.moves, states=len(table.states), steps=table.events.total())
        counted.marks, counted.events, counted.matches = table.marks, table.events, table.matches
        counted.tested_every_step = self._sample.has_all
        return self._own + counted

    @property
    def is_spent(self) -> bool:
        """True if this worker has taken all its runs."""
        return self._has_ended or (self._task.runs is not None and self._own.runs >= self._task.runs)

    def work_for(self, seconds: float) -> Tally:
        """Take runs for *seconds*, and return what was done in all."""
        until = time.perf_counter() + seconds
        self.work(lambda: time.perf_counter() > until)
        return self.tally()

    def work(
        self,
        is_over: Callable[[], bool],
        is_interrupted: Callable[[], bool] = never_stop,
        must_end: Callable[[], bool] = never_stop,
    ) -> None:
        """Take whole runs until *is_over*. *must_end* ends even a run, for good. *is_interrupted* ends minimising."""
        while not self.is_done and not self.is_spent and not is_over():
            self._table.must_end = must_end
            try:
                self._take_run(is_interrupted)
            except Found as found:
                self._keep(shrunk(self._guide, found.run, found.name, found.reason, None, is_interrupted))
                self._methods = [method(self._guide, self._table, self._random) for method in METHODS]
            except TimeIsUp:
                self._own.runs -= 1
                self._has_ended = True
            if max(len(self._table.steps), self._table.moves // MOVES_PER_STEP) > self._task.most_steps:
                self._own = self.tally()
                self._begin()

    def _keep(self, finding: Finding) -> None:
        self._own.findings.append(evolve(finding, seed=self._seed))
        self._table.muted.add(finding.name)

    def _take_run(self, is_interrupted: Callable[[], bool]) -> None:
        table, own = self._table, self._own
        turn, before = self._spent.index(min(self._spent)), table.work
        own.runs += 1
        if not any(self._spent):
            SampledRun(table).check()
        run = next(self._methods[turn])
        own.longest = max(own.longest, len(run.moves))
        self._spent[turn] += (table.work - before + 1) / [*METHODS.values()][turn]
        if self._endings and RECOVERS not in table.muted and self._spent_on_recovery <= RECOVERY_SHARE * table.work:
            before = table.work
            self._test_recovery(run, is_interrupted)
            self._spent_on_recovery += table.work - before

    def _test_recovery(self, run: SampledRun, is_interrupted: Callable[[], bool]) -> None:
        ending = self._random.randrange(self._endings)
        try:
            reason = self._guide.recovery_problem(run.fork(), ending)
        except Inconclusive:
            self._own.inconclusive += 1
            return
        self._own.recoveries += 1
        if reason is not None:
            self._keep(shrunk(self._guide, run, RECOVERS, reason, ending, is_interrupted))


def can_end_faults(space: StateSpace) -> bool:
    """Check whether *space* lets a system do all that it needs to recover."""
    needed = guide_of(space.system).needed_to_recover(space.system.local_kinds)
    is_free = not space.blocked and space.allow == EventFilter() and space.state_constraint is None
    return is_free and all(space.bounds.of(budget) >= NO_BOUND for budget in needed)
