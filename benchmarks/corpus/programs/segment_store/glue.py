from store import Store

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def start(store, request):
    request.ok(getattr(store, request.name)(*request.args))


system = Service(ObjectSystem(["store"], lambda name, node: Store()), KeyValue(["get", "put"]), start=start)
