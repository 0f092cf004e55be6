"""Connects servers by UDP.

`UDPComms` owns one socket and one thread. The thread receives datagrams, decodes them with `peers` and passes the
messages to the server. `send` writes to the socket on the caller's thread and never waits. If the operating system has
no room for a datagram, the datagram is lost, as on any network, and counted. This module handles the sockets; `frames`
and `peers` handle bytes, keys and replays, and `address_book` handles host names.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import os
import random
import selectors
import socket
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack
from functools import cache
from itertools import islice
from typing import Final

from attrs import frozen

from raftframe.api.comms import CommsError
from raftframe.comms.address_book import PeerAddresses
from raftframe.comms.frames import LARGEST_DATAGRAM_BYTES, DropReason, FrameFormat
from raftframe.comms.keys import ClusterKey
from raftframe.comms.peers import AuthenticatedPeers
from raftframe.comms.refusals import EXPLANATIONS, RefusalLog
from raftframe.comms.wire import Codec
from raftframe.configuration import Address as Address
from raftframe.configuration import Configuration
from raftframe.events import LeaveJoint, Reconfigure
from raftframe.ids import ServerId
from raftframe.messages import Message

DATAGRAM_BYTES: Final = 1_400  # passes through almost any network in one piece
LOOPBACK_DATAGRAM_BYTES: Final = 60_000
MIN_DATAGRAM_BYTES: Final = 512
MESSAGE_BYTES: Final = 16 << 20
SOCKET_BUFFER_BYTES: Final = 4 << 20  # requested; the operating system may grant less
RECEIVE_BATCH: Final = 64  # datagrams to read between two checks for `stop`

_log = logging.getLogger(__name__)
_PORTS: Final = range(10_000, 32_000)  # below the ephemeral ports, which any outgoing connection may take
_BLOCK_PORTS: Final = 20
_MOST_BLOCKS: Final = 16  # of one process, so that it uses up neither its file descriptors nor the machine's ports
_RESERVING: Final = threading.Lock()
_NO_ROOM = {errno.EAGAIN, errno.EWOULDBLOCK, errno.ENOBUFS}


@frozen
class CommsStats:
    """Counts since the start. Both mappings have every `DropReason` as a key.

    sent, received: whole messages.
    sent_datagrams, received_datagrams: datagrams of any kind.
    unsent: messages that were not sent, by reason.
    dropped: datagrams that were not accepted, by reason; INCOMPLETE counts messages.
    """

    sent: int
    received: int
    sent_datagrams: int
    received_datagrams: int
    unsent: Mapping[DropReason, int]
    dropped: Mapping[DropReason, int]


class UDPComms:
    """Sends and receives the messages of the server *identity*. Implements `raftframe.api.CommsAPI`.

    addresses: host and port of this server and of its peers. Members that are added later bring their addresses.
    cluster: the name of the cluster. Datagrams of other clusters are dropped.
    key: the secret of the cluster. It encrypts all datagrams, and those that were made without it are dropped.
    codec: knows the application's classes.
    datagram_bytes: the largest datagram to send, 512 to 65507. By default it fits into the packets of almost any
    network, or is much larger if all servers are on this machine.
    message_bytes: the largest message, sent or received.
    listening: a bound UDP socket to use instead of a new one. `stop` closes it.

    Raise ValueError for invalid arguments, and CommsError if the server's own address cannot be found or bound.
    """

    def __init__(
        self,
        identity: ServerId,
        addresses: Mapping[ServerId, Address],
        *,
        cluster: str,
        key: ClusterKey,
        codec: Codec | None = None,
        datagram_bytes: int | None = None,
        message_bytes: int = MESSAGE_BYTES,
        listening: socket.socket | None = None,
    ) -> None:
        self._identity, self._addresses = identity, dict(addresses)  # first, because `repr` needs them in a traceback
        self._book = PeerAddresses(identity, addresses)
        if datagram_bytes is None:  # no network splits the datagrams of one machine
            datagram_bytes = LOOPBACK_DATAGRAM_BYTES if self._book.is_local else DATAGRAM_BYTES
        _check_limits(datagram_bytes, message_bytes)
        self.codec, self.message_bytes = codec or Codec(), message_bytes
        self._members: Configuration | None = None
        self._refusals = RefusalLog(_log, identity)
        self._peers = AuthenticatedPeers(
            identity,
            addresses,
            FrameFormat(cluster, key),
            self.codec,
            datagram_bytes=datagram_bytes,
            message_bytes=message_bytes,
        )
        self._socket = _bound(identity, self._book.family, self._book.own) if listening is None else listening
        self._socket.setblocking(False)
        self._waker, self._woken = socket.socketpair()
        self._thread: threading.Thread | None = None
        self._running = False
        self._stopping = threading.Lock()
        self._sending = threading.Lock()  # datagrams leave in the order in which `peers` releases them
        self._sent = self._received = self._sent_datagrams = self._received_datagrams = 0
        self._unsent, self._dropped = dict.fromkeys(DropReason, 0), dict.fromkeys(DropReason, 0)

    def __repr__(self) -> str:
        host, port = self._addresses.get(self._identity, ("nowhere", 0))
        return f"UDPComms({self._identity} at {host}:{port})"

    def start(self, receive: Callable[[Message], None]) -> None:
        """Start to receive, and send a handshake to each peer.

        Raise RuntimeError if this object was started or stopped before: a new incarnation needs a new object.
        """
        if self._thread is not None or self._socket.fileno() < 0:
            raise RuntimeError(f"{self!r} was started or stopped before: make a new UDPComms")
        self._running = True
        self._thread = threading.Thread(
            target=self._receive_all, args=(receive,), name=f"{self._identity} comms", daemon=True
        )
        self._thread.start()
        self._book.start()
        for name, handshake in self._peers.handshakes().items():
            self._transmit(name, handshake)

    def send(self, message: Message) -> None:
        """Write *message* to the socket. If it cannot be sent, it is lost and counted in `stats().unsent`."""
        if not self._running:
            self._unsent[DropReason.STOPPED] += 1
            return
        with self._sending:
            sending = self._peers.outgoing(message)
            drop = sending.drop
            for datagram in sending.datagrams:
                failed = self._transmit(message.target, datagram)
                drop = drop or failed
                if failed:
                    break  # the message is lost with its first lost fragment
        if drop is None:
            self._sent += 1
        else:
            self._unsent[drop] += 1
            if drop in (DropReason.MALFORMED, DropReason.TOO_LARGE):
                what = f"{type(message).__name__} to {message.target}"
                self._refusals.note(f"send {drop}", f"cannot send {what}: {EXPLANATIONS[drop]}")

    def use_members(self, configuration: Configuration) -> None:
        """Reach the members whose addresses *configuration* has, and accept every other holder of the cluster's key.

        Such a stranger may be a leader that was added while this server was down. The addresses that this object was
        given take precedence over those in the log at the start, and until the server is a member. So an operator can
        correct the log.
        """
        before, self._members = self._members, configuration
        if configuration is before:
            return
        self._peers.accepts_strangers = True
        for server, address in configuration.addresses:
            is_news = before is not None and self._identity in before and (server, address) not in before.addresses
            if server != self._identity and (is_news or server not in self._book):
                self._book.set(server, address)
                with self._sending:
                    self._peers.add_peer(server)

    def problem_with_change(self, request: Reconfigure | LeaveJoint, configuration: Configuration) -> str | None:
        """Return why *request* would leave a member unreachable, or None."""
        if isinstance(request, LeaveJoint):
            return None
        change, addresses = request.change, dict(request.change.addresses)
        for server in (*change.voters, *change.learners):
            if server in addresses:
                problem = self._book.problem_with(server, addresses[server], configuration.members)
            else:
                problem = None if server in self._book else f"{server} has no address: give it in Change(addresses=...)"
            if problem is not None:
                return problem
        return None

    def stop(self) -> None:
        """Stop and close the socket. A call from within *receive* returns before the receiving thread has ended."""
        with self._stopping:
            self._running = False
            self._book.stop()
            with contextlib.suppress(OSError):  # an earlier stop has closed it
                self._waker.send(b"x")
            if self._thread is not None and self._thread is not threading.current_thread():
                self._thread.join()
            if self._thread is None or not self._thread.is_alive():
                self._close()

    def stats(self) -> CommsStats:
        """Return the counts so far."""
        dropped = {**self._dropped, DropReason.INCOMPLETE: self._peers.expired_messages}
        return CommsStats(
            self._sent,
            self._received,
            self._sent_datagrams,
            self._received_datagrams,
            dict(self._unsent),
            dropped,
        )

    @property
    def incarnation(self) -> int:
        """Return the incarnation number of this server. See `peers`."""
        return self._peers.incarnation

    def incarnation_of(self, peer: ServerId) -> int:
        """Return the known incarnation of *peer*; 0 before the handshake, while nothing can be sent there."""
        return self._peers.incarnation_of(peer)

    @property
    def buffered_bytes(self) -> int:
        """Return the size of all fragments that wait for the rest of their messages. Other servers cannot use more
        memory here.
        """
        return self._peers.buffered_bytes

    def _transmit(self, target: ServerId, datagram: bytes) -> DropReason | None:
        address = self._book.of(target)
        if address is None:
            return DropReason.UNREACHABLE
        try:
            self._socket.sendto(datagram, address)
        except OSError as error:
            if not self._running:
                return DropReason.STOPPED
            return DropReason.CONGESTED if error.errno in _NO_ROOM else DropReason.UNREACHABLE
        self._sent_datagrams += 1
        return None

    def _receive_all(self, receive: Callable[[Message], None]) -> None:
        """Pass every message to *receive* until `stop`. This is the main function of the receiving thread."""
        with selectors.DefaultSelector() as selector:
            selector.register(self._socket, selectors.EVENT_READ)
            selector.register(self._woken, selectors.EVENT_READ)
            while self._running:
                selector.select()
                for _ in range(RECEIVE_BATCH):
                    arrived = self._next_datagram()
                    if arrived is None or not self._running:
                        break
                    self._take(*arrived, receive)
        if not self._stopping.locked():  # `stop` was called within *receive*, so it could not close the socket
            self._close()

    def _next_datagram(self) -> tuple[bytes, Address] | None:
        try:
            datagram, source = self._socket.recvfrom(LARGEST_DATAGRAM_BYTES + 1)
        except OSError:  # no datagram, or the delayed error of a datagram that was sent before
            return None
        return datagram, source[:2]

    def _take(self, datagram: bytes, source: Address, receive: Callable[[Message], None]) -> None:
        self._received_datagrams += 1
        with self._sending:
            arrival = self._peers.incoming(datagram)
            if arrival.locates is not None:
                self._book.suggest(arrival.locates, source)
            if arrival.reply_to is not None and arrival.reply is not None:
                self._transmit(arrival.reply_to, arrival.reply)
            for fragment in arrival.fragments:
                if arrival.reply_to is None or self._transmit(arrival.reply_to, fragment):
                    break
        if arrival.drop is not None:
            self._dropped[arrival.drop] += 1
            if arrival.drop in EXPLANATIONS and arrival.reply_to is None:
                where = f"{source[0]}:{source[1]}"
                self._refusals.note(arrival.drop, f"refuses a datagram from {where}: {EXPLANATIONS[arrival.drop]}")
        if arrival.message is not None:
            self._received += 1
            try:
                receive(arrival.message)
            except Exception:
                _log.exception("%s: the receiver of a message raised an error, and the message is lost", self._identity)

    def _close(self) -> None:
        for each in (self._socket, self._waker, self._woken):
            each.close()


def loopback_addresses(servers: Iterable[ServerId]) -> dict[ServerId, Address]:
    """Return an address of this machine for each of *servers*. Its port is free for both UDP and TCP.

    The port stays reserved, also while its server is down: this function returns it to no other caller on the machine,
    and the system assigns it to no outgoing connection. The reservation ends with this process, or after it has asked
    for some 300 more addresses. Raise OSError if no port is free.
    """
    with _RESERVING, ExitStack() as taken:  # keeps the ports bound, so that no two servers get the same one
        return {server: ("127.0.0.1", _take_free_port(taken)) for server in servers}


def _take_free_port(taken: ExitStack) -> int:
    """Bind a port for UDP and TCP until *taken* is closed. Raise OSError if none is free."""
    for port in filter(None, islice(_reserved_ports(os.getpid()), len(_PORTS))):
        with ExitStack() as sockets, contextlib.suppress(OSError):
            for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
                sockets.enter_context(socket.socket(socket.AF_INET, kind)).bind(("127.0.0.1", port))
            taken.enter_context(sockets.pop_all())
            return port
    raise OSError(f"no port from {_PORTS.start} to {_PORTS.stop - 1} is free")


@cache
def _reserved_ports(_process: int) -> Iterator[int | None]:
    """Yield ports that only this process hands out, and None for each failed attempt. A fork gets its own ports.

    A server's own port cannot stay bound, because the server must bind it. So a process owns a block of ports while it
    keeps the first of them bound. The system releases that port even if the process is killed.
    """
    guards: deque[int] = deque()
    while True:
        first = random.SystemRandom().choice(_PORTS[::_BLOCK_PORTS])
        try:
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as guard:
                guard.bind(("127.0.0.1", first))
                guards.append(guard.detach())
        except OSError:
            yield None
            continue
        if len(guards) > _MOST_BLOCKS:
            socket.close(guards.popleft())
        yield from range(first + 1, first + _BLOCK_PORTS)


def _bound(identity: ServerId, family: socket.AddressFamily, address: Address) -> socket.socket:
    """Return a socket that is bound to *address*. Raise CommsError."""
    bound = socket.socket(family, socket.SOCK_DGRAM)
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        bound.setsockopt(socket.SOL_SOCKET, option, SOCKET_BUFFER_BYTES)
    try:
        bound.bind(address)
    except OSError as error:
        bound.close()
        raise CommsError(f"{identity} cannot listen at {address[0]}:{address[1]}: {error.strerror}") from error
    return bound


def _check_limits(datagram_bytes: int, message_bytes: int) -> None:
    if not MIN_DATAGRAM_BYTES <= datagram_bytes <= LARGEST_DATAGRAM_BYTES:
        raise ValueError(
            f"datagram_bytes is from {MIN_DATAGRAM_BYTES} to {LARGEST_DATAGRAM_BYTES}, not {datagram_bytes}"
        )
    if message_bytes < datagram_bytes:
        raise ValueError(f"message_bytes is {datagram_bytes}, the size of a datagram, or more, not {message_bytes}")
