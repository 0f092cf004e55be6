from serials import Edge, Registry

from checker import ObjectSystem
from checker.workloads import Service, UniqueIds


async def start(node, request):
    serial = await node.next_serial() if isinstance(node, Edge) else None
    request.fail("no serial here") if serial is None else request.ok(serial)


system = ObjectSystem(
    ["registry", "e1", "e2"],
    lambda name, node: Registry().start() if name == "registry" else Edge("registry"),
)
service = Service(system, UniqueIds(), start=start)
