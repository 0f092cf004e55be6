"""A client of a cluster. It finds the leader, follows redirects, retries, and never applies a command twice.

Exactly once
------------
A client and a serial number identify a command. The client sends a command again only if the command has certainly not
entered a log: the server was unreachable, named another leader, or refused it.

If a server received the command and did not answer, the command may still take effect. This happens when the server
crashes, loses its leadership, loses the connection, or is too slow. Servers without sessions cannot distinguish a retry
from a new command, so a retry could apply it twice. `ask` then returns `Unknown` and does not retry, unless
*repeatable* says that the operation changes nothing.

By default, servers keep sessions (dissertation §6.3; `raftframe.sessions`): they remember the commands that they have
applied, and answer a retry with the first answer. To use that, give the client an *opening*, an operation that changes
nothing. The client sends it as its first command, which opens the session. After that a server knows for certain
whether it has applied a command, so every operation can be retried until there is an answer or the time is up. If the
servers have closed the session to make room for others, the client opens a new one under a new name.

At the start of each connection, the server says whether it keeps sessions. Once a server has denied that, the client
retries only its opening and what *repeatable* allows.

The opening is never retried under the same name. The unanswered copy could arrive after the session has closed, and
reopen it. So the client abandons that name, and sends a new opening under the next one.
"""

from __future__ import annotations

import contextlib
import secrets
import socket
import threading
import time
from collections.abc import Callable, Hashable, Mapping
from types import TracebackType
from typing import Final, Self

from attrs import define, evolve, field

from raftframe.client.requests import (
    Answer,
    MembersRequest,
    Request,
    RequestError,
    Response,
    StatusRequest,
    StatusResponse,
    Unavailable,
    check_command,
    request_bytes,
    response_from,
)
from raftframe.client.stream import ClientStream, Credentials, StreamError
from raftframe.comms.keys import ClusterKey
from raftframe.comms.wire import Codec
from raftframe.configuration import Configuration
from raftframe.effects import AnswerLost, Done, Expired, Outcome, Redirected, Refused, Unknown
from raftframe.entries import Command
from raftframe.events import Reconfigure
from raftframe.ids import ClientId, ServerId
from raftframe.membership import Change

TIMEOUT_S: Final = 5.0
CONNECT_TIMEOUT_S: Final = 1.0
REPEAT_AFTER_S: Final = 1.0  # without an answer to a repeatable operation, try the next server after this time
PAUSE_S: Final = 0.02  # between two attempts
_READ_BYTES: Final = 1 << 16


class _NotSent(Exception):
    """The request has certainly not reached a server. The message gives the reason."""


class _NoResponse(Exception):
    """The request may have reached the server, but there is no response."""


@define(eq=False)
class _ServerConnection:
    """A blocking connection to one server, with a deadline for each call."""

    socket: socket.socket
    stream: ClientStream
    responses: list[Response] = field(factory=list)
    keeps_sessions: bool = False  # as the server has said

    @property
    def is_stale(self) -> bool:
        """Return whether the server has closed the connection or sent unexpected data."""
        self.socket.setblocking(False)  # `select` would fail for file descriptors above 1023
        try:
            self.socket.recv(1, socket.MSG_PEEK)
        except BlockingIOError:
            return False
        except OSError:
            pass
        return True

    def authenticate(self, codec: Codec, end_s: float) -> None:
        """Prove that this client has the cluster's key, and wait for a first response. Raise the errors of `read`.

        A server closes the connection of a client with a wrong key. The client therefore sends a status request first,
        so that it notices a wrong key before it sends a command: the outcome of a command on a closed connection would
        be unknown.
        """
        while not self.stream.authenticated:
            self.read(codec, end_s)
        try:
            self.socket.sendall(self.stream.seal(request_bytes(StatusRequest(), codec)))
            while not self.responses:
                self.read(codec, end_s)
        except (StreamError, ConnectionError) as error:
            raise StreamError("it rejected this client: check that both have the same cluster key") from error
        status = self.responses.pop()
        self.keeps_sessions = isinstance(status, StatusResponse) and status.keeps_sessions

    def read(self, codec: Codec, end_s: float) -> None:
        """Read the data that arrives next. Raise OSError, StreamError or RequestError."""
        self.socket.settimeout(_timeout_until(end_s))
        data = self.socket.recv(_READ_BYTES)
        if not data:
            raise StreamError("it closed the connection")
        reply, payloads = self.stream.feed(data)
        if reply:
            self.socket.sendall(reply)
        self.responses += [response_from(payload, codec) for payload in payloads]


