"""Runs one instance of a scenario on a cluster, and decides its verdict.

This module does not import the verbs: `explore` is one of them, and runs the scenarios that it writes. So the caller
passes their handlers.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from contextlib import closing
from functools import cache, partial
from pathlib import Path
from typing import Final

from attrs import evolve

from checker.engine.garbage import relaxed_gc
from checker.errors import USER_ERRORS, is_refusal
from checker.model.abilities import abilities_of, inner_system, innermost_system
from checker.model.exclusive import exclusive
from checker.model.step_runner import DETERMINISTIC_STEP, NO_HANDLER_ERROR
from checker.model.support.inherited import SECRETS
from checker.model.support.programs import programs_of
from checker.model.system_info import SystemInfo, record_for_pytest
from checker.traces.departures import without_rules
from checker.traces.trace import Trace, TraceStep
from scenarios.dialects import STORED_HINTS, imported
from scenarios.language.diagnostics import Diagnostic, Severity
from scenarios.language.loaded import FORMAT, Instance, KnownBug
from scenarios.language.project import is_shipped
from scenarios.language.tree import Repeat, walk_all
from scenarios.runner.cluster.trace_recorder import TraceRecorder
from scenarios.runner.counterexamples.saved_steps import left_out_invariants, saved_lines, with_matcher
from scenarios.runner.dialect import Dialect, Handlers, Overrides
from scenarios.runner.errors import SetupError, explanation_of
from scenarios.runner.failure_report import find_origins
from scenarios.runner.ignored_attributes import note_ignored_attributes
from scenarios.runner.importing import Folders, importing_from
from scenarios.runner.reporting import Reporter, Sources
from scenarios.runner.results import (
    EXPECTATIONS,
    Failure,
    InstanceResult,
    RunInterrupt,
    UnmetPremise,
    Verdict,
    cause_of,
    in_order,
)
from scenarios.runner.run import AnyRun, ScenarioRun
from scenarios.runner.setting_up import (
    NO_OVERRIDES,
    code_folders,
    diagnostic_of,
    dialect_of,
    named_system,
    with_other_settings,
)
from scenarios.runner.sweep_points import PointNames, SweepPoints
from scenarios.runner.typos import typos_in
from scenarios.runner.vacuity import warn_of_vacuous_checks

MOST_LOSS_RUNS: Final = 2_000  # the losses of several power failures multiply
_CHECKS_OF_LINES: Final = ("action", "expect", "eventually", "hold")  # a violated property is a bug in any run
_IN_DOUBT: Final = "this run can hide a bug; remove the cause that a warning names"
_SWEEP_VERDICTS: Final = (Verdict.UNKNOWN, Verdict.KNOWN_BUG, Verdict.FAIL, Verdict.PASS, Verdict.SKIP)
"""A known bug need show at only one point. The other points are FAIL, because they pass."""


def execute_instance(
    instance: Instance,
    sources: Sources,
    handlers: Handlers,
    overrides: Overrides = NO_OVERRIDES,
    *,
    to_line: int | None = None,
) -> tuple[InstanceResult, AnyRun | None]:
    """Run *instance* on a new cluster. Return its result, and the run, or None if no statement could be executed.

    *handlers* execute the statements that work for every system. *to_line* ends the run after that line. With
    `settings: each`, the result is that of the first settings with which it does not pass, or else of the first
    that exercise it, beginning with the defaults. With `overrides.keep_going`, a bug ends neither this nor a sweep.
    """
    reason = instance.skip_reason
    if reason is not None:
        return InstanceResult(id=instance.id, verdict=Verdict.SKIP, reason=reason), None
    # User code may import more modules during the run.
    with (
        exclusive(),
        importing_from(code_folders(instance, overrides.state_map)),
        programs_of(instance.path),
        relaxed_gc(),
    ):
        result, run = _execute_sweeps(instance, sources, handlers, overrides, to_line)
        is_clean = result.verdict is Verdict.PASS or result.unmet_premise is not None
        is_clean |= overrides.keep_going and result.is_bug
        if run is None or not is_clean or not instance.header.tries_each_setting:
            return result, run
        tried = [result.settings]
        for variant in with_other_settings(instance, run.setup.system):
            other, other_run = _execute_sweeps(variant, sources, handlers, overrides, to_line)
            tried.append(other.settings)
            if result.is_bug:
                result = _with_other_runs(result, (other, *other.other_runs))
            elif other.verdict not in (Verdict.PASS, Verdict.SKIP):
                result, run = other, other_run
                if not (overrides.keep_going and other.is_bug):
                    break
            elif result.unmet_premise is not None and other.verdict is Verdict.PASS:
                result, run = other, other_run
        return evolve(result, tried_settings=tuple(tried)), run


def begin_run(
    instance: Instance,
    dialect: Dialect,
    sources: Sources,
    handlers: Handlers,
    overrides: Overrides,
    to_line: int | None = None,
) -> AnyRun:
    """Return a run of *instance* on a new cluster, before its first statement.

    The caller closes the cluster, and does all this inside `importing_from(code_folders(...))`.
    """
    header, rules = instance.header, overrides.state_map
    dialect.progress = overrides.progress
    SECRETS.files.add(str(Path(instance.path).absolute()))  # its lines may name a setting's value
    cluster = dialect.new_cluster(instance.mode, header.title or Path(instance.path).stem)
    given = {
        "--system": header.system_flag,
        "--mode": None if instance.mode == "sim" else instance.mode,
        "--seed": overrides.seed,
        "--state-map" if ":" in (rules or "") else "--mutant": rules,
    }
    options = tuple(word for flag, value in given.items() if value is not None for word in (flag, str(value)))
    options += tuple(word for pair in header.replaced_settings for word in ("--setting", "=".join(pair)))
    options += tuple(word for name in instance.ignored for word in ("--ignore", name))
    left_out = left_out_invariants(instance)
    instance = evolve(instance, ignored=(*instance.ignored, *instance.header.ignored, *left_out))
    # An exception that asyncio does not log leaves no state to continue from, so it still fails.
    cluster.ignored |= {name: 0 for name in instance.ignored if name != NO_HANDLER_ERROR}
    cluster.violations[:] = [found for found in cluster.violations if found.property not in cluster.ignored]
    sources = evolve(sources, converted_lines=instance.converted_lines)
    reporter = Reporter(sources, cluster, instance.binding, dialect.name_in_commands(instance.id), options)
    handlers = with_matcher(instance, {**handlers, **dialect.handlers})
    run = ScenarioRun(instance, dialect, cluster, reporter, handlers, to_line=to_line, keep_going=overrides.keep_going)
    run.runs_to_end, run.left_out_invariants = overrides.runs_to_end, left_out
    dialect.begin(run)
    run.is_in_search = overrides.system is not None
    if not run.is_in_search:  # else its search names it
        record_for_pytest(_system_info(run))
    return run


def _execute_sweeps(
    instance: Instance, sources: Sources, handlers: Handlers, overrides: Overrides, to_line: int | None
) -> tuple[InstanceResult, AnyRun | None]:
    """Run *instance* with each sweep point and each loss. Return the first run that fails, or the most telling one."""
    points: SweepPoints | None = SweepPoints()
    runs, warnings = [], []
    names = PointNames()
    while points is not None:
        result, run = _execute(instance, sources, handlers, overrides, to_line, points)
        result = _located(result, run, names, instance.header.replaced_settings)
        runs.append((result, run))
        warnings += [] if run is None else run.system_warnings
        goes_on = result.verdict is Verdict.KNOWN_BUG or (overrides.keep_going and result.is_bug)
        if run is None or (run.failures and not goes_on):
            runs = runs if any(each.is_bug for each, _ in runs) and overrides.keep_going else runs[-1:]
            break
        if run.losses and len(runs) == MOST_LOSS_RUNS:
            way_out = "name what some of them lose, as in `power_failure a (loses writes to FILE)`"
            reason = f"its power failures can end in more than {MOST_LOSS_RUNS:,} ways; {way_out}"
            runs.append((evolve(result, verdict=Verdict.UNKNOWN, reason=reason, unmet_premise=None), run))
            break
        has_missed = any(sweep.point is None and not fault.write for sweep, fault in run.sweep_faults)
        points = points.following(has_missed=has_missed)
    result, run = min(runs, key=lambda pair: _SWEEP_VERDICTS.index(pair[0].verdict))
    if overrides.keep_going and (bugs := [pair for pair in runs if pair[0].is_bug]):
        result, run = _with_other_runs(bugs[0][0], [each for each, _ in runs]), bugs[0][1]
    warnings = [*result.warnings, *(warning for warning in warnings if warning not in result.warnings)]
    return evolve(result, seconds=sum(each.seconds for each, _ in runs), warnings=tuple(warnings)), run


def _located(
    result: InstanceResult, run: AnyRun | None, names: PointNames, settings: Iterable[tuple[str, str]]
) -> InstanceResult:
    """Return *result* with its *settings*, and each failure with the points of the sweeps that came before it."""
    faults = [] if run is None else [fault for _, fault in run.sweep_faults]
    points = [*zip(faults, names.of(faults), strict=True)]
    failures = tuple(
        evolve(
            one, points=tuple(name for fault, name in points if name and (one.explored or fault.first_step <= one.step))
        )
        for one in result.failures
    )
    chosen = ", ".join(map("=".join, sorted(dict(settings).items())))
    return evolve(result, failures=failures, settings=chosen, tried_settings=(chosen,))


def _with_other_runs(result: InstanceResult, others: Iterable[InstanceResult]) -> InstanceResult:
    """Return the failed *result* with the first of *others* for each further way to fail, or to have no verdict."""
    distinct: dict[Hashable, InstanceResult] = {}
    for one in (result, *result.other_runs, *others):
        if not one.ok:
            is_undecided = any(search.is_undecided for search in one.explorations)
            key = one.verdict, one.is_bug, is_undecided, one.settings, *map(one.located_signature_of, one.failures)
            distinct.setdefault(key, evolve(one, other_runs=()))
    return evolve(result, other_runs=tuple(distinct.values())[1:])


def _execute(
    instance: Instance,
    sources: Sources,
    handlers: Handlers,
    overrides: Overrides,
    to_line: int | None,
    points: SweepPoints,
) -> tuple[InstanceResult, AnyRun | None]:
    begun = time.perf_counter()
    try:
        setup = dialect_of(instance, overrides)
        reason = setup.problem_in(instance.mode)
        if reason is not None:
            return InstanceResult(id=instance.id, verdict=Verdict.SKIP, reason=reason), None
        run = begin_run(instance, setup, sources, handlers, overrides, to_line)
        run.sweep_points, run.skips_cycles = points, True
        nodes = walk_all(instance.statements)
        run.compares_no_states = not any(type(one) is Repeat and one.count is None for one in nodes)
        expects_violation = instance.header.known_bug is not None or bool(saved_lines(instance))
        run.ends_early = overrides.ends_early and to_line is None and not expects_violation
    except USER_ERRORS as error:  # the application may raise while it makes its initial state
        key = "app" if instance.header.app else "system" if instance.header.system else ""
        setup_error = error if isinstance(error, SetupError) else SetupError.about(key, explanation_of(error))
        diagnostic = diagnostic_of(setup_error, instance, Severity.FAILED)
        failure = Failure("setup", diagnostic.span.line, 0, diagnostic, is_refusal=is_refusal(error))
        system, faults = named_system(instance), "unknown, since the setup failed"
        return InstanceResult(
            id=instance.id, verdict=Verdict.FAIL, failures=(failure,), system=system, fault_model=faults
        ), None
    folders = code_folders(instance, overrides.state_map)
    with closing(run.cluster):
        try:
            run.attempt(partial(run.execute_all, instance.statements))
            result = end_run(run, folders)
        except KeyboardInterrupt:
            reason = f"interrupted in line {run.current.span.line}" if run.current else "interrupted"
            verdict = Verdict.FAIL if run.failures and not instance.header.known_bug else Verdict.UNKNOWN
            raise RunInterrupt(_result_of(run, folders, verdict, reason, tuple(run.failures))) from None
    return evolve(result, seconds=time.perf_counter() - begun), run


def end_run(run: AnyRun, folders: Folders) -> InstanceResult:
    """Make the checks at the end of *run*, and return its result. Every way to run lines ends here.

    The caller does this inside `importing_from(folders)`.
    """
    run.attempt(run.finish)
    system = inner_system(run.setup.system)
    test_isolation = abilities_of(innermost_system(system))._test_isolation
    if test_isolation and not run.is_in_search and all(one.check != DETERMINISTIC_STEP for one in run.failures):
        run.attempt(partial(test_isolation, is_scenario=True))
    take_warnings = abilities_of(run.setup.system).take_warnings or abilities_of(system).take_warnings
    if run.current and take_warnings:
        known = len(run.warnings)
        for warning in take_warnings():
            if all(warning != earlier.message for earlier in run.warnings):  # a search may have given it
                run.warn(warning, run.current)
        run.system_warnings += run.warnings[known:]
    if run.to_line is None:
        note_ignored_attributes(run, system)
        _judge_untested(run, folders)
        _report_unchecked_invariants(run)
        warn_of_vacuous_checks(run)
    if run.has_stopped and run.instance.header.known_bug and run.current and run.to_line is None:
        last = max(one.span.line for one in walk_all(run.instance.statements) if one.span.path == run.instance.path)
        if run.failures and run.failures[-1].line < last:
            run.warn("the run ends here, so the lines after this one check nothing", run.current)
    return _result_of(run, folders, *_verdict(run))


def _judge_untested(run: AnyRun, folders: Folders) -> None:
    """Let the first line of *run* that has tested nothing count as a false premise. Warn of the others.

    A fix may leave the lines of a saved counterexample with nothing to test, and a shipped file is about any system.
    """
    saved = [*walk_all(saved_lines(run.instance))]
    others, run.untested = run.untested, []
    for typo in typos_in(run.instance, run.cluster, run.misfits, folders):
        if not (run.divergence and typo.statement in saved):  # else its words are only outdated
            run.report_typo(typo)
    # A typo comes first, since it explains why its line was never checked.
    counted = [pair for pair in run.untested if pair[0] not in saved] + ([] if saved else others)
    reported = None
    if counted and not (run.failures or run.unmet_premise or _why_undecided(run) or is_shipped(run.instance.path)):
        reported, message = counted[0]
        run.unmet_premise = UnmetPremise(reported.span.line, message)
    for statement, message in (*others, *run.untested):
        if statement is not reported:
            run.warn(message, statement)


def _report_unchecked_invariants(run: AnyRun) -> None:
    """Fail a saved search for liveness or determinism that passes, if the steps before it violate an invariant."""
    if run.failures or run.current is None:
        return
    for name, found in run.cluster.ignored_found.items():
        if name in run.left_out_invariants:
            del run.cluster.ignored[name]
            headline = f"invariant {name} after step {found.step}"
            run.fail(name, found.reason, run.current, headline=headline, step=found.step)


def _system_info(run: AnyRun) -> SystemInfo:
    info: SystemInfo = run.setup.system_info(run.cluster.mode)
    return info._replace(fault_model="; ".join((info.fault_model, *run.cluster.omissions)))


def _result_of(
    run: AnyRun, folders: Folders, verdict: Verdict, reason: str, failures: tuple[Failure, ...]
) -> InstanceResult:
    cluster, ignored, failures = run.cluster, run.instance.ignored, _with_hints(run, failures)
    info = _system_info(run)
    if failures:  # a report needs that, and a later scenario may make the system forget these states
        cluster.recorder.described()
    about = {"scenario": run.instance.id, "mode": cluster.mode, "seed": str(run.setup.seed), **info.labelled()}
    make_trace = cache(lambda: without_rules(_make_trace(cluster.recorder, about, failures, folders), ignored))
    return InstanceResult(
        id=run.instance.id,
        verdict=verdict,
        reason=reason,
        unmet_premise=run.unmet_premise if reason == str(run.unmet_premise) else None,
        system=info.system,
        fault_model=info.fault_model,
        failures=failures,
        warnings=tuple(run.warnings),
        make_trace=make_trace,
        make_log_steps=partial(_described, cluster.recorder, tuple(cluster.recorder.steps), folders),
        replayable_events=cluster.recorder.replayable_events,
        marks={name: tuple(sorted(marks)) for name, marks in cluster.marks.items()},
        steps=cluster.step_count,
        ignored=tuple(dict.fromkeys((*ignored, *cluster.ignored))),
        injected=run.injected,
        explorations=tuple(run.explorations),
        measured=frozenset(run.measured),
        shown=tuple(line for recording in run.recordings for line in recording.lines),
        transcript=tuple(run.transcript),
        find_origins=partial(_origins, failures, make_trace, folders),
        title=run.instance.header.title,
        replay_command=run.reporter.replay_command() if failures else "",
    )


def _with_hints(run: AnyRun, failures: tuple[Failure, ...]) -> tuple[Failure, ...]:
    """Return *failures* with the earlier meanings of the lines that have led to the first one of a line."""
    instance = run.instance
    first = next((one for one in failures if one.check in (*_CHECKS_OF_LINES, "golden")), None)
    if first is None or instance.header.texts.get("format") == str(FORMAT):
        return failures
    text, failed = "\n".join(run.reporter.sources.lines(instance.path)), first.diagnostic
    spans = failed.span, *(via.span for via in failed.chain)
    last = max((span.line for span in spans if span.path == instance.path), default=0)
    notes = imported(STORED_HINTS)(
        instance.path, text, instance.header, instance.vocabulary, range(last + 1), has_resumed=run.cluster.has_resumed
    )
    if not notes:
        return failures
    details = None if first.details is None else (*first.details, *notes)
    hinted = evolve(first, details=details, diagnostic=evolve(failed, notes=(*failed.notes, *notes)))
    return tuple(hinted if one is first else one for one in failures)


def _origins(failures: Collection[Failure], make_trace: Callable[[], Trace], folders: Folders) -> tuple[str, ...]:
    if (cause := cause_of(failures)) is None:
        return ()
    with importing_from(folders):
        return find_origins(in_order(failures), cause, make_trace())


def _described(recorder: TraceRecorder, steps: Iterable[TraceStep], folders: Folders) -> tuple[TraceStep, ...]:
    with importing_from(folders):
        return recorder.described(steps)


def _make_trace(
    recorder: TraceRecorder, about: Mapping[str, str], failures: Collection[Failure], folders: Folders
) -> Trace:
    """Return the trace of a run that has ended. The user's application may import more modules meanwhile."""
    with importing_from(folders):
        return _trace_of_first_violation(recorder.trace(about), failures)


