"""The searches of a scenario about a service."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from checker.search.report import Counterexample
from checker.workloads.service import CALLS
from scenarios.language import tree
from scenarios.runner.counterexamples.endless_file import EndlessFile
from scenarios.runner.exploration import Plan


class ServicePlan(Plan):
    """A search in which clients call operations, and which may check recovery."""

    def kinds_of(self, item: tree.VaryItem) -> list[str]:
        """Return every call of the workload for `vary client`."""
        if item.kind != "client":
            return super().kinds_of(item)
        return [name for name, kind in self.run.setup.kinds.items() if kind.budget == CALLS]

    def complete(self, options: Sequence[tree.SearchOption]) -> None:
        """Add the property of the workload, unless the scenario ignores it."""
        self.properties += [
            one for one in self.run.setup.standard_properties if one.name not in self.run.cluster.ignored
        ]

    def recovery_scenario(self, stuck: Counterexample, where: Mapping[str, Any]) -> EndlessFile:
        """Return the file of a run that does not recover."""
        from scenarios.raft.recovery_scenario import recovery_scenario  # slow to import: the guide of a Raft

        return recovery_scenario(self.run.setup, stuck, given=self.run.cluster.recorder.replayable_events, **where)
