from depot import SHELVES, Depot, Desk

from checker import ObjectSystem
from checker.workloads import Linearizable, Service

DESKS = ["east", "west"]


class Model:
    def __init__(self):
        self.parcels = []

    def put(self, parcel):
        if len(self.parcels) == SHELVES:
            return False
        self.parcels.append(parcel)
        return True

    def take(self):
        return self.parcels.pop(0) if self.parcels else None


def start(desk, request):
    desk.submit(request.name, request.args[0] if request.args else None, request.ok, request.fail)


system = Service(
    ObjectSystem(
        ["depot", *DESKS],
        lambda name, node: Depot(node.send) if name == "depot" else Desk(node.send),
        on_message=Desk.on_message,
        events={"tick": Desk.tick},
    ),
    Linearizable(Model, ["put {new}", "take"]),
    start=start,
    nodes=DESKS,
    faults_at=DESKS,  # the depot has no disk
)
