from tray import CAPACITY, Tray

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Buffer:
    def __init__(self):
        self.items = []

    def put(self, item):
        if len(self.items) == CAPACITY:
            return False
        self.items.append(item)
        return True

    def take(self):
        return self.items.pop(0) if self.items else None


def start(tray, request):
    request.ok(getattr(tray, request.name)(*request.args))


def service(operations):
    return Service(
        ObjectSystem(["a"], lambda name, node: Tray(), lambda tray, sender, message: None, interleave="locks"),
        Linearizable(Buffer, operations),
        start=start,
    )


system = service(["put {new}", "take"])
other_order = service(["take", "put {new}"])
