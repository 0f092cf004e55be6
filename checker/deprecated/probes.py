"""The method through which a Raft's adapter kept its probes for later commands."""

from __future__ import annotations

from collections.abc import Callable
from types import ModuleType

from raftframe.deprecated.aliases import warn


def add_probed(system: ModuleType) -> None:
    """Give `RaftAdapter` the method `probed`. It runs the probe each time, since a stale result can hide a failure."""

    def probed(_raft: object, name: str, probe: Callable[[], object]) -> object:
        warn("RaftAdapter.probed", "a call of the probe")
        with system.probing():
            return probe()

    system.RaftAdapter.probed = probed
