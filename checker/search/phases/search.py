"""Runs a search without bounds: shares its time between sampled runs and complete searches, and builds the report."""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Iterable
from contextlib import closing
from typing import Any, Final

from attrs import asdict, evolve

from checker.engine.discoveries import Discovery
from checker.errors import UsageError, expect
from checker.model.properties import StepRule
from checker.model.second_process import CannotCompare, begin, find_difference
from checker.model.state_space import (
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    FAULTS,
    Action,
    Disconnect,
    Drop,
    Duplication,
    LocalEvent,
    StateSpace,
    validate_system,
)
from checker.model.step_differences import describe_result, explain_differences
from checker.model.step_runner import DETERMINISTIC_STEP, describe_event
from checker.model.system import Bounds, SupportsGaps, SupportsHistories, System
from checker.search.confirm import CounterexampleReplay
from checker.search.phases import CLOCK_BUDGETS, RECOVERS
from checker.search.phases.guide import guide_of
from checker.search.phases.report import SampledReport, Sampling
from checker.search.phases.rounds import Explore, Rounds
from checker.search.phases.run import NO_BOUND
from checker.search.phases.sampler import MOST_STEPS, STEP_BYTES, Sampler, Tally, Task
from checker.search.phases.shrink import Finding
from checker.search.phases.steps import RECORDED_STEPS
from checker.search.phases.workers import SamplerPool
from checker.search.problem import SearchProblem
from checker.search.report import Counterexample, Report, SometimesResult, Verdict
from checker.search.strategy import Unbounded
from checker.traces.replay import Properties, replay_in_space
from checker.traces.trace import Violation

DEFAULT_TIME_S: Final = 30.0
COMPLETE_SHARE: Final = 0.2  # of the time of the first worker
COMPARE_AFTER_S: Final = 10.0  # the other process takes seconds to start, and most bugs are found earlier
TURN_S: Final = 0.1
SHOWN_OF_RECOVERY: Final = 30  # events after the faults have ended; the others repeat them
LEAST_TESTED_HISTORIES: Final = 1_000


def without_bounds(system: System, network: str, bounds: Bounds | None, *, has_temporal: bool) -> Bounds:
    """Return *bounds*, with no bound for each budget that they do not name."""
    if has_temporal:
        raise UsageError("a temporal property needs a complete search: give bounds, and leave Unbounded out")
    validate_system(system)
    expect("bounds", bounds or Bounds(), Bounds)
    names = (*(kind.budget for kind in system.local_kinds if kind.budget is not None), *FAULTS.get(network, ()))
    return Bounds({**{name: NO_BOUND for name in names if name not in CLOCK_BUDGETS}, **(bounds or Bounds()).budgets})


def explore_unbounded(problem: SearchProblem, strategy: Unbounded, explore: Explore) -> SampledReport:
    """Search *problem* until its time is up. *explore* searches a problem with bounds completely."""
    limits = problem.watch.limits
    if limits.depth is not None or limits.states is not None:
        raise UsageError("a search without bounds ends by its time: leave the limits depth and states out")
    return _UnboundedSearch(problem, strategy, explore).run()


