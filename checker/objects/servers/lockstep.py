"""Runs a real server in lock step with a simulation. Its state is a `ServerMoment`: the inputs that it has had.

The server's clock is frozen at the time of its node. It gets one request at a time, and runs until it has nothing
to do. So its answers depend only on its inputs, and each moment keeps them. If a search continues from an earlier
moment, the server starts again from the files of its setup, and repeats the inputs. Each answer must then be as before.

A kind of server is a subclass of `RealServer` and one of `RealSession`.
"""

from __future__ import annotations

import _socket
import hashlib
import json
import os
import select
import subprocess
import sys
import time
import weakref
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Hashable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

from checker.errors import CannotCheckError, UsageError
from checker.model.describing.description import show
from checker.objects.ground.clock import START
from checker.objects.ground.redirects import outside
from checker.objects.servers import keeper
from checker.objects.servers.programs import FAKETIME
from checker.objects.servers.setup import run_setup
from checker.objects.world.network.packets import Label

LONGEST_TEXT: Final = 240  # characters of a request or a reply in a report
_PATIENCE_S: Final = 120  # for one request; an endless script or query would never sleep
_LONGEST_PAUSE_MS: Final = 16  # between two looks at a busy server; its answer ends a pause
_USUAL_ANSWER_MS: Final = 4  # A request that takes longer may be waiting, which only a look at the processes shows.
_KEPT_MOMENTS: Final = 20_000  # that no state refers to; a shrinking run meets them again


class Input(NamedTuple):
    """An event of the server at the time *now* of its node. *session* is the number of a connection."""

    now: float
    kind: Literal["data", "close", "commit", "time", "crash"]
    session: int = 0
    data: bytes = b""


class Output(NamedTuple):
    """The server sends *data*, closes a connection, or has run a statement that awaits the input `commit`."""

    kind: Literal["data", "close", "commit"]
    session: int
    data: bytes = b""
    label: Label | None = None


