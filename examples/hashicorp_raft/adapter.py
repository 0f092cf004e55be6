"""hashicorp/raft behind a `RaftAdapter`. The Go program prints the fields of a server itself, in `server.go`."""

from __future__ import annotations

import hashlib
import os
import subprocess
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from checker import PipeSystem, RaftAdapter

FEATURES = ("check_quorum", "snapshots", "reads", "transfer", "membership", "learners")


@cache
def build() -> Path:
    """Compile the server, unless that has been done, and return its path. Other sources have another path."""
    folder = Path(__file__).resolve().parent
    sources = sorted([*folder.glob("*.go"), folder / "go.mod", *(folder.parents[1] / "sdk" / "go").rglob("*.go*")])
    digest = hashlib.sha256(b"".join(bytes(file) + file.read_bytes() for file in sources)).hexdigest()[:12]
    caches = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "raftframe"
    program, writing = caches / f"hashicorp_raft-{digest}", ["go", "run", "raftframe/goroutines/overlay", caches / "go"]
    overlay = subprocess.check_output(list(map(str, writing)), cwd=folder, text=True).strip()
    subprocess.run(["go", "build", "-buildvcs=false", "-overlay", overlay, "-o", program, "."], cwd=folder, check=True)
    return program


def message(call: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the fields of a call or its response. A call that has failed is no part of Raft."""
    if "error" in call:
        return None
    kind, args, reply = call["method"], call["args"], call.get("reply")
    fields: dict[str, Any] = {"type": kind, "term": args.get("Term")}
    if kind == "AppendEntries":
        fields |= {"index": args["PrevLogEntry"], "log_term": args["PrevLogTerm"], "commit": args["LeaderCommitIndex"]}
        fields["entries"] = [entry["Term"] for entry in args["Entries"] or ()]
    elif "LastLogIndex" in args:
        fields |= {"index": args["LastLogIndex"], "log_term": args["LastLogTerm"]}
    if reply is None:
        return fields
    index = fields["index"] + len(fields.get("entries", ())) if kind in ("AppendEntries", "InstallSnapshot") else None
    grant = reply.get("Granted", reply.get("Success"))
    return {"type": f"{kind}Response", "term": reply.get("Term"), "grant": grant, "index": index}


def adapt(*flags: str) -> RaftAdapter:
    """Return servers that run with the *flags* of `main.go`."""
    return RaftAdapter(
        lambda names: PipeSystem([build(), *flags], nodes=names),
        message=message,
        features=(*FEATURES, "prevote") if "-prevote" in flags else FEATURES,
        habits=["calls"],
    )


raft = adapt("-prevote")
without_prevote = adapt()
