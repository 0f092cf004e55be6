from store import Store

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def start(store, request):
    store.submit(request.name, request.args, request.ok)


nodes = ObjectSystem(["kv"], lambda name, node: Store())
system = Service(nodes, KeyValue(["get", "put", "cas", "delete"]), start=start)
