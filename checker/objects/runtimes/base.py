"""The seam between the steps of a node and the way in which its code runs.

A driver calls `start` once for each process of a node, `handle` for each event, and `crash` when the process ends. All
three run in the node's world. One runtime serves all nodes of a system, so it keeps what it knows of a node in
`node.memory`, where snapshots find it.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from typing import Any, Final, Protocol

from checker.model.preemption import LOOP_TURN as LOOP_TURN
from checker.objects.world.node import Node

TIMER: Final = "timer"

Action = Callable[[], Any]  # lets the object handle one event; it returns False if the event is impossible


class Runtime(Protocol):
    """A way to run the code of a node."""

    @property
    def kinds(self) -> tuple[str, ...]:
        """Return the kinds of events that `pending_events` can have. Without any, no code waits between steps."""

    @property
    def has_sockets(self) -> bool:
        """Check whether the code can use `node.memory.sockets`."""

    def start(self, node: Node, make: Action) -> Any:
        """Start a process, and return the object that *make* gives."""

    def handle(self, node: Node, act: Action, name: str | None, sender: Hashable = None) -> Any:
        """Call *act*, and run the node until all of its code waits. Return False if *act* did.

        Raise the first exception that the code does not handle. *name* is that of the event. It is None for an
        action of the sockets or of the runtime itself. *sender* is the peer from which the event comes.
        """

    def pending_events(self, node: Node) -> Mapping[str, Action]:
        """Return the action of each kind of event that the waiting code makes possible now. Change nothing."""

    def crash(self, node: Node) -> bool:
        """End all code that waits, so that none of it runs later. Return whether this may have changed objects."""
