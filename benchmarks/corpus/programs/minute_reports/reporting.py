"""Workers share out reports, and make them on each full minute. An archive collects them."""

import asyncio
from datetime import datetime, timedelta

REPORTS = {"sales", "refunds", "signups", "errors"}


def next_minute(now):
    return now.replace(second=0, microsecond=0) + timedelta(minutes=1)


class Worker:
    def __init__(self, name, workers, send):
        self.send = send
        self.mine = sorted(REPORTS)[workers.index(name) :: len(workers)]
        self.outbox = {}  # report -> the newest minute that is not acknowledged
        self.made = {}

    async def start(self):
        self.task = asyncio.create_task(self.run())
        return self

    async def run(self):
        due = next_minute(datetime.now())
        while True:
            if datetime.now() >= due:
                for report in self.mine:
                    await self.make(report, due.isoformat())
                due = next_minute(datetime.now())
            await asyncio.sleep(5)

    async def make(self, report, minute):
        await asyncio.sleep(0.5)  # spread the load
        self.made[report] = self.outbox[report] = minute
        self.send("archive", {"report": report, "minute": minute})

    def resend(self):
        for report, minute in self.outbox.items():
            self.send("archive", {"report": report, "minute": minute})

    def receive(self, sender, ack):
        if self.outbox.get(ack["report"]) == ack["minute"]:
            del self.outbox[ack["report"]]


class Archive:
    def __init__(self, send):
        self.send = send
        self.newest = {}
        self.authors = {}

    def receive(self, sender, message):
        report = message["report"]
        self.newest[report] = max(self.newest.get(report, ""), message["minute"])
        self.authors.setdefault(report, set()).add(sender)
        self.send(sender, message)
