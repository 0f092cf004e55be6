"""Checks a schedule again: the tests that `raftframe check --write test_found.py` writes call `check_schedule`."""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import partial
from types import MappingProxyType
from typing import TYPE_CHECKING, Final

from attrs import evolve

from checker.engine.liveness.endless_run import EndlessRun
from checker.errors import NondeterminismError, UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.describing.debugging import DEBUGGING
from checker.model.faults.write_faults import late_write_warning
from checker.model.late_threads import restarts_for_threads
from checker.model.properties import AnyProperty, ExactProperties, as_property, properties_for
from checker.model.state_space import Duplication, GlobalState, StateSpace
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.system import Bounds, System
from checker.model.system_info import SystemInfo, describe_fault_model, record_for_pytest, system_name
from checker.model.temporal import Strength, TemporalProperty, split_properties
from checker.objects.world.output import OUTPUT
from checker.runs.replaying import exact_move, repeat_move
from checker.runs.run import Found, Run
from checker.traces.matching import SavedBounds, StepMatcher
from checker.traces.recorder import print_output_of, stop_before_blamed_step
from checker.traces.replay import Execution, Properties, replay_in_space, replay_schedule
from checker.traces.schedule import Schedule, exact_transition
from checker.views.text import render_brief

if TYPE_CHECKING:
    from checker.explore import Report

SEARCH_TIME_S: Final = 60  # of each exhaustive search
RECORD_AGAIN: Final = "to record it again, put the bug back and run `{} --write {}`"


@restarts_for_threads
def check_schedule(
    system: System,
    schedule: str,
    *,
    properties: Iterable[AnyProperty | TemporalProperty] = (),
    network: str = "unordered",
    bounds: SavedBounds = MappingProxyType({}),
    fairness: Mapping[str, Strength] = MappingProxyType({}),
    test_every_step: bool = False,
    violates: str | None = None,
    signature: str = "",
) -> None:
    """Raise AssertionError if a property is violated when *system* follows *schedule*.

    A line that no longer applies takes the most similar step. If the run then violates nothing, a short seeded search
    tries the runs near it. The test passes only if that finds nothing, and warns where the run has diverged.
    *violates* names the property that the saved run has violated: the search looks only for this one, also if every
    line still applies. Without it, an exhaustive search follows an impossible step too, with the events that are left.
    If that search has no result within a minute, the warning says so.

    With the *signature* of the saved failure, the test reports that bug if it finds it, and otherwise any other that it
    meets. The search near the schedule then stays within *bounds*, which do not limit a budget that
    they leave out. `bounds="saved"` allows only the links and the local events of *schedule*.

    Otherwise, *bounds* and *fairness* are for temporal properties. Below a line `repeat forever`, *schedule* has the
    loop of a run that never ends. If this run violates nothing any more, search every run within *bounds*.

    With *test_every_step*, search every run with the events of *schedule* instead, and repeat each step. Only that
    shows a step which is not deterministic, or changes its arguments.
    """
    __tracebackhide__ = True  # pytest then shows the test, not this function
    record_for_pytest(SystemInfo(system_name(system), describe_fault_model(system, network)))
    plain, temporal = split_properties(properties)
    every = properties_for(system, plain, adds_own=not temporal)
    checked = tuple(one for one in every if not signature or as_property(one).name == violates)
    budgets = {} if bounds == "saved" else bounds
    try:
        parsed = Schedule.parse(system, schedule)
    except UsageError as error:
        raise AssertionError(error) from None
    # A file stores no `blocked` or `prune`, so these exhaustive searches can try runs that the original one left out.
    if test_every_step:
        report = search_every_step(parsed, checked, network, budgets)
        if report.violations or {*report.limits_hit} - {"max_depth"}:
            raise AssertionError(str(report))
        return
    for one in temporal:
        _check_endless_run(one, parsed, network, budgets, fairness)
    with DEBUGGING.session_of_pytest() as stops:
        run = replay_schedule(
            system,
            parsed,
            properties=properties_for(system, plain, adds_own=True),
            network=network,
            violates=violates,
            signature=signature,
        )
        _judge_replay(run := _within_delay_bound(run, network), stops=stops)
    if temporal and not checked:
        return
    nearby, note = search_near(
        parsed,
        run,
        properties=checked,
        network=network,
        violates=violates,
        signature=signature,
        bounds=bounds if signature else {},
    )
    _judge_nearby(parsed, run, nearby, note, properties=checked, network=network, violates=violates)


