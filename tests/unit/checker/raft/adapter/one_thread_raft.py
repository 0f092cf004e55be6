"""A Raft whose program has one thread, which blocks in a `connect` for each message.

A leader appends a command to the log that it saw before its last heartbeats, which is safe on one thread.
"""

import json
import random
import socket
import sys
from contextlib import suppress

from examples.small_raft import Server

PORT = 7000


class Blocking(Server):
    def tick(self):
        term = self.term
        super().tick()
        if self.term > term:
            self.ticks = -random.randrange(10)

    def replicate(self):
        log = self.log[:]
        super().replicate()
        self.log = log


class Careless(Blocking):
    def is_up_to_date(self, _index, _log_term):
        return True


def post(peer, message):
    with suppress(OSError), socket.create_connection((peer, PORT), timeout=0.1) as connection:
        connection.sendall(json.dumps([node.name, message]).encode() + b"\n")


if __name__ == "__main__":
    node = globals()[sys.argv[1]](sys.argv[2], sys.argv[3].split(","), post)
    listener = socket.create_server(("", PORT))
    listener.settimeout(0.1 if sys.argv[4] == "timer" else None)
    while True:
        try:
            client = listener.accept()[0]
        except TimeoutError:
            node.tick()
            continue
        with suppress(OSError), client:
            client.settimeout(0.1)
            if (line := client.makefile().readline()).endswith("\n"):
                node.receive(*json.loads(line))
