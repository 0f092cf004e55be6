"""Writes the files of `raftframe check`: those that its flags name, or else a failure's scenario and page."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext, suppress
from enum import Enum, auto
from functools import cache, partial
from itertools import chain, count
from pathlib import Path
from typing import Any, Final

import click
from attrs import evolve, frozen

from checker.errors import CheckerError, UsageError
from checker.model.abilities import abilities_of
from checker.model.describing.debugging import DEBUGGING
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.temporal import TemporalProperty
from checker.search.counterexample import ConformanceFailure, Draft
from checker.search.report import Counterexample, index_entries
from checker.simulation import RECOVERS
from checker.simulation.ledger import TimeShare
from checker.simulation.shrink import confirming
from checker.traces.files import write_file
from checker.traces.pytest_file import render_scenario_test
from checker.traces.replay import Properties, replay_in_space
from checker.traces.trace import FOUND_BY, Trace
from checker.traces.variants import TraceVariant
from checker.views.index_page import LONGEST_NAME, file_names, render_index
from scenarios.commands.check.flags import FLAGS, CheckOptions, Source
from scenarios.commands.check.known_findings import BaselineResult
from scenarios.commands.check.subject import Subject
from scenarios.commands.check.unreached import write_coverage
from scenarios.commands.processes.signals import interrupted_at
from scenarios.commands.write_errors import deferring_write_errors
from scenarios.language.loaded import WITHOUT_INFERENCE
from scenarios.runner.importing import folders_of
from scenarios.runner.own_code import check_reference
from scenarios.runner.user_code import importable_name, load_name
from scenarios.saved_reports import REPORTS, is_saved_report, write_report

MOST_STEPS_WITH_OUTPUT: Final = 200  # it takes each step twice more
_FILES_OF_A_FINDING: Final = ("scenario_file", "html_file", "trace_file")


class _Missing(Enum):
    """In place of a path: why a file was not written, although nothing is wrong with its failure."""

    NO_TIME = auto()
    ERROR = auto()


def validate_files(options: CheckOptions) -> None:
    """Raise UsageError for files that could not be written after the search."""
    if options.graph_file is not None:
        from checker.engine.graph import FORMATS  # slow to import: numpy

        if options.graph_file.suffix[1:] not in FORMATS:
            raise UsageError(f"--graph {options.graph_file}: the name must end in one of .{', .'.join(FORMATS)}")
    written, is_own = options.scenario_file, options.source is Source.SYSTEM
    if written is not None and (written.suffix not in (".scenario", ".py") if is_own else written.suffix == ".py"):
        or_test = ", or a test for pytest: test_NAME.py" if is_own else ""
        raise UsageError(f"--write {written}: the counterexample is a scenario: NAME.scenario{or_test}")
    if written is not None and not is_own:
        from scenarios.commands.systems import reference_in

        for reference in options.invariants:
            check_reference("invariant", reference_in(written, reference), folders_of(written))
    flags: dict[Path, str] = {}
    for name in (*_FILES_OF_A_FINDING, "graph_file", "coverage_file"):
        file, flag = getattr(options, name), FLAGS[name].name
        is_shared = file is None or (file.exists() and not file.is_file())  # a device, such as /dev/stdout, takes both
        if not is_shared and (other := flags.setdefault(file.resolve(), flag)) != flag:
            raise UsageError(f"{flag} {file}: {other} writes the same file; name another")


@frozen
class WrittenFiles:
    """The paths of the written files, by their kind: those that the flags name, and those of each finding in turn."""

    named: Mapping[str, str]
    findings: Sequence[Mapping[str, str]]


def write_files(
    options: CheckOptions,
    subject: Subject,
    result: BaselineResult,
    draft_of: Callable[[Counterexample], Path | None],
    *,
    saves_reports: bool,
) -> WrittenFiles:
    """Write the first finding to the files that *options* name. With `--keep-going`, write the others beside them.

    If it *saves_reports*, each violation gets a scenario and a page in `REPORTS`. Without a violation, each warning
    does. If a scenario has no time or no room, or fails its test, the one that *draft_of* returns stands for it.
    """
    report, info = result.report, result.report.system_info.labelled()
    violations = [found for found in report.violations if found.is_confirmed]
    findings = (*violations, *report.departures)
    names, written = file_names([found.signature() for found in findings]), list[dict[str, str]]()
    for found, name in zip(findings, names, strict=True):
        failure = evolve(found, trace=evolve(found.trace, about={**found.trace.about, **info}))
        own = evolve(options, seed=options.seed if found.seed is None else found.seed)
        if written:
            paths: dict[str, Any] = {key: beside(options, getattr(options, key), name) for key in _FILES_OF_A_FINDING}
            own = evolve(own, **paths)
        draft = draft_of(found) if len(written) < len(violations) else None
        if saves_reports and (len(written) < len(violations) or not violations):
            saved = _save_report(own, subject, failure, draft, name if options.keep_going or written else "")
        else:
            saved = _write_failure(own, subject, failure, draft)
        written.append(_with_draft(saved, scenario_kind(own), draft))
    named = dict(written[0]) if written else {}
    for place, found in enumerate(report.violations):
        if not found.is_confirmed:
            written.insert(place, {})
    if (index := beside(options, options.html_file, "index")) and (findings or report.known):
        about = {"command": options.command_line(), **info}
        links = ({kind: os.path.relpath(path, index.parent) for kind, path in files.items()} for files in written)
        with deferring_write_errors():
            write_file(index, render_index(index_entries(report, links), about))
            named["index"] = str(index)
    if options.coverage_file is not None:
        with deferring_write_errors():
            named |= write_coverage(options.coverage_file, report)
    if options.graph_file is not None and report.graph is not None:  # last, since it may be too large
        try:
            with deferring_write_errors(), interrupted_at(TimeShare.FILES_WRITTEN):
                report.graph.write(options.graph_file, mark=next(iter(findings), None))
                named["graph"] = str(options.graph_file)
        except KeyboardInterrupt:
            click.echo("  no graph was written: interrupted", err=True)
    return WrittenFiles(named, written)


def _with_draft(files: dict[str, str | _Missing], kind: str, draft: Path | None) -> dict[str, str]:
    """Return the *files* that were written, with the *draft* in place of a missing one of its *kind*."""
    if draft is not None and isinstance(files.get(kind), _Missing):
        files = {**files, kind: str(draft)}
    for missing in (name for name, path in files.items() if path is _Missing.NO_TIME):
        click.echo(f"  no {missing} was written: interrupted", err=True)
    return {name: path for name, path in files.items() if isinstance(path, str)}


def names_no_file(options: CheckOptions) -> bool:
    """Check whether no flag names a file for a finding."""
    return not any(getattr(options, key) for key in _FILES_OF_A_FINDING)


def report_paths(found: Counterexample, name: str) -> tuple[Path, Path]:
    """Return the scenario and the page of *found* in `REPORTS`. Without a *name*, they get that of its property."""
    if not name and isinstance(found, ConformanceFailure):  # Its property may be a whole line.
        name = found.trace.about["scenario"].rpartition("/")[2]
    stem = name or re.sub(r"\W+", "_", found.property)[:LONGEST_NAME]
    stems = chain([stem], (f"{stem}_{number}" for number in count(2)))
    pairs = ((REPORTS / f"{one}.scenario", REPORTS / f"{one}.html") for one in stems)
    return next(pair for pair in pairs if all(map(is_free, pair)))


def _save_report(
    options: CheckOptions, subject: Subject, failure: Counterexample, draft: Path | None, name: str
) -> dict[str, str | _Missing]:
    """Write the scenario and the page of *failure*. Nobody has asked for them, so no problem here is an error."""
    scenario, page = report_paths(failure, name)
    files = {"scenario": evolve(options, scenario_file=scenario), "html": evolve(options, html_file=page)}
    try:
        validate_files(files["scenario"])
    except UsageError:  # no scenario there could import the invariants
        del files["scenario"]
    written: dict[str, str | _Missing] = {}
    for kind, own in files.items():
        try:
            written |= _write_failure(own, subject, failure, draft, is_report=True)
        except Exception as error:
            click.echo(f"  no {kind} was saved in {REPORTS}/: {error}", err=True)
            written[kind] = _Missing.ERROR
    return written


def is_free(path: Path) -> bool:
    """Check whether a file that nobody has asked for may be written at *path*."""
    return not os.path.lexists(path) or is_saved_report(path)


def beside(options: CheckOptions, path: Path | None, name: str) -> Path | None:
    """Return the path of a further file of `--keep-going`. A device, such as /dev/stdout, has no neighbours."""
    if path is None or not options.keep_going or path.parent == Path("/dev"):
        return None
    return None if path.exists() and not path.is_file() else path.with_name(f"{path.stem}_{name}{path.suffix}")


def _write_failure(
    options: CheckOptions, subject: Subject, failure: Counterexample, draft: Path | None, *, is_report: bool = False
) -> dict[str, str | _Missing]:
    from checker.traces.json_format import to_json
    from checker.views import render_html

    @cache
    def trace() -> Trace:
        about = {**failure.trace.about, FOUND_BY: options.command_line(), "signature": str(failure.signature())}
        labelled = evolve(failure.trace, about=about)
        return _with_output(labelled, failure) if options.reference or options.app else labelled

    written: dict[str, str | _Missing] = {}
    texts: dict[str, tuple[Path | None, Callable[[Path], str]]] = {
        scenario_kind(options): (options.scenario_file, partial(scenario_text, options, subject, failure)),
        "html": (options.html_file, lambda _path: render_html(trace())),
        "trace": (options.trace_file, lambda _path: to_json(trace())),
    }
    for kind, (path, render) in texts.items():
        if path is None:
            continue
        try:
            with interrupted_at(TimeShare.SCENARIO_TESTED if kind in ("test", "scenario") else TimeShare.FILES_WRITTEN):
                text = render(path)
        except KeyboardInterrupt:
            written[kind] = _Missing.NO_TIME
            continue
        except ValueError as error:
            if draft is not None and kind == scenario_kind(options):
                written[kind] = str(draft)
                click.echo(f"  {draft} has the steps of the run, but may not show its failure: {error}", err=True)
            elif not is_report:
                click.echo(f"  no {kind} was written: {error}; use --html or --trace", err=True)
            continue
        written[kind] = _Missing.ERROR
        with nullcontext() if is_report else deferring_write_errors():
            (write_report if is_report else write_file)(path, text)
            written[kind] = str(path)
    return written


def scenario_kind(options: CheckOptions) -> str:
    """Return the kind of file that replays a failure."""
    return "test" if options.scenario_file is not None and options.scenario_file.suffix == ".py" else "scenario"


def scenario_text(options: CheckOptions, subject: Subject, failure: Counterexample, path: Path) -> str:
    """Return the text of the file *path* that replays *failure*. Raise ValueError if no such file can show it."""
    write = partial(_test, options, subject) if scenario_kind(options) == "test" else subject.write
    with confirming(failure.property):  # or each step of a node with threads would replay its history
        return write(failure, path, {"generated": options.command_line(), "ignore": ", ".join(options.ignore)})


def _with_output(trace: Trace, failure: Counterexample) -> Trace:
    """Return *trace* with what each step of *failure* prints and logs, unless it is long or cannot be taken again."""
    if len(trace.steps) > MOST_STEPS_WITH_OUTPUT or isinstance(failure, ConformanceFailure):  # `replay` shows it
        return trace
    with (
        suppress(CheckerError, KeyboardInterrupt),
        interrupted_at(TimeShare.OUTPUT_REPLAYED),
        DEBUGGING.session(is_interactive=False),
        confirming(failure.property),  # or each step of a node with threads would replay its history
    ):
        may_raise = failure.property == NO_HANDLER_ERROR
        again = replay_in_space(failure.space, Properties(), failure.schedule, stop_at_first=False, may_raise=may_raise)
        return trace.with_output_of(again.trace(""))
    return trace


def _test(
    options: CheckOptions, subject: Subject, failure: Counterexample, path: Path, origin: Mapping[str, str]
) -> str:
    """Return the counterexample as a file for pytest."""
    assert options.reference is not None, "the built-in Raft has scenarios"
    # Only a scenario has the recovery check, ignores logged exceptions, or names an attribute of an adapter.
    # The steps of any other test come from the trace, which a draft lacks.
    if (
        isinstance(failure, Draft | ConformanceFailure)
        or failure.property == RECOVERS
        or NO_HANDLER_ERROR in options.ignore
        or options.reference.endswith(WITHOUT_INFERENCE)
    ):
        return render_scenario_test(subject.write(failure, path, origin), failure.property)
    system = importable_name(options.reference, "" if options.servers is None else f"servers={options.servers}")
    is_resized = system.arguments is None and abilities_of(subject.system).with_servers  # else a function has the size
    system = evolve(system, calls=TraceVariant(options.servers if is_resized else None, subject.pinned).calls)
    reference = subject.references.get(failure.property)
    violated = None if reference is None else importable_name(reference)
    if violated and reference in options.eventually and not isinstance(load_name(reference, ""), TemporalProperty):
        violated = evolve(violated, wrapper="Eventually")
    return failure.as_test(path, system, violated, found_by=origin["generated"])