class ServerMoment:
    """The state of a server after the input *given*. At its `deadline`, a waiting request may time out."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is, so a node keeps the `digest` too

    def __init__(self, before: ServerMoment | None, given: Input) -> None:
        self.before, self.given = before, given
        self.depth: int = before.depth + 1 if before else 0
        self.digest: str = hashlib.blake2b(repr((before and before.digest, given)).encode(), digest_size=12).hexdigest()
        self.outputs: tuple[Output, ...] = ()
        self.deadline: float | None = None
        self.results: dict[Hashable, Any] = {}  # of queries


class RealSession(ABC):
    """A real connection. `inbox` has the bytes of the client, and `received` those of the server."""

    def __init__(self, server: RealServer, number: int) -> None:
        self.number, self.outputs = number, server._outputs
        self.socket = _socket.socket(_socket.AF_UNIX)
        try:
            self.socket.connect(str(server._folder / server._SOCKET))
        except OSError:
            self.socket.close()
            raise
        self.socket.settimeout(_PATIENCE_S)
        self.inbox = self.received = b""
        self.is_abandoned = self.has_ended = False  # by the client, and by the server
        self.may_commit = False  # the input has come that its output `commit` has asked for
        self.is_at_rest = True  # it has its whole answer, and no other session can make the server send to it
        self.deadline: float | None = None

    @abstractmethod
    def has_last_answer(self) -> bool:
        """Check whether `received` ends all that the server sends before the next request. If in doubt, say no."""

    @abstractmethod
    def advance(self, now: float) -> bool:
        """Move `received` to the `outputs`, and send the next whole request. Return whether it has sent one.

        The server sleeps at each call.
        """

    @property
    def is_busy(self) -> bool:
        """True if the server would not notice now that its client has gone."""
        return False

    def send(self, data: bytes) -> None:
        """Send *data* to the server, unless that has closed the connection."""
        self.is_at_rest = False
        with suppress(ConnectionError):
            self.socket.sendall(data)

    def receive(self) -> None:
        """Wait for bytes of the server."""
        try:
            data = self.socket.recv(1 << 16)
        except ConnectionError:
            data = b""
        self.received, self.has_ended = self.received + data, not data
        self.is_at_rest = bool(data) and self.has_last_answer()

    def close(self) -> None:
        """End the connection, even if a fork of this process has inherited it."""
        with suppress(OSError):
            self.socket.shutdown(_socket.SHUT_RDWR)
        self.socket.close()


class RealServer(ABC):
    """The settings of a server, and its real process. That starts at first use, and each fork starts its own."""

    IS_ENVIRONMENT = True  # a global variable may hold it
    _SOCKET: str
    _STOP_SIGNAL: int

    def __init__(self, setup: object, config: Mapping[str, object] | None, port: int, program: Any) -> None:
        if not (isinstance(setup, str) or callable(setup)):
            raise UsageError(f"setup is {show(setup)}; write its statements as one text, or a function")
        if not isinstance(config, Mapping | None):
            raise UsageError(f"config is {show(config)}; write a dict of the server's settings")
        if type(port) is not int or not 0 < port < 1 << 16:
            raise UsageError(f"port is {show(port)}; write a number from 1 to 65535")
        self._setup, self._port, self._program = setup, port, program
        self._config = {str(name).lower(): str(value) for name, value in (config or {}).items()}
        self._environment: dict[str, str] = {}  # what a kind of server adds to it
        self._first = ServerMoment(None, Input(START, "crash"))
        self._moments = weakref.WeakValueDictionary[str, ServerMoment]()
        self._recent = deque[ServerMoment](maxlen=_KEPT_MOMENTS)
        self._at: ServerMoment | None = None  # where the real server is, if that is known
        self._sessions: dict[int, RealSession] = {}
        self._outputs: list[Output] = []
        self._owner, self._serial, self._template, self._now = 0, 0, "", START

    # --- what a kind of server adds -----------------------------------------------------------------------------------

    @abstractmethod
    def _create(self) -> None:
        """Launch the server for the first time, and apply the setup. Its files in `data` then become the template."""

    @abstractmethod
    def _command(self) -> list[str]:
        """Return the command line of a server that keeps its files in `data`, and listens only on `_SOCKET`."""

    @abstractmethod
    def _open(self, number: int) -> RealSession:
        """Return a new session. That with the number 0 is raftframe's own. Raise OSError if the server is not ready."""

    @abstractmethod
    def _look_at_clock(self) -> None:
        """Let the server compare its timeouts with the new time."""

    @abstractmethod
    def _crash(self) -> None:
        """Remove what even a durable server loses in a crash. The caller closes the sessions afterwards."""

    @abstractmethod
    def _query(self, *words: Any, **named: Any) -> Any:
        """Return the result of a request that must only read."""

    @abstractmethod
    def _label(self, data: bytes, notes: Any) -> Label | None:
        """Return the words for a client's *data*. *notes* are those that the server has last sent on its connection."""

    def _unsaved_s(self, *, loses_power: bool) -> float:
        """Return the age up to which a crash may lose acknowledged writes."""
        return 0

    # --- moments ------------------------------------------------------------------------------------------------------

    def _prepare(self) -> None:
        """Make the template, once. Forks share it."""
        if not self._template:
            self._start_keeper()
            self._create()
            self._close_sessions()
            self._call("save")
            self._template = str(self._folder / "template")

    def _after(self, before: ServerMoment, given: Input) -> ServerMoment:
        """Return the moment to which *given* leads. A crash has no outputs, so the real server takes it later."""
        moment = ServerMoment(before, given)
        if (known := self._moments.get(moment.digest)) is not None:
            return known
        if given.kind != "crash":
            self._go_to(before, given.now)
            moment.outputs, moment.deadline = self._apply(moment)
            self._at = moment
        self._moments[moment.digest] = moment
        self._recent.append(moment)
        return moment

    def _read(self, moment: ServerMoment, now: float, *words: Any, **named: Any) -> Any:
        """Return the result of a query at the time *now* after *moment*."""
        if (key := repr((now, words, named))) not in moment.results:
            self._go_to(moment, now)
            self._set_clock(now, moment)
            moment.results[key], self._at = self._query(*words, **named), moment
        return moment.results[key]

    def _go_to(self, target: ServerMoment, now: float) -> None:
        """Take the real server to *target*. Its place is unknown afterwards, until the caller has finished."""
        at, self._at = self._at if self._owner == os.getpid() and self._now <= now else None, None
        path = []
        while target is not at and target.before is not None:
            path.append(target)
            target = target.before
        if target is not at:
            if self._owner != os.getpid():
                self._start_keeper()
            self._launch()
        for moment in reversed(path):
            if (outputs := self._apply(moment)[0]) != moment.outputs:
                raise self._unrepeatable(moment, outputs)

    def _unrepeatable(self, moment: ServerMoment, outputs: tuple[Output, ...]) -> CannotCheckError:
        request = self._label(moment.given.data, None)
        first, second = (
            [one.label.text if one.label else one.kind for one in some] for some in (moment.outputs, outputs)
        )
        return self._refusal(
            f"answered `{request.text if request else moment.given.kind}` with {first}, and with {second} when it got "
            "the same requests again; that is no bug of your code, but something that raftframe does not control"
        )

    def _refusal(self, text: str) -> CannotCheckError:
        return CannotCheckError(f"{type(self).__name__} {text}")

    def _apply(self, moment: ServerMoment) -> tuple[tuple[Output, ...], float | None]:
        given, sessions = moment.given, self._sessions
        self._outputs.clear()
        self._set_clock(given.now, moment)
        if given.kind == "crash":
            self._crash()
            self._close_sessions(keeps_own=True)
            self._settle()
            return (), None
        if moment.before is not None and given.now != moment.before.given.now:
            self._look_at_clock()
            self._run(given.now)
        if given.kind == "data" and given.session == moment.depth:
            sessions[given.session] = self._open(given.session)
        if given.session and (session := sessions.get(given.session)) is not None:
            session.inbox += given.data
            session.is_abandoned |= given.kind == "close"
            session.may_commit |= given.kind == "commit"
        self._run(given.now)
        return tuple(self._outputs), min(filter(None, (one.deadline for one in sessions.values())), default=None)

    def _run(self, now: float) -> None:
        """Let the sessions take turns, until none has anything to send."""
        while one := next((one for one in [*self._sessions.values()] if one.number and self._advance(one, now)), None):
            if not self._comes_to_rest(one):
                self._settle()

    def _comes_to_rest(self, session: RealSession) -> bool:
        """Receive an answer that can concern no other session, or return False. `_settle` is the slow twin."""
        others = (one for one in self._sessions.values() if one is not session)
        if session.number not in self._sessions or not all(one.is_at_rest for one in others):
            return False
        poll = select.poll()
        poll.register(session.socket, select.POLLIN)
        while not (session.is_at_rest or session.has_ended) and poll.poll(_USUAL_ANSWER_MS):
            session.receive()
        return session.is_at_rest

    def _advance(self, session: RealSession, now: float) -> bool:
        if session.advance(now):
            return True
        if is_over := session.has_ended or (session.is_abandoned and not session.is_busy):
            self._sessions.pop(session.number).close()
            self._outputs.append(Output("close", session.number))
        return is_over

    # --- the real process ---------------------------------------------------------------------------------------------

    def _settle(self) -> None:
        """Receive until two looks in a row find each process asleep, and none has run in between."""
        before, pause_ms, end = None, 1, time.monotonic() + _PATIENCE_S
        while time.monotonic() < end:
            states = _states_of(self._pid)
            is_asleep = states is not None
            sessions = {one.socket.fileno(): one for one in self._sessions.values() if not one.has_ended}
            poll = select.poll()
            for number in sessions:
                poll.register(number, select.POLLIN)
            for number, _ in (ready := poll.poll(0 if is_asleep else pause_ms)):
                sessions[number].receive()
            if is_asleep and states == before and not ready:
                return
            if not is_asleep and _state_of(self._pid)[:1] == b"Z":
                raise self._refusal(f"has ended: {self._log()}")
            before, pause_ms = states, 1 if ready else min(pause_ms + 1, _LONGEST_PAUSE_MS)
        raise self._refusal(f"has worked on one request for {_PATIENCE_S} seconds: look for an endless script or query")

    def _start_keeper(self) -> None:
        # While libfaketime's `epoll_wait` runs, a signal handler reads the real clock. So the copy exports none.
        faketime = FAKETIME.require().read_bytes().replace(b"epoll_wait\0", b"Epoll_wait\0")
        self._sessions, self._serial = {}, 0
        self._keeper = subprocess.Popen(
            [sys.executable, "-I", "-S", keeper.__file__, str(int(self._STOP_SIGNAL))],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            process_group=0,  # Ctrl-C is for this process.
        )
        self._owner = os.getpid()
        weakref.finalize(self, _end, self._owner, self._keeper, self._sessions)
        _KEEPERS.add(self._keeper)
        self._folder = Path(self._answer())
        self._clock = os.open(self._write("clock", b""), os.O_WRONLY | os.O_NOFOLLOW)
        weakref.finalize(self, os.close, self._clock)
        self._write("faketime.so", faketime)

    def _write(self, name: str, data: bytes) -> Path:
        """Return a new file in the private folder, which the server's user may read and run."""
        with (path := self._folder / name).open("xb") as file:
            os.fchmod(file.fileno(), 0o755)
            file.write(data)
        return path

    def _call(self, method: str, *arguments: object) -> Any:
        assert self._keeper.stdin is not None, "it is a pipe"
        self._serial += 1
        with suppress(BrokenPipeError):
            self._keeper.stdin.write(json.dumps([self._serial, method, *arguments]).encode() + b"\n")
        return self._answer()

    def _answer(self) -> Any:
        """Return the keeper's answer to the latest call. Ctrl-C may have left an earlier one unread."""
        for serial, result, error in map(json.loads, self._keeper.stdout or ()):
            if serial == self._serial and error:
                raise self._refusal(f"cannot start: {error}; as root, another user must be able to run its program")
            if serial == self._serial:
                return result
        raise self._refusal("has lost the process that starts it")

    def _log(self) -> str:
        return " ".join((self._folder / "log").read_text("utf-8", "replace").splitlines()[-5:])

    def _launch(self) -> None:
        """Start the server on the files of the template, and open raftframe's own session."""
        self._set_clock(START, self._first)
        environment = {
            "LD_PRELOAD": f"{self._folder}/faketime.so libc.so.6",  # It would deadlock in the `malloc` of jemalloc.
            "FAKETIME_TIMESTAMP_FILE": str(self._folder / "clock"),
            **dict.fromkeys(("FAKETIME_NO_CACHE", "FAKETIME_DONT_FAKE_MONOTONIC", "NO_FAKE_STAT"), "1"),
            "DONT_FAKE_MONOTONIC": "1",
            "TZ": "UTC",
            **self._environment,
        }
        self._close_sessions()  # PostgreSQL would accept a pending connection while it stops, and wait for its login.
        self._pid: int = self._call("start", self._command(), environment, self._template)
        for attempt in range(100):  # It may sleep for a moment before it listens.
            time.sleep(attempt / 1000)
            self._settle()
            with suppress(OSError):
                self._sessions[0] = self._open(0)
                return
        raise self._refusal(f"does not start: {self._log()}")

    def _run_setup(self, run_text: Callable[[str], object], *, clock_s: float) -> None:
        if int(clock_s) != START:
            raise self._refusal(f"ignores libfaketime: let TMPDIR name a folder whose programs may run; {self._log()}")
        if callable(self._setup):
            run_setup(self._setup, self._port, self._folder / self._SOCKET)
        else:
            run_text(self._setup)

    def _close_sessions(self, *, keeps_own: bool = False) -> None:
        for number in [number for number in self._sessions if number or not keeps_own]:
            self._sessions.pop(number).close()

    def _set_clock(self, now: float, moment: ServerMoment) -> None:
        """Freeze the clock a microsecond later for each input, because no two real transactions have the same time."""
        seconds, micros = divmod(round(now * 1e6) + moment.depth, 10**6)
        self._now, date = now, time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds))
        os.pwrite(self._clock, f"{date}.{micros:06}5\n".encode(), 0)


