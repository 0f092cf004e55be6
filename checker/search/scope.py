"""Adds to a report what its verdict covers: the properties, and everything that was never exercised."""

from __future__ import annotations

import os
import sys
import traceback
import warnings
from collections.abc import Iterator
from typing import cast

from attrs import evolve

from checker.errors import EmptyPassWarning
from checker.model.properties import Property
from checker.model.reachable_code import origin_of
from checker.model.state_space import FAULTS, StateSpace
from checker.model.system import Feature, SupportsFeatures
from checker.search.evidence import FAULT_EVENTS
from checker.search.problem import SearchProblem
from checker.search.report import Report

NO_PROPERTY = "no property was given, so only exceptions were looked for: add one with properties=[...] or --invariant"


def with_scope(report: Report, problem: SearchProblem) -> Report:
    """Return *report* with the names of the properties, and the events, faults and features that never happened."""
    space, checked = problem.space, problem.properties
    given: tuple[Property, ...] = (*checked.invariants, *checked.step_rules, *checked.monitors)
    temporal = () if problem.liveness is None else problem.liveness.properties
    names = (*(one.name for one in given if one.name not in checked.silent), *(one.name for one in temporal))
    system = space.system  # an adapted Raft has a set of names as its `features`
    has_features = isinstance(system, SupportsFeatures) and callable(system.features)
    features = (*cast(SupportsFeatures, system).features(space.bounds, given),) if has_features else ()
    seen = {*report.happened, *(mark for mark, count in report.marks.items() if count)}
    missed = [feature for feature in features if seen.isdisjoint(feature.signs)]
    own_flags = {sign for feature in missed for sign in feature.signs}
    return evolve(
        report,
        properties=names,
        vacuous=report.vacuous if names or problem.predicates.watched else (*report.vacuous, NO_PROPERTY),
        exercised=tuple(feature.name for feature in features if feature not in missed),
        not_exercised={
            **{event: flag for event, flag in _missed_events(space, seen) if event not in own_flags},
            **{feature.name: feature.flag for feature in missed},
        },
        unused=tuple(_warning(feature, report) for feature in missed if feature.is_expected),
    )


def _missed_events(space: StateSpace, seen: set[str]) -> Iterator[tuple[str, str]]:
    """Yield the local events and faults that have a budget and never happened, each with the flag that allows more."""
    local = [(kind.name, kind.budget) for kind in space.system.local_kinds if kind.budget is not None]
    for event, budget in (*local, *((FAULT_EVENTS[budget], budget) for budget in FAULTS[space.network])):
        if event not in seen:
            yield event, "a larger --bound of what leads to it" if space.bounds.of(budget) else f"--bound {budget}=1"


def _warning(feature: Feature, report: Report) -> str:
    is_certain = report.complete and not feature.signs.intersection(report.unconfirmed)
    return f"{feature.name} was never exercised{'' if is_certain else ' in a run that was found'}; try {feature.flag}"


def warn_in_tests(report: Report) -> None:
    """Issue the warnings of a pass as `EmptyPassWarning`s, if a user's code has called `check` under pytest.

    A test that only asserts the verdict shows no report.
    """
    if report.verdict != "pass" or "PYTEST_CURRENT_TEST" not in os.environ or "pytest" not in sys.modules:
        return
    modules = [str(frame.f_globals.get("__name__")) for frame, _line in traceback.walk_stack(sys._getframe())]
    level, caller = next(pair for pair in enumerate(modules, 1) if not pair[1].startswith(("checker.", "raftframe.")))
    # A scenario shows the warnings of its searches itself, and nobody has chosen the bounds of a regression test.
    if origin_of(caller) != "shipped" and "checker.regression" not in modules:
        for text in report.warnings:
            warnings.warn(f"raftframe: this pass says little: {text}", EmptyPassWarning, stacklevel=level)
