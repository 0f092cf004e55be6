"""Runs a random simulation: shares its time between sampled runs and complete searches, and builds the report."""

from __future__ import annotations

import math
import os
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from typing import Any, Final

from attrs import evolve

from checker.engine.watchdog import Limits, Watchdog
from checker.errors import ForcedStop, ProgramInterrupt, UsageError, expect
from checker.model.abilities import abilities_of
from checker.model.caveats import join_caveats, split_caveats, untried
from checker.model.determinism.second_process import SWITCH, SWITCHED_OFF, CannotCompare
from checker.model.faults import table
from checker.model.faults.without import budgets_of, left_out
from checker.model.faults.write_faults import LATE_CRASH_GAP, LATE_FAILURE_GAP
from checker.model.live import TimeIsUp
from checker.model.preemption import ADAPTER_GAP, JOB_THREADS, LOCK_GAP, PREEMPT
from checker.model.properties import StepRule
from checker.model.state_space import FAULTS, validate_system
from checker.model.step_runner import DETERMINISTIC_STEP
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.support.machine import peak_resident_bytes, usable_cores
from checker.model.system import Bounds, System, kinds_by_name
from checker.model.system_info import system_name
from checker.objects.runtimes.aio.executors import THREAD_GAP
from checker.objects.world.boundary import SUBMIT_GAP
from checker.objects.world.filesystem.listings import ORDER_GAP
from checker.objects.world.randomness import FIXED_GAP
from checker.objects.world.replacements import TIMER_GAP
from checker.objects.world.time_jumps import CLOCK_GAP
from checker.runs import CLOCK_BUDGETS, NO_BOUND
from checker.runs.inputs import UNCHANGED, unchanged_inputs
from checker.search.confirm import FOUND_BY_COMPARING
from checker.search.counterexample import Draft, distinct, search_bounds
from checker.search.evidence import sampled_fields
from checker.search.facts import LEAST_RUNS, Gap, GapKind, MeasuredTime, Shortfall
from checker.search.hash_seeds import begin, comparable, find_difference
from checker.search.problem import SearchProblem
from checker.search.report import Counterexample, Report, SometimesResult, Verdict
from checker.search.scope import with_original
from checker.search.strategy import DEFAULT_TIME_S, Unbounded
from checker.simulation import RECOVERS
from checker.simulation.alarm import Alarm
from checker.simulation.findings import Confirmations, draft_of, labelled, witness_of
from checker.simulation.guide import HistoryRule
from checker.simulation.ledger import TimeShare
from checker.simulation.report import SampledReport, Sampling
from checker.simulation.rounds import Explore, Rounds
from checker.simulation.sampler import Sampler, Tally, Task
from checker.simulation.shrink import Finding
from checker.simulation.variants import SimulationConfig
from checker.simulation.workers import SamplerPool
from checker.traces.signature import Signature

COMPARE_AFTER_S: Final = 10.0  # the other process takes seconds to start, and most bugs are found earlier
WORKERS_AFTER_S: Final = 1.0  # unless they were asked for; they take a second to start, and many searches less
TURN_S: Final = 0.1
MEMORY_SLACK_BYTES: Final = 64 << 20  # beyond the limit on memory, for modules that are loaded on the way

JOB_GAPS: Final = frozenset({SUBMIT_GAP, TIMER_GAP, THREAD_GAP})  # The setting `job_threads` closes these.
_CLOSED_GAPS: Final = {"late_writes": (LATE_CRASH_GAP, LATE_FAILURE_GAP), "listing_order": (ORDER_GAP,)}
"""The warnings that a fault makes needless in random runs."""


def without_bounds(system: System, network: str, bounds: Bounds | None, *, has_temporal: bool) -> Bounds:
    """Return *bounds*, with no bound for each budget that they do not name, unless *system* leaves it out."""
    if has_temporal:
        raise UsageError("a temporal property needs an exhaustive search: give bounds, and leave Unbounded out")
    validate_system(system)
    expect("bounds", bounds or Bounds(), Bounds)
    own = (kind.budget for kind in system.local_kinds if kind.budget is not None and kind not in table.MEDIA_KINDS)
    unwanted = CLOCK_BUDGETS | budgets_of(left_out(system))
    names = (name for name in (*own, *FAULTS.get(network, ())) if name not in unwanted)
    free, given = dict.fromkeys(names, NO_BOUND), (bounds or Bounds()).budgets
    for name, row in table.FAULTS.items():
        if row.follows and not given.get(row.follows, free.get(row.follows)):
            free.pop(name, None)
    return Bounds({**free, **given})


