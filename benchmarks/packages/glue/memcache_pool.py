"""`PooledClient` is thread-safe, and drops a connection after an error."""

import asyncio
import threading

from pymemcache import MemcacheError, PooledClient

from checker import ObjectSystem
from checker.workloads import KeyValue, Service

PADDING = b" " * 70_000  # more than a socket buffers


class Cache:
    async def start(self):
        self.data, self.server = {}, await asyncio.start_server(self.serve, "cache", 11211)
        return self

    async def serve(self, reader, writer):
        try:
            while True:
                verb, key, *rest = (await reader.readuntil()).split()
                if verb == b"set":
                    self.data[key] = await reader.readexactly(int(rest[2]) + 2)
                    writer.write(b"STORED\r\n")
                elif value := self.data.get(key):
                    writer.write(b"VALUE %s 0 %d\r\n%sEND\r\n" % (key, len(value) - 2, value))
                else:
                    writer.write(b"END\r\n")
                await writer.drain()
        except (EOFError, OSError):
            writer.close()


def serve(client, request):
    key, *values = request.args
    try:
        if request.name == "get":
            request.ok(client.get(key, b"").decode().strip())
        else:
            request.ok(client.set(key, str(values[0]).encode() + PADDING * (key == "y"), noreply=False))
    except (MemcacheError, OSError) as error:
        request.unknown(repr(error))


def start(client, request):
    threading.Thread(target=serve, args=(client, request)).start()


def make(name, node):
    return Cache().start() if name == "cache" else PooledClient(("cache", 11211), connect_timeout=1, timeout=1)


system = ObjectSystem(["cache", "app"], make)
service = Service(system, KeyValue(["get", "put"]), start=start, nodes=["app"], faults_at=["app"], network="tcp")
