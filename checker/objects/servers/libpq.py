"""Leads libpq, the C library below psycopg and psycopg2, to a simulated socket.

libpq gets one end of a real socket pair, whose other end stays in this process. Whenever the client would wait, a
`Bridge` moves the bytes between that end and the simulated socket. libpq never learns the address of a real server.
"""

from __future__ import annotations

import _socket
import asyncio
import errno
import inspect
import os
import socket
import sys
import time
import weakref
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from functools import cache, partial
from typing import Any, Final

from checker.objects.ground.redirects import RUNNING, Function, outside, rename
from checker.objects.servers.postgres_wire import CANCEL, PostgresMessage
from checker.objects.world.guard import GUARD, refuse
from checker.objects.world.native_calls import INNER_SOCKETS
from checker.objects.world.refusals import refusal

_DOOR: Final = "raftframe"  # libpq quotes it in errors, so it is the same in every process
_DIVERTED: Final = {"host": f"@{_DOOR}", "hostaddr": "", "port": 5432, "password": "any"}
_PLAIN: Final = {"sslmode": "disable", "gssencmode": "disable", "sslrootcert": "", "channel_binding": "disable"}
_OPENED_EARLY: Final = "uses a connection to PostgreSQL that was opened before the search: open it in a handler"
_FIRST_ABSTRACT: Final = 140000  # the version of libpq that knows abstract sockets
_READ, _WRITE = 1, 2  # of psycopg's waits
_CHUNK: Final = 8192  # bytes that libpq takes in one read
_BRIDGES: Final = weakref.WeakValueDictionary[int, "Bridge"]()  # by the file number of libpq


class SocketPair:
    """Takes the place of the socket *number*, which libpq has just connected."""

    IS_ENVIRONMENT = True  # a snapshot must not see real files

    def __init__(self, number: int) -> None:
        self._number = number
        self.renew()

    @outside()
    def renew(self) -> None:
        """Make the pair."""
        near, far = _socket.socketpair()
        near.setblocking(False)
        os.dup2(near.fileno(), self._number, inheritable=False)
        near.close()
        self._far, self._inode = far.detach(), os.fstat(self._number).st_ino
        os.set_blocking(self._far, False)
        weakref.finalize(self, outside()(os.close), self._far)
        INNER_SOCKETS.inodes.add(self._inode)

    def renew_in_fork(self) -> None:
        """Leave the inherited pair to the parent, unless libpq has closed it."""
        with suppress(OSError), outside():
            if os.fstat(self._number).st_ino == self._inode:
                self.renew()

    @outside()
    def take(self) -> bytes:
        """Return what libpq has sent."""
        with suppress(OSError):
            return os.read(self._far, 1 << 22)
        return b""

    @outside()
    def give(self, data: bytes) -> None:
        """Let libpq read *data*, or the end of its stream."""
        far = _socket.socket(fileno=self._far)
        with suppress(OSError):
            far.sendall(data) if data else far.shutdown(socket.SHUT_WR)
        far.detach()


class Bridge:
    """Connects libpq to the server at an *address*. Its `link` is a blocking socket, or the streams of asyncio."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        host, port = (settings.get(name) or os.environ.get(f"PG{name.upper()}") for name in ("host", "port"))
        host = settings.get("hostaddr") or host or "localhost"
        if "," in f"{host}{port}":
            refuse("gives libpq several hosts, which is not modelled: name one during the test")
        self.address = "localhost" if host.startswith(("/", "@")) else host, int(port or 5432)
        self.settings = {**settings, **_DIVERTED, **_PLAIN}
        self.link: Any = None
        self.key = b""  # for a request to cancel

    def attach(self, number: int) -> None:
        """Take over libpq's socket."""
        self.pair = SocketPair(number)
        with outside():
            _BRIDGES[number] = self

    def open(self, timeout_s: float | None) -> None:
        """Connect the blocking `link`."""
        self.link = socket.create_connection(self.address, timeout_s)
        self.link.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

    def exchange(self, *, reads: bool, timeout_s: float | None = None) -> None:
        """Send what libpq has written, and if it *reads*, wait for an answer. Raise TimeoutError after *timeout_s*."""
        try:
            self.link.settimeout(timeout_s)
            if data := self.pair.take():
                self.link.sendall(data)
            if reads:
                self._give(self.link.recv(_CHUNK))
        except OSError as error:
            if error.errno in (None, errno.EAGAIN):
                raise TimeoutError from None
            self._give(b"")

    async def open_async(self) -> None:
        """Connect the `link` of asyncio."""
        self.link = await asyncio.open_connection(*self.address)
        self.link[1].get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

    async def exchange_async(self, *, reads: bool) -> None:
        """Do what `exchange` does."""
        reader, writer = self.link
        writer.write(self.pair.take())
        try:
            if reads:
                self._give(await reader.read(_CHUNK))
        except OSError:
            self._give(b"")

    def _give(self, data: bytes) -> None:
        self.pair.give(data)
        if not data:  # libpq closes a broken socket itself, so its clients need not.
            self.close()

    def close(self) -> None:
        """Close the `link`."""
        if (link := self.link) is not None and RUNNING.is_here:
            (link[1] if type(link) is tuple else link).close()


