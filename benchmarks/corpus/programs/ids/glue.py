from http.client import HTTPException

from ids import Allocator, Front

from checker import ObjectSystem
from checker.workloads import Service, UniqueIds


def start(front, request):
    try:
        request.ok(front.generate())
    except (OSError, HTTPException) as error:
        request.fail(str(error))


nodes = ObjectSystem(["allocator", "f1", "f2"], lambda name, node: Allocator() if name == "allocator" else Front())
system = Service(nodes, UniqueIds(), start=start, nodes=["f1", "f2"], network="tcp")
