"""Collects what a command has found as annotations: messages about lines of the user's files, as CI systems show them.

`github.py` prints them for GitHub, `sarif.py` as SARIF.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from attrs import evolve, frozen

from scenarios.language.terms import Span

if TYPE_CHECKING:
    from checker.traces.trace import Trace
    from scenarios.language.diagnostics import Diagnostic
    from scenarios.runner import FileResult, InstanceResult


@frozen(kw_only=True)
class Annotation:
    """A violation, a failed check, or the reason why there is no verdict.

    `rule` is the name of the property or check. `subject` is the scenario or the command that has found it. `place` is
    None if no file of the user is concerned. `trace` is the run to draw.
    """

    rule: str
    subject: str
    headline: str
    notes: tuple[str, ...] = ()
    place: Span | None = None
    is_error: bool = True
    trace: Trace | None = None
    signature: str = ""  # of a finding of `check`
    count: int = 0  # of the random runs that failed with it

    @property
    def message(self) -> str:
        """The headline, the first step that departs from standard Raft, and the notes, each on its own line."""
        return "\n".join((self.headline, *self.departure, *self.notes))

    @property
    def departure(self) -> tuple[str, ...]:
        """Lines about the first step that departs from a reference such as standard Raft, if one does."""
        from checker.traces.lines import first_departure
        from checker.traces.quotes import related_part

        return () if self.trace is None else first_departure(related_part(self.trace))


def annotations_of_run(results: Iterable[FileResult]) -> list[Annotation]:
    """Return an annotation for each failed check, each cut search, each unmet premise, and each file with errors.

    The instances of a scenario often fail in the same way. The first annotation about each line comes before all
    others, because GitHub shows only ten.
    """
    found: list[Annotation] = []
    for result in results:
        found += [_of_diagnostic(error, "error", result.path) for error in result.errors]
        for instance in result.instances:
            found += () if instance.ok and instance.unmet_premise is None else _of_instance(instance)
    firsts = {(each.place, each.rule): each for each in reversed(found)}
    return sorted(found, key=lambda each: firsts[each.place, each.rule] is not each)


def _of_instance(instance: InstanceResult) -> Iterator[Annotation]:
    from scenarios.raft.adapter.portable import is_in_suite

    trace = whole = instance.trace_with_sources
    for failure in instance.failures:
        annotation = _of_diagnostic(failure.diagnostic, failure.check, instance.id, trace)
        # A failed line of the user's own scenario is the best place. A conformance scenario is not in the repository.
        if whole is not None and failure is instance.cause and (failure.is_property or is_in_suite(instance.id)):
            annotation = evolve(annotation, place=quoted_line(whole.blamed or whole) or annotation.place)
        yield annotation
        trace = None  # one picture has all failures of a run
    if instance.unmet_premise is not None:
        rule, line = "not-exercised", instance.unmet_premise.line
    elif not instance.failures:
        rule, line = instance.verdict, next((search.line for search in instance.explorations if not search.complete), 1)
    else:
        return
    place = Span(instance.id.partition("[")[0], line, 1, 0)
    yield Annotation(rule=rule, subject=instance.id, headline=instance.reason, place=place, is_error=False)


def quoted_line(trace: Trace) -> Span | None:
    """Return the line of the repository that raises, that waits, or that is quoted first for the failing step."""
    from checker.model.describing.tracebacks import raising_place
    from checker.model.step_runner import NO_HANDLER_ERROR
    from checker.traces.hangs import waiting_lines
    from checker.traces.quotes import blamed_step, source_quotes

    root, step, violation = repository_root(), blamed_step(trace), trace.violation
    # A step that raises is not repeated, so its file has only a name.
    if has_raised := violation and violation.property == NO_HANDLER_ERROR:
        raising = raising_place(violation.reason)
        places = [(path, raising[1]) for path in root.rglob(raising[0])] if raising else []
    else:
        lines = [line for quote in source_quotes(trace) if quote.step == step for line in quote.lines]
        quoted = lines if step else waiting_lines(trace)
        places = [(Path(line.path).resolve(), line.number) for line in quoted]
    own = [
        Span(str(path), line, 1, 0)
        for path, line in places
        if root in path.parents and "site-packages" not in path.parts
    ]
    return own[0] if own and not (has_raised and own[1:]) else None  # Many projects have several files `main.go`.


def repository_root() -> Path:
    """Return the folder that the paths of annotations start from."""
    return Path(os.environ.get("GITHUB_WORKSPACE") or Path.cwd()).resolve()


def _of_diagnostic(diagnostic: Diagnostic, rule: str, subject: str, trace: Trace | None = None) -> Annotation:
    lines = (diagnostic.label, diagnostic.message)  # a failed check: the actual value says most
    headline, *rest = filter(None, reversed(lines) if diagnostic.is_error else lines)
    place = diagnostic.mark or diagnostic.span
    notes = (*rest, *diagnostic.notes)
    return Annotation(rule=rule, subject=subject, headline=headline, notes=notes, place=place, trace=trace)
