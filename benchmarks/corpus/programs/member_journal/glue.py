"""Checks that the journal keeps each acknowledged member."""

from typing import Any

from journal import Journal

from checker import ObjectSystem
from checker.workloads import GrowingSet, Service


def start(journal: Journal, request: Any) -> None:
    try:
        request.ok(getattr(journal, request.name)(*request.args))
    except OSError:
        request.unknown("disk error")


nodes = ObjectSystem(["store"], lambda name, node: Journal("members.log"))
system = Service(nodes, GrowingSet(), start=start)
