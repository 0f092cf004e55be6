"""The methods of an event loop that open connections, servers and endpoints, on the network of the search."""

from __future__ import annotations

import asyncio
import errno
import socket
from functools import partial
from typing import Any, Final

from checker.errors import UsageError
from checker.model.caveats import Remedy, untried
from checker.objects.runtimes.aio.transports import Endpoint, StreamConnection, StreamServer
from checker.objects.runtimes.aio.turns import is_awaited_by_service, pause
from checker.objects.world.network.raw_sockets import VirtualSocket
from checker.objects.world.network.sockets import Sockets

TLS_GAP: Final = untried(
    "connections with TLS carried plain data: no handshake and no certificate was checked", Remedy.OWN_TEST
)


class LoopNetwork:
    """A base class of `VirtualLoop`. The arguments are those of asyncio; the ones that tune a socket have no effect."""

    sockets: Sockets

    async def create_datagram_endpoint(
        self, protocol_factory: Any, local_addr: Any = None, remote_addr: Any = None, *, sock: Any = None, **named: Any
    ) -> Any:
        """Open a datagram endpoint."""
        if sock is not None:
            local_addr, remote_addr = _virtual(sock).local, sock.remote
        if named.get("reuse_port"):
            self.sockets.may_share_ports = True
        endpoint = Endpoint(self.sockets, protocol_factory(), local_addr, remote_addr)
        if sock is not None:
            sock.endpoint = endpoint
        opened = endpoint, endpoint.protocol
        endpoint.protocol.connection_made(endpoint)
        await pause()
        return opened

    async def create_server(
        self, protocol_factory: Any, host: Any = None, port: Any = None, **named: Any
    ) -> StreamServer:
        """Listen for connections."""
        sock = named.get("sock")
        if named.get("reuse_port"):
            self.sockets.may_share_ports = True
        if sock is None:
            reuses_address = named.get("reuse_address") is not False or bool(named.get("reuse_port"))
            self.sockets.note_bind(int(port or 0), reuses_address=reuses_address)
        server = self._new_server(protocol_factory, sock, (host, port))
        server.extra = self._tls_info(named.get("ssl"))
        if named.get("start_serving", True):
            server.start()
        server.take_over(sock)
        await pause()
        return server

    async def create_unix_server(self, protocol_factory: Any, path: Any = None, **_named: Any) -> StreamServer:
        """Return a server that stays idle, since `create_unix_connection` is refused."""
        return await self.create_server(protocol_factory, sock=VirtualSocket(socket.AF_UNIX).at(path, None))

    def _new_server(self, factory: Any, sock: Any, address: Any = None) -> StreamServer:
        if sock is not None and _virtual(sock).is_unix:
            return StreamServer(self.sockets.for_unix_listener(sock.local), factory, "", 0)
        return StreamServer(self.sockets, factory, *(address if sock is None else sock.getsockname()[:2]))

    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **named: Any) -> Any:
        """Connect to a node. Raise ConnectionRefusedError if it does not listen on *port*."""
        sock, local = named.get("sock"), named.get("local_addr") or ("", 0)
        if local[1] in self.sockets.servers:
            raise OSError(errno.EADDRINUSE, f"cannot bind on address {local}: address already in use")
        connection = await self._connect(host, port, local[1]) if sock is None else _connection_of(sock)
        connection._extra.update(self._tls_info(named.get("ssl")))
        protocol = protocol_factory()
        connection.begin(protocol)
        if sock is not None:
            await pause()
        return connection, protocol

    async def connect_accepted_socket(self, protocol_factory: Any, sock: Any, **named: Any) -> Any:
        """Hand a socket from `sock_accept` to a protocol."""
        return await self.create_connection(protocol_factory, sock=sock, **named)

    async def start_tls(self, transport: Any, protocol: Any, sslcontext: Any, **_named: Any) -> Any:
        """Return *transport*, whose data stays plain."""
        transport._extra.update(self._tls_info(sslcontext))
        transport.set_protocol(protocol)
        await pause()
        return transport

    async def getaddrinfo(self, host: Any, port: Any, *, type: int = 0, **_named: Any) -> Any:
        """Return *host* as it is: nodes have names, and no other addresses."""
        if is_awaited_by_service():
            await asyncio.to_thread(look_up_name)
        name = host.decode() if isinstance(host, bytes) else host or "0.0.0.0"
        protocol = socket.IPPROTO_UDP if type == socket.SOCK_DGRAM else socket.IPPROTO_TCP
        return [(socket.AF_INET, socket.SocketKind(type or socket.SOCK_STREAM), protocol, "", (name, int(port or 0)))]

    async def getnameinfo(self, sockaddr: Any, _flags: int = 0) -> tuple[str, str]:
        """Return host and port as texts."""
        if is_awaited_by_service():
            await asyncio.to_thread(look_up_name)
        return str(sockaddr[0]), str(sockaddr[1])

    async def sock_connect(self, sock: Any, address: Any) -> None:
        """Connect *sock* to a node. Raise ConnectionRefusedError if it does not listen there."""
        if _virtual(sock).type == socket.SOCK_DGRAM:
            sock.remote = address
            return
        sock.connection = await self._connect(address[0], address[1], sock.chosen_port)
        sock.connection.socket.add_options(sock.options)
        sock.at(sock.connection.socket.local, sock.connection.socket.remote)

    async def sock_accept(self, sock: Any) -> tuple[VirtualSocket, Any]:
        """Return the socket and the address of the next client."""
        if _virtual(sock).server is None:
            sock.server = self._new_server(None, sock)
            sock.server.start()
            sock.server.take_over(sock)
        await sock.server.wait_until(sock.server.accepted.__len__)
        accepted: VirtualSocket = sock.server.accepted.pop(0).socket
        return accepted, accepted.remote

    async def sock_sendall(self, sock: Any, data: Any) -> None:
        """Return when the kernel has got all of *data*. Raise OSError if the connection is no more."""
        reader = _reader_of(sock)
        sock.connection.write(data)
        if sock.connection.get_write_buffer_size():
            sock.connection.set_write_buffer_limits(0)
            try:
                await sock.connection.protocol._drain_helper()
            finally:
                sock.connection.drop_unsent()
        if sock.connection.was_closed:
            raise _take_error(reader) or BrokenPipeError(errno.EPIPE, f"the {sock.connection!r} is closed")

    async def sock_recv(self, sock: Any, nbytes: int) -> bytes:
        """Return up to *nbytes* bytes, or none at the end of the data."""
        reader: Any = _reader_of(sock)
        if reader._waiter is not None:  # a call that was cancelled leaves the reader in the next turn
            await asyncio.sleep(0)
        try:
            return bytes(await reader.read(nbytes))
        except OSError:
            _take_error(reader)
            raise

    async def sock_recv_into(self, sock: Any, buf: Any) -> int:
        """Read into *buf*, and return the number of bytes."""
        data = await self.sock_recv(sock, len(buf))
        buf[: len(data)] = data
        return len(data)

    async def _connect(self, host: Any, port: Any, own_port: int) -> StreamConnection:
        connection = self.sockets.connect(partial(StreamConnection, self.sockets), host, port, own_port)
        if self.sockets.is_unreachable(connection.peer):
            asyncio.get_running_loop().call_soon(connection.fail, "refuse")
        try:
            await connection.established
        except asyncio.CancelledError:
            if connection.established is None:  # it was accepted in the turn in which the task was cancelled
                connection.close()
            raise
        return connection

    def _tls_info(self, context: Any) -> dict[str, Any]:
        if not context:
            return {}
        self.sockets.node._note_run_gap(TLS_GAP)
        return {"sslcontext": context}


def look_up_name() -> None:
    """Stand for the call that a real loop gives to a thread. Traces show this name."""


def _virtual(sock: Any) -> VirtualSocket:
    if not isinstance(sock, VirtualSocket):
        raise UsageError("the event loop got a real socket, which was opened before the search: open it in make=")
    sock.hand_over()
    return sock


def _connection_of(sock: Any) -> StreamConnection:
    connection: StreamConnection | None = _virtual(sock).connection
    if connection is None:
        raise OSError("the socket is not connected")
    return connection


def _take_error(reader: Any) -> OSError | None:
    """Return the error of a connection. A socket reports it once, and is at the end of its data afterwards."""
    error: OSError | None = reader._exception
    if error is not None:
        reader._exception = None
        reader.feed_eof()
    return error


def _reader_of(sock: Any) -> asyncio.StreamReader:
    """Return the reader that collects the data of a socket without a protocol."""
    connection = _connection_of(sock)
    if sock.reader is None:
        sock.reader = asyncio.StreamReader()
        connection.begin(asyncio.StreamReaderProtocol(sock.reader))
    reader: asyncio.StreamReader = sock.reader
    return reader
