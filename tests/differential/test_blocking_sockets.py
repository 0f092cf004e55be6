"""The blocking sockets of a node do what real ones do on loopback."""

import random
import select
import socket
import struct
import sys
import threading

import pytest

from checker import ObjectSystem
from checker.model.system import Local

from .network.runs import Run
from .network.socket_programs import PAIRS, outcome

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the model follows Linux where systems differ")


class Program:
    seen = None

    def __init__(self, server):
        self.port, self.stop = server("") if server else (None, None)
        self.has_stopped = False
        threading.Thread().start()  # without any, `asyncio.run` has to end within its step

    def end(self):
        self.stop()
        self.has_stopped = True


@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize(("server", "client"), PAIRS, ids=lambda function: function.__name__)
def test_a_client_sees_what_it_sees_on_real_sockets(server, client):
    port, stop = server("127.0.0.1")
    try:
        expected = client(("127.0.0.1", port))
    finally:
        stop()
    events = {"call": lambda node, port: setattr(node, "seen", client(("server", port))), "end": Program.end}
    system = ObjectSystem(["client", "server"], lambda name, _: Program(name == "server" and server), events=events)

    with Run(system) as run:
        run.take("client", Local("call", run.read("server", lambda node: node.port)))
        run.finish("client", lambda node: node.seen)
        run.take("server", "end")
        run.finish("server", lambda node: node.has_stopped)

        assert run.read("client", lambda node: node.seen) == expected


def poll_mask(sock):
    poll = select.poll()
    poll.register(sock)
    return [mask for _, mask in poll.poll(0)]


def reset(sock):
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


CALLS = [
    *[lambda sock: sock.send(b"abc")] * 5,
    *[lambda sock: sock.recv(2)] * 4,
    lambda sock: sock.recv(100),
    lambda sock: sock.recv(2, socket.MSG_PEEK),
    lambda sock: sock.shutdown(socket.SHUT_WR),
    lambda sock: sock.close(),
    reset,
    poll_mask,
    lambda sock: [len(ready) for ready in select.select([sock], [sock], [sock], 0)],
    lambda sock: sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR),
]


class Side:
    """One end of a connection, or both ends of a pair. Its calls never block."""

    def __init__(self, name):
        self.seen, self.ends = [], {}
        if name == "pair":
            self.ends = dict(enumerate(socket.socketpair()))
        elif name == "server":
            self.listener = socket.create_server(("", 7000))
            threading.Thread(target=lambda: self.ends.update({1: self.listener.accept()[0]})).start()
        else:
            self.ends[0] = socket.create_connection(("server", 7000))

    def call(self, number):
        self.seen.append(make_call(self.ends, number))


def make_call(ends, number):
    place, side = divmod(number, 2)
    outcome(ends[side].setblocking, False)
    return outcome(CALLS[place], ends[side])


def real_ends(kind):
    if kind == "pair":
        return socket.socketpair()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        ends = socket.create_connection(listener.getsockname()), listener.accept()[0]
    for end in ends:
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return ends


@pytest.mark.parametrize("kind", ["tcp", "pair"])
def test_random_calls_have_the_results_of_real_sockets(kind):
    """Loopback delivers within the call that sends, so the model delivers everything after each call."""
    owners = ("pair", "pair") if kind == "pair" else ("client", "server")
    system = ObjectSystem(dict.fromkeys(owners), lambda name, _: Side(name), events={"call": Side.call})
    nodes = system.live()
    for seed in range(150):
        numbers, ends = random.Random(seed).choices(range(2 * len(CALLS)), k=12), real_ends(kind)
        with ends[0], ends[1]:
            expected = [make_call(ends, number) for number in numbers]

        with Run(system, nodes) as run:
            seen = []
            for number in numbers:
                run.take(owners[number % 2], Local("call", number))
                run.settle()
                seen.append(run.read(owners[number % 2], lambda side: side.seen[-1]))

        assert seen == expected, (seed, [divmod(number, 2) for number in numbers])
