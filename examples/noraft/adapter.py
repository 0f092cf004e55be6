"""The crate `noraft` behind a `RaftAdapter`. The Rust program prints the adapter's fields itself."""

from __future__ import annotations

import hashlib
import os
import subprocess
from functools import cache
from pathlib import Path

from checker import PipeSystem, RaftAdapter


@cache
def build() -> Path:
    """Compile the server, unless that has been done, and return its path."""
    folder = Path(__file__).resolve().parent
    clone = hashlib.sha256(bytes(folder)).hexdigest()[:12]  # Cargo would take the files of two clones for the same
    target = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "raftframe" / f"noraft-{clone}"
    subprocess.run(["cargo", "build", "--quiet", "--target-dir", target], cwd=folder, check=True)
    return target / "debug" / "noraft_server"


raft = RaftAdapter(lambda names: PipeSystem([build()], nodes=names), features=("snapshots", "reads", "membership"))
