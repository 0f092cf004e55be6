"""Compares the results of scenarios with a baseline, so that `raftframe run` and pytest fail only on something new.

A failed scenario is a known bug if its entry for that system has the signature of each of its failures, at each point
of its sweeps and with each setting. A scenario that is not exercised fails, unless the baseline lists it, or it joined
the conformance suite after the recording. A mistake in a scenario, such as a typo, is never known.
"""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from attrs import evolve

from checker.traces.baseline import Baseline, KnownFailure
from checker.traces.fitting import counted
from checker.traces.signature import SHARED_SIGNATURE
from checker.traces.system_names import is_same_system
from scenarios.baseline import add_to_covered, is_newer_than, name_in
from scenarios.language.diagnostics import Diagnostic, Severity
from scenarios.language.loaded import Instance
from scenarios.language.project import split_instance_id
from scenarios.language.settings import settings_of
from scenarios.language.terms import Span
from scenarios.raft.adapter.portable import is_in_suite, short_name
from scenarios.runner.reporting import Sources
from scenarios.runner.results import EXPECTATIONS, Failure, FileResult, InstanceResult, Verdict

_SETTINGS: Final = re.compile(r" \(with the settings (.*)\)$")


class KnownFailures:
    """Judges results by *baseline*. With *records*, each result first replaces the entry of its scenario.

    *system* is the value of the flag that replaces the system of the scenarios.
    """

    def __init__(self, baseline: Baseline, *, records: bool = False, system: str | None = None) -> None:
        self._baseline, self._records, self._system = baseline, records, system
        settings = settings_of(Path.cwd()) if system else None
        is_default = settings is not None and settings.names(settings.system or "", system or "", Path.cwd())
        self._by_flag = system is not None and not is_default
        self._notes: list[str] = []
        self._recorded: list[InstanceResult] = []
        self._is_outdated = self._may_share = False
        if records and baseline.not_exercised is None:
            baseline.not_exercised = {}

    def keeps_going(self, instance: Instance) -> bool:
        """Check whether the searches of *instance* must go on after a violation, which may be a known one.

        An entry without signatures was recorded from a search that stopped, so it would reject the later violations.
        """
        if instance.header.known_bug is not None:  # it names the one check that may fail
            return False
        entries = self._entries_of(_name_in_project(instance.id)).values()
        return self._records or any(known.signatures is not None for known in entries)

    def may_accept(self, instance: Instance) -> bool:
        """Check whether a failure of *instance* can be a known one. Its run must then show all later failures too."""
        is_listed = self._entries_of(_name_in_project(instance.id)) or self._entries_of(short_name(instance.id))
        return self._records or bool(is_listed)

    def needs_whole_run(self, instance: Instance) -> bool:
        """Check whether even a slow Raft must finish *instance*. An entry without a system lists the early end."""
        entries = self._entries_of(_name_in_project(instance.id)).values()
        return self._records or any(known.system is not None for known in entries)

    def _entries_of(self, name: str) -> dict[str, KnownFailure]:
        """Return the entries of the scenario *name*. Those of further systems have the keys `NAME on SYSTEM`."""
        failures = self._baseline.failures
        return {key: one for key, one in failures.items() if key in (name, f"{name} on {one.system}")}

    def _key_of(self, result: InstanceResult) -> str:
        """Return the key that the entry for *result* has, or would get."""
        name = _name_in_project(result.id)
        entries, folder = self._entries_of(name), self._baseline.path.parent
        if result.verdict is Verdict.PASS and [*entries] == [name]:
            return name  # the fixed system may have another name, and a removed entry hides no failure
        system = name_in(self._baseline, result.system)
        same = (
            key
            for key, one in entries.items()
            if one.system is None or is_same_system(one.system, result.system, folder)
        )
        # The scenario's own system may move to another file.
        variable, is_own = system.rpartition(":")[2], not self._by_flag and ":" in system
        moved = (
            key
            for key, one in entries.items()
            if is_own and not one.by_flag and f"{one.system}".endswith(f":{variable}")
        )
        return next(chain(same, moved), f"{name} on {system}" if name in entries else name)

    def with_new_failure_first(self, result: InstanceResult) -> InstanceResult:
        """Return the run of *result* that the report should show: the first one that the baseline does not accept."""
        if not result.other_runs:
            return result
        known = self._baseline.failures.get(self._key_of(result))
        if known is not None and known.system is None and not self._records:
            return evolve(result, other_runs=())  # its recording has ended with the first failure
        runs = [evolve(result, other_runs=()), *result.other_runs]
        new = (run for run in runs if run.is_bug and known and not self._records and _new_failures(run, known, result))
        others = sorted((run for run in runs if not run.is_bug), key=lambda run: run.verdict is not Verdict.FAIL)
        first = next(chain(new, others if known is not None or self._records else (), runs))
        rest = tuple(run for run in runs if run is not first)
        return evolve(first, seconds=result.seconds, tried_settings=result.tried_settings, other_runs=rest)

    def judge(self, result: FileResult) -> FileResult:
        """Return *result* with the verdicts that the baseline gives its instances."""
        return evolve(result, instances=tuple(map(self.judge_instance, result.instances)))

    def judge_instance(self, result: InstanceResult) -> InstanceResult:
        """Return *result* with the verdict that the baseline gives it."""
        if self._records:
            self._recorded.append(result)
        return self._judge(result)

    def _judge(self, result: InstanceResult) -> InstanceResult:
        name, failures = _name_in_project(result.id), self._baseline.failures
        typed = short_name(result.id)  # an entry without signatures has the path that the command line had
        if name not in failures and typed in failures and failures[typed].signatures is None:
            failures[name] = failures.pop(typed)
        key = self._key_of(result)
        if self._records:
            self._record(name, key, result)
        result = self.with_new_failure_first(result)
        if result.is_bug:
            return self._judge_failure(result, key)
        if _is_unexercised(result):
            return self._judge_unexercised(name, result)
        known = failures.get(key)
        is_listed = known is not None and (not known.signatures or known.signatures != _untried(known, result))
        if result.verdict is Verdict.PASS and (is_listed or name in (self._baseline.not_exercised or ())):
            self._notes.append(f"fixed: {name} passes now; {self._record_hint} to remove its entry")
        return result

    def finish(self) -> Iterator[str]:
        """Write the file if this run records, and yield the lines to print. Scenarios that did not run stay in it."""
        path = self._baseline.path
        yield from self._notes
        if self._records:
            if self._may_share:
                yield f"note: {SHARED_SIGNATURE}"
            with Baseline.editing(path) as baseline:  # it may have changed while the scenarios ran
                again = KnownFailures(baseline, records=True, system=self._system)
                for result in self._recorded:
                    again.judge_instance(result)
            counts = counted(len(baseline.failures), "failure")
            counts += f" and {len(baseline.not_exercised)} not exercised" if baseline.not_exercised else ""
            yield f"{path} has {counts}; run with --known-failures {path} to accept them"
        elif self._is_outdated:
            lacks = "is from an earlier release and distinguishes fewer failures, so it can hide a new bug"
            yield f"hint: {path} {lacks}; {self._record_hint} to record it again"

    @property
    def _record_hint(self) -> str:
        return f"use `raftframe run` with --record-failures {self._baseline.path}"

    def _judge_failure(self, result: InstanceResult, key: str) -> InstanceResult:
        known = self._baseline.failures.get(key)
        if known is None:
            others = [str(one.system) for one in self._entries_of(_name_in_project(result.id)).values()]
            return (
                evolve(result, reason=f"{self._baseline.path} has it only for {', '.join(others)}")
                if others
                else result
            )
        self._is_outdated |= known.system is None
        if new := _new_failures(result, known, result):
            return evolve(result, reason=f"not in {self._baseline.path}: {'; '.join(new)}")
        for search in (one for run in (result, *result.other_runs) for one in run.explorations):
            if search.is_undecided:
                reason = f"its failures are known, but `{search.name}` (line {search.line}) has no verdict"
                return evolve(result, verdict=Verdict.UNKNOWN, reason=reason)
        self._may_share |= any(result.signature_of(failure).names_statement for failure in result.failures)
        return evolve(result, verdict=Verdict.KNOWN_BUG, reason=known.why)

    def _judge_unexercised(self, name: str, result: InstanceResult) -> InstanceResult:
        listed, premise = self._baseline.not_exercised, result.unmet_premise
        self._is_outdated |= listed is None
        if listed is None or premise is None:
            return result
        if name in listed:
            return evolve(result, verdict=Verdict.SKIP)
        if is_newer_than(self._baseline, result.id) and not self._entries_of(name):
            return result
        span = Span(split_instance_id(result.id)[0], premise.line, 1, 1)
        note = f"{self._baseline.path} does not list it; make the premise hold, or {self._record_hint}"
        diagnostic = Diagnostic(
            Severity.FAILED, "not exercised", span, Sources().line(span), label=premise.reason, notes=(note,)
        )
        failure = Failure("vacuous", span.line, 0, diagnostic)
        return evolve(result, verdict=Verdict.FAIL, failures=(failure,), unmet_premise=None)

    def _record(self, name: str, key: str, result: InstanceResult) -> None:
        failures, not_exercised = self._baseline.failures, self._baseline.not_exercised
        assert not_exercised is not None, "a recording begins this list"
        bugs = [run for run in (result, *result.other_runs) if run.is_bug]
        if result.verdict is not Verdict.PASS and not bugs and not _is_unexercised(result):
            return
        add_to_covered(self._baseline, result.id)
        before, reason = failures.pop(key, None), not_exercised.pop(name, None)
        if bugs:
            system = name_in(self._baseline, result.system)
            failures[key] = evolve(_entry_for(bugs, before), system=system, by_flag=self._by_flag)
        if before is not None and (untried := _untried(before, result)):
            entry = failures.get(key, evolve(before, signatures=()))
            checks = tuple(dict.fromkeys((*before.checks, *entry.checks)))
            signatures = (*untried, *(entry.signatures or ()))
            failures[key] = evolve(entry, checks=checks, signatures=signatures, why=before.why)
        if not bugs and result.unmet_premise is not None:
            not_exercised[name] = reason or result.unmet_premise.reason
        if before and (key not in failures or failures[key].why != before.why) and result.verdict is not Verdict.PASS:
            self._notes.append(f"changed: {name} was recorded with another cause: {before.why}")


