"""Checks the batcher against a counter; it has no disk, so it does not crash."""

from typing import Any

from batcher import Batcher

from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service


def start(batcher: Batcher, request: Any) -> None:
    request.ok(getattr(batcher, request.name)(*request.args))


nodes = ObjectSystem(["counter"], lambda name, node: Batcher())
system = Service(nodes, AtomicCounter(), start=start, faults_at=[])
