"""Keeps nodes alive at the end of their history, so that the next step from there repeats no event.

A node whose code waits cannot be put back. A scenario, a replay or a walk mostly continues from the newest state of
each node, and finds it here. A step moves the node on, so a second step from the same state repeats its events.

Saving a node with a fork would cost about as much as replaying 25 events.
"""

from __future__ import annotations

import weakref
from collections.abc import Hashable
from typing import Final

from checker.objects.ground.redirects import real_thread
from checker.objects.memory.lifetimes import Finalizers
from checker.objects.steps.driver import NodeDriver
from checker.objects.world.node import Node

MAX_PARKED: Final = 64  # a scenario also tries steps that it does not take, and each of them leaves a node behind


class ParkedNodes:
    """Nodes whose tasks still wait, by their history. No snapshot can put their objects back."""

    def __init__(self, driver: NodeDriver) -> None:
        self._driver = driver
        self._nodes: dict[Hashable, Node] = {}  # the oldest first
        self._thread = real_thread()  # a greenlet cannot go on in another one
        self._finalizers: set[Finalizers] = set()  # unlike a history, they do not refer to this object
        weakref.finalize(self, _abandon, self._finalizers)

    def __contains__(self, history: Hashable) -> bool:
        return history in self._nodes and self._thread == real_thread()

    def add(self, history: Hashable, node: Node) -> None:
        """Keep *node*, and end the oldest one if there are too many."""
        if self._thread != real_thread():
            self._thread = real_thread()
            for old in list(self._nodes):
                self._driver.end(self.take(old))
        self._nodes[history] = node
        self._finalizers.add(node.finalizers)
        if len(self._nodes) > MAX_PARKED:
            self._driver.end(self.take(next(iter(self._nodes))))

    def take_for_crash(self, history: Hashable) -> Node:
        """Do what `take` does, but return a copy of the node's disk if that is possible. The node then stays."""
        return self._driver.copy_for_crash(self._nodes[history]) or self.take(history)

    def take(self, history: Hashable) -> Node:
        """Return the node of *history*. The caller has to add it again, or end it."""
        node = self._nodes.pop(history)
        self._finalizers.remove(node.finalizers)
        return node


def _abandon(finalizers: set[Finalizers]) -> None:
    for one in finalizers:
        one.disarm_kept()
