"""A usage meter. Additions are journalled, with group commit, before they are acknowledged."""

import asyncio
import os
import signal
import sys
import zlib


class Journal:
    def __init__(self, path):
        self.file = open(path, "a+b", buffering=0)
        self.file.seek(0)
        self.total, good = 0, 0
        for line in self.file.read().splitlines(keepends=True):
            amount, _, _ = line.partition(b" ")
            if line != self.record(amount):
                break
            self.total += int(amount)
            good += len(line)
        self.file.truncate(good)
        os.fsync(self.file.fileno())
        folder = os.open(".", os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    @staticmethod
    def record(amount):
        return b"%s %08x\n" % (amount, zlib.crc32(amount))

    def append(self, amounts):
        data = b"".join(self.record(b"%d" % a) for a in amounts)
        while data:
            data = data[self.file.write(data) :]
        os.fsync(self.file.fileno())


class Meter:
    def __init__(self, journal):
        self.journal = journal
        self.total = journal.total
        self.pending = []
        self.wake = asyncio.Event()
        self.clients = set()

    async def committer(self):
        while True:
            await self.wake.wait()
            self.wake.clear()
            batch, self.pending = self.pending, []
            await asyncio.to_thread(self.journal.append, [amount for amount, _ in batch])
            for amount, done in batch:
                self.total += amount
                done.set_result(None)

    async def add(self, amount):
        done = asyncio.get_running_loop().create_future()
        self.pending.append((amount, done))
        self.wake.set()
        await asyncio.shield(done)

    async def client(self, reader, writer):
        self.clients.add(asyncio.current_task())
        try:
            line = await asyncio.wait_for(reader.readline(), 5)
            if line.endswith(b"\n"):
                words = line.split()
                if words[0] == b"add":
                    await self.add(int(words[1]))
                writer.write(b"%d\n" % self.total)
                await writer.drain()
        except (TimeoutError, ConnectionError):
            pass
        finally:
            writer.close()
            self.clients.discard(asyncio.current_task())


async def call(host, port, line):
    async with asyncio.timeout(10):
        reader, writer = await asyncio.open_connection(host, port)
        try:
            writer.write(line.encode() + b"\n")
            answer = await reader.readline()
        finally:
            writer.close()
    if not answer.endswith(b"\n"):
        raise ConnectionError("no answer")
    return int(answer)


async def main(port):
    meter = Meter(Journal("meter.log"))
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    committer = asyncio.create_task(meter.committer())
    committer.add_done_callback(lambda _: stop.set())
    server = await asyncio.start_server(meter.client, "0.0.0.0", port)
    await stop.wait()
    server.close()
    if committer.done():
        committer.result()  # the disk has failed
    while meter.clients and not committer.done():
        await asyncio.wait(meter.clients | {committer}, return_when=asyncio.FIRST_COMPLETED)
    committer.cancel()


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1])))
