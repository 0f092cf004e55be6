"""`raftframe check`: searches all runs within bounds, and prints the shortest one that violates a property."""

from __future__ import annotations

import logging
import os
import shlex
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, redirect_stdout, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, TextIO

import click
from attrs import evolve

from checker.errors import ForcedStop, UsageError
from checker.model.late_threads import REQUESTS, restarts_for_threads
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.simulation.ledger import TimeShare
from scenarios.commands.check.flags import FLAGS, CheckOptions, with_flags
from scenarios.commands.common import EXIT_CODES, GroupedCommand, print_json, search_progress
from scenarios.commands.processes.signals import ended_by_ctrl_c, ended_when, interrupted_at
from scenarios.commands.results.formats import OutputFormat, format_option
from scenarios.commands.write_errors import deferring_write_errors

if TYPE_CHECKING:
    from checker.search.report import Report
    from checker.traces.baseline import Baseline
    from scenarios.commands.check.deadlines import CommandClock
    from scenarios.commands.check.files import WrittenFiles
    from scenarios.commands.check.known_findings import BaselineResult
    from scenarios.commands.check.progress import PartialResults
    from scenarios.commands.check.subject import Subject


@click.command(
    "check",
    cls=GroupedCommand,
    headings={row.name: row.heading for row in FLAGS.values()},
    common=[row.name for row in FLAGS.values() if row.is_common],
)
@click.argument(
    "start_file",
    required=False,
    metavar="[FILE.scenario]",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
)
@with_flags
@format_option
def command(form: OutputFormat, **values: Any) -> None:
    """Search for an interleaving of messages, timeouts and faults that violates a property.

    By default, run a random simulation with fault injection for 30 seconds. With --bound, model-check every run
    within the bounds. Given a scenario, start from its final state. Ctrl-C stops and prints the results so far.

    \b
    raftframe check --option prevote=on --limit time=60
    raftframe check --bound timeouts=2 --bound commands=1
    raftframe check --bound timeouts=3 --mutant counts_stale_votes --write found.scenario
    raftframe check --bound timeouts=2 --bound commands=2 --app counter.py:Counter
    raftframe check --bound timeouts=2 --system adapter.py:raft
    """
    stop = click.get_current_context().with_resource(ended_by_ctrl_c())
    options = CheckOptions(**values).with_system(values["reference"]).in_project().validated()
    if options.start_file and options.shrink_time_s:
        from scenarios.commands.check.saved_runs import with_saved_run  # slow to import: the whole runner

        options = with_saved_run(options, options.start_file)
    if options.coverage and options.reduce is None:
        options = evolve(options, reduce="none")
    from scenarios.commands.check.deadlines import CommandClock  # slow to import, and help is not

    clock = CommandClock()
    click.get_current_context().with_resource(ended_when(clock.is_overdue))
    raise click.exceptions.Exit(EXIT_CODES[_check(options, form, stop, clock, [])])


