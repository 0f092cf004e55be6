from commit import Coordinator, Participant

from checker import ObjectSystem

PARTICIPANTS = ["a", "b"]


def make(name, node):
    return Coordinator(PARTICIPANTS, node.send) if name == "tm" else Participant("tm", node.send)


system = ObjectSystem(
    ["tm", *PARTICIPANTS],
    make,
    Coordinator.on_message,
    events={"begin": Coordinator.begin, "tick": Coordinator.tick},
)


def atomic(nodes):
    for transaction, status in nodes["a"].status.items():
        outcomes = {status, nodes["b"].status.get(transaction)}
        assert not {"commit", "abort"} <= outcomes, f"{transaction} is both committed and aborted"


def nothing_in_doubt(nodes):
    return all("prepared" not in nodes[name].status.values() for name in PARTICIPANTS)
