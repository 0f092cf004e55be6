import json

from checker import RaftAdapter


def server(s):
    return {
        "role": s.keeper.role,
        "term": s.keeper.term,
        "vote": s.keeper.vote,
        "log": [tuple(entry) for entry in s.keeper.log],
        "snapshot": (s.keeper.base, s.keeper.snapshot["term"]),
        "commit": s.keeper.commit,
        "applied": s.keeper.commit,
        "data": s.keeper.values,
    }


def message(data):
    try:
        messages = [json.loads(line) for line in data.splitlines()]
    except ValueError:
        return None
    if not messages:
        return None
    fields = ([m for m in messages if m.get("grant")] or messages)[-1]
    if fields.get("done"):
        fields["type"] = "InstallSnapshot"
    if "entries" in fields:
        fields["entries"] = [term for term, _ in fields["entries"]]
    names = ("type", "term", "index", "log_term", "entries", "commit", "grant")
    return {name: fields[name] for name in names if name in fields}


raft = RaftAdapter(
    "python keeper.py {name} {all:{name}}",
    command=lambda s, number: s.keeper.put(number),
    server=server,
    message=message,
    reply=lambda number, result: result is True,
    events={"compact": lambda s: s.keeper.compact()},
    features=["snapshots"],
)
