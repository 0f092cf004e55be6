from escrow import Shop

from checker import ObjectSystem

SHARES = {"a": 1, "b": 2, "c": 4}


def make(name, node):
    return Shop(name, [peer for peer in SHARES if peer != name], SHARES[name], node.send)


system = ObjectSystem(list(SHARES), make, Shop.on_message, events={"order": Shop.order})


def never_oversold(nodes):
    sold = sum(shop.totals["sold"] for shop in nodes.values())
    assert sold <= sum(SHARES.values()), f"{sold} items are sold"
