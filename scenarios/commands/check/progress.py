"""Keeps the progress and the findings of `raftframe check`, for a search that is stopped by force."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

import click
from attrs import asdict, evolve

from checker.engine.watchdog import ProgressCallback, SearchProgress
from checker.model.caveats import join_caveats
from checker.model.describing.description import shorten
from checker.model.late_threads import REQUESTS
from checker.model.support.activity import ACTIVITY
from checker.search.counterexample import Draft
from checker.search.known import entry_of
from checker.search.report import Counterexample, Report
from checker.simulation.report import Sampling
from checker.simulation.search import report_without_runs
from checker.traces.fitting import counted
from checker.traces.lines import one_line
from checker.traces.signature import Signature
from scenarios.commands.check.deadlines import CommandClock
from scenarios.commands.check.drafts import DraftFiles, still_fails
from scenarios.commands.check.files import WrittenFiles, scenario_kind
from scenarios.commands.check.flags import CheckOptions, SearchKind
from scenarios.commands.check.known_findings import BaselineResult
from scenarios.commands.check.printing import announce


class PartialResults:
    """The progress and the findings of a search. Unless the output *is_text*, only saved ones are announced."""

    def __init__(self, options: CheckOptions, clock: CommandClock, *, is_text: bool) -> None:
        self.known: Collection[str] = ()
        self.show_progress: ProgressCallback | None = None
        self.files: DraftFiles | None = None
        self._options, self._clock, self._is_text = options, clock, is_text
        self._drafts: dict[str, Counterexample] = {}  # the shortest of each failure
        self._announced: dict[str, Path] = {}  # the file that a line has named for each property
        self._unreplayed: list[Counterexample] = []  # the drafts whose replay an interrupt has prevented
        self._draft_texts: dict[str, str] = {}  # made early, since a forced stop must not run the user's code
        self._progress: SearchProgress | None = None
        self._findings: dict[Signature, str] = {}
        self.earlier_runs: dict[str, tuple[Draft, str]] = {}  # from before a restart, each with its scenario
        self._earlier_files: dict[str, Path] = {}  # of those runs

    def on_progress(self, progress: SearchProgress) -> None:
        """Keep *progress*, and show it."""
        self._progress = progress
        ACTIVITY.status = f"searching, {counted(progress.states, 'state' if self._options.bounds else 'event')}"
        if self.show_progress is not None:
            self.show_progress(progress)

    def on_finding(self, signature: Signature, reason: str) -> None:
        """Keep a violation whose run is not replayed yet, and announce it."""
        if not signature.is_among(self.known):
            self._findings[signature] = reason
        if self._is_text and self._options.keep_going:
            announce(self.known, signature, reason)

    def on_draft(self, found: Counterexample) -> None:
        """Save *found*, unless it is known or no better than an earlier run of its failure. Announce the file."""
        name = str(found.signature()) if self._options.keep_going or not found.is_confirmed else ""
        earlier = self._drafts.get(name)
        is_new = earlier is None or _kind_of(earlier) != _kind_of(found)
        if entry_of(found, self.known) or (earlier and not _replaces(found, earlier)):
            return
        self._drafts[name] = found
        if isinstance(found, Draft):
            self._findings.setdefault(found.signature(), found.reason)
        path = self.files.save(found) if self.files is not None and found.is_confirmed else None
        if is_new and (path or (self._is_text and not self._options.keep_going)):
            announce((), found.signature(), f"saved in {path}" if path else "shrinking the run", is_whole=bool(path))
            self._announced |= {found.property: path} if path else {}
        if isinstance(found, Draft) and self._is_text:
            with suppress(Exception):  # The replay explains a message that cannot be described.
                self._draft_texts[str(found.signature())] = found.brief()

    def print_unreplayed(self) -> None:
        """Print the events of the failures that the interrupt has left without a replay."""
        for text in filter(None, (self._draft_texts.get(str(found.signature())) for found in self._unreplayed)):
            click.echo(text)

    def before_restart(self) -> PartialResults:
        """Keep the failures for a search that begins again. Their states belong to nodes that are about to go."""
        for key, found in self._drafts.items():
            is_new = all(draft.signature() != found.signature() for draft, _ in self.earlier_runs.values())
            if is_new and self.files is not None and (text := self.files.portable_text(found)):
                name = str(found.signature()) if key in self.earlier_runs else key
                draft = Draft.of(found.property, found.reason, found.schedule, found.space)
                self.earlier_runs[name] = evolve(draft, provisional=found.signature()), text
                self._earlier_files |= {name: path} if (path := self.files.set_aside(found)) else {}
        self._drafts = {name: draft for name, (draft, _) in self.earlier_runs.items()}
        self._findings = {draft.signature(): draft.reason for draft in self._drafts.values()}
        return self

    def test_earlier_runs(self) -> None:
        """Forget the failures from before a restart that its nodes no longer have."""
        for name, (draft, text) in [*self.earlier_runs.items()]:
            if not still_fails(text, draft.property) and not REQUESTS:
                del self.earlier_runs[name], self._drafts[name], self._findings[draft.signature()]
                self._earlier_files.pop(name, None)
        if self.files is not None:
            paths = (*map(self.files.path_of, self._drafts.values()), *self._earlier_files.values())
            self.files.withdraw([*map(str, paths)])
        for name in sorted(self._announced.keys() - {draft.property for draft in self._drafts.values()}):
            path = self._announced.pop(name)
            click.echo(one_line(f"withdrawn: {path}, which fails only if the nodes share a library's state"), err=True)

    def name_kept_files(self) -> None:
        """Say that the error which ends the search says nothing against the failures that it has saved."""
        for name, path in self._announced.items():
            click.echo(one_line(f"kept: {path}; the error below has ended the search after it found {name}"), err=True)

    def withdraw(self, report: Report, files: WrittenFiles) -> None:
        """Remove the drafts that are not among the *files* of the final *report*. Say which failures were false."""
        kept = [path for paths in files.findings for path in paths.values()]
        for name, path in self._earlier_files.items():
            draft, reported = self.earlier_runs[name][0], report.violations or self._unreplayed[-1:]
            if str(path) not in kept and not any(_is_same_bug(draft, found) for found in reported):
                kept.append(str(path))
                self._announced.pop(draft.property, None)
                click.echo(
                    one_line(f"kept: {path}, with {draft.signature()} from before the search restarted"), err=True
                )
        if self.files is not None:
            self.files.withdraw(kept)
        pairs = [*zip(report.violations, files.findings, strict=False)]
        shown = {found.property for found, _ in pairs}
        saved = {found.property for found, paths in pairs if scenario_kind(self._options) in paths}
        for name in sorted(self._announced.keys() - saved - {found.property for found in self._unreplayed}):
            untested = f"{self._announced[name]}, which has not repeated the failure in its test"
            false = f"the saved run of {name}, which is not among the new failures"
            click.echo(one_line(f"withdrawn: {untested if name in shown else false}"), err=True)
        self._announced.clear()

    def draft_files(self, report: Report) -> WrittenFiles:
        """Return the drafts that stand for the violations of *report*."""
        findings = [*map(self._draft_file, report.violations), *({} for _ in report.departures)]
        return self.with_unreplayed(WrittenFiles({}, findings))

    def with_unreplayed(self, files: WrittenFiles) -> WrittenFiles:
        """Return *files* with the drafts of the failures that the interrupt has left without a trace."""
        findings = [*files.findings, *map(self._draft_file, self._unreplayed)]
        return WrittenFiles({**next(filter(None, findings), {}), **files.named}, findings)

    def _draft_file(self, found: Counterexample) -> dict[str, str]:
        path = self.files and found.is_confirmed and self.files.path_of(found)
        return {scenario_kind(self._options): str(path)} if path else {}

    def without_report(self) -> BaselineResult:
        """Return the result of a search that has returned no report."""
        progress = self._progress if self._options.bounds else None  # random simulation counts events instead
        empty = report_without_runs(Sampling(seed=self._options.seed or 0), self._clock.elapsed_s)
        report: Report = evolve(empty, system=self._options.reference or "", limits_hit=("interrupted",))
        if SearchKind.SAMPLED not in self._options.searches:
            counts = {"states": progress.states, "depth": progress.depth} if progress else {}
            fields = asdict(report, recurse=False)
            fields.update(counts, sampling=None)
            report = Report(**fields)
        reached = f"after {counted(report.states, 'state')}" if progress else "before the search had a result"
        return self.with_time(self.after_interrupt(BaselineResult("unknown", report, f"interrupted {reached}")))

    def after_interrupt(self, result: BaselineResult) -> BaselineResult:
        """Return *result* with the failures that the search had no time to report."""
        return self._with_lost_findings(self._with_drafts(result))

    def with_time(self, result: BaselineResult) -> BaselineResult:
        """Return *result* with the time that the user has waited, and with the phase in which it has run out."""
        report = evolve(result.report, seconds=self._clock.elapsed_s)
        if (phase := self._clock.overdue_in) is None:
            return evolve(result, report=report)
        limits = tuple("max_time_s" if limit == "interrupted" else limit for limit in report.limits_hit)
        flag = "--limit time" if result.verdict == "unknown" else "--shrink-time"
        caveats = join_caveats([f"the time ran out while {phase}; raise {flag}", report.not_explored])
        summary = "the time ran out before the search had a result" if result.verdict == "unknown" else result.summary
        return BaselineResult(result.verdict, evolve(report, limits_hit=limits, not_explored=caveats), summary)

    def _with_drafts(self, result: BaselineResult) -> BaselineResult:
        report = result.report
        shown = {found.property for found in (*report.violations, *(one.counterexample for one in report.known))}
        lost = [found for found in self._drafts.values() if found.property not in shown]
        if report.violations and not self._options.keep_going:
            return result
        self._unreplayed = [found for found in lost if isinstance(found, Draft)]
        if not (lost := [found for found in lost if not isinstance(found, Draft)]):
            return result
        report = evolve(report, verdict="fail", violations=(*report.violations, *lost))
        return BaselineResult("fail", report, result.summary and "found by random simulation")

    def _with_lost_findings(self, result: BaselineResult) -> BaselineResult:
        """Return *result* with a warning for each announced violation that the interrupt has left without a trace.

        It fails the check, unless a baseline might have accepted it: only a shrunk run has its final signature.
        """
        report = result.report
        shown = {found.property for found in (*report.violations, *(one.counterexample for one in report.known))}
        lost = [
            "found " + shorten(one_line(f"{signature}, but its run was not replayed in time: {reason}"), 240)
            for signature, reason in self._findings.items()
            if signature.check not in shown
        ]
        kinds = {*map(_kind_of, report.violations)}
        lost += [
            "also found " + shorten(one_line(f"{draft.signature()}, which --keep-going reports: {draft.reason}"), 240)
            for draft, _ in self.earlier_runs.values()
            if draft.property in shown and report.violations and _kind_of(draft) not in kinds
        ]
        if not lost:
            return result
        report = evolve(report, not_explored=join_caveats([*lost, report.not_explored]))
        if self.known or result.verdict == "fail":
            return evolve(result, report=report)
        summary = one_line(f"found {next(iter(self._findings)).check}, but stopped before its run was confirmed")
        return BaselineResult("fail", evolve(report, verdict="fail"), summary)


def _kind_of(found: Counterexample) -> tuple[str, str]:
    """Return the property and the exception of *found*. A replay may meet another one than its run has."""
    return found.property, found.signature().exception


def _is_same_bug(one: Counterexample, other: Counterexample) -> bool:
    """Compare the signatures without their rules, which only a shrunk run has in full."""
    return evolve(one.signature(), rule="") == evolve(other.signature(), rule="")


def _replaces(found: Counterexample, earlier: Counterexample) -> bool:
    """Prefer a run that is replayed, and among those the shortest of the latest kind."""
    if isinstance(found, Draft) or isinstance(earlier, Draft):
        return not isinstance(found, Draft)
    return _kind_of(found) != _kind_of(earlier) or len(found.schedule) < len(earlier.schedule)
