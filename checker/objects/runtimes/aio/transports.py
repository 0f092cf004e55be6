"""The transports and servers of asyncio, on the network of the search.

A connection begins with `connect` and `accept`. Each side sends `data`, then one `end`. The number of a connection is
free again when both ends were sent. `reset` ends both directions at once; it is also the answer to data for a side that
was closed. `refuse` is the answer to a segment for which there is no connection.

Segments that have arrived wait in the `backlog` of their connection until its protocol reads them. The search can leave
them there for a while. So the bytes of several writes arrive together, and one connection overtakes another.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import sys
from collections.abc import Callable
from typing import Any, Final, Protocol

from attrs import evolve

from checker.model.system import ActorId
from checker.objects.runtimes.aio.raw_sockets import VirtualSocket
from checker.objects.world.network.addresses import Address
from checker.objects.world.network.packets import Datagram, Segment
from checker.objects.world.network.payloads import HTTP_REQUEST
from checker.objects.world.node import Node

MAX_DATAGRAM: Final = 65_507  # bytes, over IPv4
HIGH_WATER: Final = 64 * 1024  # as in asyncio
FLOW_GAP: Final = "a write was larger than the buffer of its connection, but `drain()` never had to wait for the peer"


class SocketTable(Protocol):
    """The part of `Sockets` that transports and servers use."""

    node: Node
    endpoints: dict[int, Endpoint]
    servers: dict[int, StreamServer]
    connections: dict[tuple[ActorId, bool, int], StreamConnection]

    def node_at(self, address: Any) -> ActorId | None:
        """Return the node that has *address*."""

    def send(self, target: Any, message: Datagram) -> None:
        """Send a datagram."""

    def send_segment(self, connection: StreamConnection, kind: str) -> None:
        """Send a segment without data."""

    def send_data(self, connection: StreamConnection, data: bytes) -> None:
        """Send data."""

    def free_number(self, connection: StreamConnection) -> None:
        """Forget *connection* if it is over on both sides."""

    def retire(self, connection: StreamConnection) -> None:
        """Never use the number of *connection* again."""


def _as_bytes(data: Any) -> bytes:
    if not isinstance(data, bytes | bytearray | memoryview):
        raise TypeError(f"data argument must be a bytes-like object, not {type(data).__name__!r}")
    return bytes(data)


class TransportBase:
    """The members that streams and datagrams have in common. Whatever is written is sent at once."""

    protocol: Any = None
    limits = (HIGH_WATER // 4, HIGH_WATER)

    def get_protocol(self) -> Any:
        """Return the protocol that gets the data."""
        return self.protocol

    def set_protocol(self, protocol: Any) -> None:
        """Give the data to another protocol from now on."""
        self.protocol = protocol

    def get_write_buffer_size(self) -> int:
        """Return 0."""
        return 0

    def get_write_buffer_limits(self) -> tuple[int, int]:
        """Return the low and the high limit."""
        return self.limits

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Set the limits. Raise ValueError unless high >= low >= 0."""
        high = (HIGH_WATER if low is None else 4 * low) if high is None else high
        low = high // 4 if low is None else low
        if not high >= low >= 0:
            raise ValueError(f"high ({high!r}) must be >= low ({low!r}) must be >= 0")
        self.limits = low, high

    def _report(self, error: Exception, method: str) -> None:
        """Hand an exception of the protocol to the handler of the loop."""
        context = {"message": f"protocol.{method}() failed", "exception": error, "protocol": self.protocol}
        asyncio.get_running_loop().call_exception_handler({**context, "transport": self})


