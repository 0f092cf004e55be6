from checker import RaftAdapter


def server(s):
    node = s.node
    return {
        "role": node.state,
        "term": node.current_term,
        "vote": node.voted_for,
        "log": node.log,
        "commit": node.commit_index,
        "applied": len(node.applied),
        "data": node.applied,
    }


raft = RaftAdapter(
    "python raftd.py {name} {all:{name}}",
    command=lambda s, number: s.node.submit(f"set x {number}"),
    server=server,
)
