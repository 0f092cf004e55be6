"""Keeps the progress and the announced findings of `raftframe check`, for a search that is stopped by force."""

from __future__ import annotations

import time
from collections.abc import Collection

from attrs import evolve

from checker.engine.watchdog import ProgressCallback, SearchProgress
from checker.model.caveats import join_caveats
from checker.model.describing.description import shorten
from checker.model.support.activity import ACTIVITY
from checker.search.report import Report
from checker.traces.fitting import counted
from checker.traces.lines import one_line
from checker.traces.signature import Signature
from scenarios.commands.check.flags import CheckOptions
from scenarios.commands.check.known_findings import BaselineResult
from scenarios.commands.check.printing import announce
from scenarios.commands.processes.signals import keep_failure


class PartialResults:
    """The progress and the findings that a search has told of. Only *is_text* output announces findings."""

    def __init__(self, options: CheckOptions, *, is_text: bool) -> None:
        self.known: Collection[str] = ()
        self.show_progress: ProgressCallback | None = None
        self._options, self._is_text, self._begin_s = options, is_text, time.perf_counter()
        self._progress: SearchProgress | None = None
        self._findings: dict[Signature, str] = {}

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
            keep_failure()
        if self._is_text:
            announce(self.known, signature, reason if self._options.keep_going else "shrinking the run")

    def without_report(self) -> BaselineResult:
        """Return the result of a search that has returned no report."""
        progress = self._progress if self._options.bounds else None  # random simulation counts events instead
        report = Report(
            verdict="unknown",
            system=self._options.reference or "",
            complete=False,
            limits_hit=("interrupted",),
            states=progress.states if progress else 0,
            depth=progress.depth if progress else 0,
            seconds=time.perf_counter() - self._begin_s,
            violations=(),
            reached=None,
            never_enabled=(),
            transitions=0,
            distinct_steps=0,
            deadlocks=0,
            pruned=0,
            visited_bytes=0,
            disk_bytes=0,
            compile_seconds=0,
            collision_probability=0,
            sometimes={},
            marks={},
            events={},
            first_depth={},
        )
        reached = f"after {counted(report.states, 'state')}" if progress else "before the search had a result"
        return self.with_lost_findings(BaselineResult("unknown", report, f"interrupted {reached}"))

    def with_lost_findings(self, result: BaselineResult) -> BaselineResult:
        """Return *result* with a warning for each announced violation that the interrupt has left without a trace.

        It fails the check, unless a baseline might have accepted it: only a shrunk run has its final signature.
        """
        report = result.report
        shown = {found.property for found in (*report.violations, *(one.counterexample for one in report.known))}
        lost = [
            "found "
            + shorten(one_line(f"{signature}, but its run was not replayed before the interrupt: {reason}"), 240)
            for signature, reason in self._findings.items()
            if signature.check not in shown
        ]
        if not lost:
            return result
        report = evolve(report, not_explored=join_caveats([*lost, report.not_explored]))
        if self.known or result.verdict == "fail":
            return evolve(result, report=report)
        summary = "interrupted before the counterexample was ready; search again to see it"
        return BaselineResult("fail", evolve(report, verdict="fail"), summary)
