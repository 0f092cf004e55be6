"""`raftframe replay`: runs one scenario, or the run of a trace, and prints every step."""

from __future__ import annotations

import json
import re
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
from attrs import evolve

from checker.errors import UsageError
from checker.model.late_threads import restarts_for_threads
from checker.model.system_info import SystemInfo, describe_fault_model
from scenarios.commands.common import (
    EXIT_CODES,
    PATH,
    json_option,
    pairs,
    print_json,
    print_wrapped,
    rules_options,
    setting_option,
    setting_pairs,
    system_option,
)
from scenarios.commands.ignoring import ignore_option, ignoring, refuse_unknown_rules
from scenarios.commands.loading import is_scenario_name, one_instance
from scenarios.commands.show import keep_modules, output_trace, trace_of

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from checker.model.properties import AnyProperty
    from checker.model.system import System
    from checker.model.temporal import TemporalProperty
    from checker.search.counterexample import Counterexample
    from checker.traces.matching import SavedBounds
    from checker.traces.replay import Execution
    from checker.traces.schedule import Schedule
    from checker.traces.trace import Trace, Violation
    from scenarios.commands.check.flags import CheckOptions
    from scenarios.commands.check.subject import Subject
    from scenarios.language.loaded import Binding
    from scenarios.runner.results import InstanceResult

_LONGEST_UNASKED: Final = 60  # lines of source; more would push the steps off the screen


@click.command("replay")
@click.argument("source")
@click.option("--to", "to_line", type=click.IntRange(1), help="Stop before the first line after this one.")
@rules_options
@click.option("--seed", type=int, help="Use this seed instead of the scenario's own.")
@system_option
@setting_option
@ignore_option
@click.option(
    "--pdb", "debugs", is_flag=True,
    help="Open Python's debugger at an exception, before the step that fails, or else at the line of --to.",
)  # fmt: skip
@click.option(
    "--html", "page", type=PATH, metavar="FILE",
    help="Also render the run as HTML, with your own fields of servers and messages.",
)  # fmt: skip
@click.option(
    "--step", "steps", multiple=True, metavar="N|all",
    help="Print the Python source that ran in this step, instead of that of the failing step. Repeatable.",
)  # fmt: skip
@json_option
def command(
    source: str,
    to_line: int | None,
    state_map: str | None,
    seed: int | None,
    as_json: bool,
    system: str | None,
    debugs: bool = False,
    settings: Binding = (),
    page: Path | None = None,
    ignored: tuple[str, ...] = (),
    steps: tuple[str, ...] = (),
) -> None:
    """Run SOURCE again, and print its steps: a scenario, or a trace that `raftframe check --trace` wrote.

    Each step shows what its node has printed and logged, and stops at `breakpoint()`. The routine steps of a stuck
    scenario are folded; `raftframe show` prints them.

    The exit code is that of `raftframe run`.
    """
    from checker.model.describing.debugging import DEBUGGING

    import_module("pdb")  # the first step then makes it stop in the right frame, also at a breakpoint of a property
    if debugs and as_json:
        raise UsageError("--pdb prints its prompt where --json prints its object: leave out one of them")
    if steps and as_json:
        raise UsageError("--step prints source lines, which --json does not have: leave out one of them")
    click.get_current_context().with_resource(DEBUGGING.session(stops_at_exceptions=debugs))
    if not is_scenario_name(source):
        if to_line is not None or seed is not None:
            raise UsageError("--to and --seed are for scenarios; a trace has neither lines nor a seed")
        if ignored:
            raise UsageError("--ignore is for scenarios; a trace ignores what its search has ignored")
        _replay_trace(source, state_map, system, settings, as_json, debugs, page, steps)
    from scenarios.runner.files import debug_instance, run_instance
    from scenarios.runner.results import RunInterrupt

    instance = ignoring(one_instance(source, state_map, system, settings), ignored)
    refuse_unknown_rules(ignored, [instance])
    try:
        result, is_interrupted = run_instance(instance, to_line=to_line, state_map=state_map, seed=seed), False
    except RunInterrupt as interrupt:
        result, is_interrupted = interrupt.results[-1], True
    keep_modules(instance, state_map)
    if as_json:
        print_json({"format": 1, **result.as_json()})
    else:
        _print_result(result, None if is_interrupted else steps)
    if is_interrupted:
        raise click.Abort
    if page is not None and result.trace is not None:
        output_trace(result.trace, "html", page)
    if debugs and result.trace is not None:
        _say_why_not_stopped(debug_instance(instance, result.trace, state_map=state_map, line=to_line))
    raise click.exceptions.Exit(EXIT_CODES[result.verdict])


