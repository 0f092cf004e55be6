"""A lock without a server, by Ricart and Agrawala, as many people would write it: a class that changes in place.

The bug: two requests of the same age are both let through.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import Any

from checker import ObjectSystem


class Mutex:
    """Asks all peers, and holds the lock when everybody has agreed."""

    def __init__(self, name: str, peers: list[str], send: Callable[[str, Any], None]) -> None:
        self.name, self.peers, self.send = name, peers, send
        self.clock = 0
        self.asked_at: int | None = None
        self.missing: set[str] = set()
        self.deferred: list[str] = []
        self.holding = False
        self.since = time.monotonic()

    def want(self) -> bool:
        if self.asked_at is not None:
            return False
        self.clock += 1
        self.asked_at, self.missing, self.since = self.clock, set(self.peers), time.monotonic()
        for peer in self.peers:
            self.send(peer, {"type": "ask", "at": self.asked_at})
        return True

    def on_message(self, sender: str, message: dict[str, Any]) -> None:
        if message["type"] == "ok":
            self.missing.discard(sender)
            self.holding = not self.missing
            return
        self.clock = max(self.clock, message["at"]) + 1
        if self.holding or (self.asked_at is not None and self.asked_at < message["at"]):
            self.deferred.append(sender)
        else:
            self.send(sender, {"type": "ok"})

    def free(self) -> bool:
        if not self.holding:
            return False
        self.asked_at, self.holding = None, False
        for peer in self.deferred:
            self.send(peer, {"type": "ok"})
        self.deferred.clear()
        return True


NAMES = ("ann", "bob", "cy")

mutexes = ObjectSystem(
    NAMES,
    make=lambda name, node: Mutex(name, [peer for peer in NAMES if peer != name], node.send),
    on_message=Mutex.on_message,
    events={"want": Mutex.want, "free": Mutex.free},
)


def one_holder(nodes: Mapping[Any, Any]) -> str | None:
    """Two nodes never hold the lock at once."""
    holders = [str(name) for name, node in nodes.items() if node.holding]
    return f"{' and '.join(holders)} hold the lock" if len(holders) > 1 else None
