from meter import Client, Meter

from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service


async def start(client, request):
    try:
        request.ok(await getattr(client, request.name)(*request.args))
    except OSError as error:  # TimeoutError is one too
        request.unknown(type(error).__name__)


system = ObjectSystem(["meter", "web"], lambda name, node: Meter().start() if name == "meter" else Client("meter"))
meter = Service(system, AtomicCounter(), start=start, nodes=["web"], faults_at=["web"], network="tcp")
