"""A broker that hands out each job once. `take` waits for a job for at most five seconds."""

import asyncio


class Broker:
    def __init__(self):
        self.waiting, self.submitted, self.done = [], [], []
        self.has_jobs = asyncio.Event()

    async def start(self):
        self.server = await asyncio.start_server(self.serve, "broker", 7000)
        return self

    def submit(self, number):
        self.submitted.append(str(number))
        self.waiting.append(str(number))
        self.has_jobs.set()

    async def take(self, reader):
        if not self.waiting:
            self.has_jobs.clear()
            try:  # noqa: SIM105
                await asyncio.wait_for(self.has_jobs.wait(), 5)
            except TimeoutError:
                pass
        is_gone = reader.at_eof() or reader.exception()
        return self.waiting.pop(0) if self.waiting and not is_gone else ""

    async def serve(self, reader, writer):
        while line := await reader.readline():
            verb, *jobs = line.decode().split()
            self.done += jobs
            answer = await self.take(reader) if verb == "take" else "ok"
            writer.write(f"{answer}\n".encode())
        writer.close()