def _print_result(result: InstanceResult, steps: Sequence[str] | None) -> None:
    from checker.traces.fitting import report_width, wrap_line
    from scenarios.raft.adapter.portable import short_name
    from scenarios.runner.failure_report import diagnostic_lines, print_run, report_lines

    width, name, failures = report_width(), short_name(result.id), result.ordered_failures
    if (trace := result.trace_with_sources) is None:
        places = report_lines(failures, None, width)
    else:
        places = print_run(failures, _relabelled(evolve(trace, about={**trace.about, "scenario": name})), width)
        if steps is not None:
            _print_source(trace, steps)
    warnings = [line for warning in result.warnings for line in diagnostic_lines(warning, width)]
    remark = result.reason or "diverged from the saved run" * (result.has_diverged and result.verdict == "pass")
    reason = f" ({remark})" if remark else ""
    verdict = f"{result.verdict}: {name}{reason}"
    click.echo("\n".join([*warnings, *places, *(wrap_line(verdict, width) if reason else [verdict])]))


def _print_source(trace: Trace, steps: Sequence[str]) -> None:
    """Print the user's functions that ran in *steps*, or else in the failing step if they are short."""
    from checker.traces.fitting import cut_line, report_width
    from checker.traces.quotes import blamed_step
    from checker.views.listings import listing_lines, listings_of
    from checker.views.own_fields import with_own_fields

    known = [str(number) for number in range(1, len(trace.steps) + 1)]
    if unknown := [step for step in steps if step not in (*known, "all")]:
        raise UsageError(f"--step {unknown[0]}: the run has no such step; give a number up to {len(known)}, or `all`")
    numbers = {*map(int, known if "all" in steps else steps)}
    if not steps:
        failing = trace.violation and (blamed_step(trace.blamed or trace) or trace.violation.step)
        if not failing or not trace.steps[failing - 1].source().executed:
            return
        numbers = {failing}
    trace = with_own_fields(evolve(trace, steps=trace.steps[: max(numbers, default=0)]))
    for number, listings in listings_of(trace, numbers):
        lines = [*listing_lines(number, listings)] or [f"step {number}: no Python source of yours is recorded"]
        if not steps:
            lines = [cut_line(line, report_width()) for line in lines]
            if len(lines) > _LONGEST_UNASKED:
                click.echo(f"--step {number} prints the source that ran in that step")
                return
        click.echo("\n".join(["", *lines]))
    click.echo("> ran · * also wrote or sent · --step N prints another step\n")


def _relabelled(trace: Trace) -> Trace:
    """Avoid the label `fault model`. The search that saved the run may have allowed fewer faults than the system."""
    label = "faults that the system supports (the run has only those in its steps)"
    return evolve(trace, about={label if name == "fault model" else name: text for name, text in trace.about.items()})


@restarts_for_threads
def _replay_trace(
    source: str,
    state_map: str | None,
    reference: str | None,
    settings: Binding,
    as_json: bool,
    debugs: bool,
    page: Path | None,
    steps: Sequence[str],
) -> None:
    """Replay the schedule of the trace in *source* with today's code, and end the command."""
    from checker.raft import CONTRACT
    from checker.traces.trace import FOUND_BY
    from scenarios.commands.check import read_command_line
    from scenarios.commands.check.flags import SearchKind
    from scenarios.commands.check.subject import subject_of

    trace = trace_of(source)
    if FOUND_BY not in trace.about and "scenario" in trace.about:
        raise UsageError(
            f"{source} is the trace of a scenario: `raftframe show` prints it; to run it, replay the scenario"
        )
    if FOUND_BY not in trace.about:
        raise UsageError(f"{source} does not say which system it is from: write it with `raftframe check --trace`")
    options = read_command_line(trace.about[FOUND_BY])
    if state_map is not None:
        options = evolve(
            options, mutant=None if ":" in state_map else state_map, own_rules=state_map if ":" in state_map else None
        )
    if reference is not None:
        options = options.with_system(reference)
    chosen = dict(setting_pairs(options.settings)) | dict(settings)
    options = evolve(options, settings=tuple(map("=".join, chosen.items())))
    with subject_of(options.validated()) as subject:
        system, checked = _as_in(trace, subject)
        if options.searches is SearchKind.RECOVERY or _violated(trace) == CONTRACT:
            verdict, reason, again = _repeat_search(trace, options, subject)
        elif _has_failed_line(trace, checked):
            verdict, reason, again = _repeat_scenario(trace, options, subject, system, checked)
        else:
            verdict, reason, again = _follow_schedule(trace, options, subject, system, checked)
        info = SystemInfo(subject.name, describe_fault_model(system, subject.network))
        again = evolve(again, about={**again.about, **info.labelled()})
        if page is not None:
            output_trace(again, "html", page)
        _end_with(
            source, again, info, verdict, reason, steps, as_json=as_json, debugs=debugs
        )  # the debugger needs the modules