@contextmanager
def _open_door() -> Iterator[Callable[[], None]]:
    """Let libpq connect to this process, until the end of the block or a call of the yielded function."""
    name = f"{_DOOR}/.s.PGSQL.5432"
    with outside(), GUARD.paused():
        door = _socket.socket(_socket.AF_UNIX)
        for _ in range(10_000):  # Another process holds the name only for a moment.
            with suppress(OSError):
                door.bind(f"\0{name}")
                break
            time.sleep(0.002)
        door.listen()  # This fails without a name.

    @outside()
    def close() -> None:
        INNER_SOCKETS.door = INNER_SOCKETS.door if door.fileno() < 0 else None
        door.close()

    INNER_SOCKETS.door = name
    try:
        yield close
    finally:
        close()


def _require_server(client: str, version: int) -> None:
    if not RUNNING.node.servers:
        refuse(f"connects with {client}, and the system has no server: write servers={{'db': Postgres()}}")
    if version < _FIRST_ABSTRACT:
        refuse(f"connects with {client} on libpq {version // 10000}: install version 14 or later")


def _in_steps(owner: Any, name: str, replacement: Function) -> None:
    """Make steps call *replacement* for a member of a class or a module. It may be a coroutine, or written in C."""
    is_of_class = type(member := inspect.getattr_static(owner, name)) is classmethod
    real = member.__func__ if is_of_class else member

    def switch(*given: Any, **named: Any) -> Any:
        return (replacement if RUNNING.is_here else real)(*given, **named)

    setattr(owner, name, classmethod(switch) if is_of_class else rename(switch, name))


# --- psycopg ----------------------------------------------------------------------------------------------------------


def install_psycopg(psycopg: Any) -> None:
    """Replace the functions with which psycopg connects, waits and cancels."""
    blocking, asynchronous = psycopg.Connection, psycopg.AsyncConnection
    is_known = hasattr(blocking, "_connect_attempt") and hasattr(psycopg.waiting, "wait_connect")
    if not is_known or psycopg.pq.__impl__ == "python":  # That one calls libpq through ctypes.
        kind = f"psycopg {psycopg.__version__} ({psycopg.pq.__impl__})"
        text = f"uses {kind}, which is not modelled: install psycopg[binary]==3.3.11"
        for owner in (blocking, asynchronous):
            _in_steps(owner, "_get_connection_params", refusal(text))
        return
    for owner, name, replacement in (
        (blocking, "_connect_attempt", partial(_connect, psycopg)),
        (asynchronous, "_connect_attempt", partial(_connect_async, psycopg)),
        (psycopg.waiting, "wait", partial(_wait, psycopg)),
        (psycopg.waiting, "wait_async", partial(_wait_async, psycopg)),
        (blocking, "close", partial(_close, blocking.close)),
        (asynchronous, "close", partial(_close_async, asynchronous.close)),
        (blocking, "cancel", partial(_cancel)),
        (blocking, "cancel_safe", partial(_cancel)),
        (asynchronous, "cancel_safe", partial(_cancel_async)),
    ):
        _in_steps(owner, name, replacement)


def _start(psycopg: Any, bridge: Bridge) -> tuple[Any, Generator[Any, int]]:
    """Return a new connection of libpq, and the steps of its login."""
    with _open_door():
        pgconn = psycopg.generators.connect_start(psycopg.conninfo.make_conninfo(**bridge.settings))
    bridge.attach(pgconn.socket)
    return pgconn, psycopg.generators.connect_poll(pgconn)


@contextmanager
def _connecting(psycopg: Any, conninfo: str) -> Iterator[Bridge]:
    _require_server("psycopg", psycopg.pq.version())
    bridge = Bridge(psycopg.conninfo.conninfo_to_dict(conninfo))
    try:
        yield bridge
    except BaseException as error:
        bridge.close()
        if isinstance(error, OSError):
            kind = psycopg.errors._WaitTimeout if isinstance(error, TimeoutError) else psycopg.OperationalError
            raise kind(f"connection failed: {error}") from error
        raise


def _connection(kind: type, pgconn: Any, bridge: Bridge) -> Any:
    connection = kind(pgconn)
    connection._bridge, bridge.key = bridge, pgconn.backend_pid.to_bytes(4)
    return connection


def _connect(psycopg: Any, kind: type, conninfo: str, *, timeout: float) -> Any:
    with _connecting(psycopg, conninfo) as bridge:
        bridge.open(timeout)
        pgconn, steps = _start(psycopg, bridge)
        _wait(psycopg, steps, pgconn.socket, timeout=timeout)
    return _connection(kind, pgconn, bridge)


async def _connect_async(psycopg: Any, kind: type, conninfo: str, *, timeout: float) -> Any:
    with _connecting(psycopg, conninfo) as bridge:
        async with asyncio.timeout(timeout):
            await bridge.open_async()
            pgconn, steps = _start(psycopg, bridge)
            await _wait_async(psycopg, steps, pgconn.socket)
    return _connection(kind, pgconn, bridge)


