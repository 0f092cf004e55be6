"""Rafts that read each request as a whole from a new connection. Each pair is a right one, and one that truncates."""

import asyncio
import http.client
import http.server
import json
from contextlib import suppress

from checker import ObjectSystem, RaftAdapter
from examples.small_raft import Server, server
from tests.unit.checker.raft.adapter.socket_rafts import PORT, ConnectsForEachMessage, spawn


class ReadsLines(ConnectsForEachMessage):
    def read(self, connection):
        with suppress(OSError), connection, connection.makefile("rb") as lines:
            if line := lines.readline():
                self.decode(line)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.raft.decode(self.rfile.read(int(self.headers["Content-Length"])))

    def handle(self):
        with suppress(OSError):
            super().handle()


class Posts(ConnectsForEachMessage):
    def open(self):
        listener = http.server.ThreadingHTTPServer((self.name, PORT), Handler)
        listener.raft = self
        spawn(listener.serve_forever, None)

    def write(self, peer, line):
        connection = http.client.HTTPConnection(peer, PORT, timeout=1)
        with suppress(OSError):
            connection.request("POST", "/", line)
        connection.close()


class OnStreams(Server):
    def __init__(self, name, names):
        super().__init__(name, names, self.post)
        self.tasks = set()

    async def start(self):
        self.listener = await asyncio.start_server(self.read, self.name, PORT)
        self.spawn(self.keep_time())
        return self

    def spawn(self, coroutine):
        self.tasks.add(task := asyncio.create_task(coroutine))
        task.add_done_callback(self.tasks.discard)

    async def keep_time(self):
        while True:
            await asyncio.sleep(0.1)
            self.tick()

    async def read(self, reader, writer):
        with suppress(OSError):
            if line := await reader.readline():
                self.receive(*json.loads(line))
        writer.close()

    def post(self, peer, message):
        self.spawn(self.write(peer, json.dumps([self.name, message]).encode() + b"\n"))

    async def write(self, peer, line):
        with suppress(OSError):
            _, writer = await asyncio.open_connection(peer, PORT)
            writer.write(line)
            writer.close()


class Truncates:
    def on_append(self, sender, index, log_term, entries, commit):
        super().on_append(sender, index, log_term, entries, commit)
        if entries:
            del self.log[index + len(entries) :]


def message(data):
    return json.loads(data.splitlines()[-1])[1]


def adapt(program, **named):
    def make(name, names):
        made = program(name, names)
        return made.start() if isinstance(made, OnStreams) else made

    def cluster(names):
        return ObjectSystem(
            names, lambda name, _node: make(name, names), events={"command": program.propose}, without=["split_votes"]
        )

    return RaftAdapter(cluster, server=server, message=message, network="tcp", **named)


def pair_of(program):
    return adapt(program), adapt(type(f"Truncating{program.__name__}", (Truncates, program), {}))


on_streams, on_threads, on_http = map(pair_of, (OnStreams, ReadsLines, Posts))