def _violated(trace: Trace) -> str:
    return "" if trace.violation is None else trace.violation.property


def _joined(*reasons: str | None) -> str:
    return "; ".join(filter(None, reasons))


def _stated(found: Counterexample | Violation) -> str:
    return f"{found.property}: {found.reason}"


def _repeat_search(trace: Trace, options: CheckOptions, subject: Subject) -> tuple[str, str, Trace]:
    """Judge what no run of the built-in Raft shows by itself: its liveness, and the contract of its application.

    Return the verdict, its reason and the run to show.
    """
    from checker.engine.watchdog import never_stop
    from scenarios.commands.check.deadlines import CommandClock
    from scenarios.commands.check.progress import PartialResults
    from scenarios.commands.check.searching import search

    name = _violated(trace)
    if not options.eventually:  # the trials of the contract come before the first run
        options = evolve(options, runs=1, limits=(), workers=1, engine="local", ray_address=None)
    clock = CommandClock()
    report = search(options, subject, PartialResults(options, clock, is_text=False), never_stop, clock)[1]
    for found in sorted(report.violations, key=lambda found: found.property != name):
        again = evolve(found.trace, about={**trace.about, **found.trace.about})
        return "fail", _stated(found), again
    saved = evolve(trace, title="the saved run", violation=None, others=(), loop=None)
    if options.eventually and report.verdict != "pass":
        return "unknown", f"the search for {name} was stopped by {', '.join(report.limits_hit)}", saved
    return "pass", f"a new search has found no violation of {name}", saved


def _has_failed_line(trace: Trace, checked: Sequence[Any]) -> bool:
    """Check whether *trace* is that of a conformance scenario which has failed at a line, and not by a property."""
    from checker.model.properties import as_property
    from checker.model.step_runner import NO_HANDLER_ERROR
    from checker.model.temporal import split_properties
    from checker.simulation import RECOVERS

    names = {RECOVERS, NO_HANDLER_ERROR, *(as_property(one).name for one in split_properties(checked)[0])}
    return "scenario" in trace.about and _violated(trace) not in names


def _repeat_scenario(
    trace: Trace, options: CheckOptions, subject: Subject, system: System, checked: Sequence[Any]
) -> tuple[str, str, Trace]:
    """Judge the conformance scenario of *trace*, whose expectations no schedule has."""
    from checker.model.state_space import StateSpace
    from checker.model.temporal import split_properties
    from checker.simulation.variants import SimulationConfig
    from checker.traces.replay import Properties
    from scenarios.raft.adapter.conformance import repeat_scenario

    properties = Properties.by_shape(split_properties(checked)[0])
    space = StateSpace(system=system, network=subject.network)
    return repeat_scenario(
        SimulationConfig(space=space, properties=properties, ignored=frozenset(options.ignore)), trace
    )


