import asyncio

from member import Member

from checker import ObjectSystem, RaftAdapter


def call_later(delay_s, action):
    return asyncio.get_running_loop().call_later(delay_s, action)


def cluster(names, outsiders=0):
    founders = names[: max(1, len(names) - outsiders)]
    return ObjectSystem(
        names,
        make=lambda name, node: Member(name, founders, node.send, call_later, node.reply),
        on_message=Member.receive,
        events={
            "command": Member.submit,
            "compact": Member.compact,
            "add": lambda s, position: s.assign(names[position], "voters"),
            "demote": lambda s, position: s.assign(names[position], "learners"),
            "remove": lambda s, position: s.assign(names[position], None),
        },
    )


def server(s):
    return {
        "role": s.role,
        "term": s.store.term,
        "vote": s.store.vote,
        "log": [(entry.term, str(entry.config) if entry.config else entry.value) for entry in s.store.log],
        "snapshot": (s.store.base, s.store.snapshot["term"]),
        "commit": s.commit,
        "applied": s.commit,
        "data": s.values,
        "members": s.config["voters"],
        "learners": s.config["learners"],
    }


def message(m):
    fields = {key: m[key] for key in ("type", "term", "index", "log_term", "commit", "grant") if key in m}
    if "entries" in m:
        fields["entries"] = [entry.term for entry in m["entries"]]
    return fields


raft = RaftAdapter(
    cluster,
    server=server,
    message=message,
    reply=lambda value: {"command": value},
    features=["snapshots", "membership", "learners", "check_quorum"],
    settings={"outsiders": [0, 1, 2]},
)
