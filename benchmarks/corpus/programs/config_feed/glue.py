"""Checks that the subscriber catches up after faults."""

import asyncio
from typing import Any

from feed import Publisher, Subscriber

from checker import ObjectSystem
from checker.workloads import Service


async def make(name: str, node: Any) -> Any:
    peer: Any = Publisher() if name == "publisher" else Subscriber("publisher")
    peer.task = asyncio.create_task(peer.run())
    return peer


def caught_up(nodes: Any) -> bool:
    return bool(nodes["subscriber"].setting == nodes["publisher"].setting)


nodes = ObjectSystem(["publisher", "subscriber"], make, events={"change": Publisher.change})
system = Service(nodes, recovered=caught_up, timers=[], network="tcp")
