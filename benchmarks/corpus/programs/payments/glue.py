from client import Client

from checker import ObjectSystem
from checker.workloads import Bank, Service


def make(name, node):
    return node.run_program("python server.py 8080") if name == "bank" else Client("bank", 8080)


def start(client, request):
    try:
        if request.name == "query":
            request.ok(client.balance())
        else:
            sign = 1 if request.name == "credit" else -1
            request.ok(client.pay(f"order-{request.id}", sign * request.args[0]))
    except TimeoutError:
        request.unknown("no answer")


system = ObjectSystem(["bank", "shop"], make)
service = Service(system, Bank(), start=start, nodes=["shop"], retries=True, network="tcp")
