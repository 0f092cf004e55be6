"""Checks that the properties of a resumed search answer as they did before its checkpoint.

A search is a deterministic function of its question, of the system's steps, and of the answers of the properties. The
tables test the steps when they are restored. This module repeats every call of a property. If every answer is the same,
a new search would visit the same states. So the code of a property may change, or depend on anything.
"""

from __future__ import annotations

from collections.abc import Iterator

from attrs import evolve

from checker.engine.property_checks import PropertyChecker
from checker.engine.tables.tables import Tables
from checker.model.identity import is_same
from checker.model.step_runner import NO_HANDLER_ERROR, observe_steps
from checker.search.problem import SearchProblem


def has_same_answers(problem: SearchProblem, restored: PropertyChecker) -> bool:
    """Check whether the properties of *problem* answer as they did in the search that *restored* continues."""
    _, fresh = evolve(problem, tables=[]).make_tables()  # the search must not see the tables of this check
    return all(_compare(restored, fresh))


def _compare(restored: PropertyChecker, fresh: PropertyChecker) -> Iterator[bool]:
    """Repeat the calls of *restored* with *fresh*, and yield for each one whether it has the same answer.

    The new tables get all values in the old order, so equal answers have equal numbers.
    """
    old, new = restored.tables, fresh.tables
    for number, state in enumerate(old.states):
        yield new.state_id(*state) == number and new.view_numbers[number] == old.view_numbers[number]
    yield is_same(new.view_values, old.view_values)
    for number, monitor_state in enumerate(old.monitor_states):
        yield new.monitor_id(*monitor_state) == number
    for monitor, observations in enumerate(old.observations):
        for number, observation in enumerate(observations):
            yield new.observation_id(monitor, observation) == number
    for before, observed, after in old.moves.items():
        yield new.monitor_move(before, observed) == after
    yield from _compare_steps(old, new)
    assert restored.log is not None
    for group, rows, results in restored.log:
        yield fresh.check_rows(group, rows) == results


def _compare_steps(old: Tables, new: Tables) -> Iterator[bool]:
    """Show each step of *old* to the step rules and monitors of *new*. They never see a step that has raised."""
    observers = new.space.observers
    monitors = range(len(observers.monitors))
    for state, column, first in old.steps.items():
        if any(violation.property == NO_HANDLER_ERROR for violation in old.violations.get(first, ())):
            continue
        actor, value, event = old.input_of(state, column)
        outcomes = observe_steps(new.actors[actor], value, event, old.rebuild_steps(first), observers)
        answers = [(tuple(map(new.observation_id, monitors, one.observations)), one.violations) for one in outcomes]
        yield answers == [(old.transitions[one].observed, old.violations.get(one, ())) for one in old.outcomes(first)]
