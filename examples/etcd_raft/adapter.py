"""etcd's Raft library behind a `RaftAdapter`. The Go program prints the adapter's fields itself, in `fields.go`."""

from __future__ import annotations

import os
import subprocess
from functools import cache
from pathlib import Path

from checker import PipeSystem, RaftAdapter

FEATURES = ("snapshots", "reads", "transfer", "membership", "learners")


@cache
def build() -> Path:
    """Compile the server, unless that has been done, and return its path."""
    program = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "raftframe" / "etcd_raft"
    subprocess.run(["go", "build", "-o", program, "."], cwd=Path(__file__).parent, check=True)
    return program


def adapt(*flags: str) -> RaftAdapter:
    """Return servers that run with the *flags* of `main.go`."""
    features = (*FEATURES, "prevote") if "-prevote" in flags else FEATURES
    return RaftAdapter(lambda names: PipeSystem([build(), f"-servers={len(names)}", *flags]), features=features)


raft = adapt("-prevote")
without_prevote = adapt()
sending_early = adapt("-send-early")
