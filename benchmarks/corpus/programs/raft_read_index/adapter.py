from raft import Register

from checker import ObjectSystem, RaftAdapter


def cluster(names):
    return ObjectSystem(
        names,
        make=lambda name, node: Register(name, names, node.send, node.reply),
        on_message=Register.on_message,
        events={"tick": Register.poll, "command": Register.write, "read": Register.read},
    )


def server(s):
    return {
        "role": s.role,
        "term": s.term,
        "vote": s.vote,
        "commit": s.commit,
        "applied": s.commit,
        "data": s.value,
        "log": s.log,
    }


raft = RaftAdapter(cluster, server=server, reply=lambda reply: reply, features=["prevote", "reads"])
