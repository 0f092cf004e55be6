"""One-way TCP links that carry lines of JSON. A message is lost if its connection fails."""

import contextlib
import json
import queue
import socket
import threading

PORT = 7500
TIMEOUT_S = 2.0


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Links:
    def __init__(self, name, peers):
        self.listener = socket.create_server((name, PORT))
        self.outboxes = {peer: queue.Queue(64) for peer in peers}

    def start(self, handle):
        spawn(self.accept, handle)
        for peer in self.outboxes:
            spawn(self.write, peer)

    def send(self, peer, message):
        with contextlib.suppress(queue.Full):
            self.outboxes[peer].put_nowait(json.dumps(message).encode() + b"\n")

    def write(self, peer):
        outbox = self.outboxes[peer]
        while True:
            line = outbox.get()
            with contextlib.suppress(OSError), socket.create_connection((peer, PORT), TIMEOUT_S) as connection:
                while True:
                    connection.sendall(line)
                    line = outbox.get()

    def accept(self, handle):
        while True:
            connection, _ = self.listener.accept()
            spawn(self.read, connection, handle)

    def read(self, connection, handle):
        with contextlib.suppress(OSError), connection, connection.makefile("rb") as lines:
            for line in lines:
                if line.endswith(b"\n"):
                    handle(json.loads(line))
