"""Runs plain objects: an event is one call, and no code waits between two of them."""

from __future__ import annotations

import types
from collections.abc import Hashable, Mapping
from typing import Any

from checker.errors import UsageError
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
        """Return what *act* returns. Raise UsageError for a coroutine, which nobody would run."""
        result = act()
        if type(result) is types.CoroutineType:
            result.close()
            raise UsageError(
                f"{name} returned a coroutine, but its code does not use asyncio: write it as an `async def` function"
            )
        return result

    def pending_events(self, node: Node) -> Mapping[str, Action]:
        """Return no events."""
        return {}

    def crash(self, node: Node) -> bool:
        """Return False."""
        return False
