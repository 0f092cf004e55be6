"""Datagrams and streams between nodes, for their event loops: what the operating system does in a real process.

All connections of two nodes share the channel between them. So the network of the search must keep the order of
messages (`fifo` or `tcp`), and each segment names its connection. A real network has less order than this channel. The
receiver makes up for that: in one outcome of a delivery, it *delays* the datagram or segment until a later step.

A delay multiplies states, so a segment is only delayed where that is known to matter: see `Sockets._may_delay`.
"""

from __future__ import annotations

import asyncio
import errno
import itertools
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from attrs import evolve

from checker.model.system import ActorId, Send
from checker.objects.ground.libraries import is_service_module
from checker.objects.runtimes.aio.transports import Endpoint, StreamConnection, StreamServer
from checker.objects.runtimes.aio.turns import STEP, Unfinished, waits_for_any_bytes
from checker.objects.world.network.addresses import Address, AddressBook
from checker.objects.world.network.packets import Datagram, Segment
from checker.objects.world.node import Node

FIRST_OWN_PORT: Final = 49152  # for endpoints that ask for none
DELAYED: Final = "not read yet"
SPLIT_GAP: Final = (
    "the code reads whatever bytes a stream has; several writes arrived together, but none arrived in pieces"
)
OVERTAKING_GAP: Final = (
    "a node opened a second connection to a peer, which overtook the end of the first one but not its data: "
    'ObjectSystem(..., interleave="all") tries that'
)
DUPLICATE_GAP: Final = "datagrams beside streams were reordered and delayed without end, but never duplicated"


