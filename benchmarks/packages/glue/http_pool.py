"""Each request ends with its own response or a documented error, and the pool neither exceeds nor leaks its slots."""

import asyncio
from contextlib import suppress
from unittest.mock import patch

from checker import ObjectSystem
from checker.workloads import Service


def set_if_possible(thing, name, value, set_attribute=setattr):
    with suppress(AttributeError):
        set_attribute(thing, name, value)


# These releases set `__module__` on each name that they export. A `Union` of Python 3.14 does not allow that.
with patch("builtins.setattr", set_if_possible):
    import httpcore

ALLOWED = (httpcore.TimeoutException, httpcore.NetworkError, httpcore.ProtocolError, asyncio.CancelledError)


async def echo(reader, writer):
    with suppress(asyncio.IncompleteReadError, ConnectionError):
        while True:
            path = (await reader.readuntil(b"\r\n\r\n")).split()[1]
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(path))
            if b"slow" in path:
                await asyncio.sleep(1)
            writer.write(path)
            if b"last" in path:
                break
    writer.close()


class Client:
    def __init__(self, node):
        self.choose, self.tasks = node.choose, []
        self.pool = httpcore.AsyncConnectionPool(max_connections=2, max_keepalive_connections=1, keepalive_expiry=5)

    async def fetch(self, number):
        path = f"/{self.choose(['plain', 'slow', 'last', 'slow-unread'])}/{number}"
        timeout = {"connect": 2, "read": 2, "write": 2, "pool": self.choose([None, 2])}
        self.tasks.append(asyncio.current_task())
        with suppress(*ALLOWED):
            async with self.pool.stream("GET", f"http://server{path}", extensions={"timeout": timeout}) as response:
                assert len(self.pool.connections) <= 2, "too many connections"
                assert "unread" in path or await response.aread() == path.encode(), "wrong response"
        self.tasks.remove(asyncio.current_task())

    def cancel(self):
        tasks = [task for task in self.tasks if not task.cancelling()]
        return bool(tasks) and self.choose(tasks).cancel()

    def shutdown(self):
        return not self.tasks and self.pool.aclose()


def all_released(nodes):
    client = nodes["client"]
    return not client.tasks and all(c.is_idle() or c.is_closed() for c in client.pool.connections)


system = ObjectSystem(
    ["client", "server"],
    lambda name, node: Client(node) if name == "client" else asyncio.start_server(echo, "0.0.0.0", 80),
    events={"fetch": Client.fetch, "cancel": Client.cancel, "shutdown": Client.shutdown},
)
service = Service(system, network="tcp", recovered=all_released, timers=[], weights={"fetch": 4}, faults_at=["server"])
