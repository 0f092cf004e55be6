"""Streams end as real ones do, deliver in pieces, and push back."""

import asyncio
import select
import socket
import threading
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import pytest

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.model.network import PEERS_HEAR_NOTHING, STREAMS_END
from checker.objects.world.network.sockets import HIGH_WATER, SPLIT_GAP
from checker.runs.run import Run
from checker.workloads import KeyValue, Service
from scenarios.runner import run_file

A, B = 0, 1
LARGE = 5 * HIGH_WATER


def with_small_buffer(sock):
    """Return *sock* with a send buffer of `HIGH_WATER` bytes. Its peer holds twice as many."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, HIGH_WATER // 2)
    return sock


class Blocking:
    """Listens, connects to b, and notes the result of each call."""

    def start(self):
        self.log, self.listener = [], socket.create_server(("0.0.0.0", 7000))
        threading.Thread(target=self.accept, daemon=True).start()
        return self

    def accept(self):
        while True:
            self.socket = with_small_buffer(self.listener.accept()[0])

    def connect(self):
        self.socket = with_small_buffer(socket.create_connection(("b", 7000)))

    def close(self):
        self.socket.close()

    def write(self, size):
        try:
            self.socket.sendall(b"x" * size)
            self.log.append("sent")
        except ConnectionError:
            self.log.append("reset")

    def read(self, size, is_exact):
        try:
            self.log.append(len(self.socket.recv(size, socket.MSG_WAITALL * is_exact)))
        except ConnectionError:
            self.log.append("reset")

    def poll(self):
        self.socket.setblocking(False)
        self.log.append(bool(select.select([], [self.socket], [], 0)[1]))
        try:
            self.log.append(self.socket.send(b"x" * LARGE))
        except BlockingIOError:
            self.log.append("again")


class Streams:
    """The same with asyncio. Like a blocking socket, it reads only on request."""

    async def start(self):
        self.log, self.listener = [], await asyncio.start_server(self.accept, "0.0.0.0", 7000)
        return self

    def accept(self, reader, writer):
        self.reader, self.writer, self.socket = reader, writer, with_small_buffer(writer.get_extra_info("socket"))
        writer.transport.pause_reading()

    async def connect(self):
        self.accept(*await asyncio.open_connection("b", 7000))

    def close(self):
        self.writer.close()

    async def write(self, size):
        try:
            self.writer.write(b"x" * size)
            await self.writer.drain()
            self.log.append("sent")
        except ConnectionError:
            self.log.append("reset")

    async def read(self, size, is_exact):
        self.writer.transport.resume_reading()
        try:
            self.log.append(len(await (self.reader.readexactly if is_exact else self.reader.read)(size)))
        except ConnectionError:
            self.log.append("reset")


def store_and_close(peer):
    Path("file").write_text("x")
    peer.close()


def pair(kind, **named):
    events = {
        "connect": lambda peer: peer.connect(),
        "close": store_and_close,
        "poll": lambda peer: peer.poll(),
        "write": lambda peer: peer.write(10),
        "write_some": lambda peer: peer.write(HIGH_WATER - 1),
        "write_much": lambda peer: peer.write(LARGE),
        "read": lambda peer: peer.read(10, False),
        "read_all": lambda peer: peer.read(10, True),
        "read_much": lambda peer: peer.read(LARGE, True),
        "keep_alive": lambda peer: peer.socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    }
    return ObjectSystem(["a", "b"], lambda _name, _node: kind().start(), events=events, **named)


def logs(system, *events):
    """Return the logs of a and b after *events*. Each is a node, a kind and a choice; a list of them has no pause."""
    run = Run.of(system, network="tcp")
    try:
        for group in (A, "connect"), *events:
            for node, kind, *choice in group if isinstance(group, list) else [group]:
                assert run.fire_outcome(node, kind, "".join(choice))
            assert run.settle(100, work=lambda: run.fire(A, "loop_turn") or run.fire(B, "loop_turn"))
        return tuple(list(state.log) for state in run.states)
    finally:
        run.nodes.close()


KILL, OUTAGE = (B, "restart", STREAMS_END), (B, "power_failure", PEERS_HEAR_NOTHING)
CASES = {
    "a dead process ends its stream": ([(A, "read"), KILL], [0], []),
    "its data arrives first": ([[(B, "write"), KILL], (A, "read"), (A, "read")], [10, 0], []),
    "unread data causes a reset": ([(A, "write"), KILL, (A, "read")], ["sent", "reset"], []),
    "a crash point ends the stream": ([(A, "read"), (B, "crash after write 1"), (B, "close", STREAMS_END)], [0], []),
    "a plain crash resets": ([(A, "read"), (B, "restart")], ["reset"], []),
    "the peer can reconnect at once": (
        [(A, "read"), KILL, [(A, "write"), (A, "close"), (A, "connect")], (B, "write"), (A, "read")],
        [0, "sent", 10],
        ["sent"],
    ),
    "a power failure is silent": ([(A, "read"), OUTAGE], [], []),
    "also at a crash point": ([(A, "read"), (B, "power_failure after write 1"), (B, "close", OUTAGE[2])], [], []),
    "a write ends the silence": ([(A, "read"), OUTAGE, (A, "write")], ["sent", "reset"], []),
    "keepalive ends it": ([(A, "keep_alive"), (A, "read"), OUTAGE], ["reset"], []),
    "a later keepalive ends it": ([(A, "read"), OUTAGE, (A, "keep_alive")], ["reset"], []),
    "a read is short once": (
        [(B, "short_read"), (B, "read"), (A, "write"), (B, "read"), (B, "read"), (A, "write")],
        ["sent"] * 2,
        [5, 5, 10],
    ),
    "one byte": ([(B, "short_read", "one byte"), (B, "read"), (A, "write")], ["sent"], [1]),
    "all but one byte": ([(B, "short_read", "all but one byte"), (B, "read"), (A, "write")], ["sent"], [9]),
    "an exact read waits": ([(B, "short_read"), (B, "read_all"), (A, "write")], ["sent"], [10]),
    "two writers wait for each other": ([(A, "write_much"), (B, "write_much")], [], []),
    "a reader frees the writer": ([(A, "write_much"), (B, "read_much")], ["sent"], [LARGE]),
}
RUNTIMES = pytest.mark.parametrize("kind", [Blocking, Streams])


@RUNTIMES
@pytest.mark.parametrize("case", CASES)
def test_a_stream_behaves_as_on_linux(kind, case):
    events, *expected = CASES[case]

    assert logs(pair(kind), *events) == tuple(expected)


@RUNTIMES
@pytest.mark.parametrize("end", [KILL, OUTAGE, (B, "restart"), (B, "close")])
def test_a_waiting_writer_fails_when_its_peer_goes(kind, end):
    assert logs(pair(kind), (A, "write_much"), end)[A] == ["reset"]


@pytest.mark.parametrize(("kind", "count"), [(Blocking, 4), (Streams, 5)])
def test_small_writes_fill_the_buffer_too(kind, count):
    assert logs(pair(kind), *[(A, "write_some")] * 6)[A] == ["sent"] * count


def test_a_socket_that_does_not_block_sends_a_part_and_then_nothing():
    found = logs(pair(Blocking), *[(A, "poll")] * 4, (B, "read"), (A, "poll"))

    assert found[A] == [*[True, HIGH_WATER] * 3, False, "again", True, 10]


@pytest.mark.parametrize(
    ("fault", "events", "expected"),
    [
        ("stream_ends", [(A, "read"), KILL], ["reset"]),
        ("silent_peers", [(A, "read"), OUTAGE], ["reset"]),
        ("backpressure", [(A, "write_much")], ["sent"]),
    ],
)
def test_a_fault_that_is_left_out_has_no_effect(fault, events, expected):
    assert logs(pair(Streams, without=[fault]), *events)[A] == expected


class Greeter:
    open_calls = 0

    async def start(self):
        self.heard, self.listener = None, await asyncio.start_server(self.greet, "0.0.0.0", 7000)
        return self

    async def greet(self, _reader, writer):
        await asyncio.sleep(1)
        writer.write(b"hi")
        writer.close()

    async def call(self):
        self.open_calls += 1
        try:
            reader, writer = await asyncio.open_connection("b", 7000)
            self.heard = await reader.read(2)
            writer.close()
        except OSError:
            pass
        self.open_calls -= 1


make_greeters = partial(ObjectSystem, ["a", "b"], lambda *_: Greeter().start(), events={"call": Greeter.call})
greeters = make_greeters()


def hears_all(nodes):
    return nodes["a"].heard in (None, b"hi")


@pytest.mark.parametrize(
    ("budget", "verdict"),
    [("restarts", "fail"), ("short_reads", "fail"), ("disconnects", "pass"), ("power_failures", "pass")],
)
def test_a_search_tries_each_fault_within_its_budget(budget, verdict):
    report = check(greeters, properties=[hears_all], bounds=Bounds({"call": 1, budget: 1}), network="tcp")

    assert report.verdict == verdict


class CarefulGreeter(Greeter):
    async def call(self):
        self.open_calls += 1
        with suppress(OSError, EOFError):
            async with asyncio.timeout(5):
                reader, writer = await asyncio.open_connection("b", 7000)
                with closing(writer):
                    self.heard = await reader.readexactly(2)
        self.open_calls -= 1


def test_random_runs_pass_a_caller_that_survives_each_fault_of_streams():
    events = {"call": CarefulGreeter.call}
    system = ObjectSystem(["a", "b"], lambda *_: CarefulGreeter().start(), events=events)
    service = Service(system, recovered=lambda nodes: not nodes["a"].open_calls, timers=[], recovery_rounds=20)

    report = check(service, properties=[hears_all], network="tcp", strategy=Unbounded(runs=100, workers=1))

    assert report.verdict == "pass"


@pytest.mark.parametrize(("without", "verdict"), [([], "fail"), (["short_reads"], "pass")], ids=["default", "without"])
def test_random_runs_have_short_reads(without, verdict):
    system, bounds, strategy = make_greeters(without=without), Bounds({"restarts": 0}), Unbounded(runs=100)

    assert check(system, properties=[hears_all], bounds=bounds, network="tcp", strategy=strategy).verdict == verdict


def test_random_runs_leave_connections_half_open():
    service = Service(greeters, recovered=lambda nodes: not nodes["a"].open_calls, timers=[], recovery_rounds=4)

    report = check(service, network="tcp", strategy=Unbounded(runs=300))

    assert report.verdict == "fail"
    assert PEERS_HEAR_NOTHING in str(report)


@pytest.mark.parametrize("without", [[], ["short_reads"]])
def test_a_report_says_when_short_reads_are_off(without):
    system = make_greeters(without=without)

    report = check(system, properties=[hears_all], bounds=Bounds({"call": 1, "power_failures": 1}), network="tcp")

    assert (SPLIT_GAP in (system.not_explored() or "")) == ("without: short_reads" in str(report)) == bool(without)


@pytest.mark.parametrize(("label", "relation"), [("", "=="), (f"({STREAMS_END})", "!=")])
def test_a_scenario_avoids_the_reset_only_if_its_line_says_so(tmp_path, label, relation):
    path = tmp_path / "a.scenario"
    path.write_text(f"""scenario: a crash
