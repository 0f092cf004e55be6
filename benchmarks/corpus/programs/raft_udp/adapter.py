from checker import RaftAdapter

raft = RaftAdapter(
    "python node.py --id {number} --cluster {all:{number}=127.0.0.1:900{number}}",
    command=lambda s, number: s.node.put("x", number),
    server=lambda s: {
        "role": s.node.role,
        "term": s.node.state.current_term,
        "log": s.node.state.log,
        "commit": s.node.commit_index,
    },
)
