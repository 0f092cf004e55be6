"""An asyncio publisher that streams its setting with heartbeats, and a subscriber that reconnects."""

import asyncio
import contextlib

PORT = 7000


class Publisher:
    def __init__(self) -> None:
        self.setting = 0

    def change(self) -> None:
        self.setting += 1

    async def stream(self, _reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while True:
                writer.write(b"%d\n" % self.setting)
                await asyncio.wait_for(writer.drain(), 15)
                await asyncio.sleep(5)

    async def run(self) -> None:
        server = await asyncio.start_server(self.stream, "0.0.0.0", PORT)
        await server.serve_forever()


class Subscriber:
    def __init__(self, host: str) -> None:
        self.host = host
        self.setting: int | None = None

    async def follow(self) -> None:
        reader, writer = await asyncio.wait_for(asyncio.open_connection(self.host, PORT), 5)
        with contextlib.closing(writer):
            while True:
                line = await asyncio.wait_for(reader.readuntil(), 15)
                self.setting = int(line)

    async def run(self) -> None:
        while True:
            with contextlib.suppress(OSError, EOFError):
                await self.follow()
            await asyncio.sleep(1)
