from chain import Master, Replica

from checker import ObjectSystem
from checker.workloads import KeyValue, Service

CHAIN = ["a", "b", "c"]


def make(name, node):
    return Master(CHAIN, node.send) if name == "master" else Replica(name, CHAIN, node.send)


def start(replica, request):
    if not replica.submit([request.name, *request.args], request.ok):
        request.fail("not the head")


system = ObjectSystem(["master", *CHAIN], make, Replica.on_message, events={"tick": Replica.tick})
# No node has a disk, so none restarts. A partition stands for a failed replica.
service = Service(system, KeyValue(["get", "put"]), start=start, nodes=CHAIN, faults_at=[])
