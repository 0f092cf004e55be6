"""hashicorp/raft behind a `RaftAdapter`. The package `raftframe/hashicorp` prints the adapter's fields itself."""

from __future__ import annotations

from checker import PipeSystem, RaftAdapter, build_program

OPT_INS = ["guarded_commands", "strict_recovery", "clock", "any_role", "disk_faults", "slow_apply", "answers"]
OPT_INS += ["forward_only"]
FEATURES = ("prevote", "check_quorum", "snapshots", "reads", "transfer", "membership", "learners", *OPT_INS)
DEADLINES = {"contact": 1}  # the library caps the back-off of heartbeats at half of its HeartbeatTimeout

raft = RaftAdapter(
    lambda names: PipeSystem([build_program(__file__)], nodes=names),
    features=FEATURES,
    habits=["calls"],
    deadlines=DEADLINES,
)
