import json

from checker import RaftAdapter


def server(s):
    return {
        "role": s.peer.role,
        "term": s.peer.term,
        "vote": s.peer.vote,
        "log": [tuple(entry) for entry in s.peer.log],
        "commit": s.peer.commit,
        "applied": s.peer.commit,
        "data": s.peer.values,
    }


def message(datagram):
    fields = json.loads(datagram)
    if "entries" in fields:
        fields["entries"] = [term for term, _ in fields["entries"]]
    names = ("type", "term", "index", "log_term", "entries", "commit", "grant")
    return {name: fields[name] for name in names if name in fields}


raft = RaftAdapter(
    "python peer.py {name} {all:{name}}",
    command=lambda s, number: s.peer.put(number),
    server=server,
    message=message,
    reply=lambda number, result: result is True,
    events={"transfer": lambda s, position: s.peer.hand_over(s.peer.names[position])},
    features=["prevote", "transfer"],
)
