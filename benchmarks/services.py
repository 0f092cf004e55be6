"""Measures a distinct step of asyncio services on public libraries.

    python -m benchmarks.services

Each figure is the processor time of a whole search, divided by its distinct steps. So it includes the replay that
brings a node back to its state, the snapshot, and the steps that are repeated as a test. Kademlia is searched twice:
without a property, and with one that reads the routing table and the store of each peer.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any

from checker import Bounds, Full, ObjectSystem, check

PORTS = {"a": 8468, "b": 8469}


class KademliaPeer:
    """A peer of kademlia, used as its README shows."""

    def __init__(self, name: str) -> None:
        from kademlia.network import Server

        self.name, self.server = name, Server(node_id=name.encode() * 20)
        self.has_joined = name == "a"

    async def start(self) -> KademliaPeer:
        """Listen for datagrams."""
        await self.server.listen(PORTS[self.name], "127.0.0.1")
        return self

    async def join(self) -> None:
        """Get to know the first peer."""
        await self.server.bootstrap([("127.0.0.1", PORTS["a"])])
        self.has_joined = True


def peers() -> ObjectSystem:
    """Return a new system of two peers, which knows no step yet."""
    return ObjectSystem(
        PORTS,
        make=lambda name, _node: KademliaPeer(name).start(),
        events={
            "join": lambda peer: not peer.has_joined and peer.join(),
            "set": lambda peer, number: peer.has_joined and peer.server.set("key", number),
            "get": lambda peer: peer.has_joined and peer.server.get("key"),
        },
        control=["kademlia", "rpcudp"],
        timer_budget="timers",
    )


def tables_are_small(nodes: Mapping[Any, Any]) -> bool:
    """Each peer knows one other peer and one key at most."""
    servers = [node.server for node in nodes.values()]
    known = [sum(len(bucket.nodes) for bucket in server.protocol.router.buckets) for server in servers]
    return max(*known, *(len(server.storage.data) for server in servers)) <= 1


def measure(name: str, system: ObjectSystem, **arguments: Any) -> None:
    """Search *system*, and print the time of a distinct step."""
    begin_s = time.process_time()
    report = check(system, strategy=Full(), **arguments)
    step_ms = (time.process_time() - begin_s) / report.distinct_steps * 1000
    print(f"{name}: {step_ms:.1f} ms a distinct step ({report.distinct_steps:,} steps, {report.verdict})")


def main() -> None:
    """Print one line for each measurement."""
    missing = [name for name in ("kademlia", "aiohttp", "httpx") if find_spec(name) is None]
    if missing:
        raise SystemExit(f"this benchmark needs packages: pip install {' '.join(missing)}")
    import kademlia.network  # noqa: F401  # `control` names it

    from examples.http_payments import booked_once, mended_payments

    logging.disable(logging.CRITICAL)
    check(peers(), bounds=Bounds({"join": 1}))  # imports, and the machine code of the search
    bounds = Bounds({"join": 1, "set": 1, "get": 1})
    measure("kademlia", peers(), bounds=bounds)
    measure("kademlia, with a property", peers(), bounds=bounds, properties=[tables_are_small])
    bounds = Bounds({"order": 1, "timeouts": 1})
    measure("aiohttp and httpx", mended_payments, bounds=bounds, properties=[booked_once], network="tcp")


if __name__ == "__main__":
    main()
