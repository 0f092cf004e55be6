"""Accepts clients over TCP and passes their commands to a running `Server`.

Theory of operation
-------------------
One thread owns all sockets. It accepts and reads, submits commands to the server, and writes the answers.

The server calls back with each outcome on its own thread, which must not wait for a socket. The callback only appends
the outcome to `_outcomes` and wakes the port's thread, unless a wake-up is already on its way. One batch of the server
thus costs one wake-up. `_awake` says that a byte for the thread is on its way. The thread first reads the byte, then
clears `_awake`, then looks at the outcomes. In this order no outcome is missed: one that arrives before the look is
seen, and a later one finds `_awake` cleared and sends a new byte.

Protection against clients
--------------------------
A client must prove within `PROOF_TIMEOUT_S` that it has the cluster's key. At most `MAX_UNAUTHENTICATED` clients may be
in this phase; if there are more, the oldest is rejected. A client is disconnected if it breaks the protocol or does not
read its answers. Nothing that a client does raises an error here; it is counted and logged. A command that no server
can accept is refused with the reason.

A port has at most `MAX_CONNECTIONS`, and uses at most half of the process's file descriptors, so that the server can
always open its files. If the port is full, a new client replaces the one that was idle longest. If there is no file
descriptor anyway, the port accepts nobody for `ACCEPT_PAUSE_S`: the waiting client would otherwise keep the thread
busy.

If the server refuses a command because it is stopping, has stopped or has failed, the client gets `Unavailable`, since
another server may accept the command. All other outcomes are passed on unchanged.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import selectors
import socket
import threading
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import islice
from typing import Final, Protocol

from attrs import define, field, fields, frozen

from raftframe.api.comms import CommsError
from raftframe.client.requests import (
    Answer,
    InvalidCommand,
    MembersRequest,
    RequestError,
    Response,
    StatusRequest,
    StatusResponse,
    Unavailable,
    request_from,
    response_payloads,
)
from raftframe.client.stream import Credentials, ServerStream, StreamError
from raftframe.comms.address_book import resolve
from raftframe.comms.keys import ClusterKey
from raftframe.comms.refusals import RefusalLog
from raftframe.comms.wire import Codec
from raftframe.effects import Outcome, Refused
from raftframe.pending import Submission
from raftframe.server_status import Phase, ServerStatus

PROOF_TIMEOUT_S: Final = 3.0
MAX_UNAUTHENTICATED: Final = 64
MAX_CONNECTIONS: Final = 1024
MAX_PENDING: Final = 4096  # commands of all clients without an answer
MAX_UNSENT_BYTES: Final = 4 << 20  # of one client
ACCEPT_PAUSE_S: Final = 0.1
STOP_TIMEOUT_S: Final = 5.0
_READ_BYTES: Final = 1 << 16
_BACKLOG: Final = 128
_NO_ROOM: Final = {errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM}
_log = logging.getLogger(__name__)


class CommandTarget(Protocol):
    """The server behind a port. `raftframe.server.Server` implements it. The port also reads the attributes
    `is_stopping`, `configuration` and `keeps_sessions`, if the server has them.
    """

    @property
    def phase(self) -> Phase:
        """Return the server's phase."""

    def submit_with_callback(self, command: Submission, on_outcome: Callable[[Outcome], None]) -> None:
        """Submit a command, and call *on_outcome* with its outcome."""

    def status(self) -> ServerStatus:
        """Return the server's status."""


@frozen
class PortStats:
    """Counts since the start."""

    connections: int = 0
    rejected: int = 0  # did not prove in time that they have the key, or found the port full
    idle_closed: int = 0  # made room for a new client
    disconnected: int = 0  # broke the protocol, or did not read their answers
    requests: int = 0
    responses: int = 0


@define(eq=False)
class _ClientConnection:
    socket: socket.socket
    stream: ServerStream
    since_s: float
    unsent: bytearray = field(factory=bytearray)
    pending: int = 0  # commands without an answer
    open: bool = True
    writing: bool = False


