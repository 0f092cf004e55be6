"""The `socket.socket` of a node that runs on threads.

A timeout is a timer of its thread, with one exception. On a connection that the node has opened, the thread waits for
the answer to a call, so the timeout is a deadline: see `world/network/calls.py`.
"""

from __future__ import annotations

import _pyio  # type: ignore[import-not-found]  # it has no types
import _socket
import errno
import io
import operator
import socket
import types
from collections.abc import Callable
from functools import partial
from typing import Any, Final, NoReturn

from checker.model.caveats import untried
from checker.model.faults.searched_events import connect_name
from checker.objects.ground.redirects import StandIn
from checker.objects.memory.awaitables import read_only_attributes
from checker.objects.runtimes.blocking.waiting import bad_descriptor, is_in_own_step, need_scheduler, wait
from checker.objects.runtimes.threads.idle_waits import CALL, RECEIVE
from checker.objects.runtimes.threads.spinning import note_empty_read
from checker.objects.runtimes.threads.thread import always
from checker.objects.world.callers import is_called_by_service
from checker.objects.world.disk import set_or_forget
from checker.objects.world.filesystem import file_calls
from checker.objects.world.guard import refuse
from checker.objects.world.network.buffers import (
    Buffer,
    Mailbox,
    OpenSocket,
    PairEnd,
    Port,
    StreamBuffer,
    TcpConnection,
    os_error,
)
from checker.objects.world.network.calls import SocketWait, deadline_in
from checker.objects.world.network.options import LINGER, SEND_BUFFER, as_number, inherited, refuse_option, value_of
from checker.objects.world.network.raw_sockets import FILE_NUMBER, VirtualSocket
from checker.objects.world.network.sockets import FLOW_GAP, HIGH_WATER, MAX_DATAGRAM, SPLIT_GAP, Sockets
from checker.objects.world.switches import AFTER_IO, BEFORE_IO, io_point

_FLAGS: Final = socket.MSG_PEEK | socket.MSG_WAITALL | socket.MSG_DONTWAIT | getattr(socket, "MSG_NOSIGNAL", 0)
_NUMERIC: Final = {"": "0.0.0.0", "localhost": "127.0.0.1"}
_PLAIN_OPTIONS: Final = {  # any other one may ask for ancillary data
    (socket.SOL_SOCKET, option) for option in (socket.SO_REUSEADDR, socket.SO_RCVBUF, socket.SO_SNDBUF)
}
_KERNEL_TIMEOUTS: Final = {(socket.SOL_SOCKET, socket.SO_RCVTIMEO)}
_NO_UNIX: Final = "calls a Unix socket or opens a raw one, which is not modelled: use TCP or UDP during the test"
_SHORT_SEND_GAP: Final = untried("each send took at most 64 KiB, as on a new link: SO_SNDBUF sets a larger size")
_CONNECT_ERRORS: Final = (errno.ECONNREFUSED, errno.ETIMEDOUT, errno.EHOSTUNREACH)


def numeric_host(host: str) -> str:
    """Return a host as the system would report it. The name of a node stays what it is."""
    return _NUMERIC.get(host, host)


def checked_timeout(timeout: float | None) -> float | None:
    """Return the *timeout* of a socket. Raise what Python raises for it."""
    if timeout is not None and timeout < 0:
        raise ValueError("Timeout value out of range")
    return None if timeout is None else float(timeout)


def _checked_address(address: Any) -> tuple[str, int]:
    if not isinstance(address, tuple) or len(address) < 2:
        raise TypeError(f"AF_INET address must be tuple, not {type(address).__name__}")
    if not isinstance(address[0], str | bytes):
        raise TypeError(f"str, bytes or bytearray expected, not {type(address[0]).__name__}")
    if not 0 <= operator.index(address[1]) <= 0xFFFF:
        raise OverflowError("port must be 0-65535.")
    return address[0].decode() if isinstance(address[0], bytes) else address[0], address[1]


def _as_bytes(data: Any) -> bytes:
    try:
        return bytes(memoryview(data))
    except TypeError:
        raise TypeError(f"a bytes-like object is required, not {type(data).__name__!r}") from None


def _has_no_timers() -> bool:
    """Check whether no timer would end a wait of the only thread. `fail_call` then ends that for a silent client."""
    scheduler = need_scheduler()
    return scheduler.step.is_ticked and scheduler.is_serial


