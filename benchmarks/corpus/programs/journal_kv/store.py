"""A journalled key-value server on asyncio streams, and its client."""

import asyncio
import contextlib
import json
import os
import sys


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def rewrite_journal(records):
    with open("journal.new", "w") as file:
        file.writelines(records)
    sync("journal.new")
    os.replace("journal.new", "journal")
    sync(".")


def append(record):
    try:
        with open("journal", "a") as file:
            file.write(json.dumps(record) + "\n")
            file.flush()
            os.fsync(file.fileno())
    except OSError:
        sys.exit(1)  # the next record would follow a part of this one; a new start repairs the journal


class Store:
    def __init__(self):
        self.data = {}
        self.lock = asyncio.Lock()
        self.server = None
        if os.path.exists("journal"):
            with open("journal") as file:
                records = [line for line in file if line.endswith("\n")]  # a crash can tear the last one
            self.data = dict(map(json.loads, records))
            rewrite_journal(records)  # the last process may have died before its sync, or after a failed one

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
        append([key, values[-1]])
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
