"""Compares the findings of `raftframe check` with a baseline."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

from attrs import evolve, field, frozen

from checker.model.properties import PropertyMistake, without_states
from checker.search.confirm import FOUND_BY_COMPARING
from checker.search.report import Counterexample, Report
from checker.traces.departures import SupportsDepartures
from scenarios.baseline import Baseline, open_baseline, project_baseline
from scenarios.commands.check.flags import CheckOptions
from scenarios.commands.common import counted


@frozen
class BaselineResult:
    """The verdict of the command, and the `report` on all but the known findings.

    `known` has the `why` of each known finding, by signature. If none is new, `summary` explains the verdict.
    """

    verdict: str
    report: Report
    known: Mapping[str, str] = field(factory=dict)
    summary: str | None = None


def baseline_of(options: CheckOptions) -> Baseline | None:
    """Return the baseline that the flags or the project name. Raise UsageError."""
    default = project_baseline(Path.cwd(), system=options.reference, state_map=options.state_map, app=options.app)
    return open_baseline(options.known_failures, options.record_failures, default, is_off=options.no_known_failures)


def record_findings(baseline: Baseline, report: Report) -> str:
    """Add the findings of *report* to the file, and return a line about it. Another search may need its other ones."""
    for violation in filter(_is_bug, report.violations):
        baseline.findings.setdefault(str(violation.signature()), without_states(violation.reason))
    baseline.write()
    return f"{baseline.path} has {counted(len(baseline.findings), 'finding')}"


def compare(
    baseline: Baseline | None, report: Report, options: CheckOptions, *, is_interrupted: bool
) -> BaselineResult:
    """Return the result of the search *report*, given *baseline*."""
    known, new = {}, []
    for violation in report.violations:
        signature = str(violation.signature())
        if baseline is not None and signature in baseline.findings and _is_bug(violation):
            known[signature] = baseline.findings[signature]
        else:
            new.append(violation)
    rest = evolve(report, violations=tuple(new)) if known else report
    if new or not known:
        return BaselineResult(report.verdict, rest, known)
    found = f"{counted(len(known), 'known finding')} and no new one"
    if options.goal is not None and report.reached is None:
        verdict = "fail" if report.complete else "unknown"
        return BaselineResult(verdict, rest, known, f"{found}, but {options.goal} was not reached")
    if doubts := list(_doubts(report, options, is_interrupted=is_interrupted)):
        return BaselineResult("unknown", rest, known, f"{found}, but {'; '.join(doubts)}")
    scope = f"the whole space within {' '.join(options.bounds) or 'its bounds'}"
    if report.sampling is not None and not report.complete:
        scope = f"{report.sampling.runs:,} sampled runs; this is no proof"
    return BaselineResult("known-bug", evolve(rest, verdict="pass"), known, f"{found} in {scope}")


def _is_bug(violation: Counterexample) -> bool:
    """Check whether a baseline may accept *violation*. A broken property or an impure step makes a search worthless."""
    return violation.property not in FOUND_BY_COMPARING and not isinstance(violation.reason, PropertyMistake)


def _doubts(report: Report, options: CheckOptions, *, is_interrupted: bool) -> Iterator[str]:
    """Yield each reason why the search may have missed a new finding."""
    has_enough_runs = report.sampling is not None and report.sampling.shortfall is None
    if is_interrupted or not (report.complete or has_enough_runs):
        yield "the search was not finished"
    if options.deepen:
        yield "--deepen ends at the first bounds with a finding (give larger bounds instead)"
    if report.sampling is None:
        for violation in report.violations:
            if isinstance(violation.space.system, SupportsDepartures):
                name = violation.property
                yield f"the known violation of {name} may mask another one (fix it, or add --ignore {name})"
