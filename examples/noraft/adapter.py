"""The crate `noraft` behind a `RaftAdapter`. The Rust program prints the adapter's fields itself."""

from __future__ import annotations

import os
import subprocess
from functools import cache
from pathlib import Path

from checker import PipeSystem, RaftAdapter


@cache
def build() -> Path:
    """Compile the server, unless that has been done, and return its path."""
    target = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "raftframe" / "noraft"
    subprocess.run(["cargo", "build", "--quiet", "--target-dir", target], cwd=Path(__file__).parent, check=True)
    return target / "debug" / "noraft_server"


raft = RaftAdapter(lambda names: PipeSystem([build(), *names]), features=("snapshots", "reads", "membership"))
