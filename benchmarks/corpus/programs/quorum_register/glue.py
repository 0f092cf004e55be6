from register import NoQuorumError, Replica

from checker import ObjectSystem
from checker.workloads import KeyValue, Service

NAMES = ["a", "b", "c"]


async def make(name, node):
    replica = Replica(name, NAMES)
    await replica.start()
    return replica


async def start(replica, request):
    try:
        request.ok(await getattr(replica, request.name)(*request.args))
    except NoQuorumError:
        request.unknown("no quorum")


service = Service(ObjectSystem(NAMES, make), KeyValue(["get", "put"]), start=start)
