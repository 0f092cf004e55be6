"""The `SQLiteQueue` of persist-queue is a thread-safe FIFO queue that survives the process."""

import threading

import persistqueue

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Fifo:
    def __init__(self):
        self.items = []

    def put(self, item):
        self.items.append(item)

    def get(self):
        return self.items.pop(0) if self.items else None


def serve(queue, request):
    if request.name == "put":
        return request.ok(queue.put(*request.args))
    try:
        request.ok(queue.get(block=False))
    except persistqueue.Empty:
        request.ok(None)


def start(queue, request):
    threading.Thread(target=serve, args=(queue, request)).start()


system = ObjectSystem(
    ["app"],
    lambda name, node: persistqueue.SQLiteQueue("queue", multithreading=True),
)
service = Service(system, Linearizable(Fifo, ["put {new}", "get"]), start=start)