@restarts_for_threads
def _check(
    options: CheckOptions,
    form: OutputFormat,
    stop: Callable[[], bool],
    clock: CommandClock,
    earlier: list[PartialResults],
) -> str:
    """Search, write the files and print the report. Return the verdict. A search that begins again has *earlier*."""
    from scenarios.commands.check.drafts import DraftFiles  # these are slow to import, and help is not
    from scenarios.commands.check.files import names_no_file, validate_files
    from scenarios.commands.check.known_findings import baseline_of, findings_for
    from scenarios.commands.check.progress import PartialResults
    from scenarios.commands.check.searching import instead_of_liveness, search
    from scenarios.commands.check.subject import subject_of
    from scenarios.commands.check.unreached import start_recording

    context = click.get_current_context()
    clock.begin_loading(options)
    validate_files(options)
    start_recording(options)
    baseline = baseline_of(options)
    if baseline is not None and (baseline.findings or options.record_failures):
        options = evolve(options, keep_going=True)
    printed = _mute_checked_code(options, context)
    so_far = earlier.pop() if earlier else PartialResults(options, clock, is_text=form.is_text)
    last_words = partial(_print_without_report, so_far, options, form, context, sys.stdout)
    forced = partial(interrupted_at, last_words=lambda: EXIT_CODES[last_words()])
    try:
        with search_progress(form.is_text) as so_far.show_progress, redirect_stdout(sys.stderr):
            with forced(0.0):
                subject = context.with_resource(subject_of(options))
                options = evolve(options, reference=subject.reference or options.reference)
                if (sampled := instead_of_liveness(options, subject)) is not None:
                    options, subject = sampled, context.with_resource(subject_of(sampled))
            so_far.known = findings_for(baseline, subject.name)
            saves_reports = form.is_text and names_no_file(options)
            so_far.files = DraftFiles(options, subject, so_far.files, saves_reports=saves_reports)
            with forced(*TimeShare.SEARCH_ENDED), redirect_stdout(printed), ACTIVITY.during(CommandPhase.SEARCHING):
                so_far.test_earlier_runs()
                ACTIVITY.status = CommandPhase.SEARCHING
                options, report = search(options, subject, so_far, stop, clock)
    except ForcedStop as forced_stop:
        with redirect_stdout(printed):
            for draft in forced_stop.drafts if so_far.files else ():  # else the search was a probe of the system
                so_far.on_draft(draft)
        return last_words()
    except Exception:
        if not REQUESTS:
            so_far.name_kept_files()
            raise
    if REQUESTS:
        earlier.append(so_far.before_restart())
        return "unknown"
    if (sampled := instead_of_liveness(options, subject, report)) is not None:
        return _check(sampled, form, stop, clock, [])
    with ACTIVITY.during(CommandPhase.WRITING):
        result = _result_of(evolve(report, system=subject.name), options, subject, baseline, form, stop)
        result = so_far.after_interrupt(result) if stop() or so_far.earlier_runs else result
        files = _print_runs_and_write(result, options, subject, so_far, form, printed)
        return _print_verdict(so_far.with_time(result), files, options, subject, baseline, form)


def _result_of(
    report: Report,
    options: CheckOptions,
    subject: Subject,
    baseline: Baseline | None,
    form: OutputFormat,
    stop: Callable[[], bool],
) -> BaselineResult:
    """Compare *report* with the *baseline*, after recording its findings there if that is asked for."""
    from checker.traces.fitting import counted
    from scenarios.commands.check.known_findings import compare, record_findings
    from scenarios.commands.check.unreached import with_unreached

    if baseline is not None and options.record_failures:
        with deferring_write_errors():  # the findings then stay new, so they are printed and saved
            baseline = record_findings(baseline.path, report)
            click.echo(f"{baseline.path} has {counted(len(baseline.findings), 'finding')}", err=not form.is_text)
    return compare(baseline, with_unreached(report, options, subject), options, is_interrupted=stop())


def _print_runs_and_write(
    result: BaselineResult,
    options: CheckOptions,
    subject: Subject,
    so_far: PartialResults,
    form: OutputFormat,
    printed: TextIO,
) -> WrittenFiles:
    """Print the runs before their files are written, since that repeats their steps. A draft comes first."""
    from checker.views.text import render_brief
    from scenarios.commands.check.files import names_no_file, write_files
    from scenarios.commands.check.printing import print_runs

    report, drafts = result.report, so_far.files
    assert drafts is not None, "the search has begun"
    with suppress(KeyboardInterrupt), interrupted_at(TimeShare.FILES_WRITTEN), redirect_stdout(printed):
        for found in [one for one in report.violations if one.is_confirmed][: None if options.keep_going else 1]:
            if drafts.path_of(found) is None:
                drafts.save(found)
    try:
        try:
            with interrupted_at(TimeShare.SOURCE_QUOTED):
                if form.is_text:
                    print_runs(report, is_brief=not options.verbose)
                else:  # a trace keeps the lines that it has found
                    [render_brief(found.trace) for found in (*report.violations, *report.departures)]
        except KeyboardInterrupt:
            _print_bare_runs(report, options, form)
        so_far.print_unreplayed()
    finally:  # A report that fails must not cost the files.
        with redirect_stdout(printed):
            saves_reports = form.is_text and names_no_file(options)
            files = write_files(options, subject, result, drafts.path_of, saves_reports=saves_reports)
        files = so_far.with_unreplayed(files)
        so_far.withdraw(report, files)
    return files


