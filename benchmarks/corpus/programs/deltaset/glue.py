from deltaset import Replica

from checker import ObjectSystem
from checker.workloads import GrowingSet, Service

NAMES = ["a", "b", "c"]
nodes = ObjectSystem(
    NAMES,
    lambda name, node: Replica([peer for peer in NAMES if peer != name], node.send),
    Replica.on_message,
    events={"tick": Replica.tick},
)
system = Service(
    nodes,
    GrowingSet(),
    start=lambda replica, request: request.ok(getattr(replica, request.name)(*request.args)),
)
