from proxy import Allocator, Proxy

from checker import ObjectSystem
from checker.workloads import Service, UniqueIds


async def start(proxy, request):
    try:
        request.ok(await proxy.generate())
    except (OSError, EOFError) as error:
        request.fail(type(error).__name__)


nodes = ObjectSystem(["allocator", "proxy"], lambda name, node: Proxy() if name == "proxy" else Allocator().start())
system = Service(nodes, UniqueIds(), start=start, nodes=["proxy"], faults_at=["proxy"], network="tcp")
