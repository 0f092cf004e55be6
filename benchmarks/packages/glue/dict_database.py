"""Sessions are ACID, and safe for threads."""

import threading

import dictdatabase as ddb

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


class App:
    def __init__(self):
        if not ddb.at("store").exists():
            ddb.at("store").create({})


def serve(request):
    key, *values = request.args
    if request.name == "get":
        return request.ok(ddb.at("store").read().get(key))
    with ddb.at("store").session() as (session, store):
        if allowed := request.name == "put" or store.get(key) == values[0]:
            store[key] = values[-1]
            session.write()
    request.ok(None if request.name == "put" else allowed)


def start(app, request):
    threading.Thread(target=serve, args=(request,)).start()


service = Service(ObjectSystem(["app"], lambda name, node: App()), KeyValue(), start=start)
