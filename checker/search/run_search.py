"""Runs a search, and builds its report."""

from __future__ import annotations

from attrs import evolve

from checker.engine.garbage import relaxed_gc
from checker.engine.interface import Search
from checker.engine.search_clock import SearchClock, cold_seconds
from checker.engine.store.visited import collision_probability
from checker.errors import ForcedStop
from checker.model.describing.tracebacks import condition_of
from checker.search.confirm import CounterexampleReplay
from checker.search.counterexample import Counterexample
from checker.search.evidence import Evidence
from checker.search.problem import SearchProblem
from checker.search.report import Report, SometimesResult, Verdict
from checker.traces.signature import Signature


class Stopwatch:
    """Measures a search. The time without machine code counts as that of compiling."""

    def __init__(self, clock: SearchClock) -> None:
        self._clock, self._begin_s, self._cold_s = clock, clock.warm(), cold_seconds()

    def timed(self, report: Report) -> Report:
        """Return *report* with the times since this object was made."""
        return evolve(
            report, seconds=max(0.0, self._clock.warm() - self._begin_s), compile_seconds=cold_seconds() - self._cold_s
        )


def run_search(search: Search, problem: SearchProblem) -> Report:
    """Run *search* and return its report."""
    stopwatch = Stopwatch(problem.watch.clock)
    search.compile()
    with relaxed_gc():
        search.run()
    return stopwatch.timed(report_of(search, problem))


def report_of(search: Search, problem: SearchProblem) -> Report:
    """Return what *search* has found so far, without times. Each violation was replayed with the system's own code."""
    predicates = problem.predicates
    tables, counts = search.tables, search.counts
    replay = CounterexampleReplay(tables.space, problem.properties)
    violations = search.discoveries.violations
    goal = search.discoveries.by_name.get(predicates.goal.name) if predicates.goal is not None else None
    matches = search.property_checker.match_counts
    report = Report(
        verdict=_verdict(bool(violations), predicates.goal is not None, goal is not None, search.complete),
        complete=search.complete,
        limits_hit=tuple(counts.limits_hit),
        states=search.states,
        transitions=counts.transitions,
        depth=counts.depth,
        seconds=0.0,
        compile_seconds=0.0,
        distinct_steps=tables.distinct_steps,
        searched_events=None if search.complete else search.searched_events,
        deadlocks=counts.deadlocks,
        pruned=counts.pruned,
        violations=_without_mixtures([replay.failure(one, search.schedule(one)) for one in violations]),
        reached=replay.witness(goal, search.schedule(goal)) if goal is not None else None,
        sometimes={
            predicate.name: SometimesResult(matches[predicate.name], _depth(search, predicate.name))
            for predicate in predicates.sometimes
        },
        visited_bytes=search.visited_bytes,
        disk_bytes=search.disk_bytes,
        collision_probability=0.0 if search.exact else collision_probability(search.states),
        graph=search.graph,
        worker_stats=search.worker_stats,
        shortest=search.shortest or not (violations or goal),
        **Evidence.of(search).as_fields(tables.space),
    )
    problem.reports[:] = [max((*problem.reports, report), key=lambda one: (len(one.violations), one.states))]
    return report


def _without_mixtures(failures: list[Counterexample]) -> tuple[Counterexample, ...]:
    """Return *failures* without those that only join the sentences of others."""
    signatures = [Signature(found.property, condition=condition_of(found.reason)) for found in failures]
    texts = {*map(str, signatures)}
    return tuple(found for found, one in zip(failures, signatures, strict=True) if not one.is_mixture_of(texts))


def report_after(stop: ForcedStop, problem: SearchProblem) -> Report:
    """Return the best report so far, which never passes. Raise *stop* if there is none, or if it is for the caller."""
    if not problem.reports or problem.watch.check_time() != "interrupted":
        raise stop
    (report,) = problem.reports
    verdict: Verdict = "fail" if report.violations else "unknown"
    return evolve(
        report,
        verdict=verdict,
        seconds=problem.watch.elapsed_s,
        complete=False,
        limits_hit=("interrupted",),
        reached=None,
    )


def _depth(search: Search, name: str) -> int | None:
    """Return the depth at which the predicate *name* first held, or None.

    If runs may be longer than necessary, it is the depth of the run that was found.
    """
    discovery = search.discoveries.by_name.get(name)
    if discovery is None:
        return None
    return discovery.depth if search.shortest else len(search.schedule(discovery)) + 1


def shortened(report: Report, problem: SearchProblem) -> Report:
    """Return *report* with needless events removed from its counterexamples, until the time is up."""
    if report.shortest:
        return report
    replay, watch = CounterexampleReplay(problem.space, problem.properties), problem.watch
    shorter = (replay.shorter(failure, lambda: watch.check_time() is not None) for failure in report.violations)
    return evolve(report, violations=tuple(shorter))


def _verdict(broken: bool, wanted: bool, reached: bool, complete: bool) -> Verdict:
    if broken:
        return "fail"
    if wanted:
        return "pass" if reached else "fail" if complete else "unknown"
    return "pass" if complete else "unknown"
