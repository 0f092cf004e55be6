"""Runs a search with reductions. If it finds a violation, a second search looks for the shortest run to it."""

from __future__ import annotations

import math
from contextlib import closing

from attrs import evolve

from checker.engine.reductions.choice import ReductionChoice
from checker.engine.reductions.symmetry import NotSymmetric
from checker.model.describing.tracebacks import failure_kind
from checker.search.methods import ReducedMethod
from checker.search.portfolio import Portfolio
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.search.run_search import Stopwatch, shortened

# The most states of the second search.
STATES_AFTER_A_SEARCH = 10_000_000
STATES_AFTER_A_PROOF = 20_000  # no search has got as far as the violation, so its space may be far too large


def explore_reduced(
    problem: SearchProblem, chosen: ReductionChoice, *, shortest: bool
) -> tuple[Report | None, ReductionChoice]:
    """Return the report of a search with the *chosen* reductions, and those that are left after the test of symmetry.

    The report is None if no reduction can be used. With *shortest*, each violation is reported by a shortest run, and
    the whole portfolio looks for the first one.
    """
    if not chosen.used:
        return None, chosen
    stopwatch = Stopwatch(problem.watch.clock)
    portfolio = Portfolio(problem, chosen, only_reduced=not (shortest and problem.stop_at_first))
    report = portfolio.run()
    if report is None:
        return None, portfolio.chosen
    report = _with_shortest_runs(problem, report, portfolio.chosen) if shortest else shortened(report, problem)
    return stopwatch.timed(report), portfolio.chosen


def _with_shortest_runs(problem: SearchProblem, report: Report, chosen: ReductionChoice) -> Report:
    """Return *report* with shortest runs, found by a second search that performs no event immediately.

    If the second search does not find them within its limits, shorten the runs of *report* instead.
    """
    if report.shortest or problem.watch.check_time() is not None:
        return report
    is_short = report.decided_by is not None or not problem.stop_at_first
    if is_short:  # the second search goes as deep as the longest run
        report = shortened(report, problem)
    again = _search_again(_second_problem(problem, report), _without_immediate_events(chosen, problem.space.network))
    if again is None or not _names(again) or not (problem.stop_at_first or _names(again) >= _names(report)):
        return report if is_short else shortened(report, problem)
    return evolve(
        report,
        verdict=again.verdict,
        violations=again.violations,
        reached=again.reached,
        distinct_steps=max(report.distinct_steps, again.distinct_steps),
        shortest=True,
    )


def _search_again(problem: SearchProblem, chosen: ReductionChoice) -> Report | None:
    """Return the report of a reduced search, or None unless its runs are the shortest."""
    try:
        method = ReducedMethod(problem, chosen)
        with closing(method.search):
            method.advance(math.inf)
            report = method.report()
    except NotSymmetric as error:  # in a step that the first search did not need
        return _search_again(problem, chosen.without("symmetry", str(error)))
    return report if report.shortest else None


def _second_problem(problem: SearchProblem, report: Report) -> SearchProblem:
    """Return the problem of the second search: no deeper than the first one, with half of the time that is left."""
    found = [run.schedule for run in (*report.violations, report.reached) if run is not None]
    watch, limits = problem.watch, problem.watch.limits
    most_states = STATES_AFTER_A_SEARCH if report.decided_by is None else STATES_AFTER_A_PROOF
    second = evolve(
        limits,
        depth=max(map(len, found)),
        states=min(limits.states or most_states, most_states),
        time_s=None if limits.time_s is None else (watch.elapsed_s + limits.time_s) / 2,
    )
    return evolve(problem, watch=evolve(watch, limits=second, level_sizes=[]))


def _without_immediate_events(chosen: ReductionChoice, network: str) -> ReductionChoice:
    names = ("confluent", "fused", *(("dead",) if network in ("fifo", "tcp") else ()))
    for name in names:
        chosen = chosen.without(name, "for the shortest run")
    return chosen


def _names(report: Report) -> set[str]:
    """Return the names of the violations, with their kinds, and of the goal that were found."""
    found = {f"{failure.property} {failure_kind(failure.reason)}" for failure in report.violations}
    return found if report.reached is None else {*found, report.reached.name}
