"""Connects, connections, datagrams and binds fail with the errors of connect(2), tcp(7), udp(7) and ip(7)."""

import asyncio
import errno
import selectors
import socket
import threading
from contextlib import closing, suppress

import pytest
from click.testing import CliRunner

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.model.network import STREAMS_END
from checker.runs.run import Run
from checker.workloads import Service
from scenarios.cli import raftframe
from scenarios.runner import run_file

A, B = 0, 1
PORT = ("b", 7000)
KEEP_ALIVE = socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1


class Logger:
    """Notes the result of each call, or the name of its error."""

    def __init__(self):
        self.log = []

    def __enter__(self):
        pass

    def __exit__(self, _kind, error, _traceback):
        if isinstance(error, OSError):
            self.log.append(errno.errorcode.get(error.errno, type(error).__name__))
        return isinstance(error, OSError)


class Blocking(Logger):
    """Echoes what it gets, and calls b."""

    def start(self):
        self.listener = socket.create_server(("", 7000))
        threading.Thread(target=self.echo, daemon=True).start()
        return self

    def echo(self):
        while True:
            with self, self.listener.accept()[0] as connection:
                self.log.append("accepted")
                while data := connection.recv(10):
                    connection.sendall(data)

    def connect(self):
        with self:
            self.socket = socket.create_connection(PORT)

    def send(self):
        with self:
            self.socket.sendall(b"x")

    def read(self):
        with self:
            self.log.append(self.socket.recv(10))

    def ask(self):
        self.send()
        self.read()

    def ask_briefly(self):
        self.socket.settimeout(1)
        self.ask()


class Selecting(Blocking):
    def wait(self, events):
        with selectors.DefaultSelector() as selector:
            selector.register(self.socket, events)
            selector.select(self.patience_s)

    patience_s = None

    def connect(self):
        self.socket = socket.socket()
        self.socket.setblocking(False)
        assert self.socket.connect_ex(PORT) == errno.EINPROGRESS
        self.wait(selectors.EVENT_WRITE)
        if number := self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self.log.append(errno.errorcode[number])

    def read(self):
        self.wait(selectors.EVENT_READ)
        super().read()

    def ask_briefly(self):
        self.patience_s = 1
        self.ask()


class Streams(Logger):
    async def start(self):
        self.listener, self.connections = await asyncio.start_server(self.echo, "", 7000), []
        return self

    async def echo(self, reader, writer):
        with self:
            self.log.append("accepted")
            while data := await reader.read(10):
                writer.write(data)
        writer.close()

    async def connect(self):
        with self:
            connection = await asyncio.open_connection(*PORT)
            self.connections.append(connection)
            self.reader, self.writer = connection
            self.socket = self.writer.get_extra_info("socket")

    async def send(self):
        self.writer.write(b"x")

    async def read(self):
        with self:
            self.log.append(await self.reader.read(10))

    async def ask(self):
        await self.send()
        await self.read()

    async def ask_briefly(self):
        await asyncio.wait_for(self.ask(), 1)


class LoopSocket(Streams):
    async def connect(self):
        self.socket, self.loop = socket.socket(), asyncio.get_running_loop()
        self.socket.setblocking(False)
        with self:
            await self.loop.sock_connect(self.socket, PORT)

    async def send(self):
        with self:
            await self.loop.sock_sendall(self.socket, b"x")

    async def read(self):
        with self:
            self.log.append(await self.loop.sock_recv(self.socket, 10))


def pair(kind, **named):
    events = {
        "connect": lambda peer: peer.connect(),
        "send": lambda peer: peer.send(),
        "read": lambda peer: peer.read(),
        "ask": lambda peer: peer.ask(),
        "ask_briefly": lambda peer: peer.ask_briefly(),
        "keep_alive": lambda peer: peer.socket.setsockopt(*KEEP_ALIVE),
    }
    return ObjectSystem(["a", "b"], lambda _name, _node: kind().start(), events=events, **named)


def logs(system, *events):
    """Return the logs of a and b after *events*. Each is an event of a, or has a node, a kind and a choice."""
    run = Run.of(system, network="tcp")
    try:
        for node, kind, *choice in ((A, event) if isinstance(event, str) else event for event in events):
            assert run.fire_outcome(node, kind, "".join(choice)), kind
            assert run.settle(100, work=lambda: run.fire(A, "loop_turn") or run.fire(B, "loop_turn"))
        return tuple(list(state.log) for state in run.states)
    finally:
        run.nodes.close()


LOST = ["accepted", "ECONNRESET"]
CASES = {
    "a connect times out": (["next connect times out", "connect"], ["ETIMEDOUT"], []),
    "a host is unreachable": (["next connect finds no route", "connect"], ["EHOSTUNREACH"], []),
    "the next connect works": (["next connect times out", "connect", "connect", "ask"], ["ETIMEDOUT", b"x"], LOST[:1]),
    "a connection times out": (["next send times out", "connect", "ask"], ["ETIMEDOUT"], LOST),
    "it loses its route": (["connect", "next send finds no route", "ask"], ["EHOSTUNREACH"], LOST),
    "but not before a timeout": (["connect", "next send finds no route", "ask_briefly"], ["ETIMEDOUT"], LOST),
    "an idle connection lasts": (["connect", "read", "next send times out"], [], LOST[:1]),
    "unless it has keepalive": (["connect", "keep_alive", "read", "next send times out"], ["ETIMEDOUT"], LOST),
    "a repair undoes the event": (["connect", "next send times out", "repair network", "ask"], [b"x"], LOST[:1]),
    "so does a restart": (["next connect times out", "restart", "connect", "ask"], [b"x"], LOST[:1]),
}


