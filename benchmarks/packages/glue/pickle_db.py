"""A saved pickledb survives the process. It never syncs, so it promises nothing about a power failure."""

import pickledb

from checker import ObjectSystem
from checker.workloads import KeyValue, Service

OLD = hasattr(pickledb, "load")


def make(name, node):
    return pickledb.load("data.json", False) if OLD else pickledb.PickleDB("data.json")


def start(db, request):
    if request.name == "get":
        return request.ok(db.get(request.args[0]) if request.args[0] in db.db else None)
    db.set(*request.args)
    if not (db.dump() if OLD else db.save()):
        raise SystemExit("the save failed")
    request.ok(None)


service = Service(ObjectSystem(["app"], make), KeyValue(["get", "put"]), start=start)
