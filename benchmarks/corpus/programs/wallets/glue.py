import sqlite3

from wallets import TooPoor, Wallets

from checker import ObjectSystem
from checker.workloads import Service, Transfers

OPENING = {"x": 10, "y": 10, "z": 10}


def start(wallets, request):
    try:
        request.ok(wallets.submit(request.name, *request.args).result())
    except TooPoor:
        request.fail("too poor")
    except sqlite3.OperationalError as error:
        request.unknown(str(error))


system = ObjectSystem(["game"], lambda name, node: Wallets(OPENING))
wallets = Service(system, Transfers(OPENING), start=start)
