"""TiKV's `raft` crate behind a `RaftAdapter`. The Rust program prints the adapter's fields itself, in `fields.rs`."""

from __future__ import annotations

import hashlib
import os
import subprocess
from functools import cache
from pathlib import Path

from checker import PipeSystem, RaftAdapter

FEATURES = ("snapshots", "reads", "transfer", "membership", "learners")


@cache
def build() -> Path:
    """Compile the server, unless that has been done, and return its path."""
    folder = Path(__file__).resolve().parent
    clone = hashlib.sha256(bytes(folder)).hexdigest()[:12]  # Cargo would take the files of two clones for the same
    target = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "raftframe" / f"raft_rs-{clone}"
    subprocess.run(["cargo", "build", "--quiet", "--target-dir", target], cwd=folder, check=True)
    return target / "debug" / "raft_rs"


raft = RaftAdapter(lambda names: PipeSystem([build(), "prevote"], nodes=names), features=(*FEATURES, "prevote"))
without_prevote = RaftAdapter(lambda names: PipeSystem([build()], nodes=names), features=FEATURES)
