"""Caches in front of a database, which invalidates all of them before it applies a write. Calls are retried."""

import asyncio
import uuid


class Peer:
    def __init__(self, send):
        self.send, self.calls, self.served = send, {}, {}

    async def call(self, target, method, *arguments):
        number = uuid.uuid4().hex
        answer = self.calls[number] = asyncio.get_running_loop().create_future()
        delay = 0.2
        while not answer.done():
            self.send(target, {"type": method, "id": number, "args": arguments})
            await asyncio.wait([answer], timeout=delay)
            delay = min(2 * delay, 5)
        return answer.result()

    async def on_message(self, sender, message):
        number = message["id"]
        if message["type"] == "answer":
            if answer := self.calls.pop(number, None):
                answer.set_result(message["result"])
            return
        if number not in self.served:
            self.served[number] = asyncio.ensure_future(getattr(self, message["type"])(*message["args"]))
        self.send(sender, {"type": "answer", "id": number, "result": await self.served[number]})


class Database(Peer):
    def __init__(self, send, caches):
        super().__init__(send)
        self.caches, self.data, self.lock = caches, {}, asyncio.Lock()

    async def load(self, key):
        async with self.lock:
            return self.data.get(key)

    async def store(self, key, value):
        async with self.lock:
            await asyncio.gather(*(self.call(cache, "invalidate", key) for cache in self.caches))
            self.data[key] = value


class Cache(Peer):
    def __init__(self, send):
        super().__init__(send)
        self.copies, self.generation = {}, 0

    async def invalidate(self, key):
        self.copies.pop(key, None)
        self.generation += 1

    async def get(self, key):
        if key in self.copies:
            return self.copies[key]
        generation = self.generation
        value = await self.call("db", "load", key)
        if generation == self.generation:
            self.copies[key] = value
        return value

    async def put(self, key, value):
        await self.call("db", "store", key, value)
