"""The application that the saved runs of a `ClusterMachine` in format 2 name."""

from __future__ import annotations

from collections.abc import Hashable

from raftframe.api.app import Applied, RecordingApp
from scenarios.raft.store import is_operation, value_of


class CountingStore(RecordingApp):
    """The answer to a command is its number. Only `get KEY` returns a value."""

    def apply(self, state: tuple[Hashable, ...], operation: Hashable) -> Applied:
        if str(operation).startswith("get ") and is_operation(str(operation)):
            return Applied((*state, operation), f"ok {value_of(operation, state)}")
        return super().apply(state, operation)
