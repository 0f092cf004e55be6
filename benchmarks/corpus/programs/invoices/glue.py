from invoices import Server, call

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Model:
    def __init__(self):
        self.placed = set()

    def place(self, order):
        self.placed.add(order)
        return True

    def orders(self):
        return sorted(self.placed)


class Shop:
    def start(self, request):
        try:
            request.ok(call("server", request.name, *request.args))
        except OSError as error:
            request.unknown(type(error).__name__)


def all_invoiced(nodes):
    return set(nodes["server"].orders) <= nodes["server"].invoiced


system = Service(
    ObjectSystem(["server", "shop"], lambda name, node: Server() if name == "server" else Shop(), interleave="locks"),
    Linearizable(Model, ["place {new}", "orders"]),
    start=Shop.start,
    nodes=["shop"],
    faults_at=["server"],
    network="tcp",
    recovered=all_invoiced,
)
