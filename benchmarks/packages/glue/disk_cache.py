"""The operations of a diskcache `Index` are atomic and thread-safe, and survive the process."""

import threading

import diskcache

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def serve(index, request):
    key, *values = request.args
    if request.name == "get":
        return request.ok(index.get(key, [None])[0])
    with index.transact():
        if allowed := request.name == "put" or index.get(key, [None])[0] == values[0]:
            index[key] = [values[-1], "x" * 40_000]  # large values go to files
    request.ok(None if request.name == "put" else allowed)


def start(index, request):
    threading.Thread(target=serve, args=(index, request)).start()


service = Service(
    ObjectSystem(["app"], lambda name, node: diskcache.Index("index")),
    KeyValue(),
    start=start,
)
