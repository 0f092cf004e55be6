from checker import RaftAdapter

raft = RaftAdapter(
    "python node.py --id {number} --cluster {all:{number}=127.0.0.1:700{number}} --data data{number}",
    command=lambda s, number: s.raft.propose(["x", number]),
    server=lambda s: {"role": s.raft.role, "term": s.raft.term, "log": s.raft.log, "commit": s.raft.commit},
)
