"""After `sync()`, the data of a semidbm is on the disk."""

import semidbm

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def start(db, request):
    key = request.args[0].encode()
    if request.name == "get":
        return request.ok(int(db[key]) if key in db else None)
    db[key] = str(request.args[1])
    db.sync()
    request.ok(None)


system = ObjectSystem(["app"], lambda name, node: semidbm.open("db", "c"), events={"compact": lambda db: db.compact()})
service = Service(system, KeyValue(["get", "put"]), start=start)
