"""The small Raft without any opt-in, as an adapter of an earlier release has it."""

from checker import RaftAdapter
from examples.small_raft import cluster, server

raft = RaftAdapter(cluster, server=server)
