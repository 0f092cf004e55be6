"""Many threads share one `SqliteDict`, and `commit()` persists."""

import threading

from sqlitedict import SqliteDict

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def make(name, node):
    db = SqliteDict("data.sqlite")
    return lambda: db  # the report fails if it can see the dict


def serve(app, request):
    db = app()
    if request.name == "get":
        value = db.get(request.args[0])
    else:
        value, db[request.args[0]] = None, request.args[1]
    db.commit()
    request.ok(value)


def start(app, request):
    threading.Thread(target=serve, args=(app, request)).start()


service = Service(ObjectSystem(["app"], make, edition="0.7"), KeyValue(["get", "put"]), start=start)
