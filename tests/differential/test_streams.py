"""The sending side of a stream and the options of sockets do in a node what they do on loopback."""

import os
import socket
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from checker import ObjectSystem, UsageError
from checker.objects.world.network.options import MODELLED, WITHOUT_EFFECT, option_named

from .network.runs import Run
from .world.comparing import cases_in, only_linux

pytestmark = only_linux

START = """
import asyncio, select, socket, struct, sys, time
S, SMALL, LARGE = socket.SOL_SOCKET, 32768, 2_000_000
def see(function, *given):
    try: print(repr(function(*given)))
    except Exception as error: print(type(error).__name__)
def pair(send_size=0, receive_size=0):
    listener = socket.create_server(("127.0.0.1", 0))
    if receive_size: listener.setsockopt(S, socket.SO_RCVBUF, receive_size)
    ends = socket.create_connection(listener.getsockname()), listener.accept()[0]
    for end in ends if send_size else (): end.setsockopt(S, socket.SO_SNDBUF, send_size)
    return ends
def fill(end):
    end.setblocking(False); total = before = 0
    while True:
        try: total += end.send(bytes(1 << 22))
        except BlockingIOError:
            if total == before: return total
            before = total; time.sleep(0.1)
def count(end, most=1 << 30):
    total = 0
    while total < most and (data := end.recv(min(1 << 20, most - total))): total += len(data)
    return total
def pause(): return asyncio.sleep(0.1)
def streams(main, send_size=SMALL):
    def accept(reader, writer): writer.transport.pause_reading(); far.reader, far.writer = reader, writer; up.set()
    def far(): far.writer.transport.resume_reading(); return far.reader
    async def run():
        server = await asyncio.start_server(accept, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection("127.0.0.1", server.sockets[0].getsockname()[1])
        if send_size: writer.get_extra_info("socket").setsockopt(S, socket.SO_SNDBUF, send_size)
        await up.wait(); await main(reader, writer, far)
    up = asyncio.Event(); asyncio.run(run())
time.sleep(0.001)
"""
END = "\nprint('end', flush=True)\n"
UPLOAD = """
async def main():
    _, writer = await asyncio.open_connection("127.0.0.1", int(sys.argv[1]))
    writer.get_extra_info("socket").setsockopt(S, socket.SO_SNDBUF, SMALL)
    writer.write(bytes(500_000)); writer.close()
    if sys.argv[2] == "patient": await writer.wait_closed()
asyncio.run(main())
"""
# Any option that is in none of the lists is refused too.
OPTIONS = {
    "modelled": "SO_SNDBUF SO_RCVBUF SO_LINGER SO_KEEPALIVE SO_ERROR SO_TYPE SO_DOMAIN SO_PROTOCOL SO_ACCEPTCONN",
    "without effect": "SO_REUSEADDR SO_REUSEPORT SO_BROADCAST SO_OOBINLINE SO_PRIORITY TCP_NODELAY TCP_CORK "
    "TCP_QUICKACK TCP_MAXSEG TCP_KEEPIDLE TCP_KEEPINTVL TCP_KEEPCNT TCP_SYNCNT TCP_LINGER2 TCP_FASTOPEN IP_TOS IP_TTL "
    "IP_MULTICAST_TTL IP_MULTICAST_LOOP IP_MULTICAST_IF IPV6_V6ONLY IPV6_TCLASS IPV6_UNICAST_HOPS TCP_USER_TIMEOUT",
    "refused": "SO_RCVTIMEO SO_SNDTIMEO SO_RCVLOWAT SO_SNDLOWAT SO_BINDTODEVICE SO_MARK SO_PEERCRED SO_DONTROUTE "
    "TCP_DEFER_ACCEPT TCP_WINDOW_CLAMP TCP_INFO TCP_CONGESTION IP_ADD_MEMBERSHIP "
    "IP_TRANSPARENT IPV6_JOIN_GROUP",
}


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def system_of(commands, **named):
    def make(name, node):
        lines = []
        node.run_program(commands[name], on_stdout=lines.append)
        return lines

    return ObjectSystem([*commands], make, interleave="none", **named)


