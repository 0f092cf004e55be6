"""Writes pages to look at after a failure: for `raftframe run`, and for each failed test of pytest."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from linecache import getline
from pathlib import Path
from traceback import FrameSummary, extract_tb, walk_tb
from typing import TYPE_CHECKING, Any
from urllib.parse import quote_plus

from attrs import evolve

from checker.errors import UsageError
from checker.traces.files import write_file
from checker.traces.trace import Trace

if TYPE_CHECKING:
    import pytest

MOST_DRAWN_STEPS = 5_000
_FAULTS = "faults"  # of `Trace.about`: a line for each fault that the run needs


def write_page(path: Path, trace: Trace) -> str:
    """Draw *trace* in the file *path*. Return a line with its name, or with the reason why it was not written."""
    from checker.views import render_html

    if len(trace.steps) > MOST_DRAWN_STEPS:
        return f"no trace: {len(trace.steps):,} steps are too many; stop earlier with --to"
    try:
        write_file(path, render_html(trace))
    except UsageError as error:
        return f"no trace: {error}"
    return f"trace:  {path}"


# --- failed tests ----------------------------------------------------------------------------------------------------


def add_pages(report: pytest.TestReport, error: BaseException, folder: Path) -> None:
    """Draw the runs that a failed test knows, below *folder*, and name the pages in its *report*."""
    with suppress(Exception):  # it must not end the other tests
        _add_counterexample(report, error)
    *places, name = (quote_plus(part, safe="=,[]") for part in re.split("::|/", report.nodeid) if part.strip("."))
    traces = {f"{name}{f'-{number}' * (number > 1)}.html": trace for number, trace in enumerate(traces_of(error), 1)}
    for file, trace in traces.items():
        try:
            line = write_page(folder.joinpath(*places, file), trace)
        except Exception as fault:  # it must not end the other tests
            line = f"no trace: {fault!r} (please report this)"
        report.sections.append(("raftframe", line))
    if findings := {file: trace for file, trace in traces.items() if "signature" in trace.about}:
        from checker.views.index_page import IndexEntry, render_index

        index = folder.joinpath(*places, f"{name}-index.html")
        with suppress(UsageError):  # the lines above say why nothing can be written
            entries = [IndexEntry(trace, {"html": file}) for file, trace in findings.items()]
            write_file(index, render_index(entries, {"test": report.nodeid}))
            report.sections.append(("raftframe", f"index: {index}"))


def _add_counterexample(report: pytest.TestReport, error: BaseException) -> None:
    """Show the first counterexample of a `check()`, if the test has only asserted its verdict."""
    from checker.views.text import render_brief

    for trace in traces_of(error)[:1]:
        is_of_search = trace.violation is not None and "scenario" not in trace.about and "network" in trace.about
        text = render_brief(trace) if is_of_search else ""
        # The message has the counterexample already if the test has written `assert ..., str(report)`.
        if text.partition("\n")[0] not in str(error):
            faults = (f"  {line}" for line in trace.about.get(_FAULTS, "").splitlines())
            report.sections.append(("counterexample", "\n".join([text, *faults])))


def traces_of(error: BaseException) -> list[Trace]:
    """Return the traces that *error* carries, or else those that the failed line of a function names.

    If no line names one, return all in the variables of the functions that *error* has left. A test that asserts on the
    report of `check()` has it there, even without a name: pytest keeps the parts of an assertion in variables of its
    own.
    """
    places = zip(walk_tb(error.__traceback__), extract_tb(error.__traceback__), strict=True)
    frames = [(frame.f_locals, _names_in(place)) for (frame, _), place in places][::-1]  # the innermost first
    used = ([value for name, value in values.items() if name in line or name[0] == "@"] for values, line in frames)
    everything = [value for values, _ in frames for value in values.values()]
    found = (_distinct_traces(values) for values in (vars(error).values(), *used, everything))
    return next(filter(None, found), [])


def _names_in(place: FrameSummary) -> set[str]:
    """Return the words of the statement at *place*."""
    first = place.lineno or 0
    lines = range(first, (place.end_lineno or first) + 1)
    return set(re.findall(r"\w+", " ".join(getline(place.filename, line) for line in lines)))


def _distinct_traces(values: Iterable[Any]) -> list[Trace]:
    """Return the traces in *values*. Those of a report get its system, its fault model and the faults they need."""
    traces: dict[int, Trace] = {}
    for value in values:
        for trace in _traces_in(value):
            if (info := getattr(value, "system_info", None)) is None:
                traces.setdefault(id(trace), trace)
                continue
            about = {**trace.about, **info.labelled()}
            if faults := "\n".join(value._needed_faults(trace)):
                about[_FAULTS] = faults
            traces[id(trace)] = evolve(trace, about=about)
    return list(traces.values())


def _traces_in(value: Any) -> Iterator[Trace]:  # Any: a variable of somebody's test
    kind = type(value)  # not isinstance, which asks the object, and a proxy may raise
    reports = sys.modules.get("checker.search.report")  # slow to import; if nobody has, there is no report
    if kind is Trace:
        yield value
    elif reports is not None and kind is reports.Counterexample:
        yield value.trace
    elif reports is not None and issubclass(kind, reports.Report):
        yield from (violation.trace for violation in value.violations)