def _within_delay_bound(replay: Execution, network: str) -> Execution:
    """Return *replay*, without its violation if a run within the system's `max_delay_s` would have other steps."""
    if replay.violation is None or not abilities_of(replay.system)._max_delay_ms:
        return replay
    run = Run.of(replay.system, live=False, network=network)
    with suppress(Found):
        for action in replay.schedule:
            if (move := exact_move(run, action, run.flight)) is not None:
                repeat_move(run, move._replace(number=run.next_number))
    steps = [
        [one for one in actions if not isinstance(one, Duplication)] for actions in (run.actions(), replay.schedule)
    ]
    return replay if steps[0] == steps[1] else evolve(replay, violation=None)


def _judge_replay(run: Execution, *, stops: bool) -> None:
    """Raise AssertionError if *run* has a violation. If pytest *stops* at failures, first enter the debugger."""
    __tracebackhide__ = True
    if run.violation is not None:
        trace = run.trace(f"{run.violation.property}: {run.violation.reason}")  # pytest draws what is in a variable
        print_output_of(trace)
        if stops:
            stop_before_blamed_step(trace)
        raise AssertionError(render_brief(trace))
    if DEBUGGING.is_on:
        print_output_of(run.trace(""))


def _judge_nearby(
    schedule: Schedule,
    run: Execution,
    nearby: Execution,
    note: str,
    *,
    properties: Iterable[AnyProperty],
    network: str,
    violates: str | None,
) -> None:
    """Raise AssertionError if *nearby*, a run near the replay *run* of *schedule*, fails. Otherwise warn of *note*."""
    __tracebackhide__ = True
    trace, done = nearby.trace(""), len(run.transitions)
    if trace.violation is None and violates is None and done < len(schedule.lines):
        report = _search_on(run.system, schedule.budgets(done), run.states[-1], properties, network)
        if report is not None and report.violations:
            trace, note = report.violations[0].trace, f"{note}, but an exhaustive search after step {done} has"
        elif report is not None and report.limits_hit:
            note += f", and an exhaustive search was stopped by {', '.join(report.limits_hit)}"
    if trace.violation is not None:
        trace = evolve(trace, title=f"{trace.violation.property}: {trace.violation.reason}")
        text = render_brief(trace)
        raise AssertionError(f"{trace.title}\n\nThe schedule no longer fits the code: {note}:\n\n{text}")
    if note and (violates is not None or done < len(schedule.lines)):
        advice = RECORD_AGAIN.format("raftframe check", "FILE")
        warnings.warn(f"the schedule no longer fits the code: {note}; {advice}", stacklevel=4)
    if warning := late_writes_of(schedule):
        warnings.warn(warning, stacklevel=4)


def late_writes_of(schedule: Schedule) -> str:
    """Return the `late_write_warning` of *schedule*, after the search near it."""
    return late_write_warning(schedule.system, (step.kind for step in schedule.saved_steps()))


def divergence_of(schedule: Schedule, run: Execution, network: str) -> str:
    """Describe the first line of *schedule* that its replay *run* has not taken as written, or return an empty text."""
    space = StateSpace(system=run.system, bounds=Bounds(schedule.budgets()), network=network, start=run.states[0])
    for number, (line, state) in enumerate(zip(schedule.lines, run.states, strict=False), start=1):
        if exact_transition(space, evolve(state, monitors=()), line) is None:
            return f"step {number} {'is impossible now' if number == len(run.states) else 'has changed'}: {line}"
    return ""


