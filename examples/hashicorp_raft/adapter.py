"""hashicorp/raft behind a `RaftAdapter`. The package `raftframe/hashicorp` prints the adapter's fields itself."""

from __future__ import annotations

from checker import PipeSystem, RaftAdapter, build_program

FEATURES = ("prevote", "check_quorum", "snapshots", "reads", "transfer", "membership", "learners")
DEADLINES = {"contact": 1}  # the library caps the back-off of heartbeats at half of its HeartbeatTimeout

raft = RaftAdapter(
    lambda names: PipeSystem([build_program(__file__)], nodes=names),
    features=FEATURES,
    habits=["calls"],
    deadlines=DEADLINES,
)
