"""Checks the meter against a counter."""

import asyncio
import contextlib
from typing import Any

from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service


class Client:
    async def start(self, request: Any) -> None:
        try:
            async with asyncio.timeout(10):
                reader, writer = await asyncio.open_connection("server", 7000)
                with contextlib.closing(writer):
                    writer.write(" ".join(map(str, request.operation)).encode() + b"\n")
                    total = int(await reader.readuntil())
        except (OSError, EOFError):
            request.unknown("no answer")
        else:
            request.ok(total if request.name == "read" else None)


def make(name: str, node: Any) -> Any:
    return node.run_program("python meter.py") if name == "server" else Client()


nodes = ObjectSystem(["server", "app"], make)
system = Service(nodes, AtomicCounter(), start=Client.start, nodes=["app"], network="tcp")
