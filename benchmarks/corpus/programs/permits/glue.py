from permits import PERMITS, Gateway, Server

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Semaphore:
    def __init__(self):
        self.free = PERMITS

    def acquire(self):
        if not self.free:
            raise BlockingIOError("no permit is free")
        self.free -= 1
        return True

    def release(self):
        if self.free == PERMITS:
            return False
        self.free += 1
        return True


def service(operations):
    nodes = ObjectSystem(
        ["server", "gateway"],
        lambda name, node: (Server if name == "server" else Gateway)(node.send),
        Server.on_message,
        events={"tick": Gateway.tick},
    )
    return Service(
        nodes,
        Linearizable(Semaphore, operations),
        start=lambda gateway, request: gateway.submit(request.name, request.id, request.ok),
        nodes=["gateway"],
        faults_at=["gateway"],  # the server has no disk
    )


system = service(["acquire", "release"])
other_order = service(["release", "acquire"])
