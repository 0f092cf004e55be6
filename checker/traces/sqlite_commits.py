"""Finds a commit that SQLite has read back from its write-ahead log, although its sync had failed."""

from __future__ import annotations

import re

from checker.model.faults.write_faults import CRASHED_IN_WRITE, LOSES_WRITES, FaultMark
from checker.traces.trace import StepKind, Trace


def revived_commits(trace: Trace) -> list[int]:
    """Return the step in which the sync of a WAL fails, if its node restarts and later loses that file's writes."""
    failed: dict[str | None, tuple[int, bool]] = {}  # by node: the step, and whether it has restarted since
    for number, step in enumerate(trace.steps if trace.violations else (), 1):
        first, has_restarted = failed.get(step.actor, (0, False))
        if has_restarted and re.search(rf"{LOSES_WRITES}\S+-wal\b", step.name):  # as a scenario names that choice
            return [first]
        if any(isinstance(mark, FaultMark) and mark.is_wal_sync for mark in step.marks):
            failed[step.actor] = number, CRASHED_IN_WRITE in step.marks
        elif first and step.kind is StepKind.RESTART:
            failed[step.actor] = first, True
    return []
