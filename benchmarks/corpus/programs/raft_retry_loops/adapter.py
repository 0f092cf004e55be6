"""The adapter of node.py. Only threads hold the server, so it is looked up by its class."""

from checker import RaftAdapter, running_objects


def command(s, number):
    return running_objects(s)["RaftServer"].submit(f"set x {number}")


def server(s):
    node = running_objects(s)["RaftServer"]
    return {
        "role": node.role,
        "term": node.term,
        "vote": node.voted_for,
        "log": node.log,
        "commit": node.commit,
        "applied": len(node.applied),
        "data": node.applied,
    }


raft = RaftAdapter("python node.py 800{number} '{peers:800{number}}'", command=command, server=server)