class Sockets:
    """All endpoints, servers and connections of one node, by port or number."""

    def __init__(self, node: Node, addresses: AddressBook, first_number: int = 0) -> None:
        self.node, self._addresses, self._first_number = node, addresses, first_number
        self.endpoints: dict[int, Endpoint] = {}
        self.servers: dict[int, StreamServer] = {}
        # The key has the peer, whether this side is the client, and the number.
        self.connections: dict[tuple[ActorId, bool, int], StreamConnection] = {}
        self._delayed: list[tuple[ActorId, Datagram]] = []

    def after_crash(self) -> Sockets:
        """Return the sockets of the next process. It uses no number for which old segments may be under way."""
        numbers = [number for _, is_client, number in self.connections if is_client]
        sockets = Sockets(self.node, self._addresses, max([self._first_number - 1, *numbers]) + 1)
        sockets._delayed = self._delayed[:]  # they are still in the network
        return sockets

    def for_inner_loop(self) -> Sockets:
        """Return sockets that can send, but to which nothing is delivered."""
        return Sockets(self.node, self._addresses)

    def forget(self) -> None:
        """Close everything without a word, so that the garbage collector finds nothing to close."""
        for connection in self.connections.values():
            connection.was_closed = True
        self.endpoints.clear()

    def node_at(self, address: Any) -> ActorId | None:
        """Return the node that has *address*, or None if it may still start."""
        return self._addresses.find(self.node.name, address[0], address[1])

    def receive(self, source: ActorId, message: Datagram | Segment) -> None:
        """Handle what arrives from the node *source*."""
        STEP.has_run_service = False
        if isinstance(message, Datagram):
            self._receive_datagram(source, message)
            return
        connection = self.connections.get((source, not message.to_server, message.number))
        if connection is not None and message.kind != "connect":
            connection.receive(message)
            if connection.can_read and len(connection.backlog) == 1:  # else it waits behind what was delayed
                self._read_or_delay(connection)
        elif message.kind == "connect" and message.port in self.servers and self.servers[message.port].is_serving():
            self._accept(source, message)
        elif message.kind not in ("refuse", "reset"):
            self.node.sends.append(Send(source, Segment("refuse", message.number, not message.to_server)))

    def unfinished(self) -> Iterator[Unfinished]:
        """Yield the reading of each datagram and segment that was delayed."""
        for source, datagram in dict.fromkeys(self._delayed):
            yield Unfinished(f"read a datagram from {source}", partial(self._read_delayed, source, datagram))
        for connection in self.connections.values():
            if connection.can_read:
                yield Unfinished(f"read from {connection.peer}", partial(self._read, connection))

    # --- datagrams ----------------------------------------------------------------------------------------------------

    def open_endpoint(self, protocol: Any, local: Any, remote: Any) -> tuple[Endpoint, Any]:
        """Return a new endpoint with its protocol."""
        address = self._bind(self.endpoints, *(local or (None, 0))[:2])
        endpoint = self.endpoints[address[1]] = Endpoint(self, address, remote)
        endpoint.protocol = protocol
        protocol.connection_made(endpoint)
        return endpoint, protocol

    def send(self, target: Any, message: Datagram | Segment) -> None:
        """Send *message* to the node that has the address *target*."""
        actor = self.node_at(target)
        if actor is not None:
            self.node.sends.append(Send(actor, message))

    def _receive_datagram(self, source: ActorId, datagram: Datagram) -> None:
        """Read or delay a datagram. Without streams, the network of the search decides about the order alone."""
        if self._addresses.has_streams:
            self.node.gaps.add(DUPLICATE_GAP)
            if self.node.choices.decide(DELAYED):
                self._delayed.append((source, datagram))
                self._delayed.sort(key=lambda pair: (repr(pair[0]), pair[1].port, pair[1].source, pair[1].data))
                return
        self._read_datagram(source, datagram)

    def _read_delayed(self, source: ActorId, datagram: Datagram) -> None:
        self._delayed.remove((source, datagram))
        self._read_datagram(source, datagram)

    def _read_datagram(self, source: ActorId, datagram: Datagram) -> None:
        endpoint = self.endpoints.get(datagram.port)
        if endpoint is not None:
            STEP.has_run_service = is_service_module(type(endpoint.protocol).__module__)
            endpoint.receive(source, datagram)

    # --- streams ------------------------------------------------------------------------------------------------------

    def listen(self, factory: Callable[[], Any] | None, host: Any, port: Any) -> StreamServer:
        """Return a server, which accepts connections once it is started."""
        hosts = list(host) if isinstance(host, list | tuple) else [host]
        address = self._bind(self.servers, hosts[0], port)
        for other in hosts[1:]:
            self._addresses.bind(self.node.name, other, address[1])
        self._addresses.has_streams |= not self._addresses.is_complete
        server = self.servers[address[1]] = StreamServer(self, factory, address)
        return server

    def connect(self, host: Any, port: Any) -> StreamConnection:
        """Ask a node for a connection. `established` of the result is done when there is an answer."""
        port = int(port)
        peer = self.node_at((host, port))
        others = [one for one in self.connections.values() if one.is_client and one.peer == peer]
        if self.node.interleave != "all" and any(not one.is_http and one.established is None for one in others):
            self.node.gaps.add(OVERTAKING_GAP)
        taken = {one.number for one in others}
        number = next(number for number in itertools.count(self._first_number) if number not in taken)
        own = self._addresses.of(self.node.name, FIRST_OWN_PORT + number)
        connection = StreamConnection(self, peer, number, True, {"peername": (str(host), port), "sockname": own})
        connection.established = asyncio.get_running_loop().create_future()
        if peer is not None:
            self._add(connection)
            self.node.sends.append(Send(peer, Segment("connect", number, True, port=port, source=own)))
        return connection

    def lose_peer(self, peer: ActorId) -> bool:
        """Tell the connections with *peer* that the network has lost them. Return False if there are none."""
        lost = [key for key in self.connections if key[0] == peer]
        for key in lost:
            self.connections[key].fail("lost")
            self.connections.pop(key, None)
        return bool(lost)

    def send_segment(self, connection: StreamConnection, kind: str, data: bytes = b"") -> None:
        """Send a segment on *connection*."""
        segment = Segment(kind, connection.number, connection.is_client, data)
        self.node.sends.append(Send(connection.peer, segment))

    def send_data(self, connection: StreamConnection, data: bytes) -> None:
        """Send *data*, together with what the same step has written before."""
        sends = self.node.sends
        for place in reversed(range(len(sends))):
            last = sends[place].message
            if sends[place].target == connection.peer and isinstance(last, Segment):
                if (last.kind, last.number, last.to_server) == ("data", connection.number, connection.is_client):
                    sends[place] = evolve(sends[place], message=evolve(last, data=last.data + data))
                    return
                break
        self.send_segment(connection, "data", data)

    def free_number(self, connection: StreamConnection) -> None:
        """Forget *connection* if it is over on both sides."""
        key = connection.peer, connection.is_client, connection.number
        is_over = connection.was_closed and connection.has_sent_end and connection.has_got_end
        if is_over and self.connections.get(key) is connection:
            del self.connections[key]

    def retire(self, connection: StreamConnection) -> None:
        """Never use the number of *connection* again: the peer has restarted, and may refuse it once more."""
        if connection.is_client:
            self._first_number = max(self._first_number, connection.number + 1)

    def _read_or_delay(self, connection: StreamConnection) -> None:
        """Let the search decide whether the protocol reads its backlog in this step."""
        choices, is_data = self.node.choices, connection.backlog[-1].kind == "data"
        place, may_delay, is_sure = len(choices.taken), self._may_delay(connection), None
        # Whether the reader of a stream takes whatever has arrived shows only when the step has run.
        if not may_delay and is_data and isinstance(connection.protocol, asyncio.StreamReaderProtocol):
            may_delay, STEP.delay_place = True, place
            is_sure = partial(waits_for_any_bytes, connection.protocol)
        elif is_data and is_service_module(type(connection.protocol).__module__):
            may_delay = True
            self.node.gaps.add(SPLIT_GAP)
        if may_delay and choices.decide(DELAYED, is_sure):
            STEP.delay_place = None
        else:
            self._read(connection)

    def _may_delay(self, connection: StreamConnection) -> bool:
        """Check whether something that the peer sends later could overtake the last segment of *connection*.

        A client of HTTP repeats a request on a new connection, and other clients reconnect when they have closed one.
        """
        if self.node.interleave == "all" or self.endpoints:
            return True
        if not connection.is_client and connection.is_http == (connection.backlog[-1].kind == "data"):
            return True
        side = connection.peer, connection.is_client
        others = [one for key, one in self.connections.items() if key[:2] == side and one is not connection]
        return any(not one.was_closed and all(part.kind == "data" for part in one.backlog) for one in others)

    def _read(self, connection: StreamConnection) -> None:
        STEP.has_run_service = is_service_module(type(connection.protocol).__module__)
        connection.read()

    def _accept(self, source: ActorId, segment: Segment) -> None:
        server = self.servers[segment.port]
        names = {**server.extra, "peername": segment.source, "sockname": server.address}
        self._renumber(source, segment.number)
        connection = StreamConnection(self, source, segment.number, False, names)
        connection.server = server
        self._add(connection)
        self.send_segment(connection, "accept")
        if server.factory is None:
            server.accepted.append(connection)
            server.wake()
        else:
            connection.begin(server.factory())

    def _renumber(self, peer: ActorId, number: int) -> None:
        """Make room for a new connection. The client has ended the old one, whose backlog may still be unread."""
        old = self.connections.pop((peer, False, number), None)
        if old is not None:
            old.number = next(free for free in itertools.count(-1, -1) if (peer, False, free) not in self.connections)
            self._add(old)

    def _add(self, connection: StreamConnection) -> None:
        """Add *connection*. The order must not depend on which one was there first."""
        self.connections[connection.peer, connection.is_client, connection.number] = connection
        self.connections = dict(sorted(self.connections.items(), key=lambda item: repr(item[0])))

    def _bind(self, used: dict[int, Any], host: Any, port: Any) -> Address:
        """Return the address of a new socket. Raise OSError if the port is taken."""
        number = int(port or next(free for free in itertools.count(FIRST_OWN_PORT) if free not in used))
        if number in used:
            raise OSError(errno.EADDRINUSE, f"port {number} of {self.node.name} is in use already")
        return self._addresses.bind(self.node.name, host, number)


__all__ = ["Datagram", "Segment", "Sockets", "StreamServer"]
