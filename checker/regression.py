"""Checks a schedule again: the tests that `raftframe check --write test_found.py` writes call `check_schedule`."""

from __future__ import annotations

import warnings
from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING, Final

from checker.errors import UsageError
from checker.liveness.endless_run import EndlessRun
from checker.model.debugging import DEBUGGING
from checker.model.properties import AnyProperty
from checker.model.state_space import GlobalState
from checker.model.system import Bounds, System
from checker.model.temporal import Strength, TemporalProperty, split_properties
from checker.traces.recorder import print_output_of, stop_before_blamed_step
from checker.traces.replay import replay_schedule
from checker.traces.schedule import Schedule
from checker.views.text import PRINTED_WIDTH, render_text

if TYPE_CHECKING:
    from checker.explore import Report

SEARCH_TIME_S: Final = 60  # for another run, if the schedule no longer fits


def check_schedule(
    system: System,
    schedule: str,
    *,
    properties: Iterable[AnyProperty | TemporalProperty] = (),
    network: str = "unordered",
    bounds: Mapping[str, int] = MappingProxyType({}),
    fairness: Mapping[str, Strength] = MappingProxyType({}),
    test_every_step: bool = False,
) -> None:
    """Raise AssertionError if a property is violated when *system* follows *schedule*.

    If the code no longer does what a line says, warn, and search every run from there on with the events that are left.
    Then the test holds for any order that the code may take now. If that search has no result within a minute, raise
    AssertionError too: the schedule says nothing about this code.

    *bounds* and *fairness* are for temporal properties. Below a line `repeat forever`, *schedule* has the loop of a run
    that never ends. If this run violates nothing any more, search every run within *bounds*, in the same way.

    With *test_every_step*, search every run with the events of *schedule* instead, and repeat each step. Only that
    shows a step which is not deterministic, or changes its arguments.
    """
    __tracebackhide__ = True  # pytest then shows the test, not this function
    properties, temporal = split_properties(properties)
    try:
        parsed = Schedule.parse(system, schedule)
    except UsageError as error:
        raise AssertionError(error) from None
    if test_every_step:
        _check_every_step(parsed, properties, network)
        return
    for one in temporal:
        _check_endless_run(one, parsed, network, bounds, fairness)
    if temporal and not properties:
        return
    with DEBUGGING.session_of_pytest() as stops:
        run = replay_schedule(system, parsed, properties=properties, network=network)
        if run.violation is not None:
            trace = run.trace(f"{run.violation.property}: {run.violation.reason}")  # pytest draws what is in a variable
            print_output_of(trace)
            if stops:
                stop_before_blamed_step(trace)
            raise AssertionError(render_text(trace, width=PRINTED_WIDTH))
        if DEBUGGING.is_on:
            print_output_of(run.trace(""))
    done = len(run.transitions)
    if done == len(parsed.lines):
        return
    line = f"step {done + 1} is impossible now: {parsed.lines[done]}"
    report = _search_on(system, parsed.budgets(done), run.states[-1], properties, network)
    if report is not None and report.violations:
        found = report.violations[0]
        raise AssertionError(
            f"{found.property}: {found.reason}\n\nThe schedule no longer fits the code, since {line}. After the steps "
            f"before, another run violates the property:\n\n{render_text(found.trace, width=PRINTED_WIDTH)}"
        )
    if report is not None and report.verdict != "pass":
        raise AssertionError(
            f"the schedule no longer fits the code: {line}. A search of all runs from there was stopped by "
            f"{', '.join(report.limits_hit)}; find a new counterexample with `raftframe check`, or delete this test"
        )
    warnings.warn(
        f"the schedule no longer fits the code: {line}. Every run from there with the same events was searched, and "
        f"violates nothing",
        stacklevel=2,
    )


def _check_every_step(schedule: Schedule, properties: Iterable[AnyProperty], network: str) -> None:
    __tracebackhide__ = True
    from checker.explore import Full, Limits, check  # slow to import, and seldom needed

    report = check(
        schedule.system,
        properties=properties,
        bounds=Bounds(schedule.budgets()),
        network=network,
        limits=Limits(depth=len(schedule.lines), time_s=SEARCH_TIME_S),
        strategy=Full(),
        test_every_step=True,
    )
    if report.violations or {*report.limits_hit} - {"max_depth"}:
        raise AssertionError(str(report))


def _check_endless_run(
    given: TemporalProperty,
    schedule: Schedule,
    network: str,
    bounds: Mapping[str, int],
    fairness: Mapping[str, Strength],
) -> None:
    """Raise AssertionError if *schedule* violates *given*, or if another run does."""
    __tracebackhide__ = True
    run = EndlessRun.replay(given, schedule, network=network, bounds=bounds, fairness=fairness)
    if run is not None and run.is_violation():
        trace = run.trace()  # pytest draws what is in a variable
        raise AssertionError(render_text(trace, width=PRINTED_WIDTH))
    from checker.explore import Limits, check  # slow to import, and not needed while the bug is there

    report = check(
        schedule.system,
        properties=[given],
        bounds=Bounds(bounds),
        network=network,
        fairness=fairness,
        limits=Limits(time_s=SEARCH_TIME_S),
    )
    if report.violations:
        found = report.violations[0]
        text = render_text(found.trace, width=PRINTED_WIDTH)
        raise AssertionError(
            f"{found.property}: {found.reason}\n\nThe run of this test is mended, but not this one:\n\n{text}"
        )
    if report.verdict != "pass":
        raise AssertionError(
            f"the run of this test no longer violates {given.name}. A search of all runs was stopped by "
            f"{', '.join(report.limits_hit)}; find a new counterexample with `raftframe check`, or delete this test"
        )


def _search_on(
    system: System, budgets: dict[str, int], state: GlobalState, properties: Iterable[AnyProperty], network: str
) -> Report | None:
    """Search every run from *state* on. Return None if nothing can happen any more."""
    from checker.explore import Limits, check  # slow to import, and seldom needed

    bounds = Bounds(budgets)
    if not state.channels and not any(map(bounds.allow, system.local_kinds)):
        return None
    limits = Limits(time_s=SEARCH_TIME_S)
    return check(system, properties=properties, bounds=bounds, network=network, initial=state, limits=limits)
