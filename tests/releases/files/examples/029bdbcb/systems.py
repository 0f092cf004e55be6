"""The adapters of `searches.py`."""

import adapter

from checker import RaftAdapter

by_line = RaftAdapter(
    "python node.py 800{number} {all:800{number}}",
    command=lambda s, number: s.node.propose(f"set x {number}"),
    server=lambda s: dict(role=s.node.role, term=s.node.term, log=s.node.log, commit=s.node.commit),
    edition="0.9",
)
raft = RaftAdapter(adapter.cluster, server=adapter.server, edition="0.9")


def make_raft():
    return RaftAdapter(adapter.cluster, server=adapter.server, edition="0.9")
