"""Runs each node on an event loop of its own."""

from __future__ import annotations

import asyncio
from collections.abc import Hashable, Mapping
from functools import partial
from typing import Any

from checker.errors import UsageError
from checker.objects.runtimes.aio.event_loop import VirtualLoop
from checker.objects.runtimes.aio.spinning import note_clock, note_empty_read
from checker.objects.runtimes.base import LOOP_TURN, TIMER, Action
from checker.objects.world.node import Node


class AsyncioRuntime:
    """The `Runtime` of asyncio services. `node.memory.runtime` is the loop."""

    kinds = (TIMER, LOOP_TURN)
    has_sockets = True

    def __init__(self, *, timers_in_order: bool) -> None:
        self._timers_in_order = timers_in_order

    def start(self, node: Node, make: Action) -> Any:
        """Return the object that *make* or its coroutine gives. Raise UsageError if that waits for a later event."""
        loop = node.memory.runtime = VirtualLoop(node, node.memory.sockets)
        node.on_clock, node.on_empty_read = note_clock, note_empty_read
        made = loop.run(make)
        if not isinstance(made, asyncio.Task):
            return made
        if not made.done():
            raise UsageError(
                f"make({node.name!r}, node) waits for a later event: start long-running work with "
                "asyncio.create_task(...), connect to a server only at its first use, and return the object"
            )
        return made.result()

    def handle(self, node: Node, act: Action, name: str | None, sender: Hashable = None) -> Any:
        """Call *act* in the loop. A coroutine that it returns becomes a task."""
        return node.memory.runtime.run(act, is_service=name is not None)

    def pending_events(self, node: Node) -> Mapping[str, Action]:
        """Return `timer` if the loop can fire one, and `loop_turn` if a step has left work unfinished."""
        loop: VirtualLoop = node.memory.runtime
        pending: dict[str, Action] = {TIMER: partial(loop.fire, self._timers_in_order)} if loop.can_fire else {}
        if loop.has_unfinished_work():
            pending[LOOP_TURN] = loop.proceed
        return pending

    def crash(self, node: Node) -> bool:
        """Close the tasks and the sockets."""
        if node.memory.runtime is not None:
            node.memory.runtime.close_tasks()
        return True
