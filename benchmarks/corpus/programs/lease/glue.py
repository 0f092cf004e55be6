from lease import LockServer, Store, Worker

from checker import ObjectSystem
from checker.workloads import KeyValue, Service

KINDS = {"lock": LockServer, "store": Store, "w1": Worker, "w2": Worker}


def start(worker, request):
    if not worker.submit(request.id, request.operation, request.ok):
        request.fail("busy")


nodes = ObjectSystem(
    list(KINDS), lambda name, node: KINDS[name](node.send), Worker.on_message, events={"tick": Worker.tick}
)
system = Service(nodes, KeyValue(), start=start, nodes=["w1", "w2"], faults_at=["lock", "w1", "w2"])