def _proc(path: str) -> bytes:
    file = os.open(f"/proc/{path}", os.O_RDONLY)
    try:
        return os.read(file, 1 << 14)
    finally:
        os.close(file)


def _state_of(pid: int) -> bytes:
    """Return the letter of a process's state, and its counts of context switches."""
    status = _proc(f"{pid}/status")
    return status.partition(b"State:\t")[2][:1] + status.partition(b"\nvoluntary")[2]


def _states_of(pid: int) -> list[bytes] | None:
    """Return the states of a process and its children, or None unless all sleep or are suspended."""
    states = []
    for one in (*map(int, reversed(_proc(f"{pid}/task/{pid}/children").split())), pid):
        try:
            states.append(_state_of(one))
        except FileNotFoundError, ProcessLookupError:
            return None
        if states[-1][:1] not in (b"S", b"T"):
            return None
    return states


_KEEPERS: Final = weakref.WeakSet[subprocess.Popen[bytes]]()


def _end(owner: int, process: subprocess.Popen[bytes], sessions: Mapping[int, RealSession]) -> None:
    if owner == os.getpid():
        with outside():
            for session in sessions.values():
                session.close()
            process.communicate()


def _disown_keepers() -> None:
    """Close the pipes that a fork has inherited. They would keep the servers alive after the death of their owner."""
    for process in _KEEPERS:
        for pipe in filter(None, (process.stdin, process.stdout)):
            pipe.close()
        process.returncode = 0


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disown_keepers)
