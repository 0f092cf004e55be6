from checker import RaftAdapter

raft = RaftAdapter(
    "python raft.py 600{number} {peers:600{number} }",
    command=lambda s, number: s.node.set("x", number),
    server=lambda s: {"role": s.node.role, "term": s.node.term, "log": s.node.log, "commit": s.node.commit_index},
)
