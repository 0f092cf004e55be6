"""Checks the spool against a queue."""

from typing import Any

from spool import Spool

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Queue:
    def __init__(self) -> None:
        self.items: list[int] = []

    def submit(self, document: int) -> None:
        self.items.append(document)

    def take(self) -> int | None:
        return self.items.pop(0) if self.items else None


def start(spool: Spool, request: Any) -> None:
    request.ok(getattr(spool, request.name)(*request.args))


nodes = ObjectSystem(["spool"], lambda name, node: Spool("jobs"))
system = Service(nodes, Linearizable(Queue, ["submit {new}", "take"]), start=start)
