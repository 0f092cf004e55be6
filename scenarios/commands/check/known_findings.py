"""Compares the findings of `raftframe check` with a baseline."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from pathlib import Path

from attrs import evolve, field, frozen

from checker.model.properties import PropertyMistake, without_states
from checker.search.confirm import FOUND_BY_COMPARING
from checker.search.report import Counterexample, Report
from checker.search.wording import shortfall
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
    accepted: tuple[Counterexample, ...] = ()  # the runs of the known findings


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
    result = partial(
        BaselineResult, known=known, accepted=tuple(found for found in report.violations if found not in new)
    )
    if new or not known:
        return result(report.verdict, rest)
    found = f"{counted(len(known), 'known finding')} and no new one"
    if options.goal is not None and report.reached is None:
        verdict = "fail" if report.complete else "unknown"
        return result(verdict, rest, summary=f"{found}, but {options.goal} was not reached")
    has_enough_runs = report.sampling is not None and report.sampling.shortfall is None
    if is_interrupted or not (report.complete or has_enough_runs):
        why = "the search was not finished" if is_interrupted or report.sampling is None else shortfall(report.sampling)
        return result("unknown", rest, summary=f"{found}, but {why}")
    scope = f"the whole space within {' '.join(options.bounds) or 'its bounds'}"
    if report.sampling is not None and not report.complete:
        scope = f"{counted(report.sampling.runs, 'run')} of random simulation; this is no proof"
    return result("known-bug", evolve(rest, verdict="pass"), summary=f"{found} in {scope}")


def _is_bug(violation: Counterexample) -> bool:
    """Check whether a baseline may accept *violation*. A broken property or an impure step makes a search worthless."""
    return violation.property not in FOUND_BY_COMPARING and not isinstance(violation.reason, PropertyMistake)