class Endpoint(TransportBase, asyncio.DatagramTransport):
    """Sends and receives the datagrams of one local port."""

    def __init__(self, sockets: SocketTable, address: Address, remote: Address | None) -> None:
        self.socket = VirtualSocket(type=socket.SOCK_DGRAM).at(address, remote)
        super().__init__({"sockname": address, "peername": remote, "socket": self.socket})
        self.sockets, self.address, self.remote = sockets, address, remote

    def __repr__(self) -> str:
        return f"datagrams of port {self.address[1]}"

    def sendto(self, data: Any, addr: Any = None) -> None:
        """Send *data* to *addr*, or to the remote address of this endpoint."""
        data, target = _as_bytes(data), addr or self.remote
        if target is None:
            raise ValueError("sendto needs an address: this endpoint has no remote address")
        if self.remote is not None and tuple(target[:2]) != tuple(self.remote[:2]):
            raise ValueError(f"Invalid address: must be None or {self.remote}")
        if self.is_closing() or (not data and sys.version_info < (3, 13)):
            return
        if len(data) > MAX_DATAGRAM:
            self.protocol.error_received(OSError(errno.EMSGSIZE, "Message too long"))
        else:
            self.sockets.send(target, Datagram(data, target[1], self.address))

    def receive(self, source: ActorId, datagram: Datagram) -> None:
        """Hand *datagram* to the protocol. An endpoint with a remote address hears only that one."""
        if self.remote is None or (self.sockets.node_at(self.remote), self.remote[1]) == (source, datagram.source[1]):
            try:
                self.protocol.datagram_received(datagram.data, datagram.source)
            except Exception as error:
                self._report(error, "datagram_received")

    def is_closing(self) -> bool:
        """Check whether this endpoint was closed."""
        return self.sockets.endpoints.get(self.address[1]) is not self

    def close(self) -> None:
        """Stop receiving."""
        if not self.is_closing():
            del self.sockets.endpoints[self.address[1]]
            asyncio.get_running_loop().call_soon(self.protocol.connection_lost, None)

    abort = close