def _has_bytes(stream: StreamBuffer, size: int) -> bool:
    return len(stream.data) >= size or stream.has_ended or stream.is_dead


_RawFile: Any = vars(_pyio)["RawIOBase"]


class _SocketFile(_RawFile):  # type: ignore[misc]  # `_pyio` has no types
    """A `socket.SocketIO` without C code, in which a waiting thread could not be read."""

    def seekable(self) -> bool:
        if self.closed:
            raise ValueError("I/O operation on closed socket.")
        return False


def _with_python_io(function: Any) -> Any:
    """Return a function of `socket` that uses `_pyio` for `io`: a snapshot cannot read the buffers in C."""
    copy = types.FunctionType(function.__code__, {"io": _pyio, "SocketIO": _SocketFile})
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy


for _name in ("readinto", "write", "readable", "writable", "fileno", "name", "mode"):
    setattr(_SocketFile, _name, vars(socket.SocketIO)[_name])
for _name in ("__init__", "close"):
    setattr(_SocketFile, _name, _with_python_io(vars(socket.SocketIO)[_name]))
_MAKE_FILE: Final = _with_python_io(socket.socket.makefile)


class BlockingSocket(StandIn, VirtualSocket):
    """A socket whose calls let a thread wait. Once an event loop has got it, it is a `VirtualSocket` like any other.

    It is closed when nobody refers to it any more, so only the user's code may hold it.
    """

    REAL = socket.socket
    _io_refs = 0  # files of `makefile` that are open

    def __init__(
        self, sockets: Sockets, family: int = -1, type: int = -1, proto: int = -1, number: int | None = None
    ) -> None:
        self._file: OpenSocket | None = None
        super().__init__(sockets.files[number].family if number and family == -1 else family, type, proto)
        self._sockets, self.timeout = sockets, socket.getdefaulttimeout()
        if number is None:
            buffer = Mailbox(sockets) if self.type == socket.SOCK_DGRAM else Buffer()
            number = OpenSocket(buffer, self.family).add_to(sockets)
        self._number, self._file = number, sockets.files[number]
        if self.timeout is not None:
            self.settimeout(self.timeout)
        self._note_addresses()

    def __hash__(self) -> int:
        return self._number

    def __del__(self) -> None:
        self._release()

    @property
    def contents(self) -> tuple[Any, ...]:
        """Return all that this socket holds, for a snapshot. One that could put it back would keep it alive."""
        return tuple([part for item in sorted(vars(self).items()) for part in item])

    @property
    def _closed(self) -> bool:
        return self.is_closed

    @property
    def _buffer(self) -> Buffer:
        """Return the kernel's side. Raise OSError if the socket is closed."""
        if self._file is None and not (self.is_closed or (self.endpoint and self.endpoint.is_closing())):
            refuse("makes a blocking call on a socket of an event loop: await the loop's sock_recv or sock_sendall")
        if self._file is None or not self._is_current():
            raise bad_descriptor()
        return self._file.buffer

    def _expect_open(self) -> None:
        if self._file is None and self.is_closed:
            raise bad_descriptor()

    def _is_current(self) -> bool:
        return is_in_own_step(self._sockets) and self._sockets.files.get(self._number) is self._file

    def _become(self, buffer: Buffer) -> None:
        assert self._file is not None, "the caller has read `_buffer`"
        self._file.buffer = buffer
        self.add_options({})

    @property
    def kernel_side(self) -> Any:
        """Return the connection or the listener to which the options apply, or None."""
        buffer = self._file and self._file.buffer
        return buffer if isinstance(buffer, TcpConnection | Port) else self.connection

    def _note_addresses(self) -> None:
        buffer = self._file and self._file.buffer
        if isinstance(buffer, TcpConnection):
            self.local, self.remote = buffer.local, buffer.remote
        elif isinstance(buffer, Port | Mailbox):
            self.local = self.local or buffer.address
            self.type = socket.SOCK_DGRAM if isinstance(buffer, Mailbox) else socket.SOCK_STREAM

    # --- waiting ------------------------------------------------------------------------------------------------------

    @property
    def _timeout_s(self) -> float | None:
        """Return how long a call waits. `fcntl` can set O_NONBLOCK, and `gettimeout` does not show that."""
        return self.timeout or (None if self._file is None or self._file.is_blocking else 0.0)

    def _wait(self, is_ready: Callable[[], Any], name: str, flags: int = 0) -> None:
        """Wait until is_ready(). Raise what a real socket raises when its time is over."""
        if flags & ~_FLAGS:
            refuse(f"gives a socket the flags {flags:#x}, which are not modelled: leave them out during the test")
        buffer, file, timeout = self._buffer, self._file, 0.0 if flags & socket.MSG_DONTWAIT else self._timeout_s
        assert file is not None, "`_buffer` has raised"
        file.waits += 1
        try:
            if timeout and isinstance(buffer, TcpConnection) and (buffer.is_client or _has_no_timers()):
                is_in_time = self._wait_for_answer(is_ready, name, buffer.peer, timeout)
            else:
                is_in_time = wait(is_ready, timeout, self._kind_of_wait(name))
        finally:
            set_or_forget(file, "waits", file.waits - 1)
            if self._file is None and is_in_own_step(self._sockets):
                self._release_unused(file)
        if not is_in_time:
            raise TimeoutError("timed out") if timeout else os_error(errno.EAGAIN)
        if self._file is None:  # another thread has closed it
            raise bad_descriptor()

    def is_readable(self) -> bool:
        """Check whether `recv` or `accept` would return at once."""
        return self._file is not None and self._file.buffer.can_receive()

    def _kind_of_wait(self, name: str) -> str | None:
        """Return what a wait in the method *name* is for. A client without a port may be idle in its `recv`."""
        buffer, sockets = self._buffer, self._sockets
        if not isinstance(buffer, TcpConnection):
            return RECEIVE
        if buffer.peer == sockets.node.name:  # a handler plays a client of its program
            return None
        is_rpc = buffer.is_client and bool(sockets.servers or sockets.endpoints)
        return CALL if name != "recv" or is_rpc else RECEIVE

    def _wait_for_answer(self, is_ready: Callable[[], Any], name: str, peer: object, timeout: float) -> bool:
        deadline, kind = deadline_in(self._sockets.node, timeout), self._kind_of_wait(name)
        if deadline is None or is_ready():
            return wait(is_ready, kind=kind)
        return self._wait_for_call(SocketWait(f"{name} to {peer}", deadline, is_ready), kind)

    def _wait_for_call(self, call: SocketWait, kind: str | None) -> bool:
        waits = self._sockets.calls.waits
        waits.append(call)
        try:
            wait(call.is_over, kind=kind)
        finally:
            waits.remove(call)
        return not call.has_failed

    # --- addresses and connections ------------------------------------------------------------------------------------

    def bind(self, address: Any) -> None:
        """Take a port. Raise OSError if it is in use."""
        io_point(BEFORE_IO)
        if self.is_unix and type(self._buffer) is Buffer:
            self._become(Port(self._sockets.for_unix_listener(address), "", 0))
            self.local = address
            return
        (host, port), buffer = _checked_address(address), self._buffer
        if self.local is not None:
            raise os_error(errno.EINVAL)
        if isinstance(buffer, Mailbox):
            port = buffer.bind((host, port))[1]
        else:
            self._note_bind((host, port))
            buffer = Port(self._sockets, host, port)
            self._become(buffer)
            port = buffer.address[1]
        self.local = numeric_host(host), port

    def listen(self, backlog: int = 128, /) -> None:
        """Accept connections from now on. The clients beyond *backlog* wait for their answer."""
        io_point(BEFORE_IO)
        if type(self._buffer) is Buffer:
            self.bind(("", 0))
        port = self._buffer
        if not isinstance(port, Port):
            raise os_error(errno.EOPNOTSUPP if isinstance(port, Mailbox) else errno.EINVAL)
        port.is_listening, port.most_waiting = True, max(backlog, 0)

    def accept(self) -> tuple[BlockingSocket, Any]:
        """Return the socket and the address of the next client."""
        port = self._buffer
        if isinstance(port, Port) and port.is_listening:
            self._wait(port.can_receive, "accept")
        if not isinstance(port, Port) or not port.accepted:
            raise os_error(errno.EOPNOTSUPP if isinstance(port, Mailbox) else errno.EINVAL)
        connection = port.accepted.pop(0)
        number = OpenSocket(connection, self.family).add_to(self._sockets)
        io_point(AFTER_IO)
        accepted = BlockingSocket(self._sockets, self.family, self.type, self.proto, number)
        accepted.options = inherited(self.options)
        return accepted, connection.remote

    def connect(self, address: Any) -> None:
        """Connect to a node. No answer can come while `make` runs, so there a refusal shows at the next call."""
        io_point(BEFORE_IO)
        if self.is_unix:
            refuse(_NO_UNIX)
        address, buffer = _checked_address(address), self._buffer
        if isinstance(buffer, Mailbox):
            self.remote = buffer.remote = address
            self.local = self.local or buffer.bind(None)
            return
        if isinstance(buffer, StreamBuffer) or (isinstance(buffer, Port) and buffer.is_listening):
            self._connect_again(buffer)
            return
        self._sockets.peer_at(address)
        memory = self._sockets.node.memory
        if memory.refuses_connect and self.timeout is None:
            del memory.refuses_connect
            raise os_error(errno.ECONNREFUSED)
        buffer.release()
        connection = self._sockets.connect(
            partial(TcpConnection, self._sockets), address[0], address[1], self.chosen_port
        )
        self._become(connection)
        self._note_addresses()
        if self._sockets.is_unreachable(connection.peer):
            connection.fail("refuse")
        current = need_scheduler().current
        if self._sockets.node.memory.is_in_make and current is not None and current.thread is None:
            connection.is_hasty = True
        if self._timeout_s == 0:
            raise os_error(errno.EINPROGRESS)
        if self.timeout or connection.has_answer():
            self._wait(connection.has_answer, "connect")
        elif not self._wait_for_call(
            SocketWait(connect_name(connection.peer), None, connection.has_answer), self._kind_of_wait("connect")
        ):
            connection.release()  # a real `connect` always ends, even if the peer is down or cut off
            connection.error = errno.ECONNREFUSED
        self._expect_open()
        if connection.error in _CONNECT_ERRORS:
            self._connect_again(connection)

    def _connect_again(self, buffer: Buffer) -> NoReturn:
        """Raise the error of a socket that has tried to connect. After a failure, it can try again."""
        if isinstance(buffer, TcpConnection) and buffer.error in _CONNECT_ERRORS:
            self._become(Buffer())
            self.local = self.remote = None
            raise buffer.refusal("Connection refused") if buffer.error == errno.ECONNREFUSED else os_error(buffer.error)
        raise os_error(errno.EALREADY if isinstance(buffer, TcpConnection) and buffer.is_pending else errno.EISCONN)

    def connect_ex(self, address: Any) -> int:
        """Do what `connect` does, and return the number of its error, or 0."""
        try:
            self.connect(address)
        except OSError as error:
            return error.errno or errno.EAGAIN
        return 0

    def getsockname(self) -> Any:
        """Return the local address."""
        self._expect_open()
        return self.local or "" if self.is_unix else super().getsockname()

    def getpeername(self) -> Any:
        """Return the remote address. Raise OSError if there is no connection."""
        self._expect_open()
        buffer = self._file and self._file.buffer
        if isinstance(buffer, TcpConnection) and not buffer.is_connected:
            raise os_error(errno.ENOTCONN)
        return "" if self.is_unix else super().getpeername()

    # --- data ---------------------------------------------------------------------------------------------------------

    def recvfrom(self, size: int, flags: int = 0) -> tuple[bytes, Any]:
        """Return up to *size* bytes, and the sender if they are a datagram."""
        buffer, peeks = self._buffer, bool(flags & socket.MSG_PEEK)
        if size < 0:
            raise ValueError("negative buffersize in recv")
        if isinstance(buffer, Mailbox):
            self._wait(buffer.can_receive, "recv", flags)
            buffer.raise_error()
            datagram = buffer.datagrams[0] if peeks else buffer.datagrams.pop(0)
            io_point(AFTER_IO)
            return datagram.data[:size], datagram.source
        if not isinstance(buffer, StreamBuffer):
            raise os_error(errno.ENOTCONN)
        if size > 1 and isinstance(buffer, TcpConnection) and not buffer.is_framed and not flags & socket.MSG_WAITALL:
            self._sockets.node.gaps.add(SPLIT_GAP)
        waits_for_all = flags & socket.MSG_WAITALL and self._timeout_s is None
        if waits_for_all and size > HIGH_WATER and self._sockets.has_flow_control and not peeks:
            return self._receive_all(size, flags), None
        self._wait(partial(_has_bytes, buffer, size if waits_for_all else min(size, 1)), "recv", flags)
        data = buffer.take(size, peeks=peeks)
        if not data and size:
            note_empty_read(self._sockets.node)
        io_point(AFTER_IO)
        return data, None

    def _receive_all(self, size: int, flags: int) -> bytes:
        """Wait for more bytes than the buffer holds."""
        data = b""
        while len(data) < size and (piece := self.recv(min(size - len(data), HIGH_WATER), flags)):
            data += piece
        return data

    def recv(self, size: int, flags: int = 0) -> bytes:
        """Return up to *size* bytes, or none at the end of the data."""
        return self.recvfrom(size, flags)[0]

    def recvfrom_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> tuple[int, Any]:
        """Read into *buffer*, and return the number of bytes and the sender."""
        data, sender = self.recvfrom(nbytes or memoryview(buffer).nbytes, flags)
        memoryview(buffer).cast("B")[: len(data)] = data
        return len(data), sender

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        """Read into *buffer*, and return the number of bytes."""
        return self.recvfrom_into(buffer, nbytes, flags)[0]

    def recvmsg(self, size: int, ancillary_size: int = 0, flags: int = 0, /) -> tuple[bytes, list[Any], int, Any]:
        """Do what `recvfrom` does, and say whether a datagram was cut."""
        is_datagram = isinstance(self._buffer, Mailbox) and size >= 0
        if any(option[0] != socket.IPPROTO_TCP and option not in _PLAIN_OPTIONS for option in self.options):
            refuse("receives ancillary data, which is not modelled: use recv() or recvfrom() during the test")
        data, sender = self.recvfrom(-1 if ancillary_size < 0 else size + is_datagram, flags)
        return data[:size], [], socket.MSG_TRUNC * (len(data) > size), sender

    def recvmsg_into(self, buffers: Any, *given: int) -> tuple[Any, ...]:
        """Do the same, and spread the bytes over *buffers*."""
        views = [memoryview(buffer).cast("B") for buffer in buffers]
        data, *others = self.recvmsg(sum(map(len, views)), *given)
        return sum(map(io.BytesIO(data).readinto, views)), *others

    def send(self, data: Any, flags: int = 0) -> int:
        """Send *data*, and return how much was taken. What one step writes arrives together."""
        return self._send(_as_bytes(data), flags, None)

    def sendall(self, data: Any, flags: int = 0) -> None:
        """Send all of *data*."""
        data = _as_bytes(data)
        while data := data[self._send(data, flags, None, is_repeated=True) :]:
            pass

    def sendto(self, data: Any, *flags_and_address: Any) -> int:
        """Send a datagram, and return its length."""
        *flags, address = flags_and_address
        return self._send(_as_bytes(data), sum(flags), _checked_address(address))

    def sendmsg(self, buffers: Any, ancdata: Any = (), flags: int = 0, address: Any = None) -> int:
        """Send *buffers* as one piece."""
        if ancdata:
            refuse("sends ancillary data, which is not modelled: send plain bytes during the test")
        return self._send(b"".join(buffers), flags, address and _checked_address(address))

    def sendfile(self, file: Any, offset: int = 0, count: int | None = None) -> int:
        """Send the contents of a file, and return their length."""
        if offset:
            file.seek(offset)
        self.sendall(data := file.read(-1 if count is None else count))
        return len(data)

    def _send(self, data: bytes, flags: int, target: Any, *, is_repeated: bool = False) -> int:
        io_point(BEFORE_IO)
        buffer: Buffer
        if self.endpoint and not (self.is_closed or self.endpoint.is_closing()):
            buffer = Mailbox(self._sockets)  # The event loop receives, and the program may send beside it.
            buffer.address = self.endpoint.address
        else:
            buffer = self._buffer
        if flags & ~_FLAGS or (isinstance(buffer, TcpConnection) and buffer.is_pending):
            self._wait(getattr(buffer, "has_answer", always), "connect", flags)
        if isinstance(buffer, Mailbox):
            if len(data) > MAX_DATAGRAM or not (target or self.remote):
                raise os_error(errno.EMSGSIZE if len(data) > MAX_DATAGRAM else errno.EDESTADDRREQ)
            buffer.send(data, target or self.remote)
            self._note_addresses()
        elif isinstance(buffer, TcpConnection) and self._sockets.has_flow_control:
            size = self._send_with_room(buffer, data, flags)
            if size == HIGH_WATER < len(data) and not is_repeated:
                self._sockets.node._note_run_gap(_SHORT_SEND_GAP)
            data = data[:size]
        elif isinstance(buffer, StreamBuffer):
            buffer.put(data)
            if len(data) > HIGH_WATER and isinstance(buffer, PairEnd):
                self._sockets.node._note_run_gap(FLOW_GAP)
        else:
            raise os_error(errno.EPIPE)
        if is_called_by_service():  # the answer can come before the sender's next line
            wait(always)
        return len(data)

    def _send_with_room(self, stream: TcpConnection, data: bytes, flags: int) -> int:
        """Return the end of the part that was sent. As on Linux, only a socket without a timeout waits to send all.

        Any other call takes at most `HIGH_WATER` bytes, unless `SO_SNDBUF` is set. Linux starts with such a buffer,
        except on the loopback interface.
        """
        can_wait, sent = not self._sockets.node.memory.is_in_make, 0
        sends_all = self._timeout_s is None and not flags & socket.MSG_DONTWAIT
        while True:
            while can_wait and not stream.can_send():
                self._wait(stream.can_send, "send", flags)
            size = stream.room if can_wait else len(data)
            if can_wait and not sends_all and size <= stream.send_size and SEND_BUFFER not in self.options:
                size = min(size, HIGH_WATER)
            stream.put(data[sent : sent + size])
            sent += size
            if sent >= len(data) or not sends_all:
                return sent

    def makefile(self, mode: str = "r", buffering: int | None = None, **text: Any) -> Any:
        """Return a file for the socket. The encoding of the locale is UTF-8."""
        file = _MAKE_FILE(self, mode, buffering, **text | {"encoding": text.get("encoding") or "utf-8"})
        if buffering != 0 and file.readable() and isinstance(buffer := self._file and self._file.buffer, StreamBuffer):
            buffer.is_framed = True
        return file

    # --- options ------------------------------------------------------------------------------------------------------

    def settimeout(self, timeout: float | None) -> None:
        """Set the seconds that a call waits at most."""
        self._expect_open()
        self.timeout = checked_timeout(timeout)
        if self._file is not None:
            set_or_forget(self._file, "is_blocking", timeout is None)

    def setblocking(self, flag: bool) -> None:
        """Set the timeout to None or 0."""
        self.settimeout(None if flag else 0.0)

    def setsockopt(self, level: int, option: int, value: Any, _length: int = 0) -> None:
        """Set an option, unless it needs a timer of the kernel."""
        self._expect_open()
        if (level, option) in _KERNEL_TIMEOUTS:
            refuse("sets SO_RCVTIMEO, which is not modelled: use settimeout()")
        super().setsockopt(level, option, value)

    def getsockopt(self, level: int, option: int, length: int = 0) -> Any:
        """Return an option, or the pending error."""
        self._expect_open()
        buffer = self._file and self._file.buffer
        if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR) and isinstance(buffer, Buffer):
            return buffer.take_error()
        if (level, option) == (socket.SOL_SOCKET, socket.SO_ACCEPTCONN) and isinstance(buffer, Port):
            return int(buffer.is_listening)
        return super().getsockopt(level, option, length)

    def get_inheritable(self) -> bool:
        """Return the flag, which has no effect."""
        return self._file is not None and file_calls.get_inheritable(self._number)

    def set_inheritable(self, inheritable: bool) -> None:
        """Remember the flag."""
        if self._file is not None:
            file_calls.set_inheritable(self._number, inheritable)

    # --- the end ------------------------------------------------------------------------------------------------------

    def fileno(self) -> int:
        """Return a number that only `select`, `poll` and `selectors` know, or -1 if the socket is closed."""
        return super().fileno() if self._file is None else self._number

    def dup(self) -> BlockingSocket:
        """Return another socket for the same connection."""
        file = self._file
        if file is None:
            raise bad_descriptor()
        twin = BlockingSocket(self._sockets, self.family, self.type, self.proto, file.add_to(self._sockets))
        twin.local, twin.options = self.local, self.options
        twin.settimeout(self.timeout)
        return twin

    def detach(self) -> int:
        """Close this object but not its connection, and return the number for `socket(fileno=...)`."""
        number, self._file, self.is_closed = self.fileno(), None, True
        return number

    def shutdown(self, how: int) -> None:
        """End the data from the peer, that to the peer, or both. A thread that waits for data gets none."""
        io_point(BEFORE_IO)
        if self.connection is not None:
            super().shutdown(how)
            return
        buffer = self._buffer
        if isinstance(buffer, Port) and buffer.is_listening:
            buffer.stop()
        elif not isinstance(buffer, StreamBuffer) or (isinstance(buffer, TcpConnection) and not buffer.is_connected):
            raise os_error(errno.ENOTCONN)
        else:
            if how != socket.SHUT_WR:
                buffer.has_ended = True
            if how != socket.SHUT_RD:
                buffer.shut()

    def close(self) -> None:
        """Close the socket, once the files of `makefile` are closed too."""
        if self._file is not None:
            io_point(BEFORE_IO)
            if (
                getattr(self.kernel_side, "queued", 0)
                and as_number(value_of(self.options, LINGER))
                and not self.resets_at_close
            ):
                refuse_option("closes a socket with unsent data and a time in SO_LINGER")
        super().close()
        if not self._io_refs:
            self._release()

    def _decref_socketios(self) -> None:
        self._io_refs -= 1
        if self.is_closed:
            self.close()

    def _release(self) -> None:
        if self._file is not None and self._is_current():
            file, self._file = self._sockets.files.pop(self._number), None
            self._release_unused(file)

    def _release_unused(self, file: OpenSocket) -> None:
        """Close the kernel's side. As on Linux, a call that waits keeps it open, so `close` alone wakes no thread."""
        if not file.waits and file not in self._sockets.files.values():
            file.buffer.release(resets=self.resets_at_close)

    def hand_over(self) -> None:
        """Leave the socket to an event loop, which takes its port anew."""
        if self._file is not None and isinstance(self._file.buffer, StreamBuffer):
            refuse(
                "hands a connected blocking socket to an event loop, which is not modelled: let the loop connect or "
                "accept, or wake it with call_soon_threadsafe"
            )
        if self._file is not None and isinstance(port := self._file.buffer, Port):
            set_or_forget(self, "most_waiting", port.most_waiting)
            if port.accepted:
                self.queued, port.accepted = port.accepted, []
        self._release()


