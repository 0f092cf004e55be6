from checker import RaftAdapter

raft = RaftAdapter(
    "python server.py {index} {all:localhost:5005{index}}",
    command=lambda s, number: s.raft.Put({"key": "x", "value": number}, None),
    server=lambda s: {
        "role": s.raft.state,
        "term": s.raft.current_term,
        "log": s.raft.entries,
        "commit": s.raft.commit_index,
    },
)
