"""Checks that each fetched report is whole."""

import threading
from typing import Any

from reports import fetch, render, serve

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Sizes:
    def fetch(self, number: int) -> int:
        return len(render(number))


class Server:
    def __init__(self) -> None:
        threading.Thread(target=serve, daemon=True).start()


class Client:
    def start(self, request: Any) -> None:
        try:
            request.ok(len(fetch("server", *request.args)))
        except OSError:
            request.fail("no answer")


nodes = ObjectSystem(["server", "app"], lambda name, node: Server() if name == "server" else Client())
workload = Linearizable(Sizes, ["fetch {new}"])
system = Service(nodes, workload, start=Client.start, nodes=["app"], network="tcp")
