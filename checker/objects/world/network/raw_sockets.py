"""The `socket.socket` of a node with an event loop. It has addresses and options, and the loop moves its data."""

from __future__ import annotations

import errno
import socket
import struct
import sys
from collections.abc import Mapping
from typing import Any, Final, NoReturn

from checker.objects.ground.redirects import RUNNING
from checker.objects.world.disk import fail
from checker.objects.world.network.addresses import OWN_PORTS
from checker.objects.world.network.options import (
    LINGER,
    REUSE_ADDRESS,
    REUSE_PORT,
    Option,
    as_number,
    checked_value,
    known_name,
    packed,
    refuse_option,
    require_exact,
    value_of,
)

FILE_NUMBER: Final = 1_000_000  # no real file has it
_RESETS: Final = struct.pack("ii", 1, 0)  # as SO_LINGER
_BLOCKING: Final = frozenset(
    {"accept", "connect_ex", "makefile", "recv", "recv_into", "recvfrom", "send", "sendall", "sendmsg", "sendto"}
)


class VirtualSocket:
    """A socket without a file. `connection` is its transport if it is connected, and `server` if it listens."""

    LATER_FIELDS = "is_listening most_waiting"
    most_waiting = 128  # the argument of `listen`
    connection: Any = None
    server: Any = None
    endpoint: Any = None  # the transport of its datagrams
    reader: Any = None  # for `sock_recv`
    queued: Any = ()  # the connections that had arrived when an event loop got this socket
    timeout: float | None = None
    is_closed = is_listening = False

    def __init__(self, family: int = -1, type: int = -1, proto: int = -1) -> None:
        self.family = socket.AF_INET if family == -1 else socket.AddressFamily(family)
        self.type = socket.SOCK_STREAM if type == -1 else socket.SocketKind(type & 0xF)  # without flags
        self.proto = max(proto, 0)
        self.local: Any = None
        self.remote: Any = None
        self.options: dict[tuple[int, int], Any] = {}

    def __repr__(self) -> str:
        return "socket" if self.local is None or self.is_unix else f"socket of port {self.local[1]}"

    def at(self, local: Any, remote: Any) -> VirtualSocket:
        """Give this socket of a transport its addresses, and return it."""
        self.local, self.remote, self.timeout = local, remote, 0.0
        return self

    def hand_over(self) -> None:
        """Do nothing: only an event loop can use this socket."""

    @property
    def is_unix(self) -> bool:
        """True if the address of this socket is a path."""
        return self.family not in (socket.AF_INET, socket.AF_INET6)

    @property
    def chosen_port(self) -> int:
        """Return the port that the program has named in `bind`, or 0."""
        return 0 if self.local is None or self.local[1] in OWN_PORTS else int(self.local[1])

    def __enter__(self) -> VirtualSocket:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()

    def __getattr__(self, name: str) -> Any:
        if name in _BLOCKING:
            return self._refuse
        raise AttributeError(f"a socket in a search has no {name!r}")

    def _refuse(self, *_given: Any, **_named: Any) -> NoReturn:
        """Announce a call that does not go through the event loop, so that the guard of the step refuses it."""
        sys.audit("socket.sendto" if self.type == socket.SOCK_DGRAM else "socket.connect", self, self.remote)
        raise OSError(errno.ENOTSUP, "a socket in a search works only through the event loop")

    def connect(self, address: Any) -> None:
        """Set the remote address for datagrams. A stream needs `loop.sock_connect`."""
        self.remote = address
        if self.type != socket.SOCK_DGRAM:
            self._refuse()

    def bind(self, address: Any) -> None:
        """Set the local address. The port is taken when the event loop gets the socket."""
        self._note_bind(address)
        self.local = address

    def _note_bind(self, address: Any) -> None:
        if self.type == socket.SOCK_STREAM and not self.is_unix and (sockets := RUNNING.node.memory.sockets):
            reuses_address = self.options.get(REUSE_ADDRESS) or self.options.get(REUSE_PORT)
            sockets.note_bind(0 if address[1] in OWN_PORTS else int(address[1]), reuses_address=bool(reuses_address))

    def listen(self, backlog: int = 128, /) -> None:
        """Only note the call: connections are accepted when the event loop gets the socket."""
        self.is_listening, self.most_waiting = True, max(backlog, 0)

    def getsockname(self) -> Any:
        """Return the local address."""
        return self.local or ("0.0.0.0", 0)

    def getpeername(self) -> Any:
        """Return the remote address. Raise OSError if there is none."""
        if self.remote is None:
            raise OSError(errno.ENOTCONN, "Transport endpoint is not connected")
        return self.remote

    @property
    def kernel_side(self) -> Any:
        """Return the connection or the listener to which the options apply, or None."""
        return self.connection

    def setsockopt(self, level: int, option: int, value: Any, _length: int = 0) -> None:
        """Set an option: see `options.py`."""
        name, sockets = known_name((level, option)), RUNNING.node.memory.sockets
        if name and value is None:
            refuse_option(f"sets {name} to None")
            return
        if name:
            data = packed(value)
            self._require_level(level, errno.ENOPROTOOPT)
            value = checked_value(name, data, is_stream=self.type == socket.SOCK_STREAM)
        if name == "SO_KEEPALIVE" and value and sockets:
            sockets.keep_alive()
        if sockets and (name == "SO_REUSEPORT" or (name == "SO_REUSEADDR" and self.type == socket.SOCK_DGRAM)):
            sockets.may_share_ports = True
        self.add_options({(int(level), int(option)): int(value) if isinstance(value, int) else value})

    def _require_level(self, level: int, error: int) -> None:
        """Raise OSError if this kind of socket has no options of *level*. That of a transport hides its family."""
        lacks_ipv6 = level == socket.IPPROTO_IPV6 and self.family == socket.AF_INET and self.local is None
        if self.is_unix and level != socket.SOL_SOCKET:
            fail(errno.EOPNOTSUPP)
        if lacks_ipv6 or (level == socket.IPPROTO_TCP and self.type == socket.SOCK_DGRAM):
            fail(error)

    def add_options(self, options: Mapping[Option, Any]) -> None:
        """Store *options*, and let them take effect."""
        self.options.update(options)
        if self.kernel_side is not None:
            self.kernel_side.configure(self.options)

    def getsockopt(self, level: int, option: int, length: int = 0) -> Any:
        """Return an option as a number, or as up to *length* bytes."""
        if name := known_name((level, option)):
            self._require_level(level, errno.EOPNOTSUPP)
            is_of_loop = self.fileno() == FILE_NUMBER
            require_exact(name, self.options.get((level, option)), is_new=self.local is None, is_of_loop=is_of_loop)
        own = {
            **{"SO_TYPE": self.type, "SO_DOMAIN": self.family, "SO_ACCEPTCONN": self.is_listening},
            "SO_PROTOCOL": socket.IPPROTO_UDP if self.type == socket.SOCK_DGRAM else socket.IPPROTO_TCP,
            "SO_SNDBUF": getattr(self.kernel_side, "send_size", None),
        }.get(name)
        value = value_of(self.options, (level, option)) if own is None else int(own)
        if not length:
            return as_number(value)
        return (struct.pack("i", value) if isinstance(value, int) else bytes(value))[:length]

    @property
    def resets_at_close(self) -> bool:
        """Check whether `SO_LINGER` asks for a reset."""
        return self.options.get(LINGER) == _RESETS

    def setblocking(self, flag: bool) -> None:
        """Set the timeout to None or 0."""
        self.timeout = None if flag else 0.0

    def getblocking(self) -> bool:
        """Check whether the timeout is not 0."""
        return self.timeout != 0

    def settimeout(self, timeout: float | None) -> None:
        """Remember the timeout."""
        self.timeout = timeout

    def gettimeout(self) -> float | None:
        """Return the timeout."""
        return self.timeout

    def set_inheritable(self, _inheritable: bool) -> None:
        """Do nothing: a node starts no process."""

    def fileno(self) -> int:
        """Return a number that no file has, or -1 if the socket is closed."""
        return -1 if self.is_closed or (self.connection is not None and self.connection.was_closed) else FILE_NUMBER

    def shutdown(self, how: int) -> None:
        """End the data to the peer, unless *how* concerns reading only."""
        if how != socket.SHUT_RD and self.connection is not None:
            self.connection.write_eof()

    def close(self) -> None:
        """Close the connection or the server."""
        self.is_closed = True
        for owner in (self.connection, self.server):
            if owner is not None:
                owner.close()
