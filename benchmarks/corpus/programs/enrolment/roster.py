"""Membership by leases. Each member joins a registry, and renews its session until the registry forgets it."""

import asyncio
import time
import uuid

LEASE_S = 7
RENEW_S = 2
SWEEP_S = 1
TIMEOUT_S = 1
MIN_BACKOFF_S = 0.5
MAX_BACKOFF_S = 4


class Registry:
    def __init__(self, send):
        self.send = send
        self.sessions = {}
        self.deadlines = {}

    def on_message(self, sender, message):
        session = self.join(sender) if message["type"] == "join" else self.renew(sender, message["session"])
        self.send(sender, {"type": "reply", "id": message["id"], "session": session})

    def join(self, member):
        if member not in self.sessions:
            self.sessions[member] = uuid.uuid4().hex
        self.deadlines[member] = time.monotonic() + LEASE_S
        return self.sessions[member]

    def renew(self, member, session):
        if self.sessions.get(member) != session:
            return None
        self.deadlines[member] = max(self.deadlines[member], time.monotonic() + LEASE_S)
        return session

    async def run(self):
        while True:
            await asyncio.sleep(SWEEP_S)
            now = time.monotonic()
            for member, deadline in list(self.deadlines.items()):
                if deadline <= now:
                    del self.sessions[member], self.deadlines[member]


class Member:
    def __init__(self, send):
        self.send = send
        self.session = None
        self.calls = {}

    def on_message(self, sender, message):
        reply = self.calls.get(message["id"])
        if reply is not None and not reply.done():
            reply.set_result(message["session"])

    async def call(self, kind):
        call_id = uuid.uuid4().hex
        self.calls[call_id] = asyncio.get_running_loop().create_future()
        self.send("registry", {"type": kind, "id": call_id, "session": self.session})
        try:
            return await asyncio.wait_for(self.calls[call_id], TIMEOUT_S)
        finally:
            del self.calls[call_id]

    async def run(self):
        backoff = MIN_BACKOFF_S
        while True:
            try:
                self.session = await self.call("renew" if self.session else "join")
            except TimeoutError:
                await asyncio.sleep(backoff)
                backoff = min(2 * backoff, MAX_BACKOFF_S)
            else:
                backoff = MIN_BACKOFF_S
                await asyncio.sleep(RENEW_S)
