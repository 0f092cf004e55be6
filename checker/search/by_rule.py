"""Checks the rules of a system in an exhaustive search, and tells the violations of one property apart by them.

The first search has only the properties, so that it goes on to the damage that a broken rule does.

The engine keeps one violation for each property. So the search is repeated with a monitor that remembers the broken
rules, and that excuses the property after each set of rules that has a counterexample already.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, Final, TypeAlias

from attrs import evolve, frozen

from checker.engine.discoveries import Discovery
from checker.model.properties import Invariant, Monitor, MonitorMove, Property, Reason, StepRule
from checker.model.state_space import StateSpace
from checker.model.step_runner import is_whole_step
from checker.model.system import ActorId, Event, State, Step
from checker.search.confirm import CounterexampleReplay
from checker.search.counterexample import distinct
from checker.search.problem import Predicates, SearchProblem
from checker.search.report import Report
from checker.traces.replay import Properties
from checker.traces.signature import text_of_rules

NO_RULE: Final = "no rule"
_SUFFIX: Final = " by rule"  # a start state has the memory of the plain monitor under the plain name
_History: TypeAlias = tuple[tuple[str, ...], Hashable]  # the broken rules, and the state of the property's monitor


@frozen
class _ExcusedProperty:
    """The property `checked`, except after the `excused` sets of rules. The reason of a violation is its set."""

    checked: Property
    rules: Sequence[StepRule]
    excused: frozenset[str]

    @property
    def _inner(self) -> Monitor | None:
        checked = self.checked
        return checked if isinstance(checked, Monitor) else checked.monitor if isinstance(checked, Invariant) else None

    def as_property(self, space: StateSpace) -> Property:
        name, memory = self.checked.name + _SUFFIX, dict(space.initial().monitors)
        monitor = Monitor(name, ((), self._inner and memory[self._inner.name]), self._observe, self._advance)
        if isinstance(self.checked, Invariant):
            return Invariant(name, self._check, self.checked.view, evolve(monitor, name=f"memory of {name}"))
        return monitor

    def _observe(self, actor: ActorId, before: State, event: Event, step: Step) -> Hashable | None:
        broken = next((rule.name for rule in self.rules if rule.check(actor, before, event, step)), NO_RULE)
        seen = None if self._inner is None else self._inner.observe(actor, before, event, step)
        fails = isinstance(self.checked, StepRule) and self.checked.check(actor, before, event, step) is not None
        return (broken, seen, fails) if fails or seen is not None or broken != NO_RULE else None

    def _advance(self, state: _History, observation: tuple[str, Hashable, bool]) -> MonitorMove:
        (rules, memory), (broken, seen, fails) = state, observation
        rules = rules if broken == NO_RULE else tuple(sorted({*rules, broken}))
        if self._inner is not None and seen is not None:
            move = self._inner.advance(memory, seen)
            memory, fails = move.state, move.broken is not None and self._inner is self.checked
        return MonitorMove((rules, memory), self._reason(rules) if fails else None)

    def _check(self, views: Mapping[ActorId, Any], state: _History) -> Reason:
        assert isinstance(self.checked, Invariant), "only an invariant has views"
        reason = self._reason(state[0])
        return reason if reason is not None and self.checked.check(views, state[1]) is not None else None

    def _reason(self, rules: Sequence[str]) -> str | None:
        text = text_of_rules(rules) or NO_RULE
        return None if text in self.excused else text


def with_every_rule(
    report: Report, problem: SearchProblem, rules: Sequence[StepRule], explore: Callable[[SearchProblem], Report]
) -> Report:
    """Return *report* with a counterexample for each pair of a violated property and a set of broken *rules*."""
    if not rules:
        return report
    excused = {found.property: frozenset({found.signature().rule or NO_RULE}) for found in report.violations}
    replay = CounterexampleReplay(problem.space, problem.properties)
    properties = [checked for name in excused if (checked := problem.properties.named(name))]

    def is_late() -> bool:
        return problem.watch.check_time() is not None

    while report.complete and (violated := [checked for checked in properties if checked.name in excused]):
        rest = [
            _ExcusedProperty(checked, rules, excused[checked.name]).as_property(problem.space) for checked in violated
        ]
        again = explore(_with_properties(problem, rest))
        new = {found.property.removesuffix(_SUFFIX): found for found in again.violations if _SUFFIX in found.property}
        more = [
            replay.failure(Discovery(name, 0, None, found.reason, 1), found.schedule) for name, found in new.items()
        ]
        # The shortest run with a set of rules may break some of them needlessly.
        more = [replay.shorter(found, is_late) if len(found.signature().rules) > 1 else found for found in more]
        report = evolve(
            report,
            violations=distinct((*report.violations, *more)),
            complete=again.complete,
            limits_hit=again.limits_hit,
        )
        excused = {
            name: excused[name] | {found.reason} for name, found in new.items() if found.reason not in excused[name]
        }
    return report


def with_broken_rules(
    report: Report, problem: SearchProblem, rules: Sequence[StepRule], explore: Callable[[SearchProblem], Report]
) -> Report:
    """Return *report* with a counterexample for each broken one of *rules* that none of its violations shows."""
    shown = {*problem.properties.names, *(name for found in report.violations for name in found.signature().rules)}
    broken = _broken_in_tables(
        problem, [one for one in rules if one.name not in shown and problem.is_binding(one.name)]
    )
    if not broken:
        return report
    again = explore(evolve(_with_properties(problem, broken), stop_at_first=problem.stop_at_first))
    if again.violations:
        violations = distinct((*report.violations, *again.violations))
        return evolve(report, verdict="fail", violations=violations, shortest=report.shortest and again.shortest)
    if again.complete or report.violations:
        return report
    return evolve(report, verdict="unknown", complete=False, limits_hit=again.limits_hit)


def _broken_in_tables(problem: SearchProblem, rules: Sequence[StepRule]) -> list[StepRule]:
    """Return those of *rules* that a step of the search breaks. A proof also takes steps that no run reaches."""
    kept = list(rules)
    for tables in problem.tables if rules else ():
        for state, column, first in tables.steps.items():
            if first in tables.violations:  # A step that has raised has no result.
                continue
            if problem.watch.check_time() == "interrupted":
                return list(rules)
            actor, before, event = tables.input_of(state, column)
            for step in tables.rebuild_steps(first):
                if is_whole_step(before, event, step):
                    kept = [rule for rule in kept if not rule.check(tables.actors[actor], before, event, step)]
    return [rule for rule in rules if rule not in kept]


def _with_properties(problem: SearchProblem, checked: Sequence[Property]) -> SearchProblem:
    predicates = Predicates(None, (), problem.predicates.prune)
    properties = Properties.by_shape(checked, (predicate.monitor for predicate in predicates.all))
    space = evolve(problem.space, monitors=properties.monitors, step_rules=properties.step_rules)
    watch = evolve(problem.watch, level_sizes=[])
    return SearchProblem(space, properties, predicates, watch, stop_at_first=False, workers=problem.workers)
