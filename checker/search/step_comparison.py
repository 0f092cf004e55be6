"""Compares the steps of a search with the same steps in another process, and reports a run to one that differs."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from attrs import evolve

from checker.engine.discoveries import Discovery
from checker.engine.layout import IMPOSSIBLE
from checker.engine.tables.tables import Tables
from checker.model.describing.step_differences import MAX_DIFFERENCES, describe_result, explain_differences
from checker.model.determinism.second_process import (
    BEGIN,
    MAX_STEPS,
    SWITCH,
    CannotCompare,
    Difference,
    RecordedStep,
)
from checker.model.properties import StepRule
from checker.model.step_runner import DETERMINISTIC_STEP, describe_event
from checker.model.system import Step, System, as_result
from checker.search.confirm import FOUND_BY_COMPARING, CounterexampleReplay
from checker.search.hash_seeds import comparable, find_difference
from checker.search.problem import SearchProblem
from checker.search.report import Report


def compared(report: Report, problem: SearchProblem, explore: Callable[[SearchProblem], Report]) -> Report:
    """Return *report* with the number of steps that another process has taken again.

    If one depends on the hash seed, return a report that fails with the shortest run to it, which *explore* finds.
    """
    if any(failure.property in FOUND_BY_COMPARING for failure in report.violations):
        return evolve(report, not_compared="the steps differ within this process already")
    limit = problem.watch.check_time()
    if limit == "interrupted" or (limit and report.verdict != "pass"):
        return evolve(report, not_compared="there was no time left: give the search a longer time limit")
    steps = sample_steps(report, problem)
    try:
        difference = find_difference(problem.space.system, steps, problem.watch.limits.time_s)
    except CannotCompare as error:
        return evolve(report, not_compared=str(error))
    if difference is not None:
        report = _report_difference(report, problem, explore, steps[difference.place], difference)
    return evolve(report, steps_compared=len(steps))


def sample_steps(report: Report, problem: SearchProblem) -> list[RecordedStep]:
    """Return the distinct steps of a search, except steps that raised or were refused. If there are more than
    `MAX_STEPS`, return an evenly spread sample.
    """
    many = report.distinct_steps  # of the search that has the answer; others may have run more
    tables = max(problem.tables, key=lambda known: (known.distinct_steps == many, known.distinct_steps))
    known = list(tables.steps.items())
    steps: list[RecordedStep] = []
    for state, column, number in known[:: max(1, -(-len(known) // MAX_STEPS))]:
        if number in tables.violations or _may_lack_outcomes(tables, number):
            continue
        actor, value, event = tables.input_of(state, column)
        steps.append((tables.actors[actor], value, event, as_result(tables.rebuild_steps(number))))
    return comparable(problem.space.system, steps)


def _may_lack_outcomes(tables: Tables, number: int) -> bool:
    """Check whether a constraint may have refused an outcome of the event whose first transition is *number*."""
    if tables.space.state_constraint is None:
        return False
    return number == IMPOSSIBLE or tables.transitions[number].choice != ""


def rule_against(system: System, taken: RecordedStep, difference: Difference) -> tuple[StepRule | None, str]:
    """Return a rule that the step *taken* violates, and the reason to report if no run violates it.

    Return no rule if the actor's initial state differs already, because then all of its steps do.
    """
    actor, _, event, here = taken
    begun = Step(system.initial(actor))
    with suppress(CannotCompare):
        if at_start := find_difference(system, [(actor, begun.state, BEGIN, begun)]):
            event, here, difference = BEGIN, begun, at_start
    does = "begins" if event is BEGIN else f"handles {describe_event(event)}"
    reason = f"{actor} {does} differently in a process with another hash seed"
    if (described := describe_result(system, here)) != difference.description:  # It omits tasks and threads.
        reason += f": {explain_differences(described, difference.description, '{} here and {} there')}"
    places = " or ".join(difference.set_lines[:MAX_DIFFERENCES])
    reason += f"; likely cause: iteration over a set{f' at {places}' if places else ', or hash() of text'}"
    if event is BEGIN or places:
        when = ", while the node is made" if event is BEGIN else ""
        reason += f"{when}: iterate over sorted(...), so that a failure can be repeated"
    else:
        reason += f"; if a library does that harmlessly, {SWITCH}=off skips this test"
    if event is BEGIN:
        return None, reason
    rule = StepRule(DETERMINISTIC_STEP, lambda *step: reason if step[:3] == taken[:3] else None)
    return rule, f"{reason}; no run to this step was found again, so the trace has no events"


def _report_difference(
    report: Report,
    problem: SearchProblem,
    explore: Callable[[SearchProblem], Report],
    taken: RecordedStep,
    difference: Difference,
) -> Report:
    """Return a report that fails because of the step *taken*. If no run to it is found, the trace has no events."""
    rule, reason = rule_against(problem.space.system, taken, difference)
    if rule is not None:
        space = evolve(problem.space, step_rules=(*problem.space.step_rules, rule))
        properties = evolve(problem.properties, step_rules=(*problem.properties.step_rules, rule))
        watch = evolve(problem.watch, level_sizes=[])
        again = explore(evolve(problem, space=space, properties=properties, watch=watch, tables=[]))
        if any(failure.property == DETERMINISTIC_STEP for failure in again.violations):
            return again
    failure = CounterexampleReplay(problem.space, problem.properties).failure(
        Discovery(DETERMINISTIC_STEP, 0, None, reason, depth=1), ()
    )
    return evolve(report, verdict="fail", violations=(*report.violations, failure))