@pytest.mark.parametrize("kind", [Blocking, Selecting, Streams, LoopSocket])
@pytest.mark.parametrize("case", CASES)
def test_a_peer_that_does_not_answer_causes_the_error_of_linux(kind, case):
    events, *expected = CASES[case]

    assert logs(pair(kind), *events) == tuple(expected)


@pytest.mark.parametrize("kind", [Blocking, Selecting, LoopSocket])
def test_a_socket_reports_its_timeout_once(kind):
    found = logs(pair(kind), "connect", "next send times out", "send", "send", "send", "read")

    assert found[A] == ["ETIMEDOUT", "EPIPE", b""]


@pytest.mark.parametrize("kind", [Blocking, LoopSocket])
@pytest.mark.parametrize("end", [[(B, "restart", STREAMS_END)], [(B, "restart", STREAMS_END), (B, "restart")]])
def test_a_write_after_the_end_of_the_stream_gets_a_broken_pipe(kind, end):
    found = logs(pair(kind), "connect", "read", *end, "send", "send")

    assert (found[A][0], found[A][-1]) == (b"", "EPIPE")


class Datagrams(Logger):
    def start(self):
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("", 7000))
        threading.Thread().start()
        return self

    def connect(self):
        self.socket.connect(PORT)

    def send(self):
        with self:
            self.socket.sendto(b"x", PORT)

    def read(self):
        with self:
            self.log.append(self.socket.recv(10))


@pytest.mark.parametrize(("events", "expected"), [(["connect"], (["ECONNREFUSED"], [])), ([], ([], [b"x"]))])
def test_only_a_connected_socket_hears_of_a_refused_datagram(events, expected):
    assert logs(pair(Datagrams), *events, (B, "read"), "next datagram is refused", "send", "read") == expected


class Exclusive(Blocking):
    def start(self):
        with self:
            self.listener = socket.socket()
            self.listener.bind(("", 7000))
            self.listener.listen()
            threading.Thread(target=self.echo, daemon=True).start()
        return self

    def send(self):
        self.socket.close()


KEEP = B, "keep closed ports"


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        ([KEEP, "connect", (B, "restart")], ["EADDRINUSE"]),
        ([KEEP, "connect", (B, "restart"), (B, "restart")], ["EADDRINUSE"]),
        (["connect", (B, "restart")], []),
        ([KEEP, (B, "restart")], []),
        ([KEEP, "connect", "send", (B, "restart")], []),
        ([KEEP, "connect", (B, "power_failure")], []),
    ],
    ids=["restart", "two restarts", "no event", "no connection", "the client closes first", "power failure"],
)
def test_time_wait_outlasts_a_process(events, expected):
    assert logs(pair(Exclusive), *events)[B] == expected


def test_a_port_with_reuse_address_has_no_time_wait():
    assert KEEP[1] not in {kind.name for kind in pair(Blocking).local_kinds}


class Caller(Streams):
    """Survives the errors that it `expects` of a connect, and of a connection."""

    async def call(self):
        try:
            reader, writer = await asyncio.open_connection(*PORT)
        except self.expects[0]:
            return
        with suppress(self.expects[1]), closing(writer):
            writer.write(b"x")
            await reader.read(1)


def callers(*expects, **named):
    def make(_name, _node):
        caller = Caller()
        caller.expects = expects
        return caller.start()

    return ObjectSystem(["a", "b"], make, events={"call": Caller.call}, **named)


NARROW = ConnectionError, TimeoutError
narrow = callers(ConnectionError, OSError)


@pytest.mark.parametrize(
    ("expects", "verdict"),
    [
        ((OSError, OSError), "pass"),
        ((ConnectionError, OSError), "fail"),
        ((NARROW, OSError), "fail"),
        ((OSError, ConnectionError), "fail"),
        ((OSError, NARROW), "fail"),
    ],
)
@pytest.mark.parametrize(
    "options",
    [{"bounds": Bounds({"call": 1, "unreachable_hosts": 1})}, {"strategy": Unbounded(runs=60, workers=1)}],
    ids=["exhaustive", "random"],
)
def test_a_search_fails_code_that_catches_too_little(expects, verdict, options):
    assert check(callers(*expects), network="tcp", **options).verdict == verdict


@pytest.mark.parametrize(
    ("without", "network"),
    [(["unreachable_hosts"], "tcp"), (["disconnects"], "tcp"), (["drops", "duplicates"], "fifo")],
)
def test_random_runs_without_lost_connections_have_no_unreachable_hosts(without, network):
    system = callers(ConnectionError, ConnectionError, without=without)

    assert check(system, network=network, strategy=Unbounded(runs=60, workers=1)).verdict == "pass"


def test_a_recovery_check_meets_no_announced_fault(tmp_path):
    path = tmp_path / "a.scenario"
    path.write_text(f"""scenario: the faults end
system: {__name__}:echoing
network: tcp
next connect times out at a
recovers
""")

    assert run_file(path).instances[0].failures == ()


def has_connected_at_once(nodes):
    return "accepted" in nodes["b"].log and "ETIMEDOUT" not in nodes["a"].log


echoing = Service(pair(Streams), recovered=has_connected_at_once, timers=["connect"], recovery_rounds=2)


def test_a_service_takes_no_fault_for_a_timer():
    assert Service(narrow).timers.keys() == {"call", "timer"}


def test_a_report_words_the_fault_and_its_file_replays_it(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    found = CliRunner().invoke(raftframe, f"check --system {__name__}:narrow --network tcp --runs 60 --workers 1")
    replayed = CliRunner().invoke(raftframe, ["run", *map(str, tmp_path.glob("reports/*.scenario"))])

    assert (found.exit_code, replayed.exit_code) == (1, 1)
    assert "the next connect of" in found.output and "unreachable_hosts" in found.output
    assert "[Errno 11" in replayed.output
