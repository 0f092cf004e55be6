"""Two callbacks can run in one turn of an event loop, but only those that could on a real one."""

from __future__ import annotations

import asyncio
import threading

import pytest

from checker import Bounds, Full, ObjectSystem, Unbounded, check


class Server(asyncio.DatagramProtocol):
    """Starts a worker unless one runs. Only the worker itself says that it does."""

    def __init__(self, node):
        self.node, self.workers, self.tasks, self.writers = node, 0, [], []

    def wake(self):
        if not self.workers:
            self.tasks.append(asyncio.create_task(self.work()))

    async def work(self):
        self.workers += 1

    def on_message(self, sender, _message):
        self.wake()
        self.node.send(sender, "started")

    def datagram_received(self, _data, _address):
        self.wake()

    async def serve(self, reader, writer):
        self.writers.append(writer)
        await reader.readline()
        self.wake()
        writer.write(b"started\n")
        writer.close()

    async def listen(self, *, has_thread=False):
        if has_thread:
            threading.Thread(target=int).start()
        self.listener = await asyncio.start_server(self.serve, "0.0.0.0", 80)
        return self

    async def bind(self):
        await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, ("0.0.0.0", 53))
        return self


class Client:
    def __init__(self, node):
        self.node, self.answers = node, 0

    def ask(self):
        self.node.send("server", "job")

    def on_message(self, _sender, _message):
        self.answers += 1
        if self.answers == 1:
            self.ask()

    async def call(self):
        _, writer = await asyncio.open_connection("server", 80)
        writer.write(b"job\n")
        writer.close()

    async def shout(self):
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(asyncio.DatagramProtocol, remote_addr=("server", 53))
        transport.sendto(b"job")
        transport.sendto(b"job")


def verdict(start, event, budget, *, strategy=None, **bounds):
    def make(name, node):
        return start(Server(node)) if name == "server" else Client(node)

    system = ObjectSystem(["server", "ann"], make, lambda it, *given: it.on_message(*given), events={"go": event})
    return check(
        system,
        properties=[lambda nodes: nodes["server"].workers <= 1],
        bounds=Bounds({"go": budget, **bounds}),
        network="fifo",
        strategy=strategy or Full(),
    ).verdict


def test_two_messages_share_a_turn_although_the_first_is_answered():
    assert verdict(lambda server: server, Client.ask, 2) == "fail"


@pytest.mark.parametrize("strategy", [Full(), Unbounded(runs=30, workers=1)])
def test_the_reaction_to_an_answer_comes_after_the_task(strategy):
    assert verdict(lambda server: server, Client.ask, 1, strategy=strategy, restarts=0, power_failures=0) == "pass"


@pytest.mark.parametrize("has_thread", [False, True])
def test_the_readers_of_two_streams_share_a_turn(has_thread):
    assert verdict(lambda server: server.listen(has_thread=has_thread), Client.call, 2) == "fail"


def test_two_datagrams_of_one_socket_share_no_turn():
    assert verdict(Server.bind, Client.shout, 1) == "pass"


def test_no_invariant_reads_a_node_whose_turn_is_held_back():
    class Mover:
        here, there = 1, 0

        def move(self):
            self.here -= 1
            asyncio.get_running_loop().call_soon(self.arrive)

        def arrive(self):
            self.there += 1

    system = ObjectSystem(["it"], lambda *_: Mover(), events={"move": Mover.move})

    report = check(
        system, properties=[lambda nodes: nodes["it"].here + nodes["it"].there == 1], bounds=Bounds({"move": 2})
    )

    assert report.verdict == "pass"
