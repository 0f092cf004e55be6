"""Sets the findings of a search aside that a baseline lists."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from attrs import evolve

from checker.model.properties import PropertyMistake
from checker.search.confirm import FOUND_BY_COMPARING
from checker.search.facts import KnownFinding, Verdict
from checker.search.report import Counterexample, Report
from checker.traces.baseline import Baseline
from checker.traces.signature import Signature, rules_in


class KnownFindings(dict[str, str]):
    """The reason of each finding in *baseline* for one system, by its signature. *is_meant* recognises its names.

    `outdated` has the entries of format 2. Each accepts every system and every condition, as a plain signature does.
    """

    def __init__(self, baseline: Baseline, is_meant: Callable[[str], bool]) -> None:
        systems = baseline.systems
        meant = {*filter(is_meant, {name for names in systems.values() for name in names})}
        self.outdated = baseline.findings.keys() - systems.keys()
        own = {signature for signature, names in systems.items() if meant.intersection(names)} | self.outdated
        super().__init__((signature, why) for signature, why in baseline.findings.items() if signature in own)


def _outdated_in(known: Collection[str]) -> Collection[str]:
    return known.outdated if isinstance(known, KnownFindings) else known


def is_known(signature: Signature, known: Collection[str]) -> bool:
    """Check whether *known* has *signature*, or the simpler ones that it combines."""
    return signature.is_among(known) or signature.without_condition().is_among(_outdated_in(known))


def may_be_known(found: Counterexample) -> bool:
    """Check whether a baseline may accept *found*. A broken property or an impure step makes a search worthless."""
    is_pure = found.is_confirmed and found.property not in FOUND_BY_COMPARING
    return is_pure and not isinstance(found.reason, PropertyMistake)


def entry_of(found: Counterexample, known: Collection[str]) -> str | None:
    """Return the signature in *known* that accepts *found*, or None if the finding is new."""
    signature = found.signature()
    if not may_be_known(found):
        return None
    entry = _entry(found, signature, known) or _entry(found, signature.without_condition(), _outdated_in(known))
    # A broken rule is the cause of a known violation, also in a search that has not come as far as that violation.
    return entry or next((text for text in sorted(known) if found.property in rules_in(text)), None)


def _entry(found: Counterexample, signature: Signature, known: Collection[str]) -> str | None:
    if str(signature) in known:
        return str(signature)
    # A run that is not fully shrunk may break further rules by chance.
    is_explained = found.is_cut_short or signature.is_mixture_of(known)
    return next((str(part) for part in reversed(signature.parts_among(known)) if is_explained), None)


def without_known(report: Report, known: Mapping[str, str], *, has_goal: bool, is_interrupted: bool) -> Report:
    """Return *report* with the verdict on its new violations. *known* has a reason for each accepted signature."""
    entries = [(found, entry_of(found, known)) for found in report.violations]
    accepted = tuple(
        KnownFinding(found, entry, known[entry], is_outdated=entry in _outdated_in(known))
        for found, entry in entries
        if entry is not None
    )
    if not accepted:
        return report
    new = tuple(found for found, entry in entries if entry is None)
    verdict = "fail" if new else _verdict(report, has_goal=has_goal, is_interrupted=is_interrupted)
    return evolve(report, verdict=verdict, violations=new, known=accepted)


def _verdict(report: Report, *, has_goal: bool, is_interrupted: bool) -> Verdict:
    if has_goal and report.reached is None:
        return "fail" if report.complete else "unknown"
    if report._is_void:
        return "unknown"
    has_enough_runs = report.sampling is not None and report.sampling.shortfall is None
    return "pass" if not is_interrupted and (has_goal or report.complete or has_enough_runs) else "unknown"
