"""Requests of clients and responses of servers, and their bytes. The bytes are tuples, encoded by `comms.wire`:

("ask", client, serial, operation)           a command
("status",)                                  a request for the server's status
("change", client, serial, voters, learners, removed, addresses)      a change of the members
("members",)                                 a request for the server's configuration

("done", client, serial, answer)             committed and applied
("refused", client, serial, reason)          never entered the log
("redirected", client, serial, leader)       never entered the log; leader is a name or nil
("unavailable", client, serial, reason)      never entered the log because of this server's state; try another server
("unknown", client, serial)                  may or may not take effect
("expired", client, serial)                  has no effect now, but an earlier attempt may have had one; the session
                                             is closed, and the client must open a new one
("status", identity, phase, role, term, leader, commit index, applied index, last index, keeps sessions)
("members", voters, outgoing, learners, next learners, auto leave, addresses)

`AnswerLost` is sent as "refused" with the negated serial, which carries the reason, and then as "unknown".
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Any, Final, TypeAlias

from attrs import astuple, frozen

from raftframe.client.stream import LARGEST_PAYLOAD_BYTES
from raftframe.comms.wire import LARGEST_OPERATION_BYTES, MAX_INDEX, Codec, WireError, leading_values
from raftframe.configuration import Configuration
from raftframe.effects import AnswerLost, Done, Expired, Outcome, Redirected, Refused, Unknown
from raftframe.entries import Command
from raftframe.events import Reconfigure
from raftframe.ids import ClientId, Index, ServerId, Term
from raftframe.membership import Change
from raftframe.server_status import ServerStatus

LONGEST_CLIENT_NAME: Final = 128
LONGEST_REASON: Final = 2_000  # characters


class RequestError(Exception):
    """Raised if a request or response is malformed, or if a value cannot be encoded."""


class InvalidCommand(RequestError):
    """A request that names its client and serial, and that no server can accept."""

    def __init__(self, problem: str, client: ClientId, serial: int) -> None:
        super().__init__(problem)
        self.client, self.serial = client, serial


@frozen
class Unavailable:
    """The command never entered the log, because of the state of this server. Another server may accept it."""

    reason: str


@frozen
class Answer:
    """The outcome of the command that *client* and *serial* identify."""

    client: ClientId
    serial: int
    outcome: Outcome | Unavailable


@frozen
class StatusRequest:
    """Asks for the server's status."""


@frozen
class MembersRequest:
    """Asks for the server's configuration."""


@frozen
class StatusResponse:
    """The part of a server's status that clients may see."""

    identity: ServerId
    phase: str
    role: str
    term: Term
    leader: ServerId | None
    commit_index: Index
    applied_index: Index
    last_index: Index
    keeps_sessions: bool = False

    @classmethod
    def of(cls, status: ServerStatus, keeps_sessions: bool) -> StatusResponse:
        """Return the part of *status* that clients may see."""
        return cls(
            status.identity,
            str(status.phase),
            str(status.role),
            status.term,
            status.leader,
            status.commit_index,
            status.applied_index,
            status.last_index,
            keeps_sessions,
        )

    def __str__(self) -> str:
        leader = f", led by {self.leader}" if self.leader else ""
        return (
            f"{self.identity} {self.phase}: {self.role} of term {self.term}{leader}, log to {self.last_index},"
            f" committed {self.commit_index}, applied {self.applied_index}"
        )


Request: TypeAlias = Command | Reconfigure | StatusRequest | MembersRequest
Response: TypeAlias = Answer | StatusResponse | Configuration

_KINDS: Final[Mapping[type, str]] = {
    Done: "done",
    Refused: "refused",
    Redirected: "redirected",
    Unavailable: "unavailable",
    Unknown: "unknown",
    Expired: "expired",
}


def request_bytes(request: Request, codec: Codec) -> bytes:
    """Return the bytes of *request*. Raise RequestError if the codec cannot encode its operation."""
    match request:
        case Command(client, serial, operation):
            return _encoded(("ask", client, serial, operation), codec)
        case Reconfigure(client, serial, change):
            return _encoded(("change", client, serial, *astuple(change, recurse=False)), codec)
    return _encoded(("status",) if isinstance(request, StatusRequest) else ("members",), codec)


def check_command(command: Command, codec: Codec) -> None:
    """Raise InvalidCommand if no server can accept *command*."""
    problem = codec.problem_with(command)
    if problem is None and len(command.client) > LONGEST_CLIENT_NAME:
        problem = f"a client's name has at most {LONGEST_CLIENT_NAME} characters"
    if problem is not None:
        raise InvalidCommand(f"the command cannot enter the log: {problem}", command.client, command.serial)


