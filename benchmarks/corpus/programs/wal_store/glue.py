from store import Store

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def start(store, request):
    request.ok(getattr(store, request.name)(*request.args))


service = Service(ObjectSystem(["db"], lambda name, node: Store()), KeyValue(["get", "put"]), start=start)
