"""Writes a run after which a cluster does not recover as a scenario: its faults, and one line `recovers`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from checker.raft.builtin.system import RaftSystem
from checker.raft.simulation.recheck import RecoveryCheck
from checker.search.report import Counterexample
from checker.traces.lines import fold_text
from checker.traces.trace import Trace
from scenarios.language.text import quoted, unquoted
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.counterexamples.counterexample import events_of_failure, in_a_line
from scenarios.runner.counterexamples.endless_file import EndlessFile, endless_counterexample
from scenarios.runner.dialect import Dialect, Handlers


def recovery_scenario(
    setup: Dialect,
    failure: Counterexample,
    *,
    given: Iterable[ReplayableEvent] = (),
    handlers: Handlers,
    headers: Mapping[str, str],
    place: Path | None,
) -> EndlessFile:
    """Return a scenario that repeats the recovery check of *failure*. Raise ValueError if it does not fail."""
    trace, system = failure.trace, failure.space.system
    events = events_of_failure(setup, failure, given, trace.faults_end)
    check, starts = str(RecoveryCheck.of(trace)), []
    if isinstance(system, RaftSystem) and (parts := getattr(setup, "parts", None)) is not None:
        texts = dict.fromkeys(unquoted(parts.in_a_line(request.text)) for request in system.requests.values())
        check += f" sending {', '.join(map(quoted, texts))}" if texts else ""
        starts = list(_starts_of_spares(parts, events))
    lines = (*starts, *_comments(trace), check)
    return endless_counterexample(
        setup, events, len(events), failure, lines, handlers=handlers, headers=headers, place=place
    )


def _starts_of_spares(parts: Any, events: Sequence[ReplayableEvent]) -> Iterator[str]:
    """Yield the lines that start the spare servers which have been running in the search."""
    if parts.are_spares_running:
        acting = {event.server for event in events}
        yield from (f"start {server}" for server in parts.joining if server not in acting)


def _comments(trace: Trace) -> Iterator[str]:
    """Yield a line about the recovery phase of the saved run, and one about its loop."""
    end = len(trace.steps) + 1
    for title, before in (("recovery phase", trace.faults_end), ("its loop", trace.loop)):
        if before is not None and before + 1 < end:
            yield f"# {in_a_line(fold_text(trace, range(before + 1, end), title))}"
