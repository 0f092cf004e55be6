"""Keeps a search that has passed on disk, so that the next run can check it instead of repeating it.

A search is a deterministic function of its question, of the system's steps, and of the answers of the properties. A
*certificate* has the report, and every call of a property with its answer. The next run makes all these calls again. If
every answer is the same, a search would visit the same states, so the report is still true. If one differs, the search
runs.

So no hash needs to cover the properties: they may change, or depend on anything. The system's steps are trusted as in
`stored_steps.py`, by a hash of the code and a sample.
"""

from __future__ import annotations

import hashlib
import pickle
from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from attrs import evolve, frozen

from checker.engine.garbage import relaxed_gc
from checker.engine.property_checks import CheckedRows, PropertyChecker
from checker.engine.tables.tables import Tables
from checker.model.identity import is_same
from checker.model.step_runner import NO_HANDLER_ERROR, StepObservers, StepViolation, observe_steps
from checker.model.system import State
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.search.stored_steps import StoredStep, SystemCache

StepAnswer = tuple[tuple[int, ...], tuple[StepViolation, ...]]  # of one outcome: observations by number, and violations


class PropertyCalls(NamedTuple):
    """Everything that one method of the search has asked of the properties, in the numbers of its tables."""

    states: list[tuple[int, State]]
    view_numbers: list[tuple[int, ...]]
    monitor_states: list[tuple[int, Hashable]]
    observations: list[list[Hashable]]
    moves: list[tuple[int, int, int]]  # monitor state, observation, result
    steps: list[tuple[StoredStep, list[StepAnswer]]]
    group_shapes: list[tuple[int, bool]]
    checked_rows: list[CheckedRows]
    is_slice: bool  # then steps may lack outcomes


class Certificate(NamedTuple):
    """A report, and everything that it depends on."""

    report: Report
    scope: object
    calls: list[PropertyCalls]


@frozen
class CertificateFile:
    """The place of the certificate for one *question* about the system of *cache*."""

    _cache: SystemCache
    _question: str

    @property
    def _name(self) -> str:
        return hashlib.sha256(self._question.encode()).hexdigest()

    def save(self, problem: SearchProblem, report: Report) -> None:
        """Write the certificate of *report*, if the whole space has passed, without a goal and without pruning."""
        if report.verdict == "pass" and report.complete and not (problem.predicates.goal or problem.predicates.prune):
            with relaxed_gc():
                calls = list(map(_calls_of, problem.property_checkers))
                self._cache.write(self._name, Certificate(report, _scope_of(problem), calls))

    def check(self, problem: SearchProblem) -> Report | None:
        """Return the report of an earlier run if it is still true for *problem*, else None."""
        begin_s, packed = problem.watch.clock.wall(), self._cache.read(self._name)
        if packed is None:
            return None
        with suppress(Exception, SystemExit), relaxed_gc():  # a class may be gone; the search reports any other error
            report, scope, calls = Certificate(*pickle.loads(packed))
            steps = [step for one in calls if not one.is_slice for step, _answers in one.steps]
            if is_same(scope, _scope_of(problem)) and self._cache.is_current(steps) and _all_same(problem, calls):
                seconds, reused = problem.watch.clock.wall() - begin_s, report.distinct_steps
                return evolve(report, search_reused=True, steps_reused=reused, seconds=seconds, compile_seconds=0.0)
        return None


def _scope_of(problem: SearchProblem) -> object:
    """Return the parts of a question that its text does not describe exactly."""
    space, initial, predicates = problem.space, problem.space.initial(), problem.predicates
    flight = [(channel, content.messages()) for channel, content in initial.channels]
    names = [[one.name for one in kind] for kind in (space.step_rules, predicates.sometimes, predicates.all)]
    kinds = space.system.local_kinds
    return initial.states, initial.used, initial.monitors, flight, kinds, names, problem.properties.silent


def _calls_of(property_checker: PropertyChecker) -> PropertyCalls:
    tables = property_checker.tables
    assert property_checker.log is not None
    return PropertyCalls(
        states=tables.states,
        view_numbers=tables.view_numbers,
        monitor_states=tables.monitor_states,
        observations=tables.observations,
        moves=list(tables.moves.items()),
        steps=list(_answered_steps(tables)),
        group_shapes=property_checker.group_shapes(),
        checked_rows=property_checker.log,
        is_slice=tables.space.state_constraint is not None,
    )


def _answered_steps(tables: Tables) -> Iterator[tuple[StoredStep, list[StepAnswer]]]:
    """Yield each step of *tables* with the answers of step rules and monitors. They do not see a step that raised."""
    for state, column, first in tables.steps.items():
        if any(violation.property == NO_HANDLER_ERROR for violation in tables.violations.get(first, ())):
            continue
        numbers = tables.outcomes(first)
        step = StoredStep(*tables.input_of(state, column), tables.rebuild_steps(first))
        yield step, [(tables.transitions[one].observed, tables.violations.get(one, ())) for one in numbers]


def has_same_answers(problem: SearchProblem, restored: PropertyChecker) -> bool:
    """Check whether the properties of *problem* answer as they did in the search that *restored* continues."""
    apart, calls = evolve(problem, tables=[], property_checkers=[]), _calls_of(restored)
    tables, _ = apart.make_tables()
    for state in calls.states:
        tables.state_id(*state)
    return is_same(tables.view_values, restored.tables.view_values) and all(_compare(apart, calls))


def _all_same(problem: SearchProblem, calls: Sequence[PropertyCalls]) -> bool:
    """Check whether the properties of *problem* answer all *calls* as before. Return False if the time is up."""
    apart = evolve(problem, tables=[])  # a search that follows must not see the tables of this check
    is_equal = all(problem.watch.until_time_is_up(same for one in calls for same in _compare(apart, one)))
    return is_equal and problem.watch.check_time() is None


def _compare(problem: SearchProblem, calls: PropertyCalls) -> Iterator[bool]:
    """Make the *calls* again, with new tables. Yield for each one whether it has the same answer.

    The tables get all values in the old order, so equal answers have equal numbers. Views may have other values, as
    long as the same states share one: invariants then read the new values.
    """
    tables, property_checker = problem.make_tables()
    yield property_checker.group_shapes() == calls.group_shapes
    for number, state in enumerate(calls.states):
        yield tables.state_id(*state) == number and tables.view_numbers[number] == calls.view_numbers[number]
    for number, monitor_state in enumerate(calls.monitor_states):
        yield tables.monitor_id(*monitor_state) == number
    for monitor, observations in enumerate(calls.observations):
        for number, observation in enumerate(observations):
            yield tables.observation_id(monitor, observation) == number
    for before, observed, after in calls.moves:
        yield tables.monitor_move(before, observed) == after
    observers = problem.space.observers
    for step, answers in calls.steps:
        yield _answers_to(step, tables, observers) == answers
    for group, rows, results in calls.checked_rows:
        yield property_checker.check_rows(group, rows) == results


def _answers_to(step: StoredStep, tables: Tables, observers: StepObservers) -> list[StepAnswer]:
    monitors = range(len(observers.monitors))
    outcomes = observe_steps(tables.actors[step.actor], step.state, step.event, step.steps, observers)
    return [(tuple(map(tables.observation_id, monitors, one.observations)), one.violations) for one in outcomes]
