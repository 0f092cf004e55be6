"""Checks that each query through the pool gets its answer."""

import threading
from typing import Any

from pool import Pool

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Doubler:
    def query(self, number: int) -> int:
        return number * 2


def start(pool: Pool, request: Any) -> None:
    threading.Thread(target=lambda: request.ok(pool.query(*request.args))).start()


nodes = ObjectSystem(["app"], lambda name, node: Pool())
system = Service(nodes, Linearizable(Doubler, ["query {new}"]), start=start)