def _print_bare_runs(report: Report, options: CheckOptions, form: OutputFormat) -> None:
    """Print the runs without the source lines that are not known yet. Finding those repeats steps."""
    from scenarios.commands.check.printing import print_runs

    for step in (step for found in (*report.violations, *report.departures) for step in found.trace.steps):
        step.source.skip()
    if form.is_text:
        print_runs(report, is_brief=not options.verbose)


def _print_verdict(
    result: BaselineResult,
    files: WrittenFiles,
    options: CheckOptions,
    subject: Subject,
    baseline: Baseline | None,
    form: OutputFormat,
) -> str:
    from checker.traces.baseline import outdated_hint
    from scenarios.commands.check.printing import print_verdict

    if form.is_text:
        print_verdict(result, options, subject.system)
    if baseline is not None and any(one.is_outdated for one in result.report.known):
        click.echo(outdated_hint(baseline.path), err=not form.is_text)
    return _print_rest(result, files, options, form, subject.references)


def _mute_checked_code(options: CheckOptions, context: click.Context) -> TextIO:
    """Discard the checked code's output and breakpoints until the command ends. Return a search's output stream."""
    from checker.model.describing.debugging import without_breakpoints

    context.with_resource(without_breakpoints())
    printed = sys.stderr if options.app is None else context.with_resource(_discarded_output())
    if options.reference is not None:
        from checker.objects.world.output import OUTPUT

        context.with_resource(OUTPUT.discarded())
    return printed


def _print_without_report(
    so_far: PartialResults, options: CheckOptions, form: OutputFormat, context: click.Context, stdout: TextIO
) -> str:
    """Print the result of a search that was stopped by force, and return the verdict. Any thread may call this."""
    result = so_far.without_report()
    with context.scope(cleanup=False), redirect_stdout(stdout):
        _print_bare_runs(result.report, options, form)
        so_far.print_unreplayed()
        if form.is_text:
            warnings = (f"  warning: {line}" for line in (result.report.not_explored or "").splitlines())
            click.echo("\n".join([f"{result.verdict}: {result.summary}", *warnings]))
        return _print_rest(result, so_far.draft_files(result.report), options, form, {})


def _print_rest(
    result: BaselineResult,
    files: WrittenFiles,
    options: CheckOptions,
    form: OutputFormat,
    references: Mapping[str, str],
) -> str:
    """Print what follows the report for people: the files, the JSON or the annotations. Return the verdict."""
    from scenarios.commands.check.printing import print_files, report_as_json

    report = result.report
    if form.is_json:
        print_json(report_as_json(result, files))
    elif form.is_text:
        if report.violations and (options.verbose or not files.named.keys() & {"scenario", "test"}):
            click.echo(f"  search again: {options.command_line()}")
        print_files(files)
    if form.annotate is not None:
        from scenarios.commands.check.annotations import annotations_of_check

        headline = f"raftframe check: {result.verdict}, {result.summary or report.summary(' '.join(options.bounds))}"
        form.annotate(result.verdict, headline, annotations_of_check(report, options, references), [report.system_info])
    return result.verdict


@contextmanager
def _discarded_output() -> Iterator[TextIO]:
    """Discard all logs, and yield a stream that discards what an application prints in its thousands of calls."""
    before = logging.root.manager.disable
    logging.disable()
    try:
        with Path(os.devnull).open("w", encoding="utf-8", errors="replace") as nowhere:
            yield nowhere
    finally:
        logging.disable(before)


def read_command_line(line: str) -> CheckOptions:
    """Return the options of *line*, which `CheckOptions.command_line` has written. Raise UsageError for another one."""
    try:
        values = command.make_context("check", shlex.split(line)[2:]).params
    except (ValueError, click.ClickException) as error:
        raise UsageError(f"{line!r} is no call of `raftframe check`: {error}") from error
    options = CheckOptions(**{name: value for name, value in values.items() if name not in ("as_json", "form")})
    return options.with_system(options.reference)
