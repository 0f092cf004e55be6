from replica import Replica

from checker import ObjectSystem, RaftAdapter


def cluster(names):
    return ObjectSystem(
        names,
        make=lambda name, node: Replica(name, names, node.send, node.reply),
        on_message=Replica.receive,
        events={"tick": Replica.tick, "command": Replica.write, "read": Replica.read, "compact": Replica.compact},
    )


def server(s):
    return {
        "role": s.role,
        "term": s.term,
        "vote": s.vote,
        "log": [tuple(entry) for entry in s.log],
        "snapshot": (s.base, s.snapshot["term"]),
        "commit": s.commit,
        "applied": s.commit,
        "data": s.values,
    }


def message(m):
    fields = {key: m[key] for key in ("type", "term", "index", "log_term", "commit", "grant") if key in m}
    if "entries" in m:
        fields["entries"] = [term for term, _ in m["entries"]]
    return fields


def reply(output):
    if "written" in output:
        return {"command": output["written"]}
    return output if "read" in output else None


raft = RaftAdapter(cluster, server=server, message=message, reply=reply, features=["snapshots", "reads"])
