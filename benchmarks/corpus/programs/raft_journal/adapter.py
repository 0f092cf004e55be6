from checker import RaftAdapter


def server(s):
    n = s.node
    return {
        "role": n.role,
        "term": n.disk.term,
        "vote": n.disk.vote,
        "log": n.disk.log,
        "commit": n.commit,
        "applied": n.commit,
        "data": n.data,
    }


raft = RaftAdapter(
    "python node.py {name} {all:{name}}",
    command=lambda s, number: s.node.submit(number),
    server=server,
)
