from store import Store, call

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


class Gateway:
    pass


async def make(name, _node):
    return await Store().listen() if name == "store" else Gateway()


async def start(_gateway, request):
    try:
        request.ok(await call(request.name, list(request.args)))
    except OSError as error:
        request.unknown(type(error).__name__)


system = ObjectSystem(["store", "gate"], make)
workload = KeyValue(["get", "put", "cas"])
service = Service(system, workload, start=start, nodes=["gate"], faults_at=["store"], network="tcp")