def _trace_of_first_violation(run: Trace, failures: Collection[Failure]) -> Trace:
    """Return the trace of the cause of *failures*: *run*, or the trace that a search found."""
    first = cause_of(failures)
    if first is None:
        return run
    trace, shared = run, len(run.steps)
    if first.explored is not None:
        trace, shared = (
            evolve(first.explored.trace, about={**run.about, **first.explored.trace.about}),
            first.explored.begins_at,
        )
    others = {violation.property: violation for violation in trace.others}
    for number, failure in enumerate(failures):
        if failure is first or failure.check == first.check not in EXPECTATIONS:
            continue  # an expectation about a violated property adds nothing
        if failure.explored is None and failure.step <= shared:
            name = failure.check if failure.check not in EXPECTATIONS else f"{failure.check} {number}"
            others.setdefault(name, failure.violation)
    return evolve(trace, violation=first.violation, others=tuple(others.values()))


def _verdict(run: AnyRun) -> tuple[Verdict, str, tuple[Failure, ...]]:
    known_bug = run.instance.header.known_bug
    failures, undecided = tuple(run.failures), _why_undecided(run)
    if known_bug is not None and run.to_line is None and (failures or not (undecided or run.unmet_premise)):
        problem = _problem_with(known_bug, run)
        if problem is not None:
            source = run.reporter.sources.line(known_bug.span)
            diagnostic = Diagnostic(Severity.FAILED, problem, known_bug.span, source, binding=run.instance.binding)
            own = Failure("known-bug", known_bug.span.line, run.cluster.step_count, diagnostic)
            return Verdict.FAIL, problem, (own, *failures)
        if undecided:
            return Verdict.UNKNOWN, undecided, failures
        return Verdict.KNOWN_BUG, f"{known_bug.name}: {known_bug.text}", failures
    if all(one.check in _CHECKS_OF_LINES for one in failures) and (reason := run.setup.reason_to_skip(run)):
        return Verdict.SKIP, reason, ()
    if failures:
        return Verdict.FAIL, "", failures
    if run.unmet_premise is not None and not undecided:
        return Verdict.SKIP, str(run.unmet_premise), ()
    return Verdict.UNKNOWN if undecided else Verdict.PASS, undecided, ()