def _bridge_at(number: int) -> Bridge:
    with outside():
        bridge = _BRIDGES.get(number)
    return bridge or refuse(_OPENED_EARLY)


def _readiness(wanted: Any) -> int:
    """Return what a wait of psycopg gets. The pair can always take more."""
    return (wanted[1] if type(wanted) is tuple else wanted) & _WRITE or _READ


def _wait(psycopg: Any, steps: Generator[Any, int], number: int, interval: Any = None, timeout: Any = None) -> Any:
    bridge = _bridge_at(number)
    try:
        ready = _readiness(next(steps))
        while True:
            bridge.exchange(reads=ready == _READ, timeout_s=timeout)
            ready = _readiness(steps.send(ready))
    except StopIteration as end:
        bridge.exchange(reads=False)
        return end.value
    except TimeoutError:
        raise psycopg.errors._WaitTimeout("wait timeout expired") from None


async def _wait_async(
    psycopg: Any, steps: Generator[Any, int], number: int, interval: Any = None, timeout: Any = None
) -> Any:
    bridge = _bridge_at(number)
    try:
        ready = _readiness(next(steps))
        async with asyncio.timeout(timeout):
            while True:
                await bridge.exchange_async(reads=ready == _READ)
                ready = _readiness(steps.send(ready))
    except StopIteration as end:
        await bridge.exchange_async(reads=False)
        return end.value
    except TimeoutError:
        raise psycopg.errors._WaitTimeout("wait timeout expired") from None


def _close(close: Function, connection: Any) -> None:
    close(connection)
    if connection.closed:  # A pool may have taken it back.
        connection._bridge.close()


async def _close_async(close: Function, connection: Any) -> None:
    await close(connection)
    if connection.closed:
        connection._bridge.close()


def _cancel_request(bridge: Bridge) -> bytes:
    return bytes(PostgresMessage(b"", CANCEL + bridge.key + bytes(4)))


def _cancel(connection: Any, *, timeout: float | None = None) -> None:
    if not connection.closed:
        with socket.create_connection(connection._bridge.address, timeout or None) as link:
            link.sendall(_cancel_request(connection._bridge))
            link.recv(1)


async def _cancel_async(connection: Any, *, timeout: float = 30) -> None:
    if not connection.closed:
        async with asyncio.timeout(timeout or None):
            reader, writer = await asyncio.open_connection(*connection._bridge.address)
            with closing(writer):
                writer.write(_cancel_request(connection._bridge))
                await reader.read(1)


# --- psycopg2 ---------------------------------------------------------------------------------------------------------


def install_psycopg2(psycopg2: Any) -> None:
    """Replace the function with which psycopg2 connects."""
    _in_steps(psycopg2, "_connect", partial(_connect2, psycopg2))


def _connect2(psycopg2: Any, dsn: str, connection_factory: Any = None, **asynchronous: Any) -> Any:
    extensions = psycopg2.extensions
    _require_server("psycopg2", extensions.libpq_version())
    kind = connection_factory or extensions.connection
    if any(asynchronous.values()) or not isinstance(kind, type):
        refuse("gives psycopg2 async_ or a function as connection_factory, which is not modelled: use psycopg 3")
    _divert_waits(is_on=True)  # This step may have imported it.
    bridge = Bridge(extensions.parse_dsn(dsn))
    try:
        bridge.open(float(bridge.settings.get("connect_timeout") or 0) or None)
    except OSError as error:
        raise psycopg2.OperationalError(f"connection failed: {error}") from error
    connection = extensions.connection.__new__(_bridged(kind))
    with _open_door() as close_door:
        connection._bridge, connection._close_door = bridge, close_door
        connection.__init__(extensions.make_dsn(**bridge.settings))
    bridge.key = connection.get_backend_pid().to_bytes(4)
    return connection


@cache
def _bridged(kind: Any) -> type:
    def close(connection: Any) -> None:
        kind.close(connection)
        connection._bridge.close()

    return type(kind.__name__, (kind,), {"close": close, "cancel": _cancel, "__module__": kind.__module__})


def with_diverted_waits(act: Callable[[], Any]) -> Any:
    """Return act(). psycopg2's callback for waits lasts no longer: it binds the whole process, and rules out COPY."""
    _divert_waits(is_on=True)
    try:
        return act()
    finally:
        _divert_waits(is_on=False)


def _divert_waits(*, is_on: bool) -> None:
    extensions = sys.modules.get("psycopg2.extensions")
    if extensions is not None and extensions.get_wait_callback() in (None, _wait2):
        extensions.set_wait_callback(_wait2 if is_on else None)


def _wait2(connection: Any) -> None:
    if not hasattr(connection, "_bridge"):
        refuse(_OPENED_EARLY)
    if close_door := vars(connection).pop("_close_door", None):
        connection._bridge.attach(connection.fileno())
        close_door()
    while wanted := connection.poll():
        connection._bridge.exchange(reads=wanted == _READ)


def _renew_pairs() -> None:
    for bridge in [*_BRIDGES.values()]:
        bridge.pair.renew_in_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_renew_pairs)
