from raft import Raft

from checker import ObjectSystem, RaftAdapter


def cluster(names, outsiders=0):
    founders = names[: len(names) - outsiders]
    return ObjectSystem(
        names,
        make=lambda name, node: Raft(name, founders, node.send),
        on_message=Raft.receive,
        events={
            "timeout": Raft.on_election_timeout,
            "heartbeat": Raft.on_heartbeat_timeout,
            "command": Raft.propose,
            "add": lambda s, position: s.add_server(names[position]),
            "remove": lambda s, position: s.remove_server(names[position]),
        },
    )


def server(s):
    return {"role": s.role, "term": s.term, "vote": s.vote, "commit": s.commit, "log": s.log, "members": s.members}


raft = RaftAdapter(cluster, server=server, features=["membership"], settings={"outsiders": [0, 1, 2]})