def _follow_schedule(
    trace: Trace, options: CheckOptions, subject: Subject, system: System, checked: Sequence[Any]
) -> tuple[str, str, Trace]:
    """Replay *trace* on *system*, and search near it. Return the verdict, its reason and the run to show."""
    from checker.model.properties import properties_for
    from checker.model.temporal import split_properties
    from checker.search.confirm import FOUND_BY_COMPARING
    from checker.simulation import RECOVERS
    from checker.traces.replay import replay_schedule
    from checker.traces.schedule import Schedule
    from scenarios.commands.check.searching import bounds_and_limits

    (bounds, sizes, _), signature = bounds_and_limits(options, subject), trace.about.get("signature", "")
    network, start = subject.network, subject.start.get("initial")
    name, (plain, temporal) = _violated(trace), split_properties(checked)
    properties = properties_for(system, plain, adds_own=start is None)
    schedule = evolve(Schedule.parse(system, "\n".join(trace.schedule)), loop=trace.loop)
    if is_stuck := name == RECOVERS:
        schedule = evolve(schedule, lines=schedule.lines[: trace.faults_end], loop=None)
    run = replay_schedule(
        system, schedule, properties=properties, network=network, initial=start, violates=name, signature=signature
    )
    has_own_check = name in ("", RECOVERS, *FOUND_BY_COMPARING, *(given.name for given in temporal))
    kept: SavedBounds = "saved" if sizes or subject.start.get("blocked") else bounds.budgets
    run, verdict, reason = _judge(trace, schedule, run, properties, network, bounds=kept, has_own_check=has_own_check)
    again = run.trace(reason or trace.title, trace.about)
    about = {"network": network, "bounds": bounds.budgets, "fairness": pairs(options.fairness, "--fairness", "")}
    if verdict != "fail" and (
        searched := _check_recovery(trace, schedule, properties, network=network, bounds=bounds, start=start)
        if is_stuck
        else _search_again(trace, schedule, temporal, about)
    ):
        verdict, outcome, found = searched
        labels = {**trace.about, **found.about} if found and is_stuck else trace.about
        again, reason = evolve(found or again, about=labels), _joined(outcome, reason)
    if verdict == "pass" and trace.violation is not None:
        from checker.regression import late_writes_of

        reason = _joined(reason, late_writes_of(schedule))
    return verdict, reason, again


def _judge(
    trace: Trace,
    schedule: Schedule,
    run: Execution,
    properties: Sequence[AnyProperty],
    network: str,
    *,
    bounds: SavedBounds,
    has_own_check: bool,
) -> tuple[Execution, str, str]:
    """Return the run to show, its verdict and the reason. If the replay *run* violates nothing, search near it.

    If the saved violation *has_own_check*, the caller makes that check instead of the search.
    """
    from checker.model.step_runner import NO_HANDLER_ERROR
    from checker.regression import RECORD_AGAIN, search_near
    from checker.traces.replay import Properties

    saved, done, note = trace.violation, len(run.transitions), ""
    if run.violation is None and saved is not None and not has_own_check:
        name = saved.property
        if name != NO_HANDLER_ERROR and Properties.by_shape(properties).named(name) is None:
            return run, "unknown", f"the trace violates {name}, which this system does not check: search again"
        run, note = search_near(
            schedule,
            run,
            properties=properties,
            network=network,
            violates=name,
            reason=saved.reason,
            signature=trace.about.get("signature", ""),
            bounds=bounds,
        )
    note = note and f"the trace no longer fits the code: {note}"
    if run.violation is not None:
        return run, "fail", _joined(_stated(run.violation), note)
    if done < len(schedule.lines) and has_own_check:
        line = schedule.lines[done]
        return run, "unknown", f"the trace no longer fits the code: step {done + 1} is impossible now: {line}"
    return run, "pass", note and f"{note}; {RECORD_AGAIN.format('raftframe check', 'FILE')}"


def _search_again(
    trace: Trace, schedule: Schedule, temporal: Sequence[TemporalProperty], about: Mapping[str, Any]
) -> tuple[str, str, Trace | None] | None:
    """Judge what one finite run cannot show: liveness and determinism. Return None for a trace about neither.

    Otherwise return the verdict, its reason and the failing run. The searches are those of a written pytest file.
    """
    from checker.engine.liveness.endless_run import EndlessRun
    from checker.regression import search_endless_runs, search_every_step
    from checker.search.confirm import FOUND_BY_COMPARING

    for given in temporal:
        if (endless := EndlessRun.replay(given, schedule, **about)) is not None and endless.is_violation():
            return "fail", endless.trace().title, endless.trace()
    name = _violated(trace)
    if violated := next((given for given in temporal if given.name == name), None):
        report = search_endless_runs(schedule.system, violated, **about)
    elif name not in FOUND_BY_COMPARING:
        return None
    else:
        saved = re.findall(r"(?:^|, )(.+?)=(\d+)", trace.about.get("bounds", ""))
        report = search_every_step(schedule, (), about["network"], {budget: int(count) for budget, count in saved})
    if report.violations:
        found = report.violations[0]
        return "fail", _stated(found), found.trace
    if limits := sorted({*report.limits_hit} - {"max_depth"}):
        return "unknown", f"an exhaustive search for {name} was stopped by {', '.join(limits)}", None
    return "pass", f"an exhaustive search has found no violation of {name}", None


