"""Many threads share one `SqliteDict`, and `commit()` persists."""

import threading

from sqlitedict import SqliteDict

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def make(name, node):
    return SqliteDict("data.sqlite")


def serve(db, request):
    if request.name == "get":
        value = db.get(request.args[0])
    else:
        value, db[request.args[0]] = None, request.args[1]
    db.commit()
    request.ok(value)


def start(app, request):
    threading.Thread(target=serve, args=(app, request)).start()


service = Service(ObjectSystem(["app"], make), KeyValue(["get", "put"]), start=start)
