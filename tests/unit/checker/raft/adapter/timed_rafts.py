"""The small Raft with the timers that people write. With `restarts=False`, no heartbeat restarts the election timer."""

import asyncio
import random
import time

from checker import ObjectSystem, RaftAdapter
from examples.small_raft import ELECTION_TICKS, Server, server

HEARTBEAT_S = 0.05


class Timed(Server):
    def __init__(self, name, names, send, restarts):
        super().__init__(name, names, send)
        self.restarts = restarts
        self.restart_timer()

    def on_append(self, sender, **message):
        super().on_append(sender, **message)
        if self.restarts:
            self.restart_timer()

    def stand(self):
        if self.role != "leader":
            self.ticks = ELECTION_TICKS
            Server.tick(self)
        self.restart_timer()


class Counts(Timed):
    """Its events `timeout` and `heartbeat` fire the timers at once, and `tick` counts, as around etcd's raft."""

    def restart_timer(self):
        self.left = 10

    def count(self):
        self.left -= 1
        if not self.left:
            self.stand()


class Polls(Timed):
    def restart_timer(self):
        self.deadline = time.monotonic() + random.uniform(0.15, 0.3)

    def poll(self):
        if time.monotonic() >= self.deadline:
            self.stand()

    def sleep_long(self):
        time.sleep(60)
        self.poll()

    def sleep_until_due(self):
        time.sleep(self.deadline - time.monotonic())
        self.stand()


class CallsLater(Timed):
    timer = None

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.beat()

    def beat(self):
        asyncio.get_running_loop().call_later(HEARTBEAT_S if self.role == "leader" else 10, self.beat)
        if self.role == "leader":
            self.replicate()

    def restart_timer(self):
        if self.timer:
            self.timer.cancel()
        self.timer = asyncio.get_running_loop().call_later(random.uniform(0.15, 0.3), self.stand)


class WaitsForAnEvent(CallsLater):
    def __init__(self, *arguments):
        self.heard = asyncio.Event()
        super().__init__(*arguments)
        self.task = asyncio.create_task(self.watch())

    def restart_timer(self):
        self.heard.set()

    async def watch(self):
        while True:
            self.heard.clear()
            try:
                await asyncio.wait_for(self.heard.wait(), random.uniform(0.15, 0.3))
            except TimeoutError:
                self.stand()


class LooksAtAFlag(WaitsForAnEvent):
    async def watch(self):
        while True:
            self.heard.clear()
            await asyncio.sleep(random.uniform(0.15, 0.3))
            if not self.heard.is_set():
                self.stand()


STYLES = {
    "ticks beside timeouts": (Counts, {"timeout": Counts.stand, "heartbeat": Server.replicate, "tick": Counts.count}),
    "a long sleep": (Polls, {"timeout": Polls.sleep_long, "heartbeat": Server.replicate}),
    "a sleep until the deadline": (Polls, {"timeout": Polls.sleep_until_due, "heartbeat": Server.replicate}),
    "call_later": (CallsLater, {}),
    "wait_for": (WaitsForAnEvent, {}),
    "a flag": (LooksAtAFlag, {}),
}


def adapt(style, *, restarts):
    program, events = STYLES[style]

    def cluster(names):
        async def make_in_loop(name, node):
            return program(name, names, node.send, restarts)

        make = (lambda name, node: program(name, names, node.send, restarts)) if events else make_in_loop
        return ObjectSystem(names, make, program.receive, events={**events, "command": program.propose})

    return RaftAdapter(cluster, server=server)
