import uuid

from roster import BLOCK, Registry, Worker

from checker import ObjectSystem
from checker.workloads import Service, UniqueIds

WORKERS = ["w1", "w2"]


def make(name, node):
    return Registry(node.send) if name == "registry" else Worker(node.send, lambda: uuid.uuid4().hex)


def start(worker, request):
    if (number := worker.generate()) is None:
        request.fail("no ids in stock")
    else:
        request.ok(number)


def all_are_members(nodes):
    return nodes["registry"].members() == WORKERS


def blocks_are_recorded(nodes):
    if "registry" not in nodes:
        return None
    owners = dict(nodes["registry"].db.execute("SELECT number, owner FROM blocks"))
    for name in WORKERS:
        for number in nodes[name].ids if name in nodes else []:
            if owners.get(number // BLOCK) != name:
                return f"{name} has the id {number}, but the registry has not given it that block"
    return None


nodes = ObjectSystem(["registry", *WORKERS], make, Registry.on_message, events={"tick": Registry.tick})
system = Service(nodes, UniqueIds(), start=start, nodes=WORKERS, recovered=all_are_members, tick_period_s=1)
