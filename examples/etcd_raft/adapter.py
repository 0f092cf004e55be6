"""etcd's Raft library behind a `RaftAdapter`. The Go program prints the adapter's fields itself, in `fields.go`."""

from __future__ import annotations

from pathlib import Path

from checker import PipeSystem, RaftAdapter, build_program

FEATURES = ("snapshots", "reads", "transfer", "membership", "learners", "joint", "reports", "sessions", "forwarding")


def build() -> Path:
    """Compile the server, unless that has been done, and return its path."""
    return build_program(__file__)


def adapt(*flags: str) -> RaftAdapter:
    """Return servers that run with the *flags* of `main.go`."""
    features = (*FEATURES, "prevote") if "-prevote" in flags else FEATURES
    return RaftAdapter(lambda names: PipeSystem([build(), *flags], nodes=names), features=features)


raft = adapt("-prevote")
without_prevote = adapt()
sending_early = adapt("-send-early")
with_leases = adapt("-prevote", "-lease-reads")
unaided = adapt("-prevote", "-unaided")
