"""A proxy hands out ids from blocks. Concurrent callers share one request for the next block."""

import asyncio

BLOCK = 2
MAX_WAITERS = 100


class Allocator:
    async def start(self):
        self.next = 0
        self.server = await asyncio.start_server(self.serve, "0.0.0.0", 7000)
        return self

    async def serve(self, reader, writer):
        first, self.next = self.next, self.next + BLOCK
        try:
            writer.write(b"%d\n" % first)
            await writer.drain()
        except OSError:
            pass
        finally:
            writer.close()


class Proxy:
    def __init__(self):
        self.ids = []
        self.refill = None
        self.waiters = 0
        self.rejected = 0

    async def generate(self):
        if self.waiters >= MAX_WAITERS:
            await self.reject()
        self.waiters += 1
        try:
            while not self.ids:
                if self.refill is None:
                    await self.lead_refill()
                else:
                    await self.refill.wait()
            return self.ids.pop(0)
        finally:
            self.waiters -= 1

    async def reject(self):
        self.rejected += 1
        await asyncio.sleep(0.1)
        raise ConnectionError("overloaded")

    async def lead_refill(self):
        done = self.refill = asyncio.Event()
        try:
            async with asyncio.timeout(2):
                first = await self.fetch()
            self.ids.extend(range(first, first + BLOCK))
        finally:
            self.refill = None
            done.set()

    async def fetch(self):
        reader, writer = await asyncio.open_connection("allocator", 7000)
        try:
            return int(await reader.readuntil(b"\n"))
        finally:
            writer.close()
