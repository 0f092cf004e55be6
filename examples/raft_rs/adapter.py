"""TiKV's `raft` crate behind a `RaftAdapter`. The Rust program prints the adapter's fields itself, in `fields.rs`."""

from checker import PipeSystem, RaftAdapter, build_program

FEATURES = ("snapshots", "reads", "transfer", "membership", "learners", "joint", "reports")

raft = RaftAdapter(
    lambda names: PipeSystem([build_program(__file__), "prevote"], nodes=names),
    features=(*FEATURES, "prevote"),
)
without_prevote = RaftAdapter(lambda names: PipeSystem([build_program(__file__)], nodes=names), features=FEATURES)
