from checker import RaftAdapter

raft = RaftAdapter(
    "python raft_node.py --name {name} --listen localhost:700{number} --peers '{peers:{name}=localhost:700{number}}'",
    command=lambda s, number: s.node.Submit({"command": f"set x {number}"}, None),
    server=lambda s: {
        "role": s.node.role,
        "term": s.node.journal.term,
        "log": s.node.journal.entries,
        "commit": s.node.commit_index,
    },
)
