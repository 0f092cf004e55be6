"""etcd's Raft library behind a `RaftAdapter`. The Go program prints the adapter's fields itself, in `fields.go`."""

from __future__ import annotations

import hashlib
import os
import subprocess
from functools import cache
from pathlib import Path

from checker import PipeSystem, RaftAdapter

FEATURES = ("snapshots", "reads", "transfer", "membership", "learners", "joint", "reports")


@cache
def build() -> Path:
    """Compile the server, unless that has been done, and return its path. Other sources have another path."""
    folder = Path(__file__).resolve().parent
    sources = sorted([*folder.glob("*.go"), folder / "go.mod", *(folder.parents[1] / "sdk" / "go").glob("*.go")])
    digest = hashlib.sha256(b"".join(bytes(file) + file.read_bytes() for file in sources)).hexdigest()[:12]
    program = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "raftframe" / f"etcd_raft-{digest}"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", program, "."], cwd=folder, check=True)
    return program


def adapt(*flags: str) -> RaftAdapter:
    """Return servers that run with the *flags* of `main.go`."""
    features = (*FEATURES, "prevote") if "-prevote" in flags else FEATURES
    return RaftAdapter(lambda names: PipeSystem([build(), *flags], nodes=names), features=features)


raft = adapt("-prevote")
without_prevote = adapt()
sending_early = adapt("-send-early")
unaided = adapt("-prevote", "-unaided")
