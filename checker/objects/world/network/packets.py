"""The messages that sockets put on the network of the search: datagrams, and segments of connections."""

from __future__ import annotations

from attrs import field, frozen

from checker.objects.world.network.addresses import Address
from checker.objects.world.network.payloads import describe_payload


@frozen(repr=False)
class Datagram:
    """A datagram in flight."""

    data: bytes
    port: int
    source: Address

    def __repr__(self) -> str:
        return repr(self.data)


@frozen(repr=False)
class Segment:
    """A part of a connection in flight. `port` and `source` matter for `connect` only."""

    kind: str
    number: int
    to_server: bool
    data: bytes = b""
    port: int = 0
    source: Address = field(default=("", 0))

    def __repr__(self) -> str:
        if self.kind == "connect":
            return f"connect to port {self.port}"
        return repr(self.data) if self.kind == "data" else self.kind


def describe_packet(message: object) -> str | None:
    """Return the fields of a datagram or segment as one line. Return None if its data has no known format."""
    if isinstance(message, Datagram) or (isinstance(message, Segment) and message.kind == "data"):
        return describe_payload(message.data)
    return None