system: {__name__}:greeters
network: tcp
event call a
settle
restart b {label}
settle
expect a.heard {relation} none
""")

    assert all(run_file(path, seed=seed).instances[0].failures == () for seed in range(4))


class Primary:
    """Sends each write to its replica. *patience* limits the wait for room, and a *strict* one needs the replica."""

    async def start(self, patience, is_strict):
        self.data, self.writers, self.patience, self.is_strict = {}, [], patience, is_strict
        self.listener = await asyncio.start_server(lambda _, writer: self.writers.append(writer), "0.0.0.0", 7000)
        return self

    async def serve(self, request):
        try:
            self.writers[-1].write(b"x" * LARGE)
            await asyncio.wait_for(self.writers[-1].drain(), self.patience)
        except OSError:
            if self.is_strict:
                return request.fail("no replica")
        return request.ok(self.data.get(*request.args) if request.name == "get" else self.data.update([request.args]))


class Replica(asyncio.Protocol):
    def __init__(self):
        self.task = asyncio.create_task(asyncio.get_running_loop().create_connection(lambda: self, "a", 7000))


def replicated(patience, is_strict, **named):
    nodes = ObjectSystem(["a", "b"], lambda name, _: Primary().start(patience, is_strict) if name == "a" else Replica())
    return Service(nodes, KeyValue(["get", "put"]), start=Primary.serve, nodes=["a"], recovery_rounds=4, **named)


blocked, impatient, strict = replicated(None, False), replicated(1, False), replicated(None, True)
excused = replicated(None, False, without=["frozen_readers"])


@pytest.mark.parametrize("name", ["blocked", "impatient", "strict", "excused"])
def test_a_service_must_not_wait_for_a_reader_that_it_can_do_without(tmp_path, name):
    path = tmp_path / "a.scenario"
    path.write_text(f"scenario: frozen\nsystem: {__name__}:{name}\nnetwork: tcp\nrecovers\n")

    failures = run_file(path).instances[0].failures

    assert ["while b reads nothing" in str(failure) for failure in failures] == [True] * (name == "blocked")
    assert all("frozen_readers" in str(failure) for failure in failures)
