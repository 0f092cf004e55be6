"""The transactions of ZODB are atomic and durable, and read one snapshot."""

import threading

import ZODB
from persistent.mapping import PersistentMapping
from ZODB.POSException import ConflictError

from checker import ObjectSystem
from checker.workloads import Service, Transfers

BALANCES = {"x": 10, "y": 10}


def make(name, node):
    db = ZODB.DB("Data.fs")
    with db.transaction() as connection:
        for account, balance in BALANCES.items():
            if account not in connection.root():
                connection.root()[account] = PersistentMapping(balance=balance)
    return db


def serve(db, request):
    try:
        with db.transaction() as connection:
            root = connection.root()
            if request.name == "read":
                result = {account: root[account]["balance"] for account in BALANCES}
            else:
                source, target, amount = request.args
                if result := root[source]["balance"] >= amount:
                    root[source]["balance"] -= amount
                    root[target]["balance"] += amount
    except ConflictError:
        return request.fail("conflict")
    request.ok(result) if result else request.fail("too little money")


def start(db, request):
    threading.Thread(target=serve, args=(db, request)).start()


# ZODB closes its storage on purpose if a commit cannot be finished, and this glue does not reopen it.
service = Service(
    ObjectSystem(["app"], make, without=["disk_faults"], control=["ZODB", "transaction"]),
    Transfers(BALANCES),
    start=start,
)