class StreamConnection(TransportBase, asyncio.Transport):
    """One side of a connection. `has_sent_end` and `has_got_end` say which directions are over."""

    is_paused = False
    is_http = False  # it carries requests, and was not upgraded to another protocol
    is_broken = False  # a reset has come after the end of the data; only a write can notice it
    server: StreamServer | None = None  # that has accepted it

    def __init__(self, sockets: SocketTable, peer: ActorId, number: int, is_client: bool, info: dict[str, Any]) -> None:
        self.socket = VirtualSocket().at(info["sockname"], info["peername"])
        super().__init__({**info, "socket": self.socket})
        self.socket.connection = self
        self.sockets, self.peer, self.number, self.is_client = sockets, peer, number, is_client
        self.established: Any = None  # a future, until there is an answer
        self.backlog: list[Segment] = []
        self.has_sent_end = self.has_got_end = self.was_closed = False

    def __repr__(self) -> str:
        return f"connection to {self.peer}"

    def begin(self, protocol: Any) -> None:
        """Hand the connection to *protocol*."""
        self.protocol, was_lost = protocol, self.was_closed
        protocol.connection_made(self)
        if was_lost:  # between the answer of the peer and this turn of the loop
            self.lose(ConnectionResetError(errno.ECONNRESET, f"the connection to {self.peer} was lost"))
        self._read_soon()

    # --- what the user's code calls -----------------------------------------------------------------------------------

    def write(self, data: Any) -> None:
        """Send *data*. What one step writes arrives together."""
        data = _as_bytes(data)
        if self.has_sent_end and not self.was_closed:
            raise RuntimeError("Cannot call write() after write_eof()")
        if not data or self.was_closed:
            return
        if self.is_broken:
            self.write_eof()
            self.lose(BrokenPipeError(errno.EPIPE, "Broken pipe"))
            return
        if len(data) > HIGH_WATER:
            self.sockets.node.gaps.add(FLOW_GAP)
        self._note_request(data)
        self.sockets.send_data(self, data)

    def writelines(self, list_of_data: Any) -> None:
        """Send each of *list_of_data*."""
        self.write(b"".join(list_of_data))

    def can_write_eof(self) -> bool:
        """Return True."""
        return True

    def write_eof(self) -> None:
        """Say that no more data follows. The peer may still send."""
        if not self.has_sent_end:
            self.has_sent_end = True
            self.sockets.send_segment(self, "end")

    def close(self) -> None:
        """End this side of the connection. Data that still arrives is answered with a reset."""
        if not self.was_closed:
            self.write_eof()
            self.lose(None)

    def abort(self) -> None:
        """End both directions."""
        if not self.was_closed:
            self.has_sent_end = True
            self.sockets.send_segment(self, "reset")
            self.lose(None)

    def is_closing(self) -> bool:
        """Check whether the connection was closed or lost."""
        return self.was_closed

    def is_reading(self) -> bool:
        """Check whether the protocol gets what arrives."""
        return not self.was_closed and not self.is_paused

    def pause_reading(self) -> None:
        """Keep what arrives in the backlog."""
        self.is_paused = True

    def resume_reading(self) -> None:
        """Let the protocol read again, beginning with the backlog."""
        if self.is_paused:
            self.is_paused = False
            self._read_soon()

    # --- what arrives -------------------------------------------------------------------------------------------------

    @property
    def can_read(self) -> bool:
        """Check whether a segment of the backlog can be read now."""
        return bool(self.backlog) and self.protocol is not None and self.is_reading()

    def receive(self, segment: Segment) -> None:
        """Put *segment* into the backlog, unless nobody will read it."""
        if self.established is not None:
            self._connect(segment.kind)
        elif self.was_closed:
            self._discard(segment)
        elif segment.kind == "data" and self.backlog:
            self.backlog[-1] = evolve(segment, data=self.backlog[-1].data + segment.data)
        else:
            self._note_request(segment.data)
            self.backlog.append(segment)

    def read(self) -> None:
        """Hand the first segment of the backlog to the protocol."""
        if not self.can_read:
            return
        segment = self.backlog.pop(0)
        try:
            if segment.kind == "data":
                self._feed(segment)
            elif segment.kind == "end":
                self.has_got_end = True
                if not self.protocol.eof_received():
                    self.close()
            else:
                self.fail(segment.kind)
        except Exception as error:
            self._report(error, "data_received" if segment.kind == "data" else "eof_received")
            if not self.was_closed:
                self.write_eof()
                self.lose(error)
        self.sockets.free_number(self)

    def _feed(self, segment: Segment) -> None:
        if not isinstance(self.protocol, asyncio.BufferedProtocol):
            self.protocol.data_received(segment.data)
            return
        with memoryview(self.protocol.get_buffer(-1)) as buffer:
            count = min(len(buffer), len(segment.data))
            buffer[:count] = segment.data[:count]
        if not count:
            raise RuntimeError("get_buffer() returned an empty buffer")
        if count < len(segment.data):
            self.backlog.insert(0, evolve(segment, data=segment.data[count:]))
            asyncio.get_running_loop().call_soon(self.read)
        self.protocol.buffer_updated(count)

    def _read_soon(self) -> None:
        if self.can_read:
            asyncio.get_running_loop().call_soon(self.read)

    def _note_request(self, data: bytes) -> None:
        if HTTP_REQUEST.match(data):
            self.is_http = b"\r\nupgrade:" not in data.partition(b"\r\n\r\n")[0].lower()

    def _connect(self, answer: str) -> None:
        """Handle the answer to `connect`. A reset belongs to an earlier connection with this number."""
        if answer == "accept":
            waiting, self.established = self.established, None
            if waiting.done():  # whoever wanted to connect has given up
                self.close()
            else:
                waiting.set_result(None)
        elif answer == "refuse":
            self.fail(answer)

    def _discard(self, segment: Segment) -> None:
        """Handle a segment for a side that was closed."""
        if segment.kind == "data":
            self.sockets.send_segment(self, "reset")
        else:
            if segment.kind == "refuse":
                self.sockets.retire(self)
            self.has_got_end = True
            self.sockets.free_number(self)

    def fail(self, reason: str) -> None:
        """Tell the user's code that the connection is no more: *reason* is `reset`, `refuse` or `lost`."""
        if reason == "reset" and self.has_got_end:
            self.is_broken = True
            return
        if reason == "reset":
            self.write_eof()  # so that the peer knows when the number is free
        if reason == "refuse" and self.established is None:
            self.sockets.retire(self)
        self.has_sent_end = self.has_got_end = True
        self.backlog.clear()
        waiting, self.established = self.established, None
        if waiting is not None and not waiting.done():
            waiting.set_exception(ConnectionRefusedError(errno.ECONNREFUSED, f"{self.peer} refused the connection"))
        if not self.was_closed:
            self.lose(ConnectionResetError(errno.ECONNRESET, f"the connection to {self.peer} was lost"))

    def lose(self, error: Exception | None) -> None:
        """Close this side, and tell its protocol after everything that is ready now."""
        self.was_closed = True
        if self.protocol is not None:
            asyncio.get_running_loop().call_soon(self.protocol.connection_lost, error)
            asyncio.get_running_loop().call_soon(self.set_protocol, None)  # its contents tell no states apart any more
        unread, self.backlog = self.backlog, []
        for segment in unread:
            self._discard(segment)
        self.sockets.free_number(self)
        if self.server is not None:
            self.server.wake()


