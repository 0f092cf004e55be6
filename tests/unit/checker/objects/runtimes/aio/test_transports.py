"""Transports give the results that they give on a real event loop with loopback sockets."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress

import pytest

from checker import Bounds, Full, Limits, ObjectSystem, check


class Echo(asyncio.BufferedProtocol):
    """Has a buffer of three bytes. It closes after a `.`, and fails at a `!`."""

    def connection_made(self, transport):
        self.transport, self.buffer = transport, bytearray(3)

    def get_buffer(self, _size):
        return self.buffer

    def buffer_updated(self, count):
        data = bytes(self.buffer[:count])
        if b"!" in data:
            raise ValueError("no exclamation marks")
        self.transport.write(data)
        if b"." in data:
            self.transport.close()


class Collector(asyncio.Protocol):
    data = b""

    def connection_made(self, transport):
        transport.pause_reading()
        transport.write(b"abc")

    def data_received(self, data):
        self.data += data


async def through_a_small_buffer(streams, _address):
    reader, writer = streams
    writer.write(b"long line\n")
    return await reader.readline()


async def failing_protocol(streams, _address):
    streams[1].write(b"!")
    return await streams[0].read()


async def half_close(streams, _address):
    streams[1].write(b"abc")
    streams[1].write_eof()
    with pytest.raises(RuntimeError):
        streams[1].write(b"more")
    return await streams[0].read()


async def write_to_closed_peer(streams, _address):
    streams[1].write(b".")
    await streams[0].read()
    try:
        for _ in range(2):
            streams[1].write(b"x")
            await streams[1].drain()
            await asyncio.sleep(0.02)
    except ConnectionError:
        return "broken"
    return None  # the reset is still under way


async def options(streams, address):
    transport, sock = streams[1].transport, streams[1].get_extra_info("socket")
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    transport.set_write_buffer_limits(high=100)
    with pytest.raises(TypeError):
        transport.write("text")
    keeps_alive = sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    return sock.family.name, sock.getpeername() == address, keeps_alive, transport.get_write_buffer_limits()


async def paused_reading(_streams, address):
    transport, protocol = await asyncio.get_running_loop().create_connection(Collector, *address)
    await asyncio.sleep(0.02)
    before = protocol.data, transport.is_reading()
    transport.resume_reading()
    await asyncio.sleep(0.02)
    transport.close()
    return (before, protocol.data) if protocol.data else None  # the answer is still under way


async def raw_socket(_streams, address):
    loop = asyncio.get_running_loop()
    with socket.socket() as sock:
        sock.setblocking(False)
        await loop.sock_connect(sock, address)
        await loop.sock_sendall(sock, b"ab.")
        return await loop.sock_recv(sock, 10), await loop.sock_recv(sock, 10)


async def life_of_a_server(_streams, _address):
    server = await asyncio.get_running_loop().create_server(Echo, "127.0.0.1", 0, start_serving=False)
    seen = [server.is_serving(), len(server.sockets)]
    async with server:
        serving = asyncio.create_task(server.serve_forever())
        await asyncio.sleep(0.01)
        seen.append(server.is_serving())
    with suppress(asyncio.CancelledError):
        await serving
    return (*seen, serving.cancelled(), len(server.sockets))


async def large_datagram(_streams, address):
    errors = []
    protocol = Inbox()
    protocol.error_received = errors.append
    transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(lambda: protocol, remote_addr=address)
    transport.sendto(bytes(70_000))
    with pytest.raises(ValueError, match="Invalid address"):
        transport.sendto(b"x", ("127.0.0.1", address[1] - 1))
    transport.close()
    return tuple(error.errno for error in errors)


CASES = [
    *(through_a_small_buffer, failing_protocol, half_close, write_to_closed_peer, options, paused_reading),
    *(raw_socket, life_of_a_server, large_datagram),
]


async def serve(port):
    asyncio.get_running_loop().set_exception_handler(lambda _loop, _context: None)
    return await asyncio.get_running_loop().create_server(Echo, "127.0.0.1", port)


class Client:
    result = None

    async def run(self, case, address):
        streams = await asyncio.open_connection(*address)
        self.result = await case(streams, address)
        streams[1].close()


@pytest.mark.parametrize("case", CASES)
def test_a_search_has_the_result_of_real_sockets_and_no_other(case):
    async def really():
        server, client = await serve(0), Client()
        await client.run(case, server.sockets[0].getsockname())
        await asyncio.sleep(0.02)
        server.close()
        return client.result

    results = set()
    system = ObjectSystem(
        ["server", "client"],
        lambda name, _node: serve(7000) if name == "server" else Client(),
        events={"go": lambda node: isinstance(node, Client) and node.run(case, ("127.0.0.1", 7000))},
    )

    def note(nodes):
        results.add(nodes["client"].result)

    report = check(system, properties=[note], bounds=Bounds({"go": 1}), network="fifo", strategy=Full())

    assert report.verdict == "pass", str(report)
    assert results - {None} == {asyncio.run(really())}


class Inbox(asyncio.Protocol, asyncio.DatagramProtocol):
    """Keeps each piece of data as it gets it, in one of several ways."""

    def __init__(self):
        self.got, self.writers = [], []

    async def start(self, way):
        loop, self.way = asyncio.get_running_loop(), way
        if way == "datagrams":
            await loop.create_datagram_endpoint(lambda: self, local_addr=("inbox", 1))
        self.server = await (
            loop.create_server(lambda: self, port=1) if way == "protocol" else asyncio.start_server(self.serve, port=1)
        )
        return self

    async def serve(self, reader, writer):
        self.writers.append(writer)
        while data := await (reader.read(100) if self.way == "read" else reader.readline()):
            self.got.append(data)
        self.got.append(b"end")

    def data_received(self, data):
        self.got.append(data)

    def datagram_received(self, data, _address):
        self.got.append(data)


class Sender:
    def __init__(self, way):
        self.way, self.writer, self.is_busy = way, None, False

    async def send(self, number):
        self.is_busy, line = True, b"%d\n" % number
        if self.way == "datagrams":
            transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(asyncio.DatagramProtocol)
            transport.sendto(line, ("inbox", 1))
        else:
            if self.writer is None:
                _, self.writer = await asyncio.open_connection("inbox", 1)
            self.writer.write(line)
        if self.way == "reconnects":
            self.writer.close()
            self.writer = None
        self.is_busy = False


def arrivals(way, limits=Limits(), **named):  # noqa: B008
    """Return each list of pieces that the inbox can get of two lines, and the report."""
    system = ObjectSystem(
        ["inbox", "sender"],
        lambda name, _node: Inbox().start(way) if name == "inbox" else Sender(way),
        events={"send": lambda node, number: isinstance(node, Sender) and not node.is_busy and node.send(number)},
        **named,
    )
    found = set()

    def note(nodes):
        found.add(tuple(nodes["inbox"].got))

    return found, check(
        system, properties=[note], bounds=Bounds({"send": 2}), network="tcp", limits=limits, strategy=Full()
    )


@pytest.mark.parametrize("way", ["read", "protocol"])
def test_two_writes_can_arrive_together(way):
    found, report = arrivals(way, without=["short_reads"])

    assert {(b"0\n1\n",), (b"0\n", b"1\n")} <= found
    assert "none arrived in pieces" in str(report)


def test_a_reader_of_lines_gets_the_same_with_and_without_delays():
    (found, report), (delayed, full_report) = arrivals("lines"), arrivals("lines", interleave="all")

    assert found == delayed == {(), (b"0\n",), (b"0\n", b"1\n")}
    assert report.states < full_report.states
    assert report.not_explored is None


def test_datagrams_beside_streams_overtake_each_other():
    assert {(b"1\n", b"0\n"), (b"0\n", b"1\n")} <= arrivals("datagrams")[0]


def test_a_new_connection_overtakes_the_end_of_the_old_one_and_on_request_its_data():
    found, report = arrivals("reconnects")

    assert (b"0\n", b"1\n") in found
    assert (b"1\n",) not in found
    assert 'interleave="all"' in str(report)
    assert (b"1\n",) in arrivals("reconnects", Limits(depth=9), interleave="all")[0]