class ClientPort:
    """Accepts clients of *server* at *address*, a host and a TCP port.

    Raise CommsError if the address cannot be bound.
    """

    def __init__(
        self, server: CommandTarget, address: tuple[str, int], *, cluster: str, key: ClusterKey, codec: Codec
    ) -> None:
        self._server, self._address, self._codec = server, address, codec
        self._credentials = Credentials(cluster, key)
        self._listening = _listening(address)
        self._refusals = RefusalLog(_log, f"the port at {address[0]}:{address[1]}")
        self._waker, self._woken = socket.socketpair()
        for each in (self._waker, self._woken):
            each.setblocking(False)
        self._selector = selectors.DefaultSelector()
        self._max_connections = min(MAX_CONNECTIONS, _max_descriptors() // 2)
        self._accepts_from_s: float | None = None  # the end of a pause in accepting
        self._connections: dict[int, _ClientConnection] = {}  # the one that was idle longest comes first
        self._unauthenticated: dict[int, _ClientConnection] = {}  # oldest first
        self._answers: deque[tuple[_ClientConnection, Response]] = deque()
        self._outcomes: deque[tuple[_ClientConnection, Submission, Outcome]] = deque()  # appended by the server
        self._awake = False  # a byte for the thread is on its way
        self._pending = 0
        self._counts = {each.name: 0 for each in fields(PortStats)}
        self._running = False
        self._thread = threading.Thread(target=self._run, name=f"clients at {address[1]}", daemon=True)

    def __repr__(self) -> str:
        return f"ClientPort({self._address[0]}:{self._address[1]})"

    def start(self) -> None:
        """Start to accept clients."""
        self._running = True
        self._thread.start()

    def stop(self) -> None:
        """Disconnect every client and return when the thread has ended. Stopping twice is allowed."""
        self._running = False
        self._wake()
        if self._thread.ident is not None:
            self._thread.join(STOP_TIMEOUT_S)
        else:
            self._close()

    def stats(self) -> PortStats:
        """Return the counts so far."""
        return PortStats(**self._counts)

    # The thread

    def _run(self) -> None:
        self._selector.register(self._listening, selectors.EVENT_READ, self._accept)
        self._selector.register(self._woken, selectors.EVENT_READ, self._drain_waker)
        try:
            while self._running:
                for key, events in self._selector.select(self._select_timeout_s()):
                    if isinstance(key.data, _ClientConnection):
                        self._serve(key.data, events)
                    else:
                        key.data()
                self._write_answers()
                self._reject_late_proofs()
                self._resume_accepting()
            self._write_answers()  # the last ones of a server that has stopped
        finally:
            self._close()

    def _select_timeout_s(self) -> float | None:
        ends_s = [first.since_s + PROOF_TIMEOUT_S for first in islice(self._unauthenticated.values(), 1)]
        if self._accepts_from_s is not None:
            ends_s.append(self._accepts_from_s)
        return max(0.0, min(ends_s) - time.monotonic()) if ends_s else None

    def _pause_accepting(self) -> None:
        """Accept nobody for `ACCEPT_PAUSE_S`."""
        self._selector.unregister(self._listening)
        self._accepts_from_s = time.monotonic() + ACCEPT_PAUSE_S

    def _resume_accepting(self) -> None:
        if self._accepts_from_s is not None and self._accepts_from_s <= time.monotonic():
            self._accepts_from_s = None
            self._selector.register(self._listening, selectors.EVENT_READ, self._accept)

    def _close_idlest(self) -> bool:
        """Close the connection that was idle longest. Return False if all clients wait for answers."""
        idlest = next((each for each in self._connections.values() if not each.pending), None)
        if idlest is None:
            return False
        self._counts["idle_closed"] += 1
        self._disconnect(idlest)
        return True

    def _accept(self) -> None:
        try:
            accepted, _ = self._listening.accept()
        except OSError as error:
            if error.errno in _NO_ROOM:  # otherwise the client has already disconnected
                self._close_idlest()
                self._pause_accepting()
            return
        if len(self._connections) >= self._max_connections and not self._close_idlest():
            accepted.close()
            self._counts["rejected"] += 1
            return
        accepted.setblocking(False)
        with contextlib.suppress(OSError):
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = _ClientConnection(accepted, ServerStream(self._credentials), time.monotonic())
        number = accepted.fileno()
        self._connections[number] = self._unauthenticated[number] = connection
        self._selector.register(accepted, selectors.EVENT_READ, connection)
        self._counts["connections"] += 1
        if len(self._unauthenticated) > MAX_UNAUTHENTICATED:
            self._drop(next(iter(self._unauthenticated.values())))
        self._write(connection, connection.stream.hello())

    def _drain_waker(self) -> None:
        with contextlib.suppress(OSError):
            self._woken.recv(_READ_BYTES)
        self._awake = False  # after reading: otherwise this call could swallow the byte of a later outcome

    def _reject_late_proofs(self) -> None:
        late_s = time.monotonic() - PROOF_TIMEOUT_S
        for connection in [each for each in self._unauthenticated.values() if each.since_s <= late_s]:
            self._drop(connection)

    def _serve(self, connection: _ClientConnection, events: int) -> None:
        if connection.open and events & selectors.EVENT_WRITE:
            self._write(connection, b"")
        if connection.open and events & selectors.EVENT_READ:
            self._read(connection)

    def _read(self, connection: _ClientConnection) -> None:
        try:
            data = connection.socket.recv(_READ_BYTES)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._disconnect(connection)
            return
        number = connection.socket.fileno()
        self._connections[number] = self._connections.pop(number)  # to the end of the order by idle time
        try:
            reply, payloads = connection.stream.feed(data)
            if connection.stream.authenticated:
                self._unauthenticated.pop(number, None)
            for payload in payloads:
                self._take(connection, payload)
        except (StreamError, RequestError) as error:
            self._refusals.note(type(error).__name__, f"refuses the client at {_host_of(connection.socket)}: {error}")
            self._drop(connection)
        else:
            self._write(connection, reply)

    def _take(self, connection: _ClientConnection, payload: bytes) -> None:
        """Pass the request in *payload* to the server. Raise RequestError if it is invalid."""
        try:
            request = request_from(payload, self._codec)
        except InvalidCommand as error:
            self._answers.append((connection, Answer(error.client, error.serial, Refused(str(error)))))
            return
        self._counts["requests"] += 1
        if isinstance(request, StatusRequest):
            keeps_sessions = getattr(self._server, "keeps_sessions", False)
            self._answers.append((connection, StatusResponse.of(self._server.status(), keeps_sessions)))
        elif isinstance(request, MembersRequest):
            configuration = getattr(self._server, "configuration", None)
            if configuration is None:
                raise RequestError("it asks for the members, which this server does not tell")
            self._answers.append((connection, configuration))
        elif self._pending >= MAX_PENDING:
            busy = Unavailable(f"{MAX_PENDING} commands already wait for their answers")
            self._answers.append((connection, Answer(request.client, request.serial, busy)))
        else:
            self._submit(connection, request)

    def _submit(self, connection: _ClientConnection, command: Submission) -> None:
        try:
            self._server.submit_with_callback(command, partial(self._on_outcome, connection, command))
        except ValueError as error:  # a command with this client and serial waits for its answer already
            self._answers.append((connection, Answer(command.client, command.serial, Refused(str(error)))))
        else:
            self._pending += 1
            connection.pending += 1

    def _on_outcome(self, connection: _ClientConnection, command: Submission, outcome: Outcome) -> None:
        """Record an outcome. Usually runs on the server's thread."""
        self._outcomes.append((connection, command, outcome))
        self._wake()

    def _collect_answers(self) -> None:
        """Convert the recorded outcomes to answers."""
        while self._outcomes:
            connection, command, outcome = self._outcomes.popleft()
            answer: Outcome | Unavailable = outcome
            if isinstance(outcome, Refused) and not self._server_runs():
                answer = Unavailable(outcome.reason)
            self._pending -= 1
            connection.pending -= 1
            self._answers.append((connection, Answer(command.client, command.serial, answer)))

    def _server_runs(self) -> bool:
        return self._server.phase is Phase.RUNNING and not getattr(self._server, "is_stopping", False)

    def _write_answers(self) -> None:
        """Write all answers, with one system call for each connection."""
        self._collect_answers()
        ready: dict[int, tuple[_ClientConnection, list[bytes]]] = {}
        while self._answers:
            connection, response = self._answers.popleft()
            if connection.open:
                records = [connection.stream.seal(payload) for payload in response_payloads(response, self._codec)]
                ready.setdefault(id(connection), (connection, []))[1].extend(records)
                self._counts["responses"] += 1
        for connection, records in ready.values():
            self._write(connection, b"".join(records))

    def _write(self, connection: _ClientConnection, data: bytes) -> None:
        """Send *data* after the unsent bytes of *connection*. Keep the bytes that the socket does not accept now."""
        unsent = connection.unsent
        if not data and not unsent:
            return
        unsent += data
        try:
            while unsent:
                del unsent[: connection.socket.send(unsent)]
        except BlockingIOError:
            pass
        except OSError:
            self._disconnect(connection)
            return
        if len(unsent) > MAX_UNSENT_BYTES:
            self._drop(connection)
        elif connection.writing is not bool(unsent):
            connection.writing = bool(unsent)
            events = selectors.EVENT_READ | (selectors.EVENT_WRITE if unsent else 0)
            self._selector.modify(connection.socket, events, connection)

    def _drop(self, connection: _ClientConnection) -> None:
        """Disconnect a client that broke a rule, and count it."""
        self._counts["disconnected" if connection.stream.authenticated else "rejected"] += 1
        self._disconnect(connection)

    def _disconnect(self, connection: _ClientConnection) -> None:
        if not connection.open:
            return
        connection.open = False
        number = connection.socket.fileno()
        self._connections.pop(number, None)
        self._unauthenticated.pop(number, None)
        self._selector.unregister(connection.socket)
        connection.socket.close()

    def _close(self) -> None:
        for connection in list(self._connections.values()):
            self._disconnect(connection)
        for each in (self._listening, self._woken, self._waker):
            each.close()
        self._selector.close()

    def _wake(self) -> None:
        if not self._awake:
            self._awake = True
            with contextlib.suppress(OSError):  # a full buffer wakes the thread as well; a closed one needs no wake-up
                self._waker.send(b"x")


def _host_of(connection: socket.socket) -> str:
    try:
        return str(connection.getpeername()[0])
    except OSError:
        return "an unknown address"


def _max_descriptors() -> int:
    """Return how many file descriptors this process may have."""
    try:
        import resource
    except ImportError:  # not a Unix
        return 2 * MAX_CONNECTIONS
    soft, _hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return 2 * MAX_CONNECTIONS if soft == resource.RLIM_INFINITY else soft


def _listening(address: tuple[str, int]) -> socket.socket:
    """Return a socket that listens at *address*. Raise CommsError."""
    try:
        family, found = resolve(address) if address[0] else (socket.AF_INET, address)  # "" means every interface
    except OSError as error:
        raise CommsError(f"clients cannot connect at {address[0]}:{address[1]}: {error}") from error
    listening = socket.socket(family, socket.SOCK_STREAM)
    listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        listening.bind(found)
        listening.listen(_BACKLOG)
    except OSError as error:
        listening.close()
        raise CommsError(f"clients cannot connect at {address[0]}:{address[1]}: {error.strerror}") from error
    listening.setblocking(False)
    return listening
