"""The part of a search plan that every Raft shares."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, cast

from checker.model.properties import Monitor
from checker.search.report import Counterexample
from scenarios.language import terms
from scenarios.raft.cluster import RaftCluster
from scenarios.raft.setup import RaftSetup
from scenarios.raft.store import HINT, command_text, is_operation
from scenarios.raft.tree import Has, VaryRequest
from scenarios.runner.counterexamples.endless_file import EndlessFile
from scenarios.runner.errors import ActionError
from scenarios.runner.exploration import Plan


class RaftPlan(Plan):
    """A search that checks recovery."""

    @property
    def has_store(self) -> bool:
        """True if commands are operations of the key-value store."""
        return cast(RaftSetup, self.run.setup).has_store

    def monitor_for(self, condition: terms.Condition) -> Monitor | None:
        """A condition that looks for a command needs the committed entries, since a snapshot may hide it."""
        is_needed = any(map(self.finds_commands, terms.walk(condition)))
        return cast(RaftCluster, self.run.cluster).commit_monitor if is_needed else None

    def finds_commands(self, part: terms.Node) -> bool:
        """Check whether *part* of a condition looks for a client's command in a log."""
        return isinstance(part, Has) or (isinstance(part, terms.Contains) and part.left.name == "log")

    def command_of(self, item: VaryRequest) -> str:
        """Return the text of the command in *item*. For the store, the default is `write`."""
        if not item.words and not self.has_store:
            raise ActionError("vary client: add a command, as in `client c1 credit 10`")
        text = command_text(item.words, self.run.resolver().text, self.has_store) if item.words else "write"
        if not item.repeats:
            self._validate(text)
        return text

    def _validate(self, command: str) -> None:
        if self.has_store and not is_operation(command):
            raise ActionError(f"unknown operation `{command}`; {HINT}")

    def send_only(self, commands: Sequence[str]) -> None:
        """Let clients send *commands* if everything may happen, in place of those of the scenario."""
        for command in commands:
            self._validate(command)

    def recovery_scenario(self, stuck: Counterexample, where: Mapping[str, Any]) -> EndlessFile:
        from scenarios.raft.recovery_scenario import recovery_scenario  # slow to import: the guide of a Raft

        return recovery_scenario(self.run.setup, stuck, given=self.run.cluster.recorder.replayable_events, **where)
