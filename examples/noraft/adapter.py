"""The crate `noraft` behind a `RaftAdapter`. The Rust program prints the adapter's fields itself."""

from checker import PipeSystem, RaftAdapter, build_program

raft = RaftAdapter(
    lambda names: PipeSystem([build_program(__file__)], nodes=names),
    features=("snapshots", "reads", "membership"),
)
