from shards import Server

from checker import ObjectSystem
from checker.workloads import KeyValue, Service

NAMES = ["a", "b", "c"]


class ManagedServer(Server):
    """Add the operator, who moves any shard to any server."""

    def __init__(self, name, node):
        super().__init__(name, NAMES, node.send)
        self.choose = node.choose

    def rebalance(self):
        if not self.movable_shards():
            return False
        self.migrate(self.choose(self.movable_shards()), self.choose(self.peers))
        return True


def start(server, request):
    if not server.owns(request.args[0]):
        # An earlier attempt of this request may have succeeded at the owner.
        request.unknown("not the owner")
    elif request.name == "get":
        request.ok(server.get(*request.args))
    else:
        request.ok(server.put(request.id, *request.args))


system = ObjectSystem(
    NAMES, ManagedServer, Server.on_message, events={"tick": Server.tick, "rebalance": ManagedServer.rebalance}
)
service = Service(system, KeyValue(["get", "put"]), start=start, retries=True, timers={"tick": 1})
