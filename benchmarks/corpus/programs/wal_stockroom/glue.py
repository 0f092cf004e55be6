from stock import OPENING, Stockroom

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Model:
    def __init__(self):
        self.units = dict(OPENING)

    def levels(self):
        return [self.units[depot] for depot in sorted(self.units)]

    def move(self, source, target, units):
        if self.units[source] < units:
            return False
        self.units[source] -= units
        self.units[target] += units
        return True


def start(room, request):
    request.ok(room.handle(str(request.id), request.name, request.args))


nodes = ObjectSystem(
    ["db"], lambda name, node: Stockroom(), events={"checkpoint": Stockroom.checkpoint, "shutdown": Stockroom.shutdown}
)
workload = Linearizable(Model, ["levels", "move north south 2", "move south west 3", "move west north 1"])
system = Service(nodes, workload, start=start, retries=True, timers=["checkpoint"])
