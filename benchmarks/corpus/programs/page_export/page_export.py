"""Keeps a list of titles, and exports one large page for each. Exits after some exports, for a supervisor to restart.

A request is one line, `ADD TITLE` or `EXPORT`. An export is a line with the number of pages, the pages, and the end of
the stream. If the server gives up on a client, it resets the connection, so an export that ends normally is whole.
"""

import argparse
import asyncio
import contextlib
import os
import socket
import struct
from pathlib import Path

PAGE_BYTES = 80_000
FRONT_MATTER = ["cover", "imprint", "contents"]


def render(title):
    return title.encode().ljust(PAGE_BYTES - 1, b".") + b"\n"


def reset(writer):
    with contextlib.suppress(OSError):
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


class Book:
    def __init__(self, path):
        self.path = path
        stored = path.read_text().split() if path.exists() else []
        self.titles = FRONT_MATTER + stored

    def add(self, title):
        if title in self.titles:
            return
        draft = self.path.with_suffix(".tmp")
        with draft.open("w") as file:
            file.write("\n".join([*self.titles[len(FRONT_MATTER) :], title]))
            file.flush()
            os.fsync(file.fileno())
        draft.replace(self.path)
        folder = os.open(self.path.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
        self.titles.append(title)


class Exporter:
    def __init__(self, options):
        self.options, self.book = options, Book(options.file)
        self.exports, self.tasks, self.retiring = 0, set(), asyncio.Event()

    def accept(self, reader, writer):
        if self.retiring.is_set():
            reset(writer)
            return
        task = asyncio.create_task(self.serve(reader, writer))
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    async def serve(self, reader, writer):
        try:
            async with asyncio.timeout(self.options.patience):
                sock = writer.get_extra_info("socket")
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self.options.send_buffer)
                await self.answer((await reader.readuntil()).decode().split(), writer)
                writer.close()
                await writer.wait_closed()
        except (OSError, EOFError, ValueError, asyncio.LimitOverrunError):
            reset(writer)

    async def answer(self, words, writer):
        match words:
            case ["ADD", title] if title.isalnum():
                self.book.add(title)
                writer.write(b"OK\n")
            case ["EXPORT"]:
                await self.export(writer)
            case _:
                writer.write(b"ERROR\n")

    async def export(self, writer):
        self.exports += 1
        if self.exports >= self.options.max_exports:
            self.retiring.set()
        titles = list(self.book.titles)
        writer.write(b"%d\n" % len(titles))
        for title in titles:
            writer.write(render(title))
            await writer.drain()

    async def run(self):
        server = await asyncio.start_server(self.accept, "127.0.0.1", self.options.port)
        await self.retiring.wait()
        server.close()
        await asyncio.gather(*self.tasks)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=7500)
    parser.add_argument("--file", type=Path, default=Path("titles.txt"))
    parser.add_argument("--send-buffer", type=int, default=16384, help="bytes of kernel memory for each client")
    parser.add_argument("--patience", type=float, default=20, help="seconds that a client may take")
    parser.add_argument("--max-exports", type=int, default=1000)
    asyncio.run(Exporter(parser.parse_args()).run())


if __name__ == "__main__":
    main()
