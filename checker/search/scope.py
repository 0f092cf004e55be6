"""Adds to a report what its verdict covers: the properties, and everything that was never exercised."""

from __future__ import annotations

import os
import sys
import traceback
import warnings
from collections.abc import Callable, Collection, Iterable, Iterator, Set
from functools import partial
from inspect import unwrap
from pathlib import Path
from typing import Any, Final

from attrs import evolve

from checker.errors import EmptyPassWarning
from checker.model.abilities import abilities_of, innermost_system
from checker.model.describing.premises import PREMISES
from checker.model.describing.spelling import asked_in, corrections, python_modules
from checker.model.describing.statements import function_source
from checker.model.faults.socket_faults import REPAIR_NETWORK
from checker.model.faults.without import fault_of_budget
from checker.model.introspection import module_of_frame
from checker.model.network import FAULT_EVENTS
from checker.model.real_types import functions_behind
from checker.model.state_space import DROPS, DUPLICATES, FAULTS, StateSpace
from checker.model.step_runner import NOT_USER_CODE
from checker.model.support.own_code import origin_of, package_of
from checker.model.system import EventKind, Feature, System
from checker.model.system_info import describe_fault_model, record_for_pytest, system_name
from checker.model.temporal import conditions_of
from checker.search import wording
from checker.search.evidence import allowed_kinds
from checker.search.facts import Gap, GapKind, Missed, Why
from checker.search.problem import SearchProblem
from checker.search.report import Counterexample, Report

_PLAIN_FAULTS: Final = ("crashes", "restarts", "time_jumps")  # the budgets that the table of faults lacks
_FUNCTIONS: Final = ("check", "view", "holds", "observe")  # of the kinds of properties


def with_scope(report: Report, problem: SearchProblem, own_properties: Callable[[], Collection[str]]) -> Report:
    """Return *report* with the names of the properties, and the events, faults and features that never happened.

    Every search ends here, so all have the same warnings. A search only has to say what has happened.
    own_properties() names the properties that the system has brought along.
    """
    space, checked = problem.space, problem.properties
    given = checked.all
    temporal = () if problem.liveness is None else problem.liveness.properties
    list_features = abilities_of(space.system).features_to_report or abilities_of(space.system).features
    features: tuple[Feature, ...] = (*list_features(space.bounds, given),) if list_features else ()
    if report.sampling is None and abilities_of(space.system)._has_own_application:
        features += (Feature("application_contract", frozenset(), "a search without --bound"),)
    unchecked = {*checked.silent, *(feature.disables for feature in features)}
    names = (*(one.name for one in given if one.name not in unchecked), *(one.name for one in temporal))
    seen = {*report.happened, *(mark for mark, count in report.marks.items() if count)}
    unused = [feature for feature in features if seen.isdisjoint(feature.signs)]
    named_by_features = {sign for feature in unused for sign in feature.signs}
    events = (one for one in _missed_events(report, space) if report.sampling or one.name not in named_by_features)
    has_recovered = report.sampling is not None and report.sampling.recoveries > 0
    no_property = () if names or problem.predicates.watched or has_recovered else (Gap(GapKind.NO_PROPERTY),)
    excluded = {event.name for event in _missed_events(report, space) if event.why in (Why.NO_BUDGET, Why.NOT_ALLOWED)}
    nothing = tuple(_nothing_happened(report, space))
    no_success = tuple(_no_success(report, problem, seen, has_property=not no_property))
    is_moot = (report.verdict == "fail" and problem.stop_at_first) or Gap(GapKind.NO_SUCCESS) in no_success
    gaps = [
        _with_excuse(gap, own_properties) for gap in report.gaps if not (is_moot and gap.kind is GapKind.NEVER_SUCCEEDS)
    ]
    conditions = (*problem.predicates.sometimes, *(part for one in temporal for part in conditions_of(one)))
    typos = () if report.violations or space.start is not None else _typos((*given, *conditions), space.system)
    has_torn = any(kind.budget == "tears" and kind.name in seen for kind in space.system.local_kinds)
    unspent = [name for name, count in space.bounds.budgets.items() if not count] if report.sampling else []
    fault_model = describe_fault_model(space.system, space.network, excluded, has_torn=has_torn, unspent=unspent)
    report = evolve(
        report,
        system=system_name(space.system),
        fault_model=fault_model,
        properties=names,
        violations=with_original(report.violations, space),
        departures=with_original(report.departures, space),
        gaps=(*nothing, *no_success, *gaps, *_idle_asserts(report, space), *typos, *no_property),
        exercised=tuple(feature.name for feature in features if feature not in unused),
        missed=(*events, *(_missed_feature(one, report, space) for one in unused), *_places_left_out(space)),
    )
    return evolve(report, verdict="unknown") if report.verdict == "pass" and report._is_void else report