read_only_attributes(BlockingSocket, "contents")


def new_socket(sockets: Sockets, family: int, type: int, proto: int, number: int | None) -> BlockingSocket:
    """Do what `socket.socket` does. Refuse all but TCP, UDP, and Unix streams, which can only listen."""
    if number is not None and number not in sockets.files:
        if not isinstance(number, int) or not 0 <= number < FILE_NUMBER:
            _socket.socket(fileno=number)  # it raises
        refuse(f"creates a socket from the real file descriptor {number}: open the socket in make= or in the program")
    kind = socket.SOCK_STREAM if type == -1 else type & 0xF
    is_internet = family in (-1, socket.AF_INET, socket.AF_INET6) and kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)
    if not is_internet and (family, kind) != (socket.AF_UNIX, socket.SOCK_STREAM):
        refuse(_NO_UNIX)
    made = BlockingSocket(sockets, family, type, proto, number)
    if type != -1 and type & getattr(socket, "SOCK_NONBLOCK", 0):
        made.setblocking(False)
    return made


def socket_pair(sockets: Sockets, type: int) -> tuple[BlockingSocket, BlockingSocket]:
    """Do what `socket.socketpair` does, for streams."""
    if type & 0xF != socket.SOCK_STREAM:
        refuse("opens a pair of datagram sockets, which is not modelled: use SOCK_STREAM, or a queue")
    one, other = PairEnd(), PairEnd()
    one.other, other.other = other, one
    first, second = (OpenSocket(end, socket.AF_UNIX).add_to(sockets) for end in (one, other))
    return BlockingSocket(sockets, socket.AF_UNIX, type, 0, first), BlockingSocket(
        sockets, socket.AF_UNIX, type, 0, second
    )
