"""The part of a search plan that every Raft shares."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from checker.search.report import Counterexample
from scenarios.runner.counterexample import CounterexampleFile
from scenarios.runner.errors import ActionError
from scenarios.runner.exploration import Plan


class RaftPlan(Plan):
    """A search that checks recovery."""

    def send_only(self, commands: Sequence[str]) -> None:
        """Let clients send *commands* if everything may happen, in place of those of the scenario."""
        raise ActionError("an adapted Raft numbers its commands itself: leave out `sending`")

    def recovery_scenario(self, stuck: Counterexample, where: Mapping[str, Any]) -> CounterexampleFile:
        from scenarios.raft.recovery_scenario import recovery_scenario  # slow to import: the guide of a Raft

        return recovery_scenario(self.run.setup, stuck, given=self.run.cluster.recorder.replayable_events, **where)
