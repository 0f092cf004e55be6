"""Threads and tasks share one bounded FIFO queue, which loses nothing, wakes its waiters, and closes after use."""

import asyncio
import queue
import threading
from contextlib import contextmanager, suppress

import janus

from checker import ObjectSystem
from checker.workloads import Service


class App:
    async def open(self, node):
        self.choose, self.q, self.calls, self.tasks = node.choose, janus.Queue(2), {}, []
        self.count, self.put, self.got = 0, [], []
        return self

    @contextmanager
    def call(self, n, op):
        with suppress(queue.Empty, queue.Full, asyncio.QueueEmpty, asyncio.QueueFull, asyncio.CancelledError):
            yield [(n, tuple(self.put))] if "put" in op else []  # an item names the items that are ahead of it
        del self.calls[n]

    def record(self, face, n, op, item):
        if "put" in op:
            self.put.append(n)
        if "get" in op:
            assert item[0] not in self.got, "duplicate item"
            assert len(set(item[1]) - set(self.got)) < sum("get" in c for c in self.calls.values()), "not FIFO"
            self.got.append(item[0])
            face.task_done()
        assert face.qsize() <= 2, "overfull"

    def begin(self):
        self.count += 1
        self.calls[self.count] = self.choose(["put", "get", "put_nowait", "get_nowait", "join"])
        return self.count, self.calls[self.count]

    def blocking(self, n, op, options):
        with self.call(n, op) as args:
            self.record(self.q.sync_q, n, op, getattr(self.q.sync_q, op)(*args, **options))

    def thread(self):
        n, op = self.begin()
        options = {"timeout": self.choose([None, 1])} if op in ("put", "get") else {}
        threading.Thread(target=self.blocking, args=(n, op, options)).start()

    async def task(self):
        n, op = self.begin()
        self.tasks.append(asyncio.current_task())
        with self.call(n, op) as args:
            result = getattr(self.q.async_q, op)(*args)
            self.record(self.q.async_q, n, op, result if "nowait" in op else await result)
        self.tasks.remove(asyncio.current_task())

    def cancel(self):
        return bool(self.tasks) and self.choose(self.tasks).cancel()

    async def close(self):
        if not self.calls and len(self.put) == len(self.got):
            old, self.q, self.calls[0] = self.q, janus.Queue(2), "close"
            old.close()
            await old.wait_closed()
            del self.calls[0]


def settled(nodes):
    app = nodes["app"]
    size = len(app.put) - len(app.got)
    may_wait = {"get": size == 0, "put": size == 2, "join": size > 0}
    return app.q.sync_q.qsize() == size and all(may_wait.get(op) for op in app.calls.values())


events = {"thread": App.thread, "task": App.task, "cancel": App.cancel, "close": App.close}
system = ObjectSystem(["app"], lambda name, node: App().open(node), events=events)
service = Service(system, recovered=settled, timers=[], faults_at=[])
