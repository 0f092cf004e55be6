"""Compares the findings of `raftframe check` with a baseline."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from attrs import frozen

from checker.model.properties import without_states
from checker.search.known import KnownFindings, entry_of, may_be_known, without_known
from checker.search.report import Report
from checker.search.wording import shortfall, why_void
from checker.traces.baseline import Baseline
from checker.traces.fitting import counted
from checker.traces.system_names import is_same_system, settings_in
from scenarios.baseline import name_in, open_baseline, project_baseline
from scenarios.commands.check.flags import CheckOptions


@frozen
class BaselineResult:
    """The verdict of the command, and the `report` on all but the known findings.

    If there are known findings and no new one, `summary` explains the verdict.
    """

    verdict: str
    report: Report
    summary: str | None = None


def baseline_of(options: CheckOptions) -> Baseline | None:
    """Return the baseline that the flags or the project name. Raise UsageError."""
    default = project_baseline(Path.cwd(), system=options.reference, state_map=options.state_map, app=options.app)
    return open_baseline(options.known_failures, options.record_failures, default, is_off=options.no_known_failures)


def findings_for(baseline: Baseline | None, system: str) -> Mapping[str, str]:
    """Return the findings of *baseline* that apply to the *system* of a verdict."""
    if baseline is None:
        return {}
    return KnownFindings(baseline, lambda name: _covers(baseline, name, system))


def _covers(baseline: Baseline, name: str, system: str) -> bool:
    """Check whether the stored *name* stands for *system*. A search without `--setting` has drawn all settings."""
    return is_same_system(name, system, baseline.path.parent) and settings_in(name) in ("", settings_in(system))


def record_findings(path: Path, report: Report) -> Baseline:
    """Add the findings of *report* to the baseline *path*, and return it. Another search may need its other ones."""
    with Baseline.editing(path) as baseline:
        _add_findings(baseline, report)
    return baseline


def _add_findings(baseline: Baseline, report: Report) -> None:
    """The findings replace the entries of format 2 that have accepted them, and keep their reasons."""
    findings, systems = baseline.findings, baseline.systems
    outdated = {signature: why for signature, why in findings.items() if signature not in systems}
    for violation in filter(may_be_known, report.violations):
        signature, replaced = str(violation.signature()), entry_of(violation, outdated)
        if replaced == str(violation.signature().without_condition()) and replaced not in systems:
            findings.pop(replaced, None)
        findings.setdefault(signature, outdated.get(replaced or "") or without_states(violation.reason))
        names = systems.setdefault(signature, [])
        if not any(_covers(baseline, name, report.system) for name in names):
            names.append(name_in(baseline, report.system) + settings_in(report.system))


def compare(
    baseline: Baseline | None, report: Report, options: CheckOptions, *, is_interrupted: bool
) -> BaselineResult:
    """Return the result of the search *report*, given *baseline*."""
    known = findings_for(baseline, report.system)
    rest = without_known(report, known, has_goal=options.goal is not None, is_interrupted=is_interrupted)
    if rest.violations or not rest.known:
        return BaselineResult(rest.verdict, rest)
    found = f"{counted(len(rest.known), 'known finding')} and no new one"
    if options.goal is not None and report.reached is None:
        return BaselineResult(rest.verdict, rest, f"{found}, but {options.goal} was not reached")
    if rest.verdict == "unknown":
        why = "the search was not finished" if is_interrupted or report.sampling is None else shortfall(report.sampling)
        return BaselineResult(rest.verdict, rest, f"{found}, but {why_void(report) or why}")
    scope = f"the whole space within {' '.join(options.bounds) or 'its bounds'}"
    if report.sampling is not None and not report.complete:
        scope = f"{counted(report.sampling.runs, 'run')} of random simulation; this is no proof"
    ending = f" in {scope}" if report.reached is None else f", and {options.goal} was reached"
    return BaselineResult("known-bug", rest, found + ending)
