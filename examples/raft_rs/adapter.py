"""TiKV's `raft` crate behind a `RaftAdapter`. The Rust program prints the adapter's fields itself, in `fields.rs`."""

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
    target = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "raftframe" / "raft_rs"
    subprocess.run(["cargo", "build", "--quiet", "--target-dir", target], cwd=Path(__file__).parent, check=True)
    return target / "debug" / "raft_rs"


raft = RaftAdapter(lambda names: PipeSystem([build(), str(len(names)), "prevote"]), features=(*FEATURES, "prevote"))
without_prevote = RaftAdapter(lambda names: PipeSystem([build(), str(len(names))]), features=FEATURES)
