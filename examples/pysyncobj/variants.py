"""The servers of `store.py` with other settings and events. Each of these systems shows another bug of PySyncObj."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from examples.pysyncobj.store import EVENTS, Peer, Store, cluster, compact

THREE = ("s1", "s2", "s3")


def remove(server: Store, number: int) -> bool:
    """Remove a peer from the cluster: first s2, then s3."""
    if server._isLeader():
        server.removeNodeFromCluster(Peer(THREE[1 + number]))
        server.doTick()
    return bool(server._isLeader())


members = cluster(THREE, {**EVENTS, "remove": remove}, dynamicMembershipChange=True)
snapshots = cluster(THREE, {**EVENTS, "compact": compact})
journals = cluster(("s1",), {**EVENTS, "compact": compact}, journalFile="journal")
large_commands = cluster(("s1", "s2"), EVENTS, appendEntriesBatchSizeBytes=10)


def committed_entries_are_applied(servers: Mapping[str, Any]) -> str | None:
    """A server applies all committed entries at once, after a restart too."""
    for name, server in servers.items():
        if server.raftLastApplied < server.raftCommitIndex:
            return f"{name} has committed {server.raftCommitIndex} entries, and applied {server.raftLastApplied}"
    return None
