"""Clients and servers on blocking sockets."""

import socket
import socketserver
import threading

from checker import Bounds, ObjectSystem, check

SERVER = "server", 7000


class Counter(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.server.got.append(line)
            self.wfile.write(b"%d\n" % (len(self.server.got) // len(line.strip())))


class Server(socketserver.ThreadingTCPServer):
    def __init__(self):
        super().__init__(("", SERVER[1]), Counter)
        self.got = []
        threading.Thread(target=self.serve_forever).start()


class Client:
    def __init__(self, act):
        self.act, self.seen = act, []

    def call(self):
        try:
            self.seen.append(self.act())
        except OSError as error:
            self.seen.append(type(error).__name__)


def ask(timeout=None, line=b"x\n"):
    with socket.create_connection(SERVER, timeout) as sock:
        sock.sendall(line)
        return sock.recv(100)


def system_of(act, server=Server, **named):
    def make(name, _node):
        return Client(act) if name == "client" else server()

    return ObjectSystem(["client", "server"], make, events={"call": Client.call}, **named)


def endings(system, **bounds):
    """Return what the client can have seen, each with what the server has got by then."""
    found = set()

    def note(nodes):
        found.update((seen, tuple(nodes["server"].got)) for seen in nodes["client"].seen)

    report = check(system, properties=[note], bounds=Bounds({"call": 1, **bounds}), network="tcp")
    assert report.verdict == "pass", str(report)
    return found
