"""A program may use sockets that have nothing to do with the other nodes."""

import pytest

from checker import Bounds, UsageError, check

from .launching import WAIT, after, programs, write

IMPORTS = "import asyncio, ipaddress, os, socket, socketserver, threading\n"
UNIX_SOCKET = "console = socket.socket(socket.AF_UNIX); console.bind('console'); console.listen()\n"
LISTENERS = {
    "accept": f"{UNIX_SOCKET}os.chmod('console', 0o600); assert console.getsockname() == 'console'; console.accept()",
    "socketserver": "socketserver.UnixStreamServer('console', None).serve_forever()",
    "abstract name": "socketserver.UnixStreamServer('\\0console', None).serve_forever()",
    "asyncio": """async def main():
    server = await asyncio.start_unix_server(print, 'console')
    os.unlink('console')
    await server.serve_forever()
asyncio.run(main())""",
    "sock_accept": f"{UNIX_SOCKET}loop = asyncio.new_event_loop(); loop.run_until_complete(loop.sock_accept(console))",
}
CALLS = {
    "connect": ("socket.create_connection((HOST, 80))", "UnknownHostError"),
    "timeout": ("socket.create_connection((HOST, 80), 1)", "UnknownHostError"),
    "asyncio": ("asyncio.run(asyncio.open_connection(HOST, 80))", "UnknownHostError"),
    "datagram": ("socket.socket(type=socket.SOCK_DGRAM).sendto(b'', (HOST, 80))", "nothing"),
}


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


@pytest.mark.parametrize("kind", LISTENERS)
def test_a_listener_on_a_unix_socket_stays_idle(kind):
    write(IMPORTS + LISTENERS[kind])

    report = check(programs(names="a"), bounds=Bounds({"restarts": 1, "preemptions": 0}))

    assert report.verdict == "pass" and report.states <= 3
    assert "listened on a Unix socket" in report.not_explored


@pytest.mark.parametrize(
    "call", ["socket.socket(socket.AF_UNIX).connect('console')", "asyncio.run(asyncio.open_unix_connection('console'))"]
)
def test_a_call_of_a_unix_socket_is_refused(call):
    write(IMPORTS + UNIX_SOCKET + call)

    with pytest.raises(UsageError, match=r"use TCP or UDP|create_unix_connection"):
        after(programs())


@pytest.mark.parametrize(("host", "caught"), [("metrics", "socket.gaierror"), ("10.0.0.9", "ConnectionRefusedError")])
@pytest.mark.parametrize("kind", CALLS)
def test_an_unknown_host_is_unreachable_with_a_warning(kind, host, caught):
    call, expected = CALLS[kind]
    write(
        f"{IMPORTS}HOST, seen = {host!r}, 'nothing'\ntry: {call}\nexcept {caught} as e: seen = type(e).__name__{WAIT}"
    )
    system = programs()

    assert after(system).seen == expected
    assert f"nothing could reach the address {host}:80" in system.not_explored()


@pytest.mark.parametrize(
    "call",
    ["ipaddress.ip_address(", "ipaddress.IPv4Address(", "socket.inet_aton(", "socket.inet_pton(socket.AF_INET, "],
)
@pytest.mark.parametrize(("host", "has_hint"), [("b", True), ("other", False)])
def test_the_error_about_a_node_that_is_no_ip_address_has_a_hint(call, host, has_hint):
    write(
        f"{IMPORTS}try: {call}socket.gethostbyname({host!r}))\nexcept (OSError, ValueError) as e: seen = str(e){WAIT}"
    )

    assert ("give each node its own port on 127.0.0.1" in after(programs()).seen) == has_hint
