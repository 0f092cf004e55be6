from paxos import Member

from checker import ObjectSystem

NAMES = ["a", "b", "c"]


def propose(member):
    return member.propose(f"{member.name}{member.state['round']}")


system = ObjectSystem(
    NAMES,
    lambda name, node: Member(name, NAMES, node.send),
    Member.on_message,
    events={"propose": propose},
)


def agreement(nodes):
    chosen = {}
    for node in nodes.values():
        for slot, value in node.state["chosen"].items():
            assert chosen.setdefault(slot, value) == value, f"slot {slot} has two values"
