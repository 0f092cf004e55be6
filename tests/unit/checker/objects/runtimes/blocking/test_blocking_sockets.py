"""Blocking sockets in a search: what can come late or break, and what is refused."""

import asyncio
import http.client
import math
import select
import socket
import socketserver
import ssl
import threading
import time

import pytest
import requests

from checker import Bounds, Local, ObjectSystem, Unbounded, check
from checker.errors import UsageError
from checker.model.determinism.second_process import SWITCH
from checker.workloads import Service
from tests.open_files import open_files
from tests.unit.checker.objects.runtimes.blocking.socket_nodes import SERVER, Client, Server, ask, endings, system_of


class AioServer:
    async def start(self):
        self.got, self.server = [], await asyncio.start_server(self.count, "0.0.0.0", SERVER[1])
        return self

    async def count(self, reader, writer):
        async for line in reader:
            self.got.append(line)
            writer.write(b"%d\n" % len(self.got))
        writer.close()


@pytest.mark.parametrize("server", [Server, lambda: AioServer().start()], ids=["threads", "asyncio"])
def test_a_timeout_passes_before_or_after_the_server_has_the_request(server):
    found = endings(system_of(lambda: ask(timeout=1), server))

    assert found == {(b"1\n", (b"x\n",)), ("TimeoutError", ()), ("TimeoutError", (b"x\n",))}


def test_an_answer_can_come_after_a_timer_that_is_later_than_the_timeout():
    def ask_while_time_passes():
        start = time.monotonic()
        threading.Timer(10, list).start()
        return ask(timeout=1) and time.monotonic() - start

    assert (math.nextafter(10, math.inf), (b"x\n",)) in endings(system_of(ask_while_time_passes))


@pytest.mark.parametrize(("fault", "ends"), [("disconnects", []), ("restarts", [b""])], ids=["disconnects", "restarts"])
def test_a_connection_breaks(fault, ends):
    """The kernel closes the sockets of a process that has crashed, so its peer can read the end of the stream."""
    seen = {seen for seen, _ in endings(system_of(ask), **{fault: 1})}

    assert seen == {b"1\n", "ConnectionRefusedError", "ConnectionResetError", *ends}


def test_make_can_connect_and_send():
    def make(name, _node):
        if name == "server":
            return Server()
        sock = socket.create_connection(SERVER)
        sock.sendall(b"x\n")
        return Client(lambda: sock.recv(100))

    assert endings(ObjectSystem(["client", "server"], make, events={"call": Client.call})) == {(b"1\n", (b"x\n",))}


def test_two_writes_can_arrive_together():
    class Reader:
        def __init__(self):
            self.got, self.listener = [], socket.create_server(("", SERVER[1]))
            threading.Thread(target=self.read).start()

        def read(self):
            sock = self.listener.accept()[0]
            while data := sock.recv(100):
                self.got.append(data)

    def write_twice():
        with socket.create_connection(SERVER) as sock:
            sock.send(b"a")
            time.sleep(1)
            sock.send(b"b")

    assert {got for _, got in endings(system_of(write_twice, Reader))} >= {(b"a", b"b"), (b"ab",)}


def test_a_late_datagram_does_not_reach_the_next_socket():
    class Echo(socketserver.UDPServer):
        got = ()

        def __init__(self):
            super().__init__(("", SERVER[1]), None)
            threading.Thread(target=self.serve_forever).start()

        def finish_request(self, request, address):
            self.socket.sendto(request[0], address)

    def ask_twice():
        for question in (b"first", b"second"):
            with socket.socket(type=socket.SOCK_DGRAM) as sock:
                sock.sendto(question, SERVER)
                if select.select([sock], [], [], 1)[0]:
                    return question, sock.recv(100)
        return None

    seen = {seen for seen, _ in endings(system_of(ask_twice, Echo))}

    assert seen == {(b"first", b"first"), (b"second", b"second"), None}


def test_an_idle_server_has_no_timer():
    report = check(system_of(ask, timer_budget="timeouts"), bounds=Bounds({"call": 1, "timeouts": 1}), network="tcp")

    assert "timer" not in report.happened


def test_a_handler_that_raises_is_a_violation():
    system = system_of(lambda: ask(line=b"\n"))

    report = check(system, properties=[lambda nodes: True], bounds=Bounds({"call": 1}), network="tcp")

    assert "raised ZeroDivisionError" in report.violations[0].reason


def test_streams_need_a_network_that_keeps_their_order():
    with pytest.raises(UsageError, match="use the network 'tcp'"):
        check(system_of(ask), bounds=Bounds({"call": 1}), network="unordered")


def test_a_node_ignores_the_proxy_of_the_real_machine(monkeypatch):
    monkeypatch.setenv("http_proxy", "http://proxy:3128")

    def get():
        return requests.get("http://server:7001")

    assert endings(system_of(get)) == {("ConnectionError", ())}


def test_blocking_calls_choose_the_runtime_although_no_thread_is_started():
    def get():
        connection = http.client.HTTPConnection("server", 7001)
        connection.request("GET", "/")

    def make(name, _node):
        return Client(get) if name == "client" else AioServer().start()

    system = ObjectSystem(["client", "server"], make, events={"call": Client.call})

    assert endings(system) == {("ConnectionRefusedError", ())}


