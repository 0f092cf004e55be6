"""Turns the report of a search into annotations, which CI systems show at lines of the user's files."""

from __future__ import annotations

from collections.abc import Mapping

from attrs import evolve

from checker.explore import Counterexample, Report
from scenarios.commands.check.flags import CheckOptions
from scenarios.commands.results.annotations import Annotation, quoted_line
from scenarios.language.terms import Span

MOST_SHOWN_STEPS = 30


def annotations_of_check(report: Report, options: CheckOptions, references: Mapping[str, str]) -> list[Annotation]:
    """Return an annotation for each violation, a warning for each departure, and one without a verdict.

    *references* has the user's own properties by name.
    """
    command = options.command_line()
    found = [
        _of_counterexample(one, _code(options, references.get(one.property)), options) for one in report.violations
    ]
    found += [evolve(_of_counterexample(one, _code(options), options), is_error=False) for one in report.departures]
    if report.verdict == "unknown":
        headline = report.summary(" ".join(options.bounds))
        found.append(
            Annotation(rule="unknown", subject=command, headline=headline, place=_code(options), is_error=False)
        )
    return found


def _of_counterexample(failure: Counterexample, place: Span | None, options: CheckOptions) -> Annotation:
    from checker.traces.lines import fold_text, folded_steps, loop_text

    command = (options if failure.seed is None else evolve(options, seed=failure.seed)).command_line()
    trace, folded = failure.trace, folded_steps(failure.trace)
    steps = [f"  {number}. {step}" for number, step in enumerate(trace.schedule, 1)]
    if folded:
        steps[folded.start - 1 :] = [
            f"  {text}" for text in (fold_text(trace, range(folded.start, len(steps) + 1)), *loop_text(trace))
        ]
    shown = steps[-MOST_SHOWN_STEPS:]
    which = f"the last {len(shown)} of {len(steps)} steps:" if len(shown) < len(steps) else "after these steps:"
    return Annotation(
        rule=failure.property,
        subject=command,
        headline=failure.reason,
        notes=(which, *shown, f"reproduce: {command}"),
        place=quoted_line(trace) or place,
        trace=trace,
        signature=str(failure.signature()),
        count=failure.count,
    )


def _code(options: CheckOptions, violated: str | None = None) -> Span | None:
    """Return where the property with the reference *violated* is defined, or else the user's code that was checked.

    Return None if all of it is raftframe's own.
    """
    from scenarios.commands.systems import definition_of

    code = (violated, options.reference, options.state_map, options.app)
    references = (each for each in code if each is not None and ":" in each)
    return next(filter(None, map(definition_of, references)), None)