def simulated_lines(system):
    with Run(system) as run:
        run.finish("a", lambda lines: "end" in lines)
        return run.read("a", list)[:-1]


def alone(text, **named):
    Path("main.py").write_text(START + text + END)
    return system_of({"a": "main.py"}, **named)


def real_lines():
    return subprocess.check_output([sys.executable, "-S", "main.py"], text=True, timeout=60).splitlines()[:-1]


@pytest.mark.parametrize("text", [*cases_in("streams.txt")])
def test_a_program_prints_what_it_prints_on_loopback(text):
    assert simulated_lines(alone(text)) == real_lines()


@pytest.mark.parametrize("sizes", [(0, 0), (0, 4096), (4096, 0), (4096, 4096), (32768, 0), (200_000, 200_000)], ids=str)
def test_a_connection_holds_about_as_much_as_on_loopback(sizes):
    [found] = simulated_lines(alone(f"one, other = pair{sizes}; print(fill(one))"))

    assert 0.75 < int(found) / int(*real_lines()) < 1.75  # Linux also counts the overhead of its packets.


@pytest.mark.parametrize("mode", ["hasty", "patient"])
def test_an_exit_loses_the_data_that_the_kernel_has_not_got(mode):
    Path("upload.py").write_text(START + UPLOAD)
    Path("main.py").write_text(f"{START}print(count(socket.create_server(('127.0.0.1', 7000)).accept()[0])){END}")

    [found] = simulated_lines(system_of({"a": "main.py", "b": f"upload.py 7000 {mode}"}))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        command = [sys.executable, "-S", "upload.py", str(listener.getsockname()[1]), mode]
        with subprocess.Popen(command) as process, listener.accept()[0] as connection:
            assert mode == "patient" or process.wait(60) == 0
            real = sum(map(len, iter(lambda: connection.recv(1 << 20), b"")))
    assert (int(found) == 500_000) == (real == 500_000) == (mode == "patient")


def test_each_option_that_is_not_refused_is_listed():
    assert (OPTIONS["modelled"], OPTIONS["without effect"]) == (MODELLED, WITHOUT_EFFECT)


def test_each_such_option_has_the_default_of_linux():
    names = [name for name in f"{MODELLED} {WITHOUT_EFFECT}".split() if not name.startswith("IPV6")]
    text = "".join(f"print({name!r}, socket.socket().getsockopt{option_named(name)})\n" for name in names)

    assert simulated_lines(alone(text)) == real_lines()


def setting(name, value=1):
    return "one.setsockopt({}, {}, {!r})".format(*option_named(name), value)


VALUES = """
VALUES = -2, -1, 0, 1, 5, 87, 88, 127, 128, 255, 256, 32767, 32768, 1 << 31, "x", b"", b"\\1", bytes(4), bytes(8)
for family, kind in {kinds}:
    for value in VALUES:
        with socket.socket(family, kind) as one:
            try: one.setsockopt({level}, {number}, value)
            except (OSError, TypeError) as error:
                print(kind, value, type(error).__name__, getattr(error, "errno", 0))
            else: print(kind, value, {is_read} and one.getsockopt({level}, {number}))
"""
# Linux adjusts their values, or the result depends on the privileges of the process.
ADJUSTED = [
    "SO_PRIORITY",
    "TCP_QUICKACK",
    "TCP_MAXSEG",
    "TCP_LINGER2",
    "TCP_FASTOPEN",
    "IP_TOS",
    "IPV6_TCLASS",
    "IP_MULTICAST_IF",
]