class StreamServer(asyncio.AbstractServer):
    """Accepts connections to one port, once it serves."""

    def __init__(self, sockets: SocketTable, factory: Callable[[], Any] | None, address: Address) -> None:
        self.factory, self.address, self._sockets = factory, address, sockets
        self.socket = VirtualSocket().at(address, None)
        self.extra: dict[str, Any] = {}  # for `get_extra_info` of its connections
        self.accepted: list[StreamConnection] = []  # without a factory, they wait here for `sock_accept`
        self._is_started = False
        self._waiters: list[asyncio.Future[None]] = []

    def __repr__(self) -> str:
        return f"server on port {self.address[1]}"

    @property
    def sockets(self) -> tuple[VirtualSocket, ...]:
        """Return the listening socket, until the server is closed."""
        return () if self._is_closed() else (self.socket,)

    def get_loop(self) -> asyncio.AbstractEventLoop:
        """Return the loop of the node."""
        return asyncio.get_running_loop()

    def is_serving(self) -> bool:
        """Check whether new connections are accepted."""
        return self._is_started and not self._is_closed()

    def start(self) -> None:
        """Accept connections from now on."""
        self._is_started = True

    async def start_serving(self) -> None:
        """Accept connections from now on."""
        self.start()

    async def serve_forever(self) -> None:
        """Accept connections until this task is cancelled or the server is closed; then raise CancelledError."""
        if self._is_closed():
            raise RuntimeError(f"{self!r} is closed")
        self.start()
        try:
            await self.wait_until(self._is_closed)
        finally:
            self.close()
        raise asyncio.CancelledError

    def close(self) -> None:
        """Accept no more connections. Those that exist stay."""
        if not self._is_closed():
            del self._sockets.servers[self.address[1]]
            self.wake()

    def close_clients(self) -> None:
        """Close the connections that this server has accepted."""
        for connection in self._clients():
            connection.close()

    def abort_clients(self) -> None:
        """Reset the connections that this server has accepted."""
        for connection in self._clients():
            connection.abort()

    async def wait_closed(self) -> None:
        """Wait until the server is closed and, from Python 3.12 on, its connections are too."""
        await self.wait_until(self._has_ended if sys.version_info >= (3, 12) else self._is_closed)

    async def wait_until(self, condition: Callable[[], Any]) -> None:
        """Wait until *condition* holds. It is tested at each `wake`."""
        while not condition():
            self._waiters.append(asyncio.get_running_loop().create_future())
            await self._waiters[-1]

    def wake(self) -> None:
        """Let those who wait for this server look at it again."""
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            if not waiter.done():
                waiter.set_result(None)

    def _is_closed(self) -> bool:
        return self._sockets.servers.get(self.address[1]) is not self

    def _has_ended(self) -> bool:
        return self._is_closed() and not self._clients()

    def _clients(self) -> list[StreamConnection]:
        return [one for one in self._sockets.connections.values() if one.server is self and not one.was_closed]
