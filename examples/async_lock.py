"""A lock service on asyncio streams, as many people would write it. Clients wait for the lock up to five seconds.

The bug: a client that has waited too long gives its place in the queue back. But the lock may have been granted
already, and the answer may be under way. The client reads it as the answer to its next request. A client library of
Redis had the same bug, and gave the answers for one user to another one (CVE-2023-28858).

`RenewingClient` is the mended version. `locks` and `mended_locks` are the systems to check, on the network `fifo`.
"""

from __future__ import annotations

import asyncio
from asyncio import StreamReader, StreamWriter
from collections import deque
from collections.abc import Mapping
from typing import Any

from checker import ObjectSystem

SERVER, PORT = "server", 7000


class LockServer:
    """Grants the lock to one connection at a time, in the order of their requests."""

    def __init__(self) -> None:
        self.holder: StreamWriter | None = None
        self.queue: deque[StreamWriter] = deque()

    async def start(self) -> LockServer:
        self.server = await asyncio.start_server(self.serve, port=PORT)
        return self

    async def serve(self, reader: StreamReader, writer: StreamWriter) -> None:
        try:
            while line := await reader.readline():
                if line == b"acquire\n":
                    self.queue.append(writer)
                else:
                    self.free(writer)
                self.grant()
        finally:  # the client is gone
            self.free(writer)
            self.grant()
            writer.close()

    def free(self, writer: StreamWriter) -> None:
        if self.holder is writer:
            self.holder = None
        elif writer in self.queue:
            self.queue.remove(writer)

    def grant(self) -> None:
        if self.holder is None and self.queue:
            self.holder = self.queue.popleft()
            self.holder.write(b"granted\n")


class LockClient:
    """Asks for the lock. One task at a time may use a client."""

    def __init__(self) -> None:
        self.reader: StreamReader | None = None
        self.is_waiting = self.holding = False

    async def acquire(self) -> bool:
        """Return whether the lock was granted in time."""
        self.is_waiting = True
        try:
            if self.reader is None:
                self.reader, self.writer = await asyncio.open_connection(SERVER, PORT)
            self.writer.write(b"acquire\n")
            async with asyncio.timeout(5):
                self.holding = await self.reader.readline() == b"granted\n"
        except OSError as error:
            if error.errno:  # The connection has failed. The timeout of asyncio has no number.
                self.reader = None
            else:
                self.give_up()
        self.is_waiting = False
        return self.holding

    def give_up(self) -> None:
        self.writer.write(b"release\n")

    def release(self) -> None:
        self.holding = False
        self.writer.write(b"release\n")


class RenewingClient(LockClient):
    """Closes the connection when it gives up, so that no old answer can arrive on the next one."""

    def give_up(self) -> None:
        self.writer.close()
        self.reader = None


# --- what the checker needs -------------------------------------------------------------------------------------------


def acquire(node: LockServer | LockClient) -> Any:
    is_free = isinstance(node, LockClient) and not node.is_waiting and not node.holding
    return node.acquire() if is_free else False


def release(node: LockServer | LockClient) -> bool:
    if not (isinstance(node, LockClient) and node.holding):
        return False
    node.release()
    return True


def system_of(client: type[LockClient]) -> ObjectSystem:
    return ObjectSystem(
        (SERVER, "ann", "bob"),
        make=lambda name, _node: LockServer().start() if name == SERVER else client(),
        events={"acquire": acquire, "release": release},
    )


locks, mended_locks = system_of(LockClient), system_of(RenewingClient)


def one_holder(nodes: Mapping[Any, Any]) -> str | None:
    """Two clients never hold the lock at once."""
    holders = [name for name, node in nodes.items() if name != SERVER and node.holding]
    return f"{' and '.join(holders)} hold the lock" if len(holders) > 1 else None