class _UnboundedSearch:
    def __init__(self, problem: SearchProblem, strategy: Unbounded, explore: Explore) -> None:
        self._problem, self._strategy, self._system = problem, strategy, problem.space.system
        memory = problem.watch.limits.memory_bytes
        self._task = Task(
            space=problem.space,
            properties=problem.properties,
            predicates=problem.predicates,
            runs=strategy.runs,
            stop_at_first=problem.stop_at_first,
            checks_recovery=strategy.recovery,
            tests_every_step=problem.sample.every,
            least_tested=LEAST_TESTED_HISTORIES if isinstance(self._system, SupportsHistories) else 0,
            most_steps=MOST_STEPS if memory is None else min(MOST_STEPS, memory // STEP_BYTES // strategy.workers),
        )
        self._guide = guide_of(self._system)
        self._rounds = Rounds(problem, self._guide, explore)
        self._sampler = Sampler(self._task, strategy.seed)
        self._decisive: list[Report] = []  # of complete searches that have found something
        self._comparison: dict[str, Any] = {}
        self._differing: list[Finding] = []
        self._begin_s = time.perf_counter()
        self._time_s = problem.watch.limits.time_s or (DEFAULT_TIME_S if strategy.runs is None else math.inf)
        self._compare_at_s = min(COMPARE_AFTER_S, self._time_s / 2)

    def run(self) -> SampledReport:
        strategy, watch = self._strategy, self._problem.watch
        seeds = range(strategy.seed + (not strategy.ray), strategy.seed + strategy.workers)
        with closing(SamplerPool(self._task, seeds, strategy.ray)) as workers:
            self._begin_s, self._workers = time.perf_counter(), workers  # Ray takes seconds to start
            watch.start()
            while not self._is_over():
                self._take_turn()
            workers.raise_failure()
            workers.finish(waits=not self._is_decided())
            if not self._comparison and not self._is_decided() and not self._is_interrupted():
                self._compare()
            return self._report(self._tally())

    def _tally(self) -> Tally:
        return sum(self._workers.tallies.values(), self._sampler.tally())

    def _is_interrupted(self) -> bool:
        return self._problem.watch.check_time() == "interrupted"

    def _limit_hit(self) -> str | None:
        """Go by the wall clock. The watchdog's stops while kernels are compiled, and sampling needs none."""
        is_late = time.perf_counter() - self._begin_s > self._time_s
        return "interrupted" if self._is_interrupted() else "max_time_s" if is_late else None

    def _is_late(self) -> bool:
        return self._limit_hit() is not None

    def _is_decided(self) -> bool:
        goal = self._problem.predicates.goal
        found = [one.name for tally in self._workers.tallies.values() for one in tally.findings]
        found += [one.name for one in self._differing]
        found += [one.property for report in self._decisive for one in report.violations]
        is_reached = goal is not None and (goal.name in found or any(report.reached for report in self._decisive))
        return self._sampler.is_done or is_reached or bool(found and self._problem.stop_at_first)

    def _is_over(self) -> bool:
        is_spent = self._strategy.runs is not None and not self._workers.are_busy and not self._samples_here()
        is_whole = self._rounds.is_whole and not (self._guide.endings and self._strategy.recovery)
        return self._is_decided() or is_spent or is_whole or self._is_late()

    def _samples_here(self) -> bool:
        """With Ray, this process takes only the steps that another process is to repeat."""
        if self._strategy.ray:
            return self._strategy.runs is None and self._sampler.tally().steps < RECORDED_STEPS and not self._comparison
        return not self._sampler.is_spent

    def _take_turn(self) -> None:
        self._workers.raise_failure()
        rounds, now_s = self._rounds, time.perf_counter()
        share = 1.0 if self._strategy.ray and not self._samples_here() else COMPLETE_SHARE
        is_due = rounds.spent_s + rounds.slice_s / 4 <= share * (now_s - self._begin_s)
        if self._strategy.runs is None and rounds.has_more and is_due and not self._decisive:
            report = rounds.take_next(self._is_over)
            self._decisive += [report] if report.violations or report.reached else []
        elif self._samples_here():
            self._sampler.work(lambda: time.perf_counter() > now_s + TURN_S, self._is_interrupted, self._is_late)
        else:
            time.sleep(TURN_S)
        if now_s - self._begin_s > self._compare_at_s and not self._is_over():
            self._compare_at_s *= 2
            self._compare()
        tally = self._tally()
        self._problem.watch.check_limits(tally.moves, tally.longest, 0, lambda: 0)

    def _compare(self) -> None:
        """Let a process with another hash seed repeat some recent steps. If one differs, find a run to it."""
        steps = self._sampler.take_recorded()
        if "not_compared" in self._comparison or self._differing or not steps:
            return
        begin(self._system)
        try:
            difference = find_difference(self._system, steps)
        except CannotCompare as error:
            self._comparison |= {"not_compared": str(error)}
            return
        self._comparison = {"steps_compared": self._comparison.get("steps_compared", 0) + len(steps)}
        if difference is not None:
            actor, state, event, here = steps[difference.place]
            results = describe_result(self._system, here), difference.description
            reason = (
                f"{actor} answers {describe_event(event)} differently in a process with another hash seed: "
                f"{explain_differences(*results, '{} here and {} there')}; "
                f"likely cause: iteration over a set, or hash() of text"
            )
            rule = StepRule(DETERMINISTIC_STEP, lambda *step: reason if step[:3] == (actor, state, event) else None)
            self._differing = self._run_to(rule) or [Finding(DETERMINISTIC_STEP, reason, (), None, self._strategy.seed)]

    def _run_to(self, rule: StepRule) -> list[Finding]:
        """Take the same runs again, until one violates *rule*."""
        space = evolve(self._task.space, step_rules=(*self._task.space.step_rules, rule))
        again = Sampler(evolve(self._task, space=space, runs=self._sampler.tally().runs), self._strategy.seed)
        again.work(lambda: rule.name in (one.name for one in again.findings), self._is_interrupted)
        return [finding for finding in again.findings if finding.name == rule.name]

    def _report(self, tally: Tally) -> SampledReport:
        problem, rounds, goal = self._problem, self._rounds, self._problem.predicates.goal
        findings = sorted((*tally.findings, *self._differing), key=lambda one: len(one.actions))
        wanted = next((one for one in findings if goal is not None and one.name == goal.name), None)
        findings = [one for one in findings if goal is None or one.name != goal.name]
        violations = _first_of_each(
            (*(one for report in self._decisive for one in report.violations), *map(self._counterexample, findings))
        )
        reached = next((report.reached for report in self._decisive if report.reached), None)
        if reached is None and wanted is not None:
            reached = self._replay(wanted).witness(Discovery(wanted.name, 0, None, None, depth=1), wanted.actions)
        searched = [report for report in (rounds.report, *self._decisive) if report is not None]
        marks = sum((Counter(report.marks) for report in searched), tally.marks)
        events = self._events(tally)
        first = next(iter(findings), wanted) if not self._decisive else None
        limit = self._limit_hit()
        own: dict[str, Any] = {
            "verdict": self._verdict(is_broken=bool(violations), is_reached=reached is not None, tally=tally),
            "complete": rounds.is_whole,
            "limits_hit": () if limit is None or violations or rounds.is_whole else (limit,),
            "seconds": time.perf_counter() - self._begin_s,
            "distinct_steps": tally.steps,
            "tested_every_step": tally.tested_every_step and all(one.tested_every_step for one in searched),
            "not_explored": self._system.not_explored() if isinstance(self._system, SupportsGaps) else None,
            "violations": violations[:1] if problem.stop_at_first else violations,
            "reached": reached,
            "sometimes": {one.name: self._sometimes(one.name, tally) for one in problem.predicates.sometimes},
            "marks": dict(sorted(marks.items())),
            "events": dict(sorted(events.items())),
            "happened": tuple(sorted(events)),
            "never_enabled": self._never_enabled(tally),
            "shortest": first is None and all(one.shortest for one in self._decisive),
            "sampling": self._sampling(tally, marks, first),
        }
        return SampledReport(**_counts_of(rounds.report) | self._comparison | own)

    def _verdict(self, *, is_broken: bool, is_reached: bool, tally: Tally) -> Verdict:
        if is_broken:
            return "fail"
        if self._problem.predicates.goal is not None:
            return "pass" if is_reached else "fail" if self._rounds.is_whole else "unknown"
        has_searched = (tally.runs > 0 and tally.moves > 0) or self._rounds.is_whole
        return "pass" if has_searched and not self._is_interrupted() else "unknown"

    def _events(self, tally: Tally) -> Counter[str]:
        """Return the distinct steps of sampled runs by event, under the names of other searches."""
        local = {kind.name for kind in self._system.local_kinds}
        return Counter({name if name in local else f"deliver {name}": count for name, count in tally.events.items()})

    def _sometimes(self, name: str, tally: Tally) -> SometimesResult:
        known = SometimesResult(0, None) if self._rounds.report is None else self._rounds.report.sometimes[name]
        return evolve(known, count=max(known.count, tally.matches[name]))

    def _never_enabled(self, tally: Tally) -> tuple[str, ...]:
        space, report = self._problem.space, self._rounds.report
        searched = Bounds(self._rounds.bounds)
        return tuple(
            kind.name
            for kind in space.system.local_kinds
            if kind.is_expected and space.bounds.allow(kind)
            if any(space.allow.allows(kind.name, one) for one in space.system.actors)
            if not tally.events[kind.name]
            if report is None or not searched.allow(kind) or kind.name in report.never_enabled
        )

    def _sampling(self, tally: Tally, marks: Counter[str], first: Finding | None) -> Sampling:
        return Sampling(
            seed=self._strategy.seed if first is None else first.seed,
            complete_within=None if self._rounds.report is None else self._rounds.bounds,
            runs=tally.runs,
            events=tally.moves,
            longest=tally.longest,
            recoveries=tally.recoveries,
            inconclusive=tally.inconclusive,
            never_marked=tuple(mark for mark in self._guide.expected_marks() if not marks[mark]),
            workers=self._strategy.workers,
            machines=max(1, len(self._workers.machines)),
        )

    def _replay(self, finding: Finding) -> CounterexampleReplay:
        return CounterexampleReplay(_space_of(self._problem.space, finding.actions), self._problem.properties)

    def _counterexample(self, finding: Finding) -> Counterexample:
        """Return the counterexample, after the system's own code has repeated it."""
        if finding.calm_from is None:
            discovery = Discovery(finding.name, 0, None, finding.reason, depth=1)
            return self._replay(finding).failure(discovery, finding.actions)
        space = evolve(_space_of(self._problem.space, finding.actions), monitors=(), step_rules=())
        replay_in_space(space, Properties(), finding.actions)
        shown = replay_in_space(space, Properties(), finding.actions[: finding.calm_from + SHOWN_OF_RECOVERY])
        reason, about = finding.reason, {"faults end after step": str(finding.calm_from), **finding.about}
        run = evolve(shown, violation=Violation(RECOVERS, reason, len(shown.transitions)))
        trace = run.trace(f"{RECOVERS}: {reason}", {"network": space.network, **about})
        return Counterexample(RECOVERS, reason, run.schedule, trace, space, None)


def _space_of(space: StateSpace, actions: Iterable[Action]) -> StateSpace:
    """Return *space* with the smallest bounds that allow *actions*."""
    budgets = {kind.name: kind.budget for kind in space.system.local_kinds}
    faults: dict[type, str] = {Drop: DROPS, Duplication: DUPLICATES, Disconnect: DISCONNECTS}
    spent = Counter(budgets[one.kind] if isinstance(one, LocalEvent) else faults.get(type(one)) for one in actions)
    return evolve(space, bounds=Bounds({name: count for name, count in spent.items() if name is not None}))


def _first_of_each(violations: Iterable[Counterexample]) -> tuple[Counterexample, ...]:
    by_name: dict[str, Counterexample] = {}
    for violation in violations:
        by_name.setdefault(violation.property, violation)
    return tuple(by_name.values())


def _counts_of(report: Report | None) -> dict[str, Any]:
    """Return the fields that the report of the largest complete search passes on."""
    counts = ("states", "transitions", "depth", "deadlocks", "pruned", "visited_bytes", "disk_bytes")
    others: dict[str, Any] = {"compile_seconds": 0.0, "collision_probability": 0.0, "first_depth": {}}
    fields = dict.fromkeys(counts, 0) | others | {"reduced_by": (), "decided_by": None}
    if report is None:
        return fields
    return {name: value for name, value in asdict(report, recurse=False).items() if name in fields}