@pytest.mark.parametrize("name", f"{MODELLED} {WITHOUT_EFFECT}".split())
def test_each_option_accepts_and_returns_the_values_that_linux_does(name):
    if name == "SO_PRIORITY" and os.getuid():
        pytest.skip("most priorities need privileges")
    kinds = [(2, 1), (2, 2), (1, 1), *[(10, 1)] * (name.startswith("IPV6") and socket.has_ipv6)]
    kinds = kinds[: {"IP_MULTICAST_IF": 1, "SO_REUSEPORT": 2}.get(name)]  # The others depend on the machine.
    level, number = option_named(name)
    is_read = "value != -1" if name not in (*ADJUSTED, "SO_SNDBUF", "SO_RCVBUF") else "False"
    without = ["socket_options"] * (name == "SO_PRIORITY")

    assert simulated_lines(alone(VALUES.format(**locals()), without=without)) == real_lines()


def warnings_of(text):
    simulated_lines(system := alone(text))
    return " ".join(system.take_warnings())


@pytest.mark.parametrize("name", [*ADJUSTED[1:-1], "TCP_NODELAY"])
def test_reading_a_value_that_linux_adjusts_is_refused(name):
    text = f"one = socket.socket(socket.AF_INET6); {setting(name, 100)}; one.getsockopt{option_named(name)}"

    with pytest.raises(UsageError, match=name) if name in ADJUSTED else nullcontext():
        simulated_lines(alone(text))


REBIND = """
def listen(port):
    one = socket.socket(); {before}; one.bind(("127.0.0.1", port)); {after}; one.listen(); return one
listener = listen({port})
for _ in range({clients}):
    client = socket.create_connection(listener.getsockname()); listener.accept()[0].close()
    client.recv(1); client.close()
listener.close(); see(lambda: bool(listen({port})))
"""


@pytest.mark.parametrize("clients", [0, 1])
@pytest.mark.parametrize("when", ["before", "after", "never"])
def test_a_bind_that_time_wait_fails_causes_a_warning(when, clients):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    lines = {"before": "pass", "after": "pass", when: setting("SO_REUSEADDR")}

    warnings = warnings_of(REBIND.format(**lines, port="int(sys.argv[1:] and sys.argv[1] or 7000)", clients=clients))

    real = subprocess.check_output([sys.executable, "-S", "main.py", str(port)], text=True, timeout=60)
    assert ("TIME_WAIT" in warnings) == ("OSError" in real) == (clients == 1 and when != "before")


def lines_after(event, system):
    """Return the lines of a program that sleeps first, and gets *event* meanwhile."""
    with Run(system) as run:
        run.take("a", event)
        run.finish("a", lambda lines: "end" in lines)
        return run.read("a", list)[:-1]


CLOSING = """
def listen(port):
    one = socket.socket(); {option}; one.bind(("127.0.0.1", port)); one.listen(); return one
port = int(sys.argv[1:] and sys.argv[1] or 7000); listener = listen(port); time.sleep(0.01)
client = socket.create_connection(listener.getsockname()); server = listener.accept()[0]
for end in {order}: end.close(); time.sleep(0.05)
listener.close(); see(lambda: bool(listen(port)))
"""


@pytest.mark.parametrize("order", ["server, client", "client, server"])
@pytest.mark.parametrize("option", ["pass", setting("SO_REUSEADDR")])
def test_time_wait_fails_the_binds_that_it_fails_on_loopback(option, order):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    Path("main.py").write_text(START.removesuffix("time.sleep(0.001)\n") + CLOSING.format(**locals()) + END)

    found = lines_after("keep closed ports", system_of({"a": "main.py"}))

    real = subprocess.check_output([sys.executable, "-S", "main.py", str(port)], text=True, timeout=60)
    assert found == real.splitlines()[:-1] == ["OSError" if (option, order) == ("pass", "server, client") else "True"]


@pytest.mark.parametrize("reuses", [None, False])
def test_time_wait_outlasts_the_process_of_an_asyncio_server(reuses):
    serve = f"await asyncio.start_server(lambda *_: None, '127.0.0.1', 7000, reuse_address={reuses})"
    text = f"async def main(): {serve}; await asyncio.open_connection('127.0.0.1', 7000); print('end', flush=True)"
    system = alone(f"{text}; await asyncio.Event().wait()\nasyncio.run(main())")

    with Run(system) as run:
        run.finish("a", lambda lines: "end" in lines)
        run.take("a", "restart")
        run.finish("a", lambda lines: "end" in lines)

    assert ("TIME_WAIT" in " ".join(system.take_warnings())) == (reuses is False)