def _check_recovery(
    trace: Trace, faults: Schedule, properties: Sequence[AnyProperty], **space: Any
) -> tuple[str, str, Trace | None]:
    """Repeat the recovery check of *trace* after its *faults*. Return the verdict, its reason and the failing run."""
    from checker.model.properties import as_property
    from checker.raft.simulation.recheck import RecoveryCheck, recovery_config, stuck_after
    from checker.simulation.guide import Inconclusive, guide_of
    from checker.simulation.nearby import NearbyEffort

    if not guide_of(faults.system).tests_recovery:
        raise UsageError("the trace is about a Raft that does not recover, and this system is no Raft: name an adapter")
    question = recovery_config(faults.system, map(as_property, properties), **space)
    check, effort = RecoveryCheck.of(trace), NearbyEffort()
    try:
        found = stuck_after(faults.saved_steps(), check, question, effort)
    except Inconclusive:
        return "unknown", "the cluster never settles after the saved faults: search again", None
    if found is None:
        reason = "the cluster recovers from the saved faults"
        return "pass", f"{reason}; {effort}" if effort.cut_by else reason, None
    return "fail", _stated(found), found.trace


def _end_with(
    source: str,
    trace: Trace,
    info: SystemInfo,
    verdict: str,
    reason: str,
    steps: Sequence[str],
    *,
    as_json: bool,
    debugs: bool,
) -> None:
    from checker.traces.fitting import cut_line, report_width
    from checker.traces.json_format import to_json
    from checker.traces.recorder import stop_before_blamed_step
    from checker.views import print_text

    if as_json:
        document = {"format": 1, "id": source, "verdict": verdict, "reason": reason, **info._asdict()}
        print_json({**document, "trace": json.loads(to_json(trace))})
    else:
        print_text(_relabelled(trace))
        _print_source(trace, steps)
        is_stated = any(reason == _stated(found) for found in trace.violations)
        reason = reason.splitlines()[0].rstrip(":") if is_stated else reason
        line = f"{verdict}: {source}{f' ({reason})' if reason else ''}"
        print_wrapped(cut_line(line, report_width()) if is_stated else line)
    if debugs:
        _say_why_not_stopped(stop_before_blamed_step(trace))
    raise click.exceptions.Exit(EXIT_CODES[verdict])


def _say_why_not_stopped(why_not: str) -> None:
    if why_not:
        click.echo(f"--pdb has not stopped: {why_not}")


def _as_in(trace: Trace, subject: Subject) -> tuple[System, list[Any]]:
    """Return the variant of the system that the run of *trace* has drawn, and the properties as this variant has them.

    A rule of figure 2 is added if the run is about it, since a search has it only as a warning.
    """
    from checker.raft.adapter import RaftAdapter
    from checker.simulation.guide import guide_of
    from checker.traces.variants import TraceVariant

    system, properties = subject.system, subject.properties
    drawn = TraceVariant.of(subject.unconfigured or system, trace)
    settings = {name: value for name, value in drawn.settings.items() if name not in subject.pinned}
    variant = evolve(drawn, settings=settings).applied_to(system)
    own = {one.name: one for one in guide_of(variant).own_properties()}
    replaced = {id(one) for one in guide_of(system).own_properties()}
    rules = variant.rules if isinstance(variant, RaftAdapter) else ()
    kept = (own.get(one.name) if id(one) in replaced else one for one in properties)
    broken = {one.property for one in trace.violations}
    return variant, [*filter(None, kept), *(rule for rule in rules if rule.name in broken)]
