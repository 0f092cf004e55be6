"""Searches the application of a system alone, before a search without bounds spends its time on the whole system.

A bug that six commands show takes a cluster hundreds of events in the right order, and a loop a hundredth of a second.
"""

from __future__ import annotations

from collections.abc import Callable
from pkgutil import resolve_name
from typing import Final

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.state_space import LocalEvent
from checker.search.counterexample import distinct
from checker.search.facts import ApplicationCoverage
from checker.search.problem import SearchProblem
from checker.search.report import Counterexample, Report
from checker.search.strategy import DEFAULT_TIME_S, Unbounded
from checker.simulation.ledger import TimeShare
from checker.simulation.report import Sampling
from checker.simulation.search import report_without_runs

PATIENCE: Final = 3  # the share is of processor time, but on a busy machine it ends after so many times as much
COMMANDS_PER_RUN: Final = 20  # if a number of runs ends the search, and no clock may: about a tenth of a run's work

Findings = tuple[tuple[Counterexample, ...], ApplicationCoverage]


def after_application(problem: SearchProblem, strategy: Unbounded, search: Callable[[], Report]) -> Report:
    """Return the report of *search*, unless the application alone has a violation that ends the search.

    A system's `APPLICATION_SEARCH` only names its function, since that needs the engine, which no system imports.
    function(problem, seed, progress) returns `Findings` with runs of the whole system, or None if there is nothing to
    search. progress(commands) returns the part of the effort that is spent after so many commands; at 1 it is over.
    """
    system, begin_s = problem.space.system, problem.watch.clock.wall()
    findings: Findings | None = None
    if name := abilities_of(system).APPLICATION_SEARCH:
        findings = resolve_name(name)(problem, strategy.seed, _progress_of(problem, strategy))
    if findings is None:
        return search()
    violations, coverage = findings
    if violations and problem.stop_at_first:
        kinds = {action.kind for one in violations for action in one.schedule if isinstance(action, LocalEvent)}
        report: Report = report_without_runs(Sampling(seed=strategy.seed), problem.watch.clock.wall() - begin_s)
        report = evolve(report, happened=tuple(sorted(kinds)), distinct_steps=coverage.steps)
    else:
        if strategy.on_finding is not None:
            for found in violations:
                strategy.on_finding(found.signature(), found.reason)
        report = search()
    if violations:
        report = evolve(report, verdict="fail", violations=distinct((*violations, *report.violations)), shortest=False)
    return evolve(report, application=coverage)


def _progress_of(problem: SearchProblem, strategy: Unbounded) -> Callable[[int], float]:
    watch, clock = problem.watch, problem.watch.clock
    begin_s, begin_of_work_s = clock.wall(), clock.cpu()

    def progress(commands: int) -> float:
        if watch.check_time() is not None:
            return 1.0
        if strategy.runs is not None:
            return commands / (COMMANDS_PER_RUN * strategy.runs)
        spent_s = max(clock.cpu() - begin_of_work_s, (clock.wall() - begin_s) / PATIENCE)
        return spent_s / (TimeShare.APPLICATION * (watch.limits.time_s or DEFAULT_TIME_S))

    return progress
