"""Small services for each workload and each kind of system. `make(True)` has a bug, and `make(False)` has none."""

from __future__ import annotations

import asyncio
import os
import sys
from pathlib import Path

from checker import EventKind, ObjectSystem, PipeSystem, Send, Step
from checker.objects.ground.values import FrozenDict
from checker.workloads import AtomicCounter, Bank, GrowingSet, KeyValue, Linearizable, Service, Transfers, UniqueIds


def call_method(thing, request):
    request.ok(getattr(thing, request.name)(*request.args))


def alone(make, workload, **options):
    return Service(ObjectSystem(["a"], lambda name, node: make()), workload, start=call_method, **options)


class Sequence:
    """Reserves two ids at a time on its disk."""

    def __init__(self, has_bug):
        self.has_bug, self.file = has_bug, Path("reserved")
        self.next = self.end = int(self.file.read_text()) if self.file.exists() else 0

    def generate(self):
        if self.next == self.end:
            with Path("next").open("w", encoding="utf-8") as file:
                print(self.next if self.has_bug else self.end + 2, file=file, flush=True)
                os.fsync(file.fileno())
            Path("next").replace(self.file)
            os.fsync(folder := os.open(".", os.O_RDONLY))
            os.close(folder)
            self.end += 2
        self.next += 1
        return self.next


def unique_ids(has_bug):
    return alone(lambda: Sequence(has_bug), UniqueIds())


class Account:
    def __init__(self, has_bug):
        self.has_bug, self.balance = has_bug, 0

    def credit(self, amount):
        self.balance += amount
        return self.balance

    def debit(self, amount):
        return (amount <= self.balance or (self.has_bug and self.balance > 0)) and self.credit(-amount)

    def query(self):
        return self.balance


def bank(has_bug):
    return alone(lambda: Account(has_bug), Bank(), faults_at=[])


class Queue:
    def __init__(self, end=0):
        self.items, self.end = [], end

    def enqueue(self, item):
        self.items.append(item)

    def dequeue(self):
        return self.items.pop(self.end) if self.items else None


def own_model(has_bug):
    return alone(lambda: Queue(-has_bug), Linearizable(Queue, ["enqueue {new}", "dequeue"]), faults_at=[])


class Gossip:
    """A set that is sent to the peers in each tick. With the bug, a new element is sent only once."""

    def __init__(self, peers, send, has_bug):
        self.peers, self.send, self.has_bug, self.elements = peers, send, has_bug, set()

    def add(self, element):
        self.elements.add(element)
        for peer in self.peers:
            self.send(peer, [element])

    def read(self):
        return self.elements

    def tick(self):
        for peer in () if self.has_bug else self.peers:
            self.send(peer, sorted(self.elements))

    def on_message(self, sender, elements):
        self.elements.update(elements)


def growing_set(has_bug):
    system = ObjectSystem(
        ["a", "b"],
        lambda name, node: Gossip([peer for peer in "ab" if peer != name], node.send, has_bug),
        Gossip.on_message,
        events={"tick": Gossip.tick},
    )
    return Service(system, GrowingSet(), start=call_method, faults_at=[])


class Ledger:
    """Waits in the middle of a transfer. With the bug, reads do not take the lock."""

    def __init__(self, has_bug):
        self.has_bug, self.balances, self.lock = has_bug, {"x": 10, "y": 10}, asyncio.Lock()

    async def transfer(self, source, target, amount):
        async with self.lock:
            if self.balances[source] >= amount:
                self.balances[source] -= amount
                await asyncio.sleep(0.01)
                self.balances[target] += amount

    async def read(self):
        if self.has_bug:
            return dict(self.balances)
        async with self.lock:
            return dict(self.balances)


async def await_method(thing, request):
    request.ok(await getattr(thing, request.name)(*request.args))


def on_asyncio(has_bug):
    return Service(
        ObjectSystem(["a"], lambda name, node: Ledger(has_bug)), Transfers(), start=await_method, faults_at=[]
    )


def piped(has_bug):
    system = PipeSystem([sys.executable, Path(__file__).with_name("piped_store.py")]).with_settings({"cache": has_bug})
    return Service(system, KeyValue(["get", "put"]))


class PlainCounter:
    """A `System` without live nodes. It promises to apply a request once, and with the bug does not."""

    actors = ("a",)
    local_kinds = (EventKind("tick", "ticks"),)

    def __init__(self, has_bug):
        self.has_bug = has_bug

    def initial(self, actor):
        return 0, frozenset()

    def step(self, actor, state, event):
        if not hasattr(event, "message"):
            return Step(state)
        (total, done), request = state, event.message
        if request["id"] not in done or self.has_bug:
            total += sum(request["args"])
        return Step((total, done | {request["id"]}), (Send(event.source, FrozenDict(id=request["id"], result=total)),))


def plain_system(has_bug, retries=True):
    return Service(PlainCounter(has_bug), AtomicCounter(), retries=retries)
