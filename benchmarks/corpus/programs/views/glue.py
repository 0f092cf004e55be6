from views import Replica, ViewService

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


async def make(name, node):
    return ViewService(node.send) if name == "views" else Replica(name, node.send)


async def start(replica, request):
    try:
        request.ok(await replica.execute(*request.operation))
    except PermissionError:
        request.fail("not the primary")
    except ConnectionError:
        request.unknown("deposed")


nodes = ObjectSystem(["views", "a", "b"], make, Replica.on_message)
system = Service(nodes, KeyValue(), start=start, nodes=["a", "b"], faults_at=[])
