"""The adapter of groupraft.py."""

from groupraft import Raft

from checker import ObjectSystem, RaftAdapter


def cluster(names, max_batch):
    return ObjectSystem(
        names,
        make=lambda name, node: Raft(name, names, node.send, node.reply, max_batch),
        on_message=Raft.receive,
        events={
            "tick": Raft.tick,
            "command": Raft.submit,
            "read": Raft.read,
            "compact": Raft.compact,
            "transfer": lambda s, place: s.transfer(names[place]),
        },
    )


def server(s):
    return {
        "role": s.role,
        "term": s.disk.term,
        "vote": s.disk.vote,
        "commit": s.commit_index,
        "applied": s.last_applied,
        "data": s.value,
        "log": s.disk.entries,
        "snapshot": (s.disk.base, s.disk.base_term),
    }


FEATURES = ["prevote", "check_quorum", "snapshots", "reads", "transfer"]
raft = RaftAdapter(
    cluster,
    server=server,
    reply=lambda answer: answer,
    features=FEATURES,
    settings={"max_batch": [8, 1]},
)