def _is_unexercised(result: InstanceResult) -> bool:
    return result.unmet_premise is not None


def _name_in_project(instance_id: str) -> str:
    """Return the same name in every folder of a project. Without a project, it is relative to the current folder."""
    if is_in_suite(instance_id):
        return short_name(instance_id)
    file, binding = split_instance_id(instance_id)
    path = Path(file).resolve()
    settings = settings_of(Path.cwd()) or settings_of(path.parent)
    name = Path(os.path.relpath(path, Path.cwd() if settings is None else settings.source.parent)).as_posix()
    return name if binding is None else f"{name}[{binding}]"


def _signatures_of(result: InstanceResult, *, has_conditions: bool = True) -> list[str]:
    """Return a signature for each failure. Equal lines count separately, since they check different moments."""
    signatures: list[str] = []
    for failure in result.failures:
        if has_conditions:
            signature = result.located_signature_of(failure) + _suffix_for(result.settings)
        else:
            signature = str(result.signature_of(failure).without_condition())
        if failure.check in EXPECTATIONS or signature not in signatures:
            signatures.append(signature)
    return signatures


def _suffix_for(settings: str) -> str:
    return f" (with the settings {settings})" if settings else ""


def _untried(known: KnownFailure, result: InstanceResult) -> tuple[str, ...]:
    """Return the signatures in *known* that have other settings than all runs of *result*."""
    signatures = () if known.system is None else known.signatures or ()
    settings = ((one, match[1] if (match := _SETTINGS.search(one)) else "") for one in signatures)
    return tuple(one for one, chosen in settings if chosen not in (result.settings, *result.tried_settings))


