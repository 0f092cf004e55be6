from cache import Cache, Database, Peer

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


async def make(name, node):
    return Database(node.send, ["x", "y"]) if name == "db" else Cache(node.send)


async def start(cache, request):
    request.ok(await getattr(cache, request.name)(*request.args))


nodes = ObjectSystem(["db", "x", "y"], make, Peer.on_message)
system = Service(nodes, KeyValue(["get", "put"]), start=start, nodes=["x", "y"], faults_at=["x", "y"])
