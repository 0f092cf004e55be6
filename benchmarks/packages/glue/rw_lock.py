"""A writer holds the lock alone, readers share it, and every caller ends despite cancellations and timeouts."""

import asyncio
from contextlib import suppress

import aiorwlock

from checker import ObjectSystem
from checker.workloads import Service


class App:
    def __init__(self, name, node):
        self.choose, self.lock, self.holders, self.tasks = node.choose, aiorwlock.RWLock(fast=name == "fast"), [], {}

    async def use(self):
        kind, hold, timeout = self.choose(["reader", "writer"]), self.choose([0, 1]), self.choose([None, 1])
        self.tasks[asyncio.current_task()] = kind
        with suppress(TimeoutError, asyncio.CancelledError):
            async with asyncio.timeout(timeout), getattr(self.lock, f"{kind}_lock"):
                self.holders.append(kind)
                try:
                    assert "writer" not in self.holders or len(self.holders) == 1, f"held by {self.holders}"
                    await asyncio.sleep(hold)
                    while kind == "reader" and len(self.holders) == 1 and [*self.tasks.values()] == ["reader"] * 2:
                        await asyncio.sleep(1)  # the other reader must be able to join
                finally:
                    self.holders.remove(kind)
        del self.tasks[asyncio.current_task()]

    def cancel(self):
        return bool(self.tasks) and self.choose(list(self.tasks)).cancel()


def all_ended(nodes):
    return not any(app.tasks for app in nodes.values())


system = ObjectSystem(["fast", "slow"], App, events={"use": App.use, "cancel": App.cancel})
service = Service(system, recovered=all_ended, timers=[], weights={"use": 4}, faults_at=[])
