from checker import RaftAdapter

raft = RaftAdapter(
    "python node.py 800{number} {peers:800{number}}",
    command=lambda s, number: s.raft.propose(f"set x {number}"),
    server=lambda s: {
        "role": s.raft.role,
        "term": s.raft.term,
        "vote": s.raft.voted_for,
        "log": s.raft.log,
        "commit": s.raft.commit_index,
    },
)
