"""Serial numbers for shipping labels. Edges lease blocks from a registry, and give back what they do not use.

Promise: no serial number is printed twice, whatever crashes or is retried.
"""

import asyncio
import json
import sqlite3

PORT, BLOCK, IDLE_S, TIMEOUT_S = 7400, 4, 2.0, 1.0


class Registry:
    async def start(self):
        self.db = sqlite3.connect("registry.db")
        self.db.execute("pragma synchronous=EXTRA")
        with self.db:
            self.db.execute("create table if not exists leases(id integer primary key, lo, hi, returned)")
            self.db.execute("create table if not exists spare(lo, hi)")
        self.server = await asyncio.start_server(self.serve, "0.0.0.0", PORT)
        return self

    def lease(self):
        with self.db:
            row = self.db.execute("select rowid, lo, hi from spare order by rowid limit 1").fetchone()
            if row:
                self.db.execute("delete from spare where rowid=?", row[:1])
                lo, hi = row[1:]
            else:
                lo = self.db.execute("select coalesce(max(hi), 1) from leases").fetchone()[0]
                hi = lo + BLOCK
            cursor = self.db.execute("insert into leases(lo, hi, returned) values(?, ?, 0)", (lo, hi))
        return {"lease": cursor.lastrowid, "lo": lo, "hi": hi}

    def give_back(self, lease, lo, hi):
        with self.db:
            first = self.db.execute("update leases set returned=1 where id=? and returned=0", (lease,)).rowcount
            if first:
                self.db.execute("insert into spare values(?, ?)", (lo, hi))
        return {}

    async def serve(self, reader, writer):
        try:
            line = await reader.readline()
            if line.endswith(b"\n"):
                request = json.loads(line)
                answer = self.lease() if request["op"] == "lease" else self.give_back(*request["args"])
                writer.write(json.dumps(answer).encode() + b"\n")
                await writer.drain()
        except (OSError, sqlite3.OperationalError):
            pass  # the edge will retry
        finally:
            writer.close()


class Edge:
    def __init__(self, registry):
        self.registry, self.lock = registry, asyncio.Lock()
        self.lease, self.lo, self.hi = None, 0, 0
        self.idle, self.tasks = None, set()

    async def once(self, request):
        reader, writer = await asyncio.open_connection(self.registry, PORT)
        try:
            writer.write(json.dumps(request).encode() + b"\n")
            return json.loads(await reader.readuntil(b"\n"))
        finally:
            writer.close()

    async def call(self, op, *args):
        for _ in range(3):
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    return await self.once({"op": op, "args": args})
            except (OSError, asyncio.IncompleteReadError):
                await asyncio.sleep(0.1)
        return None

    async def next_serial(self):
        """Return a new serial number, or None if the registry is out of reach."""
        async with self.lock:
            if self.lo >= self.hi:
                block = await self.call("lease")
                if block is None:
                    return None
                self.lease, self.lo, self.hi = block["lease"], block["lo"], block["hi"]
            serial, self.lo = self.lo, self.lo + 1
        if self.idle:
            self.idle.cancel()
        self.idle = asyncio.get_running_loop().call_later(IDLE_S, self.on_idle)
        return serial

    def on_idle(self):
        task = asyncio.create_task(self.release())
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    async def release(self):
        lease, lo, hi = self.lease, self.lo, self.hi
        if lo < hi:
            self.lo = self.hi = 0
            await self.call("give_back", lease, lo, hi)
