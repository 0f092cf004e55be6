from raft import Raft

from checker import ObjectSystem, RaftAdapter


def cluster(names):
    return ObjectSystem(
        names,
        make=lambda name, node: Raft(name, names, node.send),
        on_message=Raft.receive,
        events={"tick": Raft.tick, "command": Raft.propose, "compact": Raft.compact},
    )


def server(s):
    return {
        "role": s.role,
        "term": s.term,
        "vote": s.vote,
        "commit": s.commit,
        "applied": s.applied,
        "data": s.data,
        "log": [tuple(entry) for entry in s.log],
        "snapshot": (s.snapshot["index"], s.snapshot["term"]),
    }


raft = RaftAdapter(cluster, server=server, features=["snapshots"])