def report_if_too_slow(
    system: System, network: str, bounds: Bounds | None, watch: Watchdog, strategy: Unbounded
) -> SampledReport | None:
    """Let *system* test itself, as every search does. Return the verdict `unknown` if that takes all the time."""
    begin_s = watch.clock.wall()
    with Alarm(watch.clock, begin_s + time_limit_s(watch.limits, strategy)) as alarm, suppress(TimeIsUp):
        if network in FAULTS:
            abilities_of(system).validate_network(network, bounds or Bounds())
        return None
    sampling = Sampling(seed=strategy.seed, shortfall=Shortfall.FEW_RUNS, slowest=alarm.slowest())
    return evolve(
        report_without_runs(sampling, watch.clock.wall() - begin_s),
        limits_hit=("max_time_s",),
        system=system_name(system),
        fault_model="no faults: the search has not begun",
    )


def report_without_runs(sampling: Sampling, seconds: float) -> SampledReport:
    """Return the report of a search that has ended before its first run."""
    return SampledReport(
        verdict="unknown",
        complete=False,
        limits_hit=(),
        seconds=seconds,
        violations=(),
        reached=None,
        sometimes={},
        marks={},
        events={},
        never_enabled=(),
        sampling=sampling,
        **_counts_of(None),
    )


def time_limit_s(limits: Limits, strategy: Unbounded) -> float:
    """Return the seconds that a random simulation may take."""
    return limits.time_s or (DEFAULT_TIME_S if strategy.runs is None else math.inf)


def explore_unbounded(
    problem: SearchProblem, strategy: Unbounded, explore: Explore, *, tests_every_step: bool
) -> SampledReport:
    """Search *problem* until its time is up. *explore* searches a problem with bounds completely."""
    limits = problem.watch.limits
    if limits.depth is not None or limits.states is not None:
        raise UsageError("a random simulation ends by its time: leave the limits depth and states out")
    return _UnboundedSearch(problem, strategy, explore, tests_every_step=tests_every_step).run()