@pytest.mark.parametrize("call", ["send(bytes(60_000))", "send(bytes(200_000))", "sendall(bytes(200_000))"])
def test_a_send_that_takes_less_than_on_loopback_causes_a_warning(call):
    system = alone(f"one, other = pair(); one.settimeout(20); print(one.{call})")

    is_equal = simulated_lines(system) == real_lines()

    assert ("64 KiB" in " ".join(system.take_warnings())) == (not is_equal) == (call == "send(bytes(200_000))")


@pytest.mark.parametrize("flushes", [False, True])
def test_bytes_overtake_the_pending_text_of_standard_output(flushes, monkeypatch):
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    system = alone(f"print('text', flush={flushes}); sys.stdout.buffer.write(b'bytes\\n')")

    assert simulated_lines(system) == real_lines()


UNMODELLED = {
    **{name: f"one = socket.socket(); {setting(name)}" for name in OPTIONS["refused"].split()},
    "option (1, 999)": "socket.socket().getsockopt(S, 999)",
    "to None": "socket.socket().setsockopt(S, socket.SO_REUSEADDR, None, 4)",
    "port twice": f"ends = socket.socket(), socket.socket()\nfor one in ends: {setting('SO_REUSEPORT')}; "
    "see(one.bind, ('127.0.0.1', 7000))",
    "needs privileges": f"one = socket.socket(); {setting('SO_PRIORITY', 7)}",
    "with TCP_USER_TIMEOUT": f"one, other = pair(SMALL); {setting('TCP_USER_TIMEOUT', 100)}; one.sendall(bytes(LARGE))",
    "time in SO_LINGER": "one, other = pair(); one.setsockopt(S, socket.SO_LINGER, struct.pack('ii', 1, 5))\n"
    "one.sendall(bytes(LARGE)); one.close()",
}


@pytest.mark.parametrize("words", UNMODELLED)
def test_any_other_option_is_refused(words):
    with pytest.raises(UsageError) as caught:
        simulated_lines(alone(UNMODELLED[words]))

    assert words in str(caught.value) and "not modelled" in str(caught.value)


def test_an_option_that_is_left_out_causes_a_warning():
    system = alone(UNMODELLED["SO_SNDTIMEO"], without=["socket_options"])

    simulated_lines(system)

    assert any("SO_SNDTIMEO" in warning for warning in system.take_warnings())


SILENCE = """
def calls(*functions):
    for function in functions:
        try: print(function())
        except OSError as error: print(repr(error))
one = socket.socket(); one.setsockopt(6, socket.TCP_USER_TIMEOUT, 200)
if is_real := not sys.argv[1:]:  # A full listen queue does not answer, and neither does a full receive buffer.
    listener = socket.create_server(("127.0.0.1", 0), backlog=0); listener.setsockopt(S, socket.SO_RCVBUF, 1)
address = listener.getsockname() if is_real else ("b", 7000)
"""
TIMEOUTS = {
    "next connect times out": "first = is_real and socket.create_connection(address)\n"
    "calls(lambda: one.connect(address), one.getpeername)",
    "next send times out": "one.connect(address); one.setsockopt(S, socket.SO_SNDBUF, LARGE); one.send(bytes(60_000))\n"
    "calls(*[lambda: one.recv(1)] * 2, lambda: one.send(b'x'), one.getpeername)",
}


@pytest.mark.parametrize("event", TIMEOUTS)
def test_a_timeout_of_the_kernel_has_the_errors_that_it_has_on_loopback(event):
    Path("main.py").write_text(START + SILENCE + TIMEOUTS[event] + END)
    Path("idle.py").write_text(
        "import socket, threading\nport = socket.create_server(('', 7000))\nthreading.Event().wait()"
    )

    found = lines_after(event, system_of({"a": "main.py simulated", "b": "idle.py"}))

    assert found == real_lines()
    assert found[0].startswith("TimeoutError(110")
