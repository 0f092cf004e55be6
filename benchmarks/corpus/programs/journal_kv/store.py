"""A journalled key-value server on asyncio streams, and its client."""

import asyncio
import contextlib
import json
import os


class Store:
    def __init__(self):
        self.data = {}
        self.lock = asyncio.Lock()
        self.server = None
        if os.path.exists("journal"):
            with open("journal") as file:
                for line in file:
                    key, value = json.loads(line)
                    self.data[key] = value
                os.fsync(file)  # the last process may have died before its own sync

    async def listen(self):
        self.server = await asyncio.start_server(self.serve, "0.0.0.0", 7000)
        return self

    async def serve(self, reader, writer):
        with contextlib.closing(writer):
            line = await reader.readline()
            if line:
                name, args = json.loads(line)
                async with self.lock:
                    result = await self.execute(name, *args)
                writer.write(json.dumps(result).encode() + b"\n")

    async def execute(self, name, key, *values):
        if name == "get":
            return self.data.get(key)
        if name == "cas" and self.data.get(key) != values[0]:
            return False
        await asyncio.sleep(0.01)  # spare the disk
        with open("journal", "a") as file:
            file.write(json.dumps([key, values[-1]]) + "\n")
            file.flush()
            os.fsync(file.fileno())
        self.data[key] = values[-1]
        return True if name == "cas" else None


async def call(name, args):
    reader, writer = await asyncio.open_connection("store", 7000)
    with contextlib.closing(writer):
        writer.write(json.dumps([name, args]).encode() + b"\n")
        line = await reader.readline()
    if not line:
        raise ConnectionError("no answer")
    return json.loads(line)