class _UnboundedSearch:
    def __init__(
        self, problem: SearchProblem, strategy: Unbounded, explore: Explore, *, tests_every_step: bool
    ) -> None:
        self._problem, self._strategy, self._system = problem, strategy, problem.space.system
        self._config = SimulationConfig(
            space=problem.space,
            properties=problem.properties,
            predicates=problem.predicates,
            tests_every_step=tests_every_step,
            ignored=frozenset({*problem.ignored, *[RECOVERS] * (not strategy.recovery)}),
            saved_run=strategy._saved_run,
        )
        self._time_s = time_limit_s(problem.watch.limits, strategy)
        self._task = Task(
            config=self._config,
            runs=strategy.runs,
            time_s=self._time_s,
            shrink_time_s=strategy.shrink_time_s,
            stop_at_first=problem.stop_at_first,
            checks_recovery=strategy.recovery,
            has_drafts=strategy._on_draft is not None,
        )
        self._clock = problem.watch.clock
        self._sampler = Sampler(self._task, strategy.seed, self._clock)
        self._confirmations = Confirmations(self._config)
        self._drafted: set[Signature] = set()
        self._is_forced = False  # to stop, so no run can be replayed
        self._collected = 0  # findings
        self._announced: set[str] = set()
        self._guide = self._sampler.guide
        self._rounds = Rounds(evolve(problem, on_violation=self._on_violation), self._guide, explore, self._time_s)
        self._workers = SamplerPool(self._task, strategy.ray)
        self._decisive: list[Report] = []  # of complete searches that have found something
        self._complete: list[Counterexample] = []  # their violations
        self._comparison: dict[str, Any] = {}
        self._differing: list[Finding] = []
        self._begin_s = self._clock.wall() - problem.watch.elapsed_s
        self._compare_at_s = min(COMPARE_AFTER_S, self._time_s / 2)
        self._alarm = Alarm(self._clock, math.inf)
        memory = problem.watch.limits.memory_bytes
        self._most_bytes = math.inf if memory is None else peak_resident_bytes() + memory + MEMORY_SLACK_BYTES

    def run(self) -> SampledReport:
        with closing(self._workers), closing(self._sampler):
            try:
                return self._search()
            except ForcedStop:
                if not self._is_interrupted():
                    raise
                self._is_forced = True
                return self._report(self._tally(asks_system=True))

    def _search(self) -> SampledReport:
        if self._strategy.workers is not None or self._strategy.ray:
            before_s = self._clock.wall()
            self._start_workers()
            self._begin_s += self._clock.wall() - before_s  # Ray takes seconds to start
        self._problem.watch.start()
        self._sampler.budget.end_s = self._end_s
        self._set_alarm()
        try:
            with suppress(TimeIsUp), self._alarm:
                while not self._is_over():
                    self._take_turn()
        except ProgramInterrupt:  # the failures that are waiting can still be replayed
            if not self._is_interrupted():
                raise
        self._offer_broken_rule()
        while not self._finish():  # a worker's last runs may have made it a pass, which needs the whole audit
            if self._shortfall(tally := self._tally(asks_system=True)):
                return self._report(tally)  # another process would be as slow to repeat the audit's steps
        self._offer_broken_rule()
        if not (self._is_decided() or self._is_interrupted() or (self._comparison and self._limit_hit())):
            self._compare()
        return self._report(self._tally(asks_system=True))

    def _offer_broken_rule(self) -> None:
        """Let the caller save a broken rule once the time is up. The tests of determinism may outlast the command."""
        tally = self._tally()
        if self._limit_hit() == "max_time_s" and not (self._is_decided() or tally.notices):
            self._offer(self._confirmed(self._broken_rules(tally, ())[:1]))

    def _finish(self) -> bool:
        """Collect the failures that wait to be shrunk, here and in the workers. Return False if the audit was cut."""
        is_audited = True
        self._sampler.end()
        if not (self._is_decided() or self._is_interrupted()):
            # An audit of threads that poll can take minutes, which only a pass is worth.
            time_s = max(self._time_s, self._strategy.shrink_time_s)
            left_s = TimeShare.OVERHEAD * time_s if self._shortfall(self._tally()) else math.inf
            try:
                with Alarm(self._clock, self._clock.wall() + left_s) as alarm:
                    self._sampler.audit_once(alarm.end_s)
            except TimeIsUp:
                is_audited = False
        self._sampler.sort_failures()
        while self._sampler.should_shrink and self._wants_more():
            self._collect()
            self._sampler.shrink(self._is_interrupted)
        if self._wants_more():
            self._workers.finish(0.0 if self._is_interrupted() else min(1.0, TimeShare.LAST_STEP * self._time_s))
        while self._wants_more() and self._workers.are_shrinking:
            self._collect()
            time.sleep(TURN_S / 2)
        self._announce(self._tally())
        self._workers.raise_failure()
        return is_audited

    def _wants_more(self) -> bool:
        return not (self._problem.stop_at_first and self._is_decided())

    def _announce(self, tally: Tally) -> None:
        """Tell the caller of each new violation, and let it save the run."""
        complete = [(found.signature(), found.reason) for found in self._complete]
        for signature, reason in (*complete, *tally.notices):
            is_needless = signature.is_among(self._announced) or (self._problem.stop_at_first and self._announced)
            if self._strategy.on_finding is not None and not is_needless:
                self._announced.add(str(signature))
                self._strategy.on_finding(signature, reason)
        for signature, finding in tally.drafts:
            if signature not in self._drafted and not (self._problem.stop_at_first and self._drafted):
                self._drafted.add(signature)
                self._offer([draft_of(self._config, finding, signature)])

    def _start_workers(self) -> None:
        strategy = self._strategy
        count = strategy.workers or usable_cores()
        seeds = range(strategy.seed + (not strategy.ray), strategy.seed + count)
        self._workers.start(
            seeds, self._end_s - self._clock.wall(), is_optional=strategy.workers is None and not strategy.ray
        )

    def _tally(self, *, asks_system: bool = False) -> Tally:
        return sum(self._workers.tallies.values(), self._sampler.tally(asks_system=asks_system))

    # Time

    @property
    def _end_s(self) -> float:
        return self._begin_s + self._time_s

    def _set_alarm(self) -> None:
        self._alarm.end_s = self._end_s + TimeShare.LAST_STEP * self._time_s

    def _is_interrupted(self) -> bool:
        return self._problem.watch.check_time() == "interrupted"

    def _limit_hit(self) -> str | None:
        """Go by the wall clock. The watchdog's stops while kernels are compiled, and sampling needs none."""
        if self._is_interrupted():
            return "interrupted"
        is_full = peak_resident_bytes() - self._rounds.engine_bytes > self._most_bytes
        return "max_time_s" if self._clock.wall() > self._end_s else "max_memory_bytes" if is_full else None

    # Turns

    def _is_decided(self) -> bool:
        goal = self._problem.predicates.goal
        others = (one for tally in self._workers.tallies.values() for one in tally.findings if not one.is_warning)
        found = [one.name for one in (*others, *self._differing)]
        found += [violation.property for violation in self._complete]
        is_reached = goal is not None and (goal.name in found or any(report.reached for report in self._decisive))
        return self._sampler.is_done or is_reached or bool(found and self._problem.stop_at_first)

    def _is_over(self) -> bool:
        is_spent = self._strategy.runs is not None and not self._workers.are_busy and not self._samples_here()
        return self._is_decided() or is_spent or self._rounds.is_whole or self._limit_hit() is not None

    def _is_over_or_busy(self) -> bool:
        """Check whether there is no time for a long task, because the search ends or a failure has to be shrunk."""
        return self._is_over() or self._sampler.should_shrink

    def _samples_here(self) -> bool:
        """With Ray, this process takes only the runs whose steps another process is to repeat."""
        if self._strategy.ray:
            return (
                self._strategy.runs is None
                and self._sampler.tally(asks_system=False).runs < LEAST_RUNS
                and not self._comparison
            )
        return not self._sampler.is_spent

    def _awaits_worker(self) -> bool:
        """Check whether a worker shrinks a violation that will end the search. It should not wait for a core."""
        has_violation = any(tally.notices for tally in self._workers.tallies.values())
        return self._problem.stop_at_first and has_violation and self._workers.are_shrinking

    def _take_turn(self) -> None:
        self._workers.raise_failure()
        rounds, now_s = self._rounds, self._clock.wall()
        spent_s = now_s - self._begin_s
        if not self._workers.has_started and (spent_s > WORKERS_AFTER_S or self._strategy.runs):
            self._start_workers()
        budget = self._sampler.budget
        may_exhaust = self._strategy.runs is None and not (self._sampler.has_more_to_see or self._decisive)
        if self._sampler.should_shrink:
            self._alarm.end_s = math.inf  # nothing may interrupt the last replay of a finding
            self._sampler.shrink(self._is_interrupted)
        elif may_exhaust and rounds.is_due(TimeShare.EXHAUSTIVE * spent_s):
            with ACTIVITY.during(CommandPhase.EXHAUSTIVE):
                report = rounds.take_next(self._is_over_or_busy)
            self._decisive += [report] if report.violations or report.reached else []
            self._complete += [found for found in report.violations if not self._is_consequence(found)]
            self._offer(self._complete)
        elif self._samples_here() and not self._awaits_worker():
            self._sampler.sample(lambda: self._clock.wall() > now_s + TURN_S or self._is_interrupted())
        else:
            time.sleep(TURN_S / 2)
        self._collect()
        if spent_s > self._compare_at_s * 0.7 and not self._comparison and not self._strategy.runs:
            begin(self._system)  # it starts while the search goes on
        # With a number of runs, the sample of steps must not depend on the speed of the machine.
        may_compare = not self._strategy.runs and (not self._comparison or budget.spare_s > 0)
        if spent_s > self._compare_at_s and may_compare and not self._is_over_or_busy():
            self._compare_at_s *= 2
            with budget.overhead():
                self._compare()
            self._set_alarm()

    def _on_violation(self, make_draft: Callable[[], Draft]) -> None:
        """Let the caller save the violation of a complete search. The time limit must not end its replay."""
        self._alarm.end_s = math.inf
        if self._strategy._on_draft is not None:
            self._offer([make_draft()])

    def _is_consequence(self, found: Counterexample) -> bool:
        """Check whether a complete search has gone on from a violation that would have ended a random run."""
        if self._problem.stop_at_first:
            return False
        fatal = self._guide.fatal_properties()
        return any(other.property in fatal and other.step < len(found.trace.steps) for other in found.trace.others)

    def _collect(self) -> None:
        """Announce new failures and confirm new findings now, so that little is left for the end."""
        self._alarm.end_s = math.inf
        self._sampler.sort_failures()
        tally = self._tally()
        self._announce(tally)
        if len(tally.findings) > self._collected and self._wants_more():
            self._collected = len(tally.findings)
            violations = self._confirmed(self._violations_in(tally))
            self._offer(violations)
            with self._sampler.budget.overhead():
                self._confirmed(self._unexplained(tally, violations))
        self._problem.watch.check_limits(tally.moves, tally.longest, 0, lambda: 0)
        self._set_alarm()

    def _offer(self, violations: Sequence[Counterexample]) -> None:
        """Let the caller save *violations* before the search ends."""
        if self._strategy._on_draft is not None:
            bounds = search_bounds(self._problem.space, is_pruned=bool(self._problem.predicates.prune))
            for found in with_original(violations, self._problem.space):
                self._strategy._on_draft(evolve(found, search_bounds=bounds))

    def _compare(self) -> None:
        """Let a process with another hash seed repeat some recent steps. If one differs, find a run to it."""
        steps = comparable(self._system, self._sampler.take_recorded() + self._rounds.steps)
        if "not_compared" in self._comparison or self._differing or not steps:
            return
        self._alarm.end_s = math.inf
        try:
            with ACTIVITY.during(CommandPhase.AUDITS):
                difference = find_difference(self._system, steps, self._problem.watch.limits.time_s)
        except CannotCompare as error:
            self._comparison |= {"not_compared": str(error)}
            return
        self._comparison = {"steps_compared": self._comparison.get("steps_compared", 0) + len(steps)}
        if difference is not None:
            from checker.search.step_comparison import rule_against  # slow to import: the engine

            rule, reason = rule_against(self._system, steps[difference.place], difference)
            self._differing = [Finding(name=DETERMINISTIC_STEP, reason=reason, actions=(), seed=self._strategy.seed)]
            self._differing = (rule and self._run_to(rule)) or self._differing

    def _run_to(self, rule: StepRule) -> list[Finding]:
        """Take the same runs again, until one violates *rule*."""
        properties = evolve(self._config.properties, step_rules=(*self._config.properties.step_rules, rule))
        task = evolve(self._task, config=evolve(self._config, properties=properties), is_stepped=True)
        task = evolve(task, runs=self._sampler.tally(asks_system=False).runs)
        with closing(Sampler(task, self._strategy.seed, self._clock)) as again:
            again.budget.end_s = self._end_s
            while again.should_shrink or not (again.is_done or again.is_spent or self._is_interrupted()):
                again.sample(self._is_interrupted)
                again.sort_failures()
                again.shrink(self._is_interrupted)
        return [finding for finding in again.findings if finding.name == rule.name]

    # The report

    def _not_explored(self, tally: Tally) -> str | None:
        abilities, without = abilities_of(self._system), left_out(self._system)
        lines, named = [*split_caveats(abilities.not_explored()), *tally.not_explored], abilities._named_environment()
        closed = [
            *self._guide.moot_gaps,
            *(gap for name in _CLOSED_GAPS.keys() - without for gap in _CLOSED_GAPS[name]),
        ]
        if "random" in named and tally.runs > 1:  # those had seeds
            closed.append(FIXED_GAP)
        if tally.events[PREEMPT.name] and PREEMPT in self._system.local_kinds:
            closed += LOCK_GAP, ADAPTER_GAP
            if tally.values[JOB_THREADS, 1]:
                closed += JOB_GAPS
        if "clock" in named and "clock" not in without and tally.runs:
            closed.append(CLOCK_GAP)
        lines = [line for line in lines if line not in closed]
        if not tally.findings:
            lines += self._guide.unreached(tally.reach)
            lines += self._guide.futile_calls(tally.arguments)
        if tally.recoveries or tally.inconclusive:
            narrower = untried(CLOCK_GAP.replace("but", "but outside of recovery checks", 1))
            lines = [narrower if line == CLOCK_GAP else line for line in lines]
        return join_caveats(lines)

    def _report(self, tally: Tally) -> SampledReport:
        problem, rounds, limit = self._problem, self._rounds, self._limit_hit()
        every = sorted((*tally.findings, *self._differing), key=Finding.length)
        wanted = next((one for one in every if self._config.is_goal(one.name)), None)
        findings = self._violations_in(tally)
        if problem.stop_at_first:
            findings.sort(key=lambda finding: (finding.name in FOUND_BY_COMPARING, finding.length()))
            findings = [] if self._complete else findings[:1]
        violations = distinct((*self._complete, *self._confirmed(findings)))
        if problem.stop_at_first and violations:
            violations = violations[: 2 - violations[0].is_confirmed]
        else:
            rules = self._broken_rules(tally, violations)[: 1 if problem.stop_at_first else None]
            findings, violations = [*findings, *rules], distinct((*violations, *self._confirmed(rules)))
        if not self._is_forced:
            self._offer(violations)
        reached = next((report.reached for report in self._decisive if report.reached), None)
        reached = reached or (None if wanted is None or self._is_forced else witness_of(self._config, wanted))
        searched = [report for report in (rounds.report, *self._decisive) if report is not None]
        marks = sum((Counter(report.marks) for report in searched), tally.marks)
        first = min(findings, key=Finding.length, default=wanted) if not self._decisive else None
        sampling = self._sampling(tally, marks, first)
        events = self._declared_events(tally)
        own: dict[str, Any] = {
            "verdict": self._verdict(sampling, is_broken=bool(violations), is_reached=reached is not None),
            "complete": rounds.is_whole,
            "limits_hit": () if limit is None or violations or rounds.is_whole else (limit,),
            "tested_every_step": self._config.tests_every_step and all(one.tested_every_step for one in searched),
            "not_explored": self._not_explored(tally),
            "violations": violations,
            "departures": self._warnings(tally, violations),
            "reached": reached,
            "sometimes": {one.name: self._sometimes(one.name, tally) for one in problem.predicates.sometimes},
            "marks": dict(sorted(marks.items())),
            "events": dict(sorted({**events, **{f"deliver {name}": n for name, n in tally.delivered.items()}}.items())),
            "shortest": first is None and not findings and all(one.shortest for one in self._decisive),
            "sampling": sampling,
            "seconds": self._clock.wall() - self._begin_s,
        }
        if not problem.stop_at_first:
            own |= {
                key: tuple(labelled(found, tally.runs) for found in own[key]) for key in ("violations", "departures")
            }
        observations = [self._sampler.observations(monitor.name) for monitor in problem.space.monitors]
        own |= sampled_fields(
            problem.space,
            events=tally.events | events,
            delivered=tally.delivered,
            observations=observations,
            searched=searched,
        )
        own["gaps"] += (*self._missing_evidence(tally), *self._constant_fields(tally))
        own["gaps"] += tuple(
            Gap(GapKind.SUSPECT_STEP, one.property) for one in own["departures"] if one.property != RECOVERS
        )
        why = SWITCHED_OFF if os.environ.get(SWITCH) == "off" else "the search has ended before that test"
        return SampledReport(**_counts_of(rounds.report) | (self._comparison or {"not_compared": why}) | own)

    def _declared_events(self, tally: Tally) -> Counter[str]:
        """Return the counts of the system's events. A variant, such as `partial timer`, counts as its plain event."""
        kinds, events = kinds_by_name(self._system), Counter[str]()
        for name, count in tally.events.items():
            plain = [name] if name in kinds else next(iter(self._guide.plainer(name)), ())
            events.update({one: count for one in plain if one in kinds})
        return events

    def _missing_evidence(self, tally: Tally) -> Iterator[Gap]:
        """Yield the gaps that turn a pass into `unknown`."""
        space, is_stuck = self._problem.space, any(one.stuck for one in self._violations_in(tally))
        if is_stuck or self._problem.predicates.goal is not None:
            return
        if space.start is None or tally.recoveries:  # a scenario may rule out an operation on purpose
            searched = self._rounds.report
            for name in self._guide.operations_without_success(space, tally.succeeded):
                if searched is None or Gap(GapKind.NEVER_SUCCEEDS, name) in searched.gaps:
                    yield Gap(GapKind.NEVER_SUCCEEDS, name)
        if self._strategy.recovery and not tally.recoveries and (tally.inconclusive or self._guide.lacks_timers(space)):
            yield Gap(GapKind.NO_RECOVERY)

    def _constant_fields(self, tally: Tally) -> Iterator[Gap]:
        for name in (one.name for one in self._problem.properties.invariants):
            if tally.progressed and name in self._guide.needed_inputs():
                yield from (Gap(GapKind.CONSTANT_FIELD, name, field) for field in unchanged_inputs(tally.inputs, name))

    def _violations_in(self, tally: Tally) -> list[Finding]:
        every = *tally.findings, *self._differing
        return [finding for finding in every if not (finding.is_warning or self._config.is_goal(finding.name))]

    def _unexplained(self, tally: Tally, violations: Sequence[Counterexample]) -> list[Finding]:
        """Return the warnings and the broken rules that none of *violations* shows already, the shortest first."""
        if violations and self._problem.stop_at_first:
            return []
        shown = {name for found in violations for name in (found.property, *found.signature().rules)}
        if violations:  # they may be the witnesses of these rules, which are no part of a signature
            shown |= self._history_rules
        found = sorted((one for one in tally.findings if one.is_warning), key=Finding.length)
        return [one for one in found if one.stuck or (one.name not in shown and self._problem.is_binding(one.name))]

    @property
    def _history_rules(self) -> set[str]:
        return {rule.name for rule in self._guide.warnings if isinstance(rule, HistoryRule)}

    def _broken_rules(self, tally: Tally, violations: Sequence[Counterexample]) -> list[Finding]:
        """Return the broken rules that fail the search. No saved file could check a `HistoryRule`."""
        return [
            one for one in self._unexplained(tally, violations) if not (one.stuck or one.name in self._history_rules)
        ]

    def _warnings(self, tally: Tally, violations: Sequence[Counterexample]) -> tuple[Counterexample, ...]:
        found = self._unexplained(tally, violations)
        return self._confirmed([one for one in found if one.stuck or one.name in self._history_rules])

    def _confirmed(self, findings: Sequence[Finding]) -> tuple[Counterexample, ...]:
        """Return a counterexample for each signature of *findings*, the shortest first, nondeterminism last."""
        if self._is_forced:
            findings = [one for one in findings if one in self._confirmations]
        confirmed = self._confirmations.of(findings, is_late=self._limit_hit() is not None)
        return distinct(
            sorted(confirmed, key=lambda found: (found.property in FOUND_BY_COMPARING, len(found.schedule)))
        )

    def _verdict(self, sampling: Sampling, *, is_broken: bool, is_reached: bool) -> Verdict:
        if is_broken:
            return "fail"
        if self._problem.predicates.goal is not None:
            return "pass" if is_reached else "fail" if self._rounds.is_whole else "unknown"
        return "pass" if sampling.shortfall is None and not self._is_interrupted() else "unknown"

    def _shortfall(self, tally: Tally) -> Shortfall | None:
        """Return why the runs are too little for a pass. A number of runs that the user has asked for is enough."""
        asked, space = self._strategy.runs, self._problem.space
        if self._rounds.is_whole or (asked is not None and tally.runs >= asked and tally.moves):
            return None
        has_runs, least = tally.runs >= self._guide.least_runs, self._sampler.least_coverage
        is_enough = tally.coverage >= Counter(least) if least else has_runs
        if has_runs and not tally.moves:
            return Shortfall.NO_EVENT
        if (has_runs or is_enough) and not tally.progressed and self._guide.expects_progress(space):
            return Shortfall.NO_SUCCESS
        return None if is_enough else Shortfall.FEW_RUNS

    def _sometimes(self, name: str, tally: Tally) -> SometimesResult:
        known = SometimesResult(0, None) if self._rounds.report is None else self._rounds.report.sometimes[name]
        return evolve(known, count=max(known.count, tally.matches[name]))

    def _unchecked(self, tally: Tally) -> Mapping[str, str]:
        if not self._guide.tests_recovery:
            return {}
        if not self._guide.measures_times:
            return self._guide.unchecked(self._problem.space)
        if not tally.recoveries and not tally.times:
            return {"time": "no recovery check has ended"}
        untimed = {} if tally.times else {"time": "no timed check has ended; search longer"}
        if tally.times and (left := self._guide.timed_checks_after(tally.most_timed_checks)):
            untimed["some times"] = f"{', '.join(left)}; search longer"
        return {**untimed, **self._guide.unchecked(self._problem.space)}

    def _sampling(self, tally: Tally, marks: Counter[str], first: Finding | None) -> Sampling:
        shortfall = self._shortfall(tally)
        deadlines, measured = self._guide.deadlines(), {name for name, _ in tally.times}
        if deadlines.keys() - measured and self._strategy.recovery and self._guide.can_recover_in(self._problem.space):
            shortfall = shortfall or Shortfall.UNMEASURED_DEADLINE
        availability = tally.outcomes[True] / tally.outcomes.total() if tally.outcomes else None
        if availability is not None and availability < self._guide.least_availability:
            shortfall = shortfall or Shortfall.LOW_AVAILABILITY
        core = self._sampler.core_coverage(tally)
        if core and core.ended + core.not_exercised < core.plans and not self._rounds.is_whole:
            shortfall = shortfall or Shortfall.UNFINISHED_CORE
        calls, sent, between = tally.messages
        timed, least = sorted({*deadlines, *measured}), self._sampler.least_coverage
        return Sampling(
            seed=self._strategy.seed if first is None else first.seed,
            complete_within=None if self._rounds.report is None else self._rounds.bounds,
            runs=tally.runs,
            events=tally.moves,
            longest=tally.longest,
            recoveries=tally.recoveries,
            inconclusive=tally.inconclusive,
            times=tuple(MeasuredTime.of(name, tally.times, deadlines.get(name)) for name in timed),
            unchecked=self._unchecked(tally),
            never_marked=tuple(mark for mark in self._guide.expected_marks() if not marks[mark]),
            workers=len(self._workers.tallies) + (not self._strategy.ray),
            machines=max(1, len(self._workers.machines)),
            sizes=tuple(sorted(tally.sizes)),
            default_size=next(iter(self._sampler.choices.sizes), None),
            settings=tuple(name for name, values in self._sampler.choices.settings.items() if len(values) > 1),
            never_drawn=self._sampler.choices.never_drawn(tally.values),
            strategies={
                name: {"runs": runs, "events": tally.strategy_moves[name]}
                for name, runs in tally.strategy_runs.most_common()
                if name
            },
            found_by=first.strategy or None if first else None,
            shortfall=shortfall,
            least_runs=1 if least else min(self._guide.least_runs, self._strategy.runs or self._guide.least_runs),
            coverage={name: tally.coverage[name] for name in least},
            least_coverage=least,
            slowest=self._alarm.slowest() if shortfall is Shortfall.FEW_RUNS else None,
            no_live_nodes=self._sampler.why_not_live,
            lost_workers=self._workers.excuse,
            messages_per_operation={"all": sent / calls, "servers": between / calls, "operations": calls}
            if calls
            else None,
            availability=availability,
            core=core,
            constant_inputs={
                name: unchanged_inputs(tally.inputs, name)
                for name in self._sampler.user_invariants
                if {seen for (one, _), seen in tally.inputs.items() if one == name} == {UNCHANGED}
            },
        )


def _counts_of(report: Report | None) -> dict[str, Any]:
    """Return the fields that the report of the exhaustive search passes on."""
    counts = ("states", "transitions", "depth", "deadlocks", "pruned", "visited_bytes", "disk_bytes", "distinct_steps")
    others: dict[str, Any] = {"compile_seconds": 0.0, "collision_probability": 0.0, "first_depth": {}}
    fields = dict.fromkeys(counts, 0) | others | {"reduced_by": (), "decided_by": None}
    return fields if report is None else {name: getattr(report, name) for name in fields}