def _new_failures(result: InstanceResult, known: KnownFailure, whole: InstanceResult | None = None) -> list[str]:
    """Return the failures of one run, *result*, that *known* lacks. *whole* has all runs of its instance.

    A failure that occurs with the first settings too is judged there, so a further value of a setting is no new bug.
    """
    if known.signatures is None:
        return sorted({failure.check for failure in result.failures} - {*known.checks})
    accepted = Counter(known.signatures)
    if whole is not None and known.system is not None:
        for run in (whole, *whole.other_runs):
            is_first = run.settings != result.settings and run.settings in whole.tried_settings[:1]
            if is_first and run.is_bug and not _new_failures(run, known):
                accepted |= Counter(_signatures_of(evolve(run, settings=result.settings)))
    return list(Counter(_signatures_of(result, has_conditions=known.system is not None)) - accepted)


def _entry_for(runs: Sequence[InstanceResult], before: KnownFailure | None) -> KnownFailure:
    """Return the entry that accepts the failed *runs*. It keeps the `why` of *before* unless its cause is new."""
    result = runs[0]
    cause = result.cause or result.failures[0]
    why = cause.violation.reason
    if before is not None and not _new_failures(evolve(result, failures=(cause,)), before):
        why = before.why
    checks = tuple(dict.fromkeys(failure.check for run in runs for failure in run.failures))
    signatures = _signatures_of(result)
    for run in runs[1:]:
        signatures += (Counter(_signatures_of(run)) - Counter(signatures)).elements()
    return KnownFailure(checks=checks, signatures=tuple(signatures), why=why)
