from checker import RaftAdapter

raft = RaftAdapter(
    "python node.py 800{number} {all:800{number}}",
    command=lambda s, number: s.node.propose(f"set x {number}"),
    server=lambda s: {"role": s.node.role, "term": s.node.term, "log": s.node.log, "commit": s.node.commit},
)