def _idle_asserts(report: Report, space: StateSpace) -> Iterator[Gap]:
    """Yield a gap for each property with a premise that no run has met. A scenario may rule one out on purpose."""
    for name, premise in PREMISES.unmet().items() if space.start is None and not report.violations else ():
        yield Gap(GapKind.IDLE_ASSERT, name, f"{premise.text} was never {str(premise.wanted).lower()}")


def _typos(properties: Iterable[object], system: System) -> Iterator[Gap]:
    """Yield a gap for each misspelt text in *properties*, in `recovered`, and in their helpers."""
    inner = abilities_of(innermost_system(system))
    roots: list[Any] = [
        getattr(one, name, one) for one in (*properties, abilities_of(system).recovered) for name in _FUNCTIONS
    ]
    codes = dict.fromkeys(one.__code__ for root in roots for one in functions_behind(unwrap(root), skipped=(type,)))
    if not codes or inner._runs_other_programs:
        return
    files = {*dict(python_modules()), *inner._program_files()}
    own = [Path(file) for file in files if not file.startswith(NOT_USER_CODE) and Path(file).is_file()]
    for code in codes:
        home, tree = Path(code.co_filename), function_source(code).function
        for text in asked_in(tree) if tree and home in own else ():
            for word in () if text.value in system.actors else corrections(str(text.value), home, own):
                yield Gap(GapKind.MISSPELT, f"`{text.value!s}` ({home.name}:{text.lineno})", word)


def _with_excuse(gap: Gap, own_properties: Callable[[], Collection[str]]) -> Gap:
    """Excuse an idle monitor that the system has brought along. A search of elections gives `linearizable` no call."""
    is_own = gap.kind is GapKind.IDLE_MONITOR and gap.subject in own_properties()
    return evolve(gap, is_excused=is_own)


def with_original(found: Iterable[Counterexample], space: StateSpace) -> tuple[Counterexample, ...]:
    """Tell the runs on a variant of the system which one a test can import."""
    return tuple(one if one.space.system is space.system else evolve(one, original=space.system) for one in found)


def _nothing_happened(report: Report, space: StateSpace) -> Iterator[Gap]:
    """Yield a gap if the space has a single state, or if no event of the test itself has ever happened."""
    if report.violations or report.reached or not (report.complete or (report.sampling and report.sampling.runs)):
        return
    kinds, is_empty = space.system.local_kinds, report.complete and not report.transitions
    faults = {kind.name for kind in kinds if kind.budget in _PLAIN_FAULTS or fault_of_budget(kind.budget)}
    unpaid = [kind for kind in kinds if kind.is_expected and not space.bounds.allow(kind)]
    own = {*allowed_kinds(space)} - faults
    if is_empty and unpaid and not (own and faults >= {kind.name for kind in unpaid}):
        yield Gap(GapKind.NOTHING_HAPPENED, detail=str(unpaid[0].budget), names=tuple(kind.name for kind in unpaid))
        return
    # After a scenario, the messages in flight may be all that the search is about.
    if is_empty or (own and space.start is None and own <= {*report.never_enabled}):
        yield Gap(GapKind.NO_OWN_EVENT)


