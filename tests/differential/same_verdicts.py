"""Compares the verdicts of a reduced search and a full one."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Any

from attrs import frozen

from checker.explore import Report, check
from checker.model.properties import Predicate
from checker.model.system import ActorId, State, System
from examples.raft_core import Server


@frozen
class Seen:
    """The part of a search's result that a reduction must preserve."""

    report: Report
    views: frozenset[Hashable]

    @property
    def broken(self) -> set[str]:
        """The properties that broke."""
        return {failure.property for failure in self.report.violations}

    @property
    def lengths(self) -> dict[str, int]:
        """Return how long the run to each violation is."""
        return {failure.property: len(failure.schedule) for failure in self.report.violations}


def explore(system: System, view: Any, **options: Any) -> Seen:
    """Explore, and collect every tuple of views."""
    views: set[Hashable] = set()

    def note(shown: Mapping[ActorId, Hashable], _history: object) -> bool:
        views.add(tuple(shown.values()))
        return True

    collector = Predicate("collector", note, view=view)
    report = check(system, sometimes=[collector], stop_at_first=False, **options)
    return Seen(report, frozenset(views))


def assert_same_verdicts(reduced: Seen, full: Seen) -> None:
    """Same verdict, same broken properties, each replayed in the full space; same views."""
    assert (reduced.report.verdict, reduced.report.complete) == (full.report.verdict, full.report.complete)
    assert reduced.broken == full.broken
    assert reduced.views == full.views
    if full.report.complete:
        assert _local_events(reduced.report) == _local_events(full.report)
        assert set(reduced.report.happened) <= set(full.report.happened)
        assert set(reduced.report.marks) <= set(full.report.marks)
        assert reduced.report.warnings == full.report.warnings


def _local_events(report: Report) -> set[str]:
    return {name for name in report.happened if not name.startswith("deliver ")}


def role_term_log_commit(_actor: ActorId, state: State) -> Hashable:
    """Return what Raft's safety speaks of."""
    assert isinstance(state, Server)
    return state.role, state.term, state.log, state.commit_index
