from harbour import Harbour, Ship

from checker import ObjectSystem

SHIPS = ("ada", "bea")

system = ObjectSystem(
    ["harbour", *SHIPS],
    lambda name, node: Harbour(node.send) if name == "harbour" else Ship(name, node.send),
    on_message=Harbour.on_message,
    events={"ask": Ship.ask, "sail": Ship.sail},
)


def one_ship(nodes):
    assert sum(nodes[name].docked for name in SHIPS) <= 1, "two ships share the berth"
