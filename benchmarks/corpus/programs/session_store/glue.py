from sessions import Client, Server

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


def start(client, request):
    try:
        request.ok(client.call(request.name, *request.args))
    except OSError as error:
        request.unknown(str(error))


system = ObjectSystem(["store", "web1", "web2"], lambda name, node: Server() if name == "store" else Client("store"))
service = Service(
    system,
    KeyValue(["get", "put", "delete"]),
    start=start,
    nodes=["web1", "web2"],
    faults_at=["store"],
    network="tcp",
)