class Client:
    """A client of the servers at *addresses*. It connects over TCP to the port number that a server uses for UDP; see
    `raftframe.client`.

    name: identifies the client's commands, together with serial numbers that the client counts. No two clients may use
    the same name, not even one after the other. By default it is random.
    repeatable: returns whether an operation may be sent again after an unknown outcome. See the module's docstring.
    opening: opens a session. If the servers confirm that they keep sessions, every operation is then repeatable.

    Threads may share a client. It executes one operation at a time.
    """

    def __init__(
        self,
        addresses: Mapping[ServerId, tuple[str, int]],
        *,
        cluster: str,
        key: ClusterKey,
        codec: Codec,
        name: ClientId | None = None,
        repeatable: Callable[[Hashable], bool] = lambda _: False,
        opening: Hashable | None = None,
    ) -> None:
        if not addresses:
            raise ValueError("a client needs the address of at least one server")
        self.name = name if name is not None else f"client-{secrets.token_hex(8)}"
        self.leader: ServerId | None = None  # the last known one
        self._addresses, self._codec, self._opening = dict(addresses), codec, opening
        self._given = frozenset(addresses)
        self._repeatable = repeatable
        self._has_sessions = opening is not None  # until a server denies it
        self._first_name, self._names_used = self.name, 1
        self._credentials = Credentials(cluster, key)
        self._connections: dict[ServerId, _ServerConnection] = {}
        self._serial = 0
        self._busy = threading.Lock()

    def __repr__(self) -> str:
        return f"Client({self.name} of {', '.join(self._addresses)})"

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    @property
    def serial(self) -> int:
        """Return the serial number of the last command; 0 before the first. With `name` it identifies the command in
        the log.
        """
        return self._serial

    def ask(self, operation: Hashable, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        """Execute *operation* and return its outcome within about *timeout_s* seconds.

        `Done` has the application's answer. `Refused` means that the operation will never take effect, and gives the
        reason. `Unknown` means that it may or may not take effect. `AnswerLost` is an `Unknown` whose answer
        cannot be sent, with the reason. Raise RequestError if *operation* is too large, is mutable, or cannot be
        encoded.
        """
        with self._busy:
            check_command(Command(self.name, 1, operation), self._codec)
            end_s = time.monotonic() + timeout_s
            while True:
                refusal = self._open_session(end_s, timeout_s)
                if refusal is not None:
                    return refusal
                submission = self._new_submission(operation, end_s)
                outcome = submission.outcome(timeout_s)
                if not isinstance(outcome, Expired):
                    return outcome
                self._change_name()
                if submission.may_have_taken_effect:  # the closed session no longer tells
                    return Unknown()

    def reconfigure(self, change: Change, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        """Ask the leader for *change* of the members, and return the outcome within about *timeout_s* seconds. `Done`
        has the committed configuration, as text. After `Unknown`, look at `members` before you ask again.
        """
        with self._busy:
            request = Reconfigure(f"operator-{secrets.token_hex(8)}", 1, change)
            payload = request_bytes(request, self._codec)
            return _Submission(self, request, payload, time.monotonic() + timeout_s).outcome(timeout_s)

    def _new_submission(self, operation: Hashable, end_s: float) -> _Submission:
        self._serial += 1
        command = Command(self.name, self._serial, operation)
        return _Submission(self, command, request_bytes(command, self._codec), end_s)

    def _open_session(self, end_s: float, timeout_s: float) -> Refused | None:
        """Open a session if the client needs one and has none. Return why that failed, or None."""
        if self._opening is None or self._serial > 0:
            return None
        outcome = self._new_submission(self._opening, end_s).outcome(timeout_s)
        if isinstance(outcome, Done):
            return None
        self._change_name()
        if isinstance(outcome, Refused):
            return outcome
        return Refused(f"no session was opened in {timeout_s:g} s: the cluster accepted the command and did not answer")

    def _change_name(self) -> None:
        """Use a new name from now on, one that no server knows."""
        self._names_used += 1
        self.name, self._serial = f"{self._first_name}.{self._names_used}", 0

    def status(self, server: ServerId, *, timeout_s: float = TIMEOUT_S) -> StatusResponse | None:
        """Return the status of *server*; None if it does not answer. Raise KeyError for an unknown server."""
        self._addresses[server]
        with self._busy:
            answer = self._query(server, StatusRequest(), time.monotonic() + timeout_s)
        return answer if isinstance(answer, StatusResponse) else None

    def members(self, server: ServerId, *, timeout_s: float = TIMEOUT_S) -> Configuration | None:
        """Return the latest configuration that *server* has, and learn the addresses in it. Return None if the server
        does not answer. Raise KeyError for an unknown server.
        """
        self._addresses[server]
        with self._busy:
            return self._learn_members(server, time.monotonic() + timeout_s)

    @property
    def servers(self) -> tuple[ServerId, ...]:
        """The servers whose addresses this client was given or has learnt."""
        return tuple(self._addresses)

    def _learn_members(self, server: ServerId, end_s: float) -> Configuration | None:
        answer = self._query(server, MembersRequest(), end_s)
        if not isinstance(answer, Configuration):
            return None
        self._addresses |= {name: address for name, address in answer.addresses if name not in self._given}
        return answer

    def _query(self, server: ServerId, request: StatusRequest | MembersRequest, end_s: float) -> Response | None:
        try:
            return self._exchange(
                server, self._connected(server, end_s), request, request_bytes(request, self._codec), end_s
            )
        except (_NotSent, _NoResponse):
            return None

    def close(self) -> None:
        """Close all connections. A closed client connects again at the next operation."""
        for server in list(self._connections):
            self._disconnect(server)

    # Used by _Submission

    def _server_after(self, server: ServerId | None) -> ServerId:
        """Return the server to try after *server*."""
        names = list(self._addresses)
        return names[0] if server is None else names[(names.index(server) + 1) % len(names)]

    def _exchange(
        self, server: ServerId, connection: _ServerConnection, request: Request, payload: bytes, end_s: float
    ) -> Response:
        """Send *request*, whose bytes are *payload*, to *server* and return the response. Raise _NoResponse."""
        try:
            connection.socket.settimeout(_timeout_until(end_s))
            connection.socket.sendall(connection.stream.seal(payload))
            lost: AnswerLost | None = None
            while True:
                while connection.responses:
                    response = connection.responses.pop(0)
                    if _answers(response, request):
                        return evolve(response, outcome=lost) if lost and isinstance(response, Answer) else response
                    lost = _lost_answer(response, request) or lost
                connection.read(self._codec, end_s)
        except (OSError, StreamError, RequestError) as error:
            self._disconnect(server)
            raise _NoResponse(f"{server}: {error}") from error

    def _connected(self, server: ServerId, end_s: float) -> _ServerConnection:
        """Return an authenticated connection to *server*. Raise _NotSent."""
        known = self._connections.get(server)
        if known is not None:
            if not known.is_stale:
                return known
            self._disconnect(server)
        end_s = min(end_s, time.monotonic() + CONNECT_TIMEOUT_S)
        try:
            timeout_s = _timeout_until(end_s)
            opened = socket.create_connection(self._addresses[server], timeout=timeout_s)
        except OSError as error:
            raise _NotSent(f"{server}: {error.strerror or error}") from error
        connection = _ServerConnection(opened, ClientStream(self._credentials))
        self._connections[server] = connection
        try:
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.authenticate(self._codec, end_s)
        except (OSError, StreamError, RequestError) as error:
            self._disconnect(server)
            raise _NotSent(f"{server}: {error}") from error
        self._has_sessions &= connection.keeps_sessions
        return connection

    def _disconnect(self, server: ServerId) -> None:
        connection = self._connections.pop(server, None)
        if connection is not None:
            with contextlib.suppress(OSError):
                connection.socket.close()


@define(eq=False)
class _Submission:
    """One command on its way to the leader."""

    client: Client
    command: Command | Reconfigure
    payload: bytes
    end_s: float
    problems: dict[ServerId, str] = field(factory=dict)  # why the last attempt at each server failed
    may_have_taken_effect: bool = False  # because an earlier attempt got no response
    patience: float = 1.0  # an attempt waits this many times `REPEAT_AFTER_S`

    def outcome(self, timeout_s: float) -> Outcome:
        """Try one server after the other until there is an answer or the time is up."""
        server = self.client.leader or self.client._server_after(None)
        while time.monotonic() < self.end_s:
            try:
                answer = self._attempt(server)
            except _NotSent as error:
                self.problems[server] = str(error)
                server = self._next(server)
            except _NoResponse:
                if not self._is_repeatable():
                    self.client.leader = None
                    return Unknown()
                self.may_have_taken_effect = True
                self._replace_opening()
                server = self._next(server)
            else:
                if isinstance(answer, Done):
                    self.client.leader = server
                    return answer
                if isinstance(answer, Expired | AnswerLost):
                    return answer
                if isinstance(answer, Refused):  # only this attempt was refused: an earlier one may be in the log
                    return Unknown() if self.may_have_taken_effect else answer
                server = self._next_after(server, answer)
        return Unknown() if self.may_have_taken_effect else self._no_leader(timeout_s)

    def _replace_opening(self) -> None:
        """Continue under a new name if the command is the client's opening."""
        if self._is_opening():
            self.client._change_name()
            fresh = self.client._new_submission(self.client._opening, self.end_s)
            self.command, self.payload = fresh.command, fresh.payload
            self.patience *= 2  # otherwise a slow cluster would answer no opening in time

    def _is_opening(self) -> bool:
        return self.command.serial == 1 and self.client._opening is not None

    def _is_repeatable(self) -> bool:
        return isinstance(self.command, Command) and (
            self.client._has_sessions or self._is_opening() or self.client._repeatable(self.command.operation)
        )

    def _attempt(self, server: ServerId) -> Outcome | Unavailable:
        connection, end_s = self.client._connected(server, self.end_s), self.end_s
        if self._is_repeatable():
            end_s = min(end_s, time.monotonic() + self.patience * REPEAT_AFTER_S)
        elif self.may_have_taken_effect:
            raise _NoResponse(f"{server} keeps no sessions, so it must not get the retry")
        response = self.client._exchange(server, connection, self.command, self.payload, end_s)
        assert isinstance(response, Answer)
        if type(response.outcome) is Unknown:
            raise _NoResponse(f"{server} lost its leadership")
        return response.outcome

    def _next_after(self, server: ServerId, answer: Outcome | Unavailable) -> ServerId:
        """Return the server to try after *answer*, which decides nothing."""
        if isinstance(answer, Redirected) and answer.leader not in (None, *self.client._addresses):
            self.client._learn_members(server, min(self.end_s, time.monotonic() + REPEAT_AFTER_S))
        match answer:
            case Redirected(leader) if leader is not None and leader != server and leader in self.client._addresses:
                self.problems[server] = f"{server}: {leader} leads"
                if self.client.leader == leader:  # the two servers name each other: wait until the election is over
                    self._pause()
                self.client.leader = leader
                return leader
            case Unavailable(reason):
                self.problems[server] = f"{server}: {reason}"
            case _:
                self.problems[server] = f"{server}: knows no leader"
        return self._next(server)

    def _next(self, server: ServerId) -> ServerId:
        self.client.leader = None
        self._pause()
        return self.client._server_after(server)

    def _pause(self) -> None:
        time.sleep(max(0.0, min(PAUSE_S, self.end_s - time.monotonic())))

    def _no_leader(self, timeout_s: float) -> Refused:
        reasons = "; ".join(self.problems.values()) or "no server was tried"
        return Refused(f"no leader was found in {timeout_s:g} s ({reasons})")


def _answers(response: Response, request: Request) -> bool:
    """Return whether *response* belongs to *request*, and not to an earlier request."""
    if isinstance(request, StatusRequest):
        return isinstance(response, StatusResponse)
    if isinstance(request, MembersRequest):
        return isinstance(response, Configuration)
    return isinstance(response, Answer) and (response.client, response.serial) == (request.client, request.serial)


def _timeout_until(end_s: float) -> float:
    """Return the timeout for a socket. It is never zero, which would make the socket non-blocking."""
    return max(0.001, end_s - time.monotonic())


def _lost_answer(response: Response, request: Request) -> AnswerLost | None:
    """Return the outcome of *request* if *response* says why its answer is lost (see `requests`)."""
    match response, request:
        case Answer(client, serial, Refused(reason)), Command() if (client, -serial) == (
            request.client,
            request.serial,
        ):
            return AnswerLost(reason)
    return None
