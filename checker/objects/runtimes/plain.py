"""Runs plain objects: an event is one call, and no code waits between two of them."""

from __future__ import annotations

import types
from collections.abc import Hashable, Mapping
from typing import Any

from checker.objects.runtimes.base import Action
from checker.objects.world.node import Node


class PlainRuntime:
    """The `Runtime` of code that uses no event loop."""

    kinds: tuple[str, ...] = ()
    has_sockets = False

    def start(self, node: Node, make: Action) -> Any:
        """Return the object that *make* gives."""
        return self.handle(node, make, "make")

    def handle(self, node: Node, act: Action, name: str | None, sender: Hashable = None) -> Any:
        """Return what *act* returns. For a coroutine, begin again with threads, whose runtime can run it."""
        result = act()
        if type(result) is types.CoroutineType:
            result.close()
            node.request_threads(f"returns a coroutine from {name}")
        return result

    def pending_events(self, node: Node) -> Mapping[str, Action]:
        """Return no events."""
        return {}

    def crash(self, node: Node) -> bool:
        """Return False."""
        return False
