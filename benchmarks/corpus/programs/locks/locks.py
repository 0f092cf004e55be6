"""A lock with leases. Waiters queue up at the server, and lose their place when their lease expires."""

import asyncio
import uuid

TTL, HEARTBEAT, WORK, PATIENCE = 2.0, 0.5, 1.0, 10.0  # in seconds


class Server:
    def __init__(self, node):
        self.send, self.leases, self.ended = node.send, {}, set()
        self.queue, self.holders, self.changed = [], set(), asyncio.Event()

    def renew(self, lease):
        if lease in self.leases:
            self.leases[lease].cancel()
        self.leases[lease] = asyncio.get_running_loop().call_later(TTL, self.revoke, lease)

    def revoke(self, lease):
        if lease in self.leases:
            self.leases.pop(lease).cancel()
        if lease in self.queue:
            self.queue.remove(lease)
        self.ended.add(lease)
        self.holders.discard(lease)
        self.changed.set()
        self.changed = asyncio.Event()

    async def lock(self, lease):
        self.renew(lease)
        earlier = list(self.queue)
        self.queue.append(lease)
        while any(other in self.queue for other in earlier):
            await self.changed.wait()
        if lease not in self.queue:
            return False
        self.holders.add(lease)
        return True

    async def receive(self, sender, message):
        lease = message["lease"]
        if message["type"] == "lock" and lease not in self.leases and lease not in self.ended:
            self.send(sender, {"type": "answer", "lease": lease, "granted": await self.lock(lease)})
        elif message["type"] == "heartbeat" and lease in self.leases:
            self.renew(lease)
        elif message["type"] == "unlock":
            self.revoke(lease)


class Worker:
    def __init__(self, node):
        self.send, self.lease, self.answer, self.is_working = node.send, None, None, False

    def job(self):
        if self.lease is not None:
            return False
        self.lease, self.answer = uuid.uuid4().hex, asyncio.get_running_loop().create_future()
        self.task = asyncio.create_task(self.run())
        return None

    async def run(self):
        self.send("server", {"type": "lock", "lease": self.lease})
        heart = asyncio.create_task(self.beat())
        try:
            if await asyncio.wait_for(self.answer, PATIENCE):
                self.is_working = True
                await asyncio.sleep(WORK)
        except TimeoutError:
            pass
        heart.cancel()
        self.send("server", {"type": "unlock", "lease": self.lease})
        self.lease, self.is_working = None, False

    async def beat(self):
        while True:
            await asyncio.sleep(HEARTBEAT)
            self.send("server", {"type": "heartbeat", "lease": self.lease})

    async def receive(self, sender, message):
        if message["lease"] == self.lease and not self.answer.done():
            self.answer.set_result(message["granted"])
