"""Right Rafts on threads and blocking sockets. Each failure of a file of the suite on them is a false alarm."""

import json
import os
import queue
import socket
import threading
import time
from contextlib import suppress

from checker import ObjectSystem, RaftAdapter
from examples.small_raft import Server, server

PORT = 7000


def spawn(function, *given):
    threading.Thread(target=function, args=given, daemon=True).start()


class Threaded(Server):
    """One lock guards the state, and a thread ticks."""

    def __init__(self, name, names):
        super().__init__(name, names, self.encode)
        self.lock = threading.Lock()
        self.open()
        spawn(self.keep_time)

    def keep_time(self):
        while True:
            time.sleep(0.1)
            with self.lock:
                self.tick()

    def propose(self, command):
        with self.lock:
            super().propose(command)

    def store(self, text):
        try:
            super().store(text)
        except OSError:  # The exception would end only this thread, and the process would go on without it.
            os._exit(1)

    def encode(self, peer, message):
        self.post(peer, json.dumps([self.name, message]).encode() + b"\n")

    def decode(self, line):
        with self.lock:
            self.receive(*json.loads(line))


class SendsDatagrams(Threaded):
    def open(self):
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((self.name, PORT))
        spawn(self.read)

    def read(self):
        while True:
            self.decode(self.socket.recv(65_000))

    def post(self, peer, line):
        self.socket.sendto(line, (peer, PORT))


class ConnectsForEachMessage(Threaded):
    def open(self):
        spawn(self.accept, socket.create_server((self.name, PORT)))

    def accept(self, listener):
        while True:
            spawn(self.read, listener.accept()[0])

    def read(self, connection):
        with suppress(OSError), connection:
            while data := connection.recv(65_000):
                for line in data.splitlines():
                    self.decode(line)

    def post(self, peer, line):
        spawn(self.write, peer, line)

    def write(self, peer, line):
        with suppress(OSError), socket.create_connection((peer, PORT), timeout=1) as connection:
            connection.sendall(line)


class KeepsConnections(ConnectsForEachMessage):
    """It connects when it has something to say. The message that finds a connection broken is lost."""

    def open(self):
        super().open()
        self.outboxes = {peer: queue.SimpleQueue() for peer in self.peers}
        for peer in self.peers:
            spawn(self.write, peer, self.outboxes[peer])

    def post(self, peer, line):
        self.outboxes[peer].put(line)

    def write(self, peer, outbox):
        while True:
            first = outbox.get()
            with suppress(OSError), socket.create_connection((peer, PORT), timeout=1) as connection:
                connection.sendall(first)
                while True:
                    connection.sendall(outbox.get())


def adapt(program, network, **named):
    def cluster(names):
        return ObjectSystem(
            names,
            lambda name, _node: program(name, names),
            events={"command": program.propose},
            without=["split_votes"],
        )

    return RaftAdapter(
        cluster, server=server, message=lambda data: json.loads(data.splitlines()[-1])[1], network=network, **named
    )


sends_datagrams = adapt(SendsDatagrams, "unordered")
connects_for_each_message = adapt(ConnectsForEachMessage, "tcp")
keeps_connections = adapt(KeepsConnections, "tcp")
