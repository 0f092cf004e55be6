"""Searches the reduced space, and supports that search in three ways.

* If a test of symmetry fails, the search starts over without symmetry.
* If the reduced space is not small, its rivals take turns with it: a search of the full space, and a proof.
* If a violation is found, a second search looks for the shortest run to it.
"""

from __future__ import annotations

import time
from contextlib import closing

from attrs import evolve

from checker.engine.property_checks import PropertyChecker
from checker.engine.tables.tables import Tables
from checker.engine.workers import Workers
from checker.reductions.choice import ReductionChoice
from checker.reductions.normal import FUSED
from checker.reductions.search import ReducedSearch
from checker.reductions.symmetry import NotSymmetric
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.search.rivals import Rivals
from checker.search.run_search import run_search, shortened

SEARCHED_AGAIN = 10_000_000  # states at most, for the shortest run to a violation
FEW = 20_000  # the same, if no search has found the violation: its space may be far larger


def explore_reduced(
    problem: SearchProblem, chosen: ReductionChoice, *, shortest: bool
) -> tuple[Report | None, ReductionChoice]:
    """Return the report of the reduced search, and the reductions that were used after the test of symmetry.

    The report is None if no reduction can be used. With *shortest*, each violation is reported by a shortest run.
    """
    if not chosen.used:
        return None, chosen
    if not shortest or not problem.stop_at_first:
        return _explore_symmetric(problem, chosen, shortest=shortest)
    with closing(Rivals(problem, chosen)) as rivals:
        if rivals.look_first():
            return rivals.final_report(None), chosen
        return _explore_symmetric(problem, chosen, rivals, shortest=True)


def _explore_symmetric(
    problem: SearchProblem, chosen: ReductionChoice, rivals: Rivals | None = None, *, shortest: bool
) -> tuple[Report | None, ReductionChoice]:
    """Return what `explore_reduced` returns. If the system turns out not to be symmetric, start over."""
    while chosen.used:
        tables, property_checker = problem.make_tables()
        try:
            report = _explore_with(problem, chosen, tables, property_checker, rivals)
        except NotSymmetric as error:
            chosen = chosen.without("symmetry", str(error))
            if rivals is not None:
                rivals.restart(chosen)
            continue
        if rivals is not None and report.limits_hit == ("max_states",) and not report.violations:
            rivals.finish_full_search()
        if rivals is not None and rivals.report is not None:
            report = rivals.final_report(report)
            if report.shortest:
                return report, chosen
            return _with_shortest_runs(problem, shortened(report, problem), chosen, tables, FEW), chosen
        if rivals is not None and report.verdict == "unknown":
            report = rivals.with_furthest(report, report)
        return _with_shortest_runs(problem, report, chosen, tables) if shortest else shortened(report, problem), chosen
    return None, chosen


def _explore_with(
    problem: SearchProblem,
    chosen: ReductionChoice,
    tables: Tables,
    property_checker: PropertyChecker,
    rivals: Rivals | None = None,
) -> Report:
    """Return the report of the search with the *chosen* reductions. Raises NotSymmetric."""
    search = ReducedSearch(
        tables=tables,
        property_checker=property_checker,
        watch=problem.watch,
        discoveries=problem.new_discoveries(),
        kinds=frozenset(chosen.used),
        rival=rivals,
        workers=Workers(problem.workers),
    )
    with closing(search):
        return evolve(
            run_search(search, problem),
            reduced_by=tuple(name for name in chosen.used if name != FUSED or search.claims.fuses),
            states_represented=search.states_represented if search.symmetry is not None else None,
            not_reduced={**chosen.refused, **search.not_reduced},
        )


def _with_shortest_runs(
    problem: SearchProblem, report: Report, chosen: ReductionChoice, known: Tables, most_states: int = SEARCHED_AGAIN
) -> Report:
    """Return *report* with shortest runs, found by a second search that performs no event immediately.

    If the second search does not find them among *most_states*, or in half of the time that is left, shorten the runs
    of *report* instead.
    """
    if report.shortest or problem.watch.check_time() is not None:
        return report
    if not problem.stop_at_first:  # shorten first: the second search goes as deep as the longest run
        report = shortened(report, problem)
    again = _explore_with(
        _second_problem(problem, report, most_states),
        _without_immediate_events(chosen, problem.space.network),
        *problem.make_tables(known),
    )
    if not again.shortest or not _names(again) or not (problem.stop_at_first or _names(again) >= _names(report)):
        return shortened(report, problem) if problem.stop_at_first else report
    return evolve(
        report,
        verdict=again.verdict,
        violations=again.violations,
        reached=again.reached,
        seconds=report.seconds + again.seconds,
        distinct_steps=max(report.distinct_steps, again.distinct_steps),
        shortest=True,
    )


def _second_problem(problem: SearchProblem, report: Report, most_states: int) -> SearchProblem:
    """Return the problem of the second search: no deeper than the first one, with time left to shorten runs."""
    found = [failure.schedule for failure in report.violations]
    found += [] if report.reached is None else [report.reached.schedule]
    watch, limits = problem.watch, problem.watch.limits
    second = evolve(
        limits,
        depth=max(map(len, found)),
        states=min(limits.states or most_states, most_states),
        time_s=None if limits.time_s is None else (time.perf_counter() - watch.call_time + limits.time_s) / 2,
    )
    return evolve(problem, watch=evolve(watch, limits=second, level_sizes=[]))


def _without_immediate_events(chosen: ReductionChoice, network: str) -> ReductionChoice:
    names = ("confluent", "fused", *(("dead",) if network in ("fifo", "tcp") else ()))
    for name in names:
        chosen = chosen.without(name, "for the shortest run")
    return chosen


def _names(report: Report) -> set[str]:
    """Return the names of the violations and of the goal that were found."""
    found = {failure.property for failure in report.violations}
    return found if report.reached is None else {*found, report.reached.name}


__all__ = ["explore_reduced"]