def _why_undecided(run: AnyRun) -> str:
    """Return which checks have reached a limit without an answer, or else why *run* cannot pass, or an empty text."""
    cut = [one for one in run.explorations if one.is_undecided]
    reasons = (f"`{one.name}` (line {one.line}) {one.doubt or f'was cut by {one.cut_by}'}" for one in cut)
    is_in_doubt = run.may_hide_bug and run.to_line is None and not run.failures
    return ", ".join(reasons) or run.undecided or _IN_DOUBT * is_in_doubt


def _problem_with(known_bug: KnownBug, run: AnyRun) -> str | None:
    """Return why the failures of *run* are not its *known_bug*, or None.

    The named check must fail, and no other. Other invariants may fail too, because one bug often violates several.
    """
    failures, beginning = run.failures, f"known-bug: {known_bug.name} was expected to fail"
    if not failures:
        return f"{beginning}, but everything passes: remove the header"
    mistake = next((each for each in failures if each.is_mistake), None)
    if mistake is not None:
        return f"{beginning}, but {mistake.check} (line {mistake.line}) has a mistake, and checks nothing: fix it"
    named = [each for each in failures if each.check == known_bug.invariant or each.line == known_bug.line]
    promised = {own.name for own in run.setup.own_properties} | {*run.instance.vocabulary.invariants}
    others = [each for each in failures if each not in named and each.check not in promised]
    if named and not others:
        return None
    other = (others or failures)[0]
    if named:
        return f"{beginning}, and it did, but {other.check} (line {other.line}) failed as well"
    return f"{beginning}, but {other.check} (line {other.line}) failed instead"