def search_near(
    schedule: Schedule,
    run: Execution,
    *,
    properties: Iterable[AnyProperty],
    network: str,
    violates: str | None,
    reason: str = "",
    signature: str = "",
    bounds: SavedBounds = MappingProxyType({}),
) -> tuple[Execution, str]:
    """Search near *schedule*, whose replay *run* violates nothing. It has violated *violates*, for this *reason*.

    *signature* is that of the saved failure, and *bounds* are those of the search that found it.
    Return the run that fails, or else *run*. Also return where the replay diverges and what the search has found, which
    is empty if there is nothing to report. Raise UsageError if *violates* is not among the *properties*.
    """
    divergence, checked = divergence_of(schedule, run, network), Properties.by_shape(properties)
    if not divergence and violates is None:
        return run, ""
    from checker.simulation.nearby import NearbySearch  # slow to import, and not needed while the bug is there

    known = [NO_HANDLER_ERROR, *(given.name for given in checked.all)]
    if violates is not None and violates not in known:
        raise UsageError(f"the saved run violates {violates}, which is not checked; {did_you_mean(violates, known)}")
    system, names = run.system, known if violates is None else [violates]
    steps = schedule.saved_steps()
    space = StateSpace(system=system, network=network, start=run.states[0])
    search = NearbySearch(space=space, properties=checked, steps=steps, matcher=StepMatcher(system), bounds=bounds)
    with OUTPUT.discarded():
        found = search.effort.limited(
            partial(search.find_violation, names, reason, signature, has_diverged=bool(divergence))
        )
    if found is None:
        if violates is None:  # the caller then shows a note only after an impossible step
            warnings.warn(str(search.effort), stacklevel=4)
        return run, f"{divergence or 'the violation no longer follows the last step'}; {search.effort}"
    if found.actions is None:
        return run, f"{divergence}; {found}" if divergence else ""
    again = replay_in_space(found.space, checked.only(names), found.actions, signature=signature)
    if again.violation is None:
        raise NondeterminismError("a run near the saved one has failed, but its replay passes")
    return again, f"{divergence or 'the violation no longer follows the last step'}; {found}"


def search_every_step(
    schedule: Schedule, properties: Iterable[AnyProperty], network: str, bounds: Mapping[str, int]
) -> Report:
    """Search every run with the events of *schedule* or within *bounds*, and take each step twice.

    Runs may be one step longer than *schedule*, which lacks its last step if that step could not be repeated.
    """
    from checker.explore import Full, Limits, check  # slow to import, and seldom needed

    return check(
        schedule.system,
        properties=ExactProperties(properties),
        bounds=Bounds(dict(Counter(schedule.budgets()) | Counter(bounds))),
        network=network,
        limits=Limits(depth=len(schedule.lines) + 1, time_s=SEARCH_TIME_S),
        strategy=Full(),
        test_every_step=True,
    )


def search_endless_runs(
    system: System, given: TemporalProperty, network: str, bounds: Mapping[str, int], fairness: Mapping[str, Strength]
) -> Report:
    """Search every run within *bounds* for a violation of *given*."""
    from checker.explore import Limits, check  # slow to import, and not needed while the bug is there

    limits = Limits(time_s=SEARCH_TIME_S)
    return check(
        system,
        properties=ExactProperties([given]),
        bounds=Bounds(bounds),
        network=network,
        fairness=fairness,
        limits=limits,
    )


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
        raise AssertionError(render_brief(trace))
    report = search_endless_runs(schedule.system, given, network, bounds, fairness)
    if report.violations:
        found = report.violations[0]
        text = render_brief(found.trace)
        raise AssertionError(
            f"{found.property}: {found.reason}\n\nThe saved run passes now, but this one fails:\n\n{text}"
        )
    if report.limits_hit:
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
    exact = ExactProperties(properties)
    return check(system, properties=exact, bounds=bounds, network=network, initial=state, limits=limits)
