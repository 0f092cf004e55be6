from relay import Depot, Shop

from checker import ObjectSystem

system = ObjectSystem(
    ["depot", "shop"],
    lambda name, node: (Depot if name == "depot" else Shop)(node.send),
    on_message=Depot.on_message,
    events={"ship": Depot.ship, "tick": Depot.tick},
)


def exactly_once(nodes):
    shelf = list(nodes["shop"].shelf)
    assert len(shelf) == len(set(shelf)), "a parcel is on the shelf twice"
    assert nodes["depot"].confirmed <= len(shelf), "a confirmed parcel is missing"
