"""Primary-backup with heartbeats and a view service, on asyncio. All state is in memory, and no node crashes."""

import asyncio
import time

PING = 0.1
DEAD = 0.5


class ViewService:
    def __init__(self, send):
        self.send, self.view, self.acked = send, (1, "a", "b"), False
        self.seen = {"a": time.monotonic(), "b": time.monotonic()}
        self.task = asyncio.create_task(self.watch())

    def on_message(self, sender, message):
        self.seen[sender] = time.monotonic()
        if sender == self.view[1] and message["ready"] == self.view[0]:
            self.acked = True
        self.send(sender, {"type": "view", "view": self.view})

    async def watch(self):
        while True:
            await asyncio.sleep(PING)
            _, primary, backup = self.view
            alive = {name for name, at in self.seen.items() if time.monotonic() - at < DEAD}
            other = "b" if primary == "a" else "a"
            if primary not in alive and backup in alive and self.acked:
                self.change(backup, None)
            elif primary in alive and backup and backup not in alive:
                self.change(primary, None)
            elif not backup and other in alive and self.acked:
                self.change(primary, other)

    def change(self, primary, backup):
        self.view, self.acked = (self.view[0] + 1, primary, backup), False


class Replica:
    def __init__(self, name, send):
        self.name, self.send = name, send
        self.view, self.ready, self.reign = (0, None, None), 0, 0
        self.data, self.version, self.stored, self.confirmed = {}, 0, (0, 0), (0, 0)
        self.lock, self.news = asyncio.Lock(), asyncio.Event()
        self.task = asyncio.create_task(self.ping())

    async def ping(self):
        while True:
            if self.view[1] == self.name and self.ready != self.view[0] and self.view[2]:
                self.push()
            self.send("views", {"type": "ping", "ready": self.ready})
            await asyncio.sleep(PING)

    def push(self):
        self.send(self.view[2], {"type": "state", "stamp": (self.view[0], self.version), "data": self.data})

    def on_message(self, sender, message):
        if message["type"] == "view" and message["view"][0] > self.view[0]:
            self.view = message["view"]
            if self.view[1] != self.name:
                self.reign += 1
            elif not self.view[2]:
                self.ready = self.view[0]
        elif message["type"] == "state" and message["stamp"][0] == self.view[0]:
            if message["stamp"] > self.stored:
                self.stored, self.data = message["stamp"], message["data"]
            self.send(sender, {"type": "stored", "stamp": message["stamp"]})
        elif message["type"] == "stored" and message["stamp"][0] == self.view[0]:
            self.confirmed, self.ready = max(self.confirmed, message["stamp"]), self.view[0]
        self.news.set()

    async def execute(self, name, key, *values):
        async with self.lock:
            if self.view[1] != self.name:
                raise PermissionError("not the primary")
            reign, result = self.reign, self.data.get(key)
            if name != "get":
                result = name == "put" or result == values[0]
                if result:
                    self.data[key] = values[-1]
            self.version += 1
            while self.reign == reign and self.view[2] and self.confirmed < (self.view[0], self.version):
                self.push()
                self.news.clear()
                await self.news.wait()
            if self.reign != reign:
                raise ConnectionError("deposed")
            return result
