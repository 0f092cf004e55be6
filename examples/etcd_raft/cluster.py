"""Servers in Go that use etcd's Raft library, and what must hold for them. README.md has the results."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checker import PipeSystem
from examples.etcd_raft.adapter import build


def etcd_raft() -> PipeSystem:
    """Return servers that store entries before they send messages."""
    return PipeSystem([build()])


def sending_early() -> PipeSystem:
    """Return servers that send messages while they store the entries of the same batch."""
    return PipeSystem([build(), "-send-early"])


def election_safety(servers: Mapping[Any, Any]) -> str | None:
    """No term has two leaders."""
    terms = [server["term"] for server in servers.values() if server["role"] == "Leader"]
    return None if len(set(terms)) == len(terms) else "two servers lead the same term"


def _applied(server: Any) -> list[str]:
    """Return the term and the command of each applied entry: t1, or t1.0. The log must have no snapshot."""
    return [f"t{term}.{command}".rstrip(".") for term, command in server["log"][: server["applied"]]]


def same_log(servers: Mapping[Any, Any]) -> str | None:
    """No two servers apply different entries at the same index."""
    logs = {name: _applied(server) for name, server in servers.items()}
    for index in range(max(map(len, logs.values()))):
        applied = {name: log[index] for name, log in logs.items() if index < len(log)}
        if len(set(applied.values())) > 1:
            return f"at index {index + 1}, " + " and ".join(
                f"{name} applied {entry}" for name, entry in applied.items()
            )
    return None