def _no_success(report: Report, problem: SearchProblem, seen: Set[str], *, has_property: bool) -> Iterator[Gap]:
    """Yield a gap if no operation has succeeded, or if a `Service`'s unchecked condition is all that was asked."""
    if report.verdict != "pass" and problem.stop_at_first:  # Otherwise, a baseline may accept all violations.
        return
    abilities = abilities_of(problem.space.system)
    mark = abilities.success_mark
    is_whole_story = problem.space.start is None and problem.predicates.goal is None  # a scenario has earlier calls
    if mark is not None and is_whole_story and mark not in {*seen, *report.unconfirmed}:
        yield Gap(GapKind.NO_SUCCESS)
    was_wanted = not has_property and Gap(GapKind.NO_RECOVERY) not in report.gaps
    has_failed = any(found.property == "recovers" for found in report.violations)
    if was_wanted and abilities.recovered is not None and not has_failed:
        yield Gap(GapKind.NO_RECOVERY)


def _missed_events(report: Report, space: StateSpace) -> Iterator[Missed]:
    """Yield each local event and each fault that never happened, unless the system has its own fault model."""
    if abilities_of(space.system)._fault_model:
        return
    offered = [
        (kind, any(space.allow.allows(kind.name, actor) for actor in space.system.actors))
        for kind in space.system.local_kinds
    ]
    may_happen = {DROPS: space.allow.drop, DUPLICATES: space.allow.duplicate}
    faults = [(EventKind(FAULT_EVENTS[name], name), may_happen.get(name, True)) for name in FAULTS[space.network]]
    for kind, is_allowed in (*offered, *faults):
        if kind.name in report.happened or kind == REPAIR_NETWORK:
            continue
        event = partial(Missed, name=kind.name, sort="event", budget=kind.budget)
        if not is_allowed:
            yield event(why=Why.NOT_ALLOWED)
        elif not space.bounds.allow(kind):
            yield event(why=Why.NO_BUDGET, needs={str(kind.budget): 1})
        else:
            yield event(why=_why_not({kind.name}, report), is_expected=kind.name in report.never_enabled)


def _missed_feature(feature: Feature, report: Report, space: StateSpace) -> Missed:
    wanted = feature.budgets
    return Missed(
        name=feature.name,
        sort="feature",
        why=_why_not(feature.signs, report) if feature.signs else Why.OFF,
        is_expected=feature.is_expected,
        needs=wanted and {name: amount for name, amount in wanted.items() if space.bounds.of(name) < amount},
        option=feature.option,
        advice=feature.flag,
        title=feature.title or feature.disables,
    )


def _why_not(signs: Set[str], report: Report) -> Why:
    return Why.IMPOSSIBLE if report.is_exhaustive and signs.isdisjoint(report.unconfirmed) else Why.NOT_FOUND


def _places_left_out(space: StateSpace) -> Iterator[Missed]:
    """Yield the actors that may have no local event although others may, and the links that deliver nothing."""
    actors, place = space.system.actors, partial(Missed, sort="place", why=Why.NOT_ALLOWED)
    active = {actor for _kind, actor in space.allow.local or ()}
    yield from (place(name=f"events of {actor}") for actor in actors if active and actor not in active)
    if not space.allow.deliver:
        yield place(name="all deliveries")
        return
    for target in actors:
        sources = [str(source) for source in actors if (source, target) in space.blocked]
        if sources:
            whence = "" if len(sources) == len(actors) else f" from {' and '.join(sources)}"
            yield place(name=f"deliveries{whence} to {target}")


def warn_in_tests(report: Report) -> None:
    """Name the system and issue the warnings of a pass, if a user's code has called `check` under pytest.

    A test that only asserts the verdict shows no report.
    """
    if "PYTEST_CURRENT_TEST" not in os.environ or "pytest" not in sys.modules:
        return
    modules = [module_of_frame(frame) for frame, _line in traceback.walk_stack(sys._getframe())]
    level, caller = next(pair for pair in enumerate(modules, 1) if package_of(pair[1]) not in ("checker", "raftframe"))
    # A scenario shows the warnings of its searches itself, and nobody has chosen the bounds of a regression test.
    if origin_of(caller) != "shipped" and "checker.regression" not in modules:
        record_for_pytest(report.system_info)
        if report.verdict == "pass":
            shown = wording.main_warnings(every := wording.warnings(report))
            if 0 < len(shown) < len(every):
                shown[-1] += f" (report.warnings has {len(every) - len(shown)} more)"
            for text in shown:
                warnings.warn(f"raftframe: this pass says little: {text}", EmptyPassWarning, stacklevel=level)
