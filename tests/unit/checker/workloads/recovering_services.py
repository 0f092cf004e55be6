"""Services for the recovery check."""

import asyncio
import random
import threading

from checker import ObjectSystem
from checker.workloads import GrowingSet, Service, UniqueIds


def service_of(make, workload, names=("a",), events=(), **arguments):
    handlers = {name: lambda node, name=name: getattr(node, name)() for name in events}
    system = ObjectSystem(names, make, lambda node, *given: node.receive(*given), events=handlers)
    return Service(
        system,
        workload,
        start=lambda node, request: node.start(request),
        faults_at=[],
        timers=[name for name in events if name == "tick"] if events else None,
        **arguments,
    )


class Front:
    """Waits *patience_s* for a store that sleeps thirty times for 10 ms."""

    def __init__(self, node, patience_s):
        self.send, self.patience_s, self.answered = node.send, patience_s, {}

    async def start(self, request):
        event = self.answered[request.id] = asyncio.Event()
        self.send("store", request.id)
        try:
            await asyncio.wait_for(event.wait(), self.patience_s)
            request.ok(request.id)
        except TimeoutError:
            request.unknown()

    async def receive(self, sender, number):
        if sender == "store":
            return self.answered[number].set()
        for _ in range(30):
            await asyncio.sleep(0.01)
        return self.send(sender, number)


def front_service(kind, patience_s, timers="in order"):
    def make(_name, node):
        if kind is not Front:
            threading.Thread(target=int).start()
        return kind(node, patience_s)

    system = ObjectSystem(["front", "store"], make, kind.receive, timers=timers)
    return Service(system, UniqueIds(), start=kind.start, nodes=["front"], recovery_rounds=40)


class Gossip:
    def __init__(self, name, node):
        self.send, self.peers, self.items = node.send, [peer for peer in "abc" if peer != name], set()

    def tick(self):
        self.send(random.choice(self.peers), sorted(self.items))

    def receive(self, _sender, items):
        self.items.update(items)

    def start(self, request):
        self.items.update(request.args)
        request.ok(sorted(self.items))


def gossip():
    return service_of(Gossip, GrowingSet(), names=[*"abc"], events=["tick"])
