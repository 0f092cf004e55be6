from outbox import Billing, Shop

from checker import ObjectSystem

system = ObjectSystem(
    ["shop", "billing"],
    lambda name, node: (Shop if name == "shop" else Billing)(node.send),
    Shop.on_message,
    events={"order": Shop.order, "relay": Shop.relay},
)


def invariant(nodes):
    charges = nodes["billing"].charges()
    assert len(charges) == len(set(charges)), "an order was charged twice"


def recovered(nodes):
    return nodes["billing"].charges() == nodes["shop"].orders()
