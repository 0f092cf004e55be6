"""Runs the user's setup function, which connects to `localhost` as her application does.

The machine may have a real server at that address. So the function runs in a fork, in which each connection to the
server's port leads to the private socket, and in which any other connection or process is refused. The fork also keeps
its pools and caches from the nodes.
"""

from __future__ import annotations

import _socket
import asyncio
import datetime
import importlib
import inspect
import io
import itertools
import os
import pickle
import random
import signal
import socket
import sys
import time
import traceback
import types
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final, NoReturn

from checker.errors import CannotCheckError
from checker.model.support.machine import end_with_parent
from checker.objects.ground.clock import START
from checker.objects.ground.line_coverage import LINES
from checker.objects.ground.redirects import change_of, referrers

_STARTS: Final = ("subprocess.Popen", "os.system", "os.exec", "os.posix_spawn")


def run_setup(function: Callable[[], object], port: int, private: Path) -> None:
    """Call *function*, with the socket *private* in place of *port*. Raise CannotCheckError if it fails."""
    (reader, writer), parent = os.pipe(), os.getpid()
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # the fork needs no other thread
        pid = os.fork()
    if not pid:
        _live(function, port, private, parent, partial(_fail, writer))
        _end(writer, 0, pickle.dumps(LINES.result()))
    os.close(writer)
    try:
        with os.fdopen(reader, "rb") as pipe:
            answer = pipe.read()
    except BaseException:
        os.kill(pid, signal.SIGKILL)
        raise
    finally:
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if code or not answer:
        raise CannotCheckError(f"the setup of a server {answer.decode() or f'ended with the code {code}'}")
    LINES.borrowed += pickle.loads(answer)


def _fail(writer: int, problem: str) -> NoReturn:
    _end(writer, 1, problem.encode(errors="replace"))


def _end(writer: int, code: int, answer: bytes) -> NoReturn:
    try:
        with os.fdopen(writer, "wb") as pipe:
            pipe.write(answer)
    finally:
        os._exit(code)


def _live(function: Callable[[], Any], port: int, private: Path, parent: int, fail: Callable[[str], Any]) -> None:
    def require_port(number: object) -> None:
        if str(number) != str(port):
            fail(f"connects to {number!r}, and may reach only its own server: use the port {port} of localhost")

    def connect(sock: socket.socket, address: Any) -> int:
        require_port(address[1] if isinstance(address, tuple) else address)
        with socket.socket(socket.AF_UNIX) as real:
            _socket.socket.connect(real, str(private))
            real.setblocking(sock.gettimeout() is None)
            os.dup2(real.fileno(), sock.fileno())
        return 0

    def set_option(sock: socket.socket, level: int, *rest: Any) -> None:
        if level != socket.IPPROTO_TCP:
            _socket.socket.setsockopt(sock, level, *rest)

    def divert(given: dict[str, Any]) -> dict[str, Any]:
        require_port(given.get("port") or 5432)
        return given | {"host": str(private.parent), "hostaddr": "", "port": private.suffix[1:]}

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if event in _STARTS or (event == "socket.connect" and arguments[1] != str(private)):
            fail(f"starts a process or a connection ({event}) that could reach a real server: call plain Python")

    try:
        end_with_parent(parent)
        sys.stdout = io.StringIO()  # The report may be JSON.
        _divert_libpq(divert)
        _fix_time_and_chance()
        for name, method in {"connect": connect, "connect_ex": connect, "setsockopt": set_option}.items():
            setattr(socket.socket, name, method)
        vars(socket)["getaddrinfo"] = lambda _host, port, *_given, **_named: [
            (socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", ("127.0.0.1", port))
        ]
        sys.addaudithook(audit)
        if inspect.iscoroutine(result := function()):
            asyncio.run(result, loop_factory=asyncio.SelectorEventLoop)  # uvloop would connect from C
    except BaseException as error:
        fail(f"failed:\n{''.join(traceback.format_exception(error, limit=-6, chain=False)).rstrip()}")


def _fix_time_and_chance() -> None:
    """Let the setup write the same data each time, in the second before a run. The real date is in a node's future."""
    readings = itertools.count()

    def wall_time() -> float:
        return START - 1 + next(readings) / 1e6

    def now(kind: Any, tz: Any = None) -> Any:
        return kind.fromtimestamp(wall_time(), tz)

    def replace(owner: Any, name: str, replacement: Any) -> None:
        change_of(owner, name, lambda _real: replacement).make()

    methods: dict[str, Callable[..., Any]] = {
        "now": now,
        "utcnow": lambda kind: now(kind, datetime.UTC).replace(tzinfo=None),
        "today": lambda kind: kind.fromtimestamp(wall_time()),
    }
    for found in referrers(datetime.datetime, datetime.date):  # such as the `default=datetime.now` of a column
        if type(found) is types.BuiltinFunctionType and found.__name__ in methods:
            replace(types.SimpleNamespace(it=found), "it", partial(methods[found.__name__], found.__self__))
    for name, method in methods.items():
        replace(datetime.date if name == "today" else datetime.datetime, name, classmethod(method))
    replace(time, "time", wall_time)
    replace(time, "time_ns", lambda: round(wall_time() * 1e6) * 1000)
    replace(os, "urandom", random.Random("setup").randbytes)
    random.seed(0)


def _divert_libpq(divert: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
    """Change the address of each connection that psycopg or psycopg2 makes."""
    with suppress(ImportError):
        psycopg = importlib.import_module("psycopg")
        parse, join = psycopg.conninfo.conninfo_to_dict, psycopg.conninfo.make_conninfo
        # Each release builds the text for libpq with this function, as the last thing before it connects.
        for module in (psycopg.connection, psycopg.connection_async):
            module.make_conninfo = lambda *given, **named: join(**divert(parse(*given, **named)))
    with suppress(ImportError):
        psycopg2: Any = importlib.import_module("psycopg2")
        real, extensions = psycopg2._connect, psycopg2.extensions
        psycopg2._connect = lambda dsn, **named: real(extensions.make_dsn(**divert(extensions.parse_dsn(dsn))), **named)