class OwnSocket(socket.socket):
    pass


@pytest.mark.filterwarnings("ignore:System time is way off")
@pytest.mark.parametrize(
    ("act", "reason"),
    [
        (lambda: ssl.create_default_context().wrap_socket(socket.socket()), "use plain connections"),
        (lambda: requests.get("https://server:7000"), "use plain connections"),
        (lambda: socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM), "use TCP or UDP"),
        (lambda: OwnSocket(), "let it hold a socket"),
        (lambda: socket.socket(fileno=1), "open the socket in make="),
        (lambda: select.select([0], [], []), "wait for sockets only"),
        (lambda: socket.socketpair()[0].recv(1, socket.MSG_OOB), "leave them out"),
    ],
)
def test_an_unmodelled_call_is_refused_with_the_way_out(act, reason):
    with pytest.raises(UsageError) as refusal:
        check(system_of(act), bounds=Bounds({"call": 1}), network="tcp")

    assert reason in str(refusal.value)


def test_a_node_opens_no_real_socket():
    def hold():
        return socket.socketpair(), socket.socket(), select.epoll(), socket.create_server(("", 0))

    nodes = ObjectSystem(["it"], lambda *_: hold()).live()
    before = open_files()
    nodes.begin(0)

    assert open_files() <= before
    nodes.close()


def test_a_socket_can_be_closed_on_exec_as_a_file_can():
    fcntl = pytest.importorskip("fcntl")

    def make(_name, _node):
        number = (pair := socket.socketpair())[0].fileno()
        return [fcntl.fcntl(number, fcntl.F_SETFD, fcntl.FD_CLOEXEC), fcntl.fcntl(pair[0], fcntl.F_GETFD)]

    system = ObjectSystem(["it"], make)

    assert system.read(system.initial("it"), list) == [0, fcntl.FD_CLOEXEC]


def test_a_connect_without_a_timeout_can_fail_but_has_no_deadline():
    system = system_of(ask, interleave="none")
    connecting = system.step("client", system.initial("client"), Local("call")).state

    assert system.step("client", connecting, Local("deadline")) is None
    assert system.step("client", connecting, Local("fail_call")).state.seen == ["ConnectionRefusedError"]


class Acceptor:
    def __init__(self):
        self.accepted, self.listener = 0, socket.create_server(("", SERVER[1]))
        threading.Thread(target=self.serve).start()

    def serve(self):
        while True:
            self.listener.accept()[0].close()
            self.accepted += 1


class AioAcceptor:
    async def start(self):
        self.accepted, self.server = 0, await asyncio.start_server(self.serve, "0.0.0.0", SERVER[1])
        return self

    def serve(self, _reader, writer):
        self.accepted += 1
        writer.close()


class AioClient(Client):
    async def call(self):
        try:
            (await asyncio.open_connection(*SERVER))[1].close()
        except OSError as error:
            self.seen.append(type(error).__name__)


def connect():
    socket.create_connection(SERVER).close()


def connect_for_http():
    http.client.HTTPConnection(*SERVER).connect()


@pytest.mark.parametrize("strategy", [{}, {"strategy": Unbounded(runs=100)}], ids=["exhaustive", "random"])
@pytest.mark.parametrize(
    ("act", "fault"),
    [(connect, "failed_calls"), (connect_for_http, "failed_calls"), (connect, "disconnects"), (None, "disconnects")],
    ids=["socket", "http", "lost socket", "lost asyncio"],
)
def test_a_search_refuses_a_connect_and_the_server_never_accepts_it(act, fault, strategy):
    def is_never_refused(nodes):
        return "ConnectionRefusedError" not in nodes["client"].seen

    def is_refused_or_accepted(nodes):
        return is_never_refused(nodes) or not nodes["server"].accepted

    def make(name, _node):
        if name == "client":
            return Client(act) if act else AioClient(None)
        return Acceptor() if act else AioAcceptor().start()

    system = ObjectSystem(["client", "server"], make, events={"call": Client.call if act else AioClient.call})
    others = {"disconnects": 0} | {kind.budget: 0 for kind in system.local_kinds if kind.budget}
    given = {"network": "tcp", "bounds": Bounds(others | {"call": 1, fault: 1}), **strategy}

    assert check(system, properties=[is_refused_or_accepted], **given).verdict == "pass"
    assert check(system, properties=[is_never_refused], **given).verdict == "fail"


@pytest.mark.parametrize("timeout", [None, 5])
def test_a_fresh_process_can_fail_a_connect_too(timeout, monkeypatch):
    monkeypatch.delenv(SWITCH, raising=False)
    system = system_of(lambda: ask(timeout), interleave="none")
    connecting = system.step("client", system.initial("client"), Local("call")).state

    assert len(system.step("client", connecting, Local("fail_call")).state.seen) == 1


def test_recovery_refuses_no_connect():
    service = Service(system_of(ask), None)

    assert "refuse connect" in {kind.name for kind in service.local_kinds} - service.timers.keys()
