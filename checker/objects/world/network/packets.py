"""The messages that sockets put on the network of the search: datagrams, segments of connections, frames of calls."""

from __future__ import annotations

from typing import Any, Final, NamedTuple, TypeAlias

from attrs import frozen

from checker.model.describing.description import describe, shorten
from checker.model.describing.payloads import describe_payload
from checker.objects.world.network.addresses import Address
from checker.objects.world.network.fields import NO_FIELDS, Fields, words_of

Metadata: TypeAlias = tuple[tuple[str, str | bytes], ...]


@frozen(repr=False)
class Datagram:
    """A datagram in flight. Only a socket that `is_connected` hears that the port was closed."""

    data: bytes
    port: int
    source: Address
    is_connected: bool = False

    def __repr__(self) -> str:
        return repr(self.data)


class Label(NamedTuple):
    """The words for a request to a real server, or for its reply. Reports fold one that `is_routine`.

    `place` is the user's line that has sent a request. The `notes` of a reply help to word later requests.
    `edge` is "begin" or "end" if the statement only begins or ends a transaction.
    """

    text: str
    is_routine: bool = False
    place: str = ""
    notes: tuple[Any, ...] = ()
    edge: str = ""


@frozen(repr=False)
class Segment:
    """A part of a connection in flight. `port` and `source` matter for `connect`.

    In `stalled` and `room`, `port` is a number of bytes: see `sockets.py`. `unreachable` answers a datagram to the
    closed `port`, and its `number` is the port of the sender.
    """

    IS_SEGMENT = True
    STREAM_FIELDS = "number", "to_server"

    kind: str
    number: int
    to_server: bool
    data: bytes = b""
    port: int = 0
    source: Address = ("", 0)
    label: Label | None = None

    def __repr__(self) -> str:
        if self.label:
            return self.label.text
        if self.kind == "connect":
            return f"connect to port {self.port}"
        if self.kind == "unreachable":
            return f"unreachable port {self.port}"
        return repr(self.data) if self.kind == "data" else self.kind


@frozen
class CallStatus:
    """The end of one direction of a call. `code` is the name of a `grpc.StatusCode`."""

    code: str
    details: str = ""
    metadata: Metadata = ()


@frozen(cache_hash=True)
class CallFrame:
    """A part of a call of gRPC: any of metadata, one message and a status, in this order.

    `place` counts the frames of one direction. The client's first frame has the `port` and the time that is left.
    A response to a single request has the fields of that `request` too.
    """

    path: str
    number: int
    to_server: bool
    place: int
    metadata: Metadata | None = None
    data: bytes | None = None
    fields: Fields = NO_FIELDS
    status: CallStatus | None = None
    request: Fields | None = None
    port: int = 0
    timeout_s: float | None = None

    @property
    def type(self) -> str:
        """Return the name of the method, with `Response` behind it on the way to the client."""
        return self.path.rpartition("/")[2] + ("" if self.to_server else "Response")


@frozen(repr=False)
class RpcMessage:
    """A frame in flight. Its attributes are the fields of its message, and then those of `_ABOUT_A_CALL`."""

    rpc_frame: CallFrame

    def __getattr__(self, name: str) -> Any:
        if not name.startswith(("__", "rpc_")):
            values = dict(self.rpc_frame.fields.rpc_items)
            if name in values:
                return values[name]
            if name in _ABOUT_A_CALL:
                return _ABOUT_A_CALL[name](self.rpc_frame)
        raise AttributeError(f"this message has no field {name!r}")

    def __repr__(self) -> str:
        frame, status = self.rpc_frame, self.rpc_frame.status
        words = words_of(frame.fields)
        if frame.metadata:
            words.append(f"metadata={describe(dict(frame.metadata)).text}")
        if status is not None and status.code != "OK":
            words += [f"code={status.code}", *[f"details={describe(status.details).text}"] * bool(status.details)]
        elif frame.data is None:
            words.insert(0, "open" if status is None else "end")
        number = [] if hasattr(frame.fields, "call") else [f"call={frame.number}"]
        return " ".join([frame.type, *map(shorten, words), *number])


_ABOUT_A_CALL: Final[dict[str, Any]] = {
    "type": lambda frame: frame.type,
    "call": lambda frame: frame.number,
    "request": lambda frame: frame.request,
    "metadata": lambda frame: dict(frame.metadata or ()),
    "code": lambda frame: frame.status and frame.status.code,
    "details": lambda frame: frame.status and frame.status.details,
}
PACKETS: Final = (Datagram, Segment, RpcMessage)


def content_of(packet: Datagram | Segment | RpcMessage) -> bytes | RpcMessage | None:
    """Return what the user's code has sent in *packet*, or None if that only opens or ends something."""
    if isinstance(packet, RpcMessage):
        return None if packet.rpc_frame.data is None else packet
    return None if isinstance(packet, Segment) and not packet.data else packet.data


def describe_packet(message: object) -> str | None:
    """Return the fields of a packet as one line. Return None if its data has no known format."""
    if isinstance(message, Segment) and message.label:
        return repr(message)
    if isinstance(message, Datagram) or (isinstance(message, Segment) and message.kind == "data"):
        return describe_payload(message.data)
    return repr(message) if isinstance(message, RpcMessage) else None