def request_from(payload: bytes, codec: Codec) -> Request:
    """Return the request of *payload*. Raise RequestError, or InvalidCommand if its sender can be told why."""
    try:
        decoded = codec.decode_value(payload)
    except WireError as error:
        raise _error_of_undecodable(payload, str(error)) from error
    match decoded:
        case ("status",):
            return StatusRequest()
        case ("members",):
            return MembersRequest()
        case ("ask", str(client), int(serial), operation) if _identifies(client, serial):
            command = Command(client, serial, operation)
            check_command(command, codec)
            return command
        case ("change", str(client), int(serial), voters, learners, removed, addresses) if _identifies(client, serial):
            if all(type(names) is tuple and {*map(type, names)} <= {str} for names in (voters, learners, removed)):
                try:
                    return Reconfigure(client, serial, Change(voters, learners, removed, addresses))
                except (ValueError, TypeError) as error:
                    raise InvalidCommand(str(error), client, serial) from error
    raise RequestError("it is not a request")


def _identifies(client: str, serial: int) -> bool:
    return len(client) <= LONGEST_CLIENT_NAME and type(serial) is int and 1 <= serial <= MAX_INDEX


def _error_of_undecodable(payload: bytes, problem: str) -> RequestError:
    """Return the error for *payload*. Its client and serial may be readable although its operation is not."""
    match leading_values(payload):
        case ("ask", str(client), int(serial), _) if _identifies(client, serial):
            return InvalidCommand(f"the server cannot decode the command: {problem}", client, serial)
    return RequestError(problem)


def response_payloads(response: Response, codec: Codec) -> tuple[bytes, ...]:
    """Return the payloads of the records that carry *response*. An answer that cannot be encoded, or has no room in a
    record, is sent as `AnswerLost`.
    """
    if isinstance(response, StatusResponse):
        return (_encoded(("status", *astuple(response)), codec),)
    if isinstance(response, Configuration):
        return (_encoded(("members", *astuple(response, recurse=False)), codec),)
    client, serial, outcome = response.client, response.serial, response.outcome
    if isinstance(outcome, Done):
        try:
            payload = codec.encode_value(("done", client, serial, outcome.answer))
        except WireError as error:
            outcome = AnswerLost(f"the command was applied, but its answer cannot be encoded: {error}")
        else:
            if len(payload) <= LARGEST_PAYLOAD_BYTES:
                return (payload,)
            size = f"{len(payload)} bytes, and only {LARGEST_OPERATION_BYTES} are allowed"
            outcome = AnswerLost(f"the command was applied, but its answer has {size}")
    values = [_short_text(value) for value in astuple(outcome, recurse=False)]
    if isinstance(outcome, AnswerLost):
        return _encoded(("refused", client, -serial, *values), codec), _encoded(("unknown", client, serial), codec)
    return (_encoded((_KINDS[type(outcome)], client, serial, *values), codec),)


def _short_text(value: object) -> str | None:
    """Return a reason or a name in a form that always fits into a record. The application writes some of them."""
    return None if value is None else str(value)[:LONGEST_REASON].encode(errors="replace").decode()


def response_from(payload: bytes, codec: Codec) -> Response:
    """Return the response of *payload*. Raise RequestError."""
    try:
        decoded = codec.decode_value(payload)
    except WireError as error:
        match leading_values(payload):
            case ("done", str(client), int(serial), _):
                lost = AnswerLost(f"the command was applied, but this client cannot decode its answer: {error}")
                return Answer(client, serial, lost)
        raise RequestError(str(error)) from error
    match decoded:
        case ("status", *fields) if len(fields) == 9:
            return StatusResponse(*fields)
        case ("members", *fields) if len(fields) == 6:
            try:
                return Configuration(*fields)
            except (ValueError, TypeError) as error:
                raise RequestError(f"it is not a configuration: {error}") from error
        case (str(kind), str(client), int(serial), *rest):
            return Answer(client, serial, _outcome(kind, rest))
    raise RequestError("it is not a response")


def _outcome(kind: str, rest: list[Any]) -> Outcome | Unavailable:
    match kind, rest:
        case "done", [answer]:
            return Done(answer)
        case "refused", [str(reason)]:
            return Refused(reason)
        case "redirected", [str() | None as leader]:
            return Redirected(leader)
        case "unavailable", [str(reason)]:
            return Unavailable(reason)
        case "unknown", []:
            return Unknown()
        case "expired", []:
            return Expired()
    raise RequestError(f"a response has the unknown kind {kind!r:.40}")


def _encoded(value: tuple[Hashable, ...], codec: Codec) -> bytes:
    try:
        return codec.encode_value(value)
    except WireError as error:
        raise RequestError(str(error)) from error
