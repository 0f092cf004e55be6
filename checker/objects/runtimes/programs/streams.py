"""The standard streams of a program. Each is a pipe, with file objects and transports of asyncio on top of it."""

from __future__ import annotations

import asyncio
import errno
import io
import os
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final, Self

from checker.objects.ground.redirects import RUNNING
from checker.objects.runtimes.threads.scheduler import Scheduler
from checker.objects.runtimes.threads.thread import NodeThread
from checker.objects.world.network.buffers import READABLE, WRITABLE, os_error
from checker.objects.world.shown_step import show_output

_BUFFER_BYTES: Final = 8_192
_TAIL_BYTES: Final = 2_000
_POLLS_PER_PAUSE: Final = 8
_PAUSES_S: Final = (0.002, 0.008, 0.032)
_NAMES: Final = ("<stdin>", "<stdout>", "<stderr>")
_READ_AHEAD_GAP: Final = (
    "a node polls stdin, and reads it through a buffer: of two lines that arrive together, the second then waits "
    "unseen until a third comes. Read with os.read, or from open(0, 'rb', buffering=0)"
)


class _ByteQueue:
    """The `data` in a pipe or a buffer."""

    data: bytes

    def take(self, count: int) -> bytes:
        """Remove and return up to *count* bytes, or all for a negative count."""
        taken = self.data if count < 0 else self.data[:count]
        self.data = self.data[len(taken) :]
        return taken


class InputPipe(_ByteQueue):
    """Standard input. It never ends. `data` has arrived, and was not read."""

    number, is_blocking = 0, True

    def __init__(self, scheduler: Scheduler) -> None:
        self.scheduler, self.data = scheduler, b""
        self._reader: tuple[Any, Callable[[], object]] | None = None  # an event loop, and its callback
        self._is_reader_due = False
        self.idle_polls = 0  # since the last input
        self._is_input_due = scheduler.node.expects_input
        self.has_reported_data = False  # to a poll or an event loop; only a node that `expects_input` keeps track

    def events(self) -> int:
        """Return the mask that `poll` would report."""
        self.has_reported_data |= bool(self.data) and self.scheduler.node.expects_input
        return READABLE if self.data else 0

    def feed(self, data: bytes) -> None:
        """Add *data* at the other end."""
        self.data, self.idle_polls, self._is_input_due = self.data + data, 0, False
        self.scheduler.has_input = True
        self._wake_reader()

    def poll_timeout_s(self) -> float:
        """Count a poll. Return how long it takes: a busy loop pauses ever longer, until input comes."""
        if self._is_input_due:
            return _PAUSES_S[-1]
        if self.data or self.scheduler.current is None or self.scheduler.holds_lock():
            return 0
        self.idle_polls += 1
        pauses, rest = divmod(self.idle_polls, _POLLS_PER_PAUSE)
        if rest:
            return 0
        if pauses == len(_PAUSES_S):
            self.idle_polls -= _POLLS_PER_PAUSE
        return _PAUSES_S[pauses - 1]

    def has_bytes(self, count: int) -> bool:
        """Check whether *count* bytes have arrived."""
        return count <= len(self.data)

    def wait(self, is_ready: Callable[[], bool]) -> None:
        """Wait until is_ready(), unless the pipe is non-blocking."""
        if not self.is_blocking:
            self.scheduler.wait(is_ready, self.scheduler.deadline_in(self.poll_timeout_s()))
            return
        self.scheduler.wait(is_ready)
        while not is_ready():  # another reader was faster
            self.scheduler.wait(is_ready)

    def is_awaited_by(self, thread: NodeThread) -> bool:
        """Check whether *thread* is in a blocking read."""
        return getattr(thread.is_ready, "func", None) == self.has_bytes

    def read(self, count: int) -> bytes:
        """Do what `os.read` does."""
        self.wait(partial(self.has_bytes, 1 if count else 0))
        if count and not self.data:
            raise os_error(errno.EAGAIN)
        return self.take(count)

    def watch(self, reader: tuple[Any, Callable[[], object]] | None) -> bool:
        """Let a loop call a function while there is data. Return whether this replaces another one."""
        had_reader, self._reader = self._reader is not None, reader
        self._wake_reader()
        return had_reader

    def _wake_reader(self) -> None:
        if self.data and self._reader is not None and not self._is_reader_due and not self._reader[0].is_closed():
            self._is_reader_due = True
            self._reader[0].call_soon_threadsafe(self._call_reader)

    def _call_reader(self) -> None:
        self._is_reader_due = False
        try:
            if self._reader is not None and self.events():
                self._reader[1]()
        finally:
            self._wake_reader()


class OutputTail:
    """The last bytes of an output, for error messages."""

    IS_ENVIRONMENT = True  # they tell no states apart
    data = b""


class OutputPipe:
    """Standard output or standard error. Only with *on_line* does anybody read it."""

    is_blocking = True

    def __init__(self, scheduler: Scheduler, number: int, on_line: Callable[[str], object] | None) -> None:
        self.scheduler, self.number, self.on_line = scheduler, number, on_line
        self.tail, self._unread = OutputTail(), b""

    def events(self) -> int:
        """Return the mask that `poll` would report."""
        return WRITABLE

    def write(self, data: bytes) -> int:
        """Do what `os.write` does."""
        if not RUNNING.is_here:  # another real thread prints during the step
            return os.write(self.number, data)
        if self.scheduler.step.is_open:
            self.tail.data = (self.tail.data + data)[-_TAIL_BYTES:]
            show_output(data)
            if self.on_line is not None:
                self._unread += data
                self._hand_over(self.on_line)
        return len(data)

    def _hand_over(self, on_line: Callable[[str], object]) -> None:
        while b"\n" in self._unread:
            line, _, self._unread = self._unread.partition(b"\n")
            try:
                on_line(line.decode(errors="replace"))
            except Exception as error:
                self.scheduler.fail(error)


class _PipeFile:
    """The methods that binary and text files have in common."""

    closed = False
    pipe: Any
    readline: Callable[..., Any]
    write: Callable[[Any], int]
    flush: Callable[[], None]

    @property
    def name(self) -> str:
        return _NAMES[self.fileno()]

    def __repr__(self) -> str:
        return self.name

    def fileno(self) -> int:
        return int(self.pipe.number)

    def isatty(self) -> bool:
        return False

    seekable = isatty

    def readable(self) -> bool:
        return self.fileno() == 0

    def writable(self) -> bool:
        return self.fileno() != 0

    def close(self, *_error: object) -> None:
        self.flush()
        self.closed = True

    __exit__ = close

    def __iter__(self) -> Self:
        return self

    __enter__ = __iter__

    def __next__(self) -> Any:
        if line := self.readline():
            return line
        raise StopIteration

    def readlines(self, hint: int = -1) -> list[Any]:
        lines = []
        for line in self:
            lines.append(line)
            if 0 < hint <= sum(map(len, lines)):
                break
        return lines

    def writelines(self, lines: Iterable[Any]) -> None:
        for line in lines:
            self.write(line)


@io.BufferedIOBase.register
class BinaryPipeFile(_PipeFile, _ByteQueue):
    """Does what `sys.stdin.buffer` and `sys.stdout.buffer` do.

    The classes of `io` cannot serve here: they hold a real lock while a read waits, and a snapshot cannot see their
    buffers. `data` has the output that is not flushed, or the input that has left the pipe and was not returned.
    """

    _read_bytes: int = _BUFFER_BYTES
    text_bytes = 0  # at the end of `data`; the text file has not handed them over, so later bytes overtake them

    def __init__(self, pipe: InputPipe | OutputPipe, *, is_buffered: bool) -> None:
        self.pipe, self.data = pipe, b""
        self._is_buffered = is_buffered and isinstance(pipe, OutputPipe) and pipe.on_line is not None
        self.mode = "wb" if pipe.number else "rb"

    @property
    def raw(self) -> BinaryPipeFile:
        """Return an unbuffered file on the same pipe."""
        return RawPipeFile(self.pipe, is_buffered=False)

    def _input(self) -> InputPipe:
        if not isinstance(self.pipe, InputPipe):
            raise io.UnsupportedOperation("not readable")
        return self.pipe

    def _fill(self) -> bool:
        """Move the waiting input into the buffer, where `select` does not see it. Return False if there is none."""
        pipe = self._input()
        if not (self.data and pipe.data):  # a line that has arrived whole needs one wait
            pipe.wait(partial(pipe.has_bytes, 1))
        # Computation takes no time here, so lines pile up less often than in a real pipe, and a search can miss this.
        if pipe.has_reported_data and pipe.is_blocking and self._read_bytes > 1:
            pipe.scheduler.node.gaps.add(_READ_AHEAD_GAP)
        self.data += (chunk := pipe.take(self._read_bytes))
        return bool(chunk)

    def readline(self, size: int = -1) -> bytes:
        """Return the next line."""
        while b"\n" not in self.data and not 0 <= size <= len(self.data) and self._fill():
            pass
        return self.take(self.data.find(b"\n", 0, None if size < 0 else size) + 1 or size)

    def read(self, size: int | None = -1) -> bytes:
        """Return *size* bytes."""
        count = -1 if size is None else size
        while not 0 <= count <= len(self.data) and self._fill():
            pass
        return self.take(count)

    def read1(self, size: int = -1) -> bytes:
        """Return the bytes that have arrived."""
        return self.take(size) if self.data else self._input().read(size)

    def write(self, data: Any) -> int:
        """Write *data*, or keep it until the buffer is full."""
        if not self.pipe.number:
            raise io.UnsupportedOperation("not writable")
        data = data if type(data) is bytes else bytes(memoryview(data))
        if self._is_buffered and RUNNING.is_here:
            end = len(self.data) - self.text_bytes
            self.data = self.data[:end] + data + self.data[end:]
            if len(self.data) > _BUFFER_BYTES:
                self.flush()
        else:
            self.pipe.write(data)
        return len(data)

    def flush(self) -> None:
        """Write the buffer into the pipe."""
        if len(self.data) > self.text_bytes and self.pipe.number and RUNNING.is_here:
            self.pipe.write(self.take(len(self.data) - self.text_bytes))


class RawPipeFile(BinaryPipeFile):
    """Does what `sys.stdin.buffer.raw` does."""

    _read_bytes = 1  # so a line leaves the rest in the pipe

    def read(self, size: int | None = -1) -> bytes:
        """Return up to *size* bytes."""
        return super().read(size) if size is None or size < 0 else self.read1(size)


@io.TextIOBase.register
class TextPipeFile(_PipeFile):
    """Does what `sys.stdin` and `sys.stdout` do, in UTF-8."""

    __class__ = property(lambda _self: io.TextIOWrapper)  # for `isinstance`
    encoding, errors, newlines, write_through = "utf-8", "backslashreplace", None, False

    def __init__(self, buffer: BinaryPipeFile, *, line_buffering: bool = False) -> None:
        self.buffer, self.pipe, self.line_buffering, self.mode = buffer, buffer.pipe, line_buffering, buffer.mode[0]

    def reconfigure(self, *, line_buffering: bool | None = None, **_others: object) -> None:
        """Change the buffering."""
        self.flush()
        if line_buffering is not None:
            self.line_buffering = line_buffering

    def detach(self) -> BinaryPipeFile:
        """Return the buffer."""
        self.flush()
        return self.buffer

    def readline(self, size: int = -1) -> str:
        """Return the next line."""
        return self._decode(self.buffer.readline(size))

    def read(self, size: int | None = -1) -> str:
        """Return *size* characters."""
        text = self._decode(self.buffer.read(size))
        while size is not None and len(text) < size and self.pipe.is_blocking:
            text += self._decode(self.buffer.read(size - len(text)))
        return text

    def _decode(self, data: bytes) -> str:
        while b"\x80" <= (self.buffer.data or self.pipe.data)[:1] < b"\xc0":  # the rest of a character
            data += self.buffer.read(1)
        return data.decode()

    def write(self, text: str) -> int:
        """Write *text*."""
        if not isinstance(text, str):
            raise TypeError(f"write() argument must be str, not {type(text).__name__}")
        pending = vars(self.buffer).pop("text_bytes", 0)
        pending += self.buffer.write(text.encode(errors=self.errors))
        if self.line_buffering and "\n" in text:
            self.buffer.flush()
        if self.buffer.data:
            self.buffer.text_bytes = min(pending, len(self.buffer.data))
        return len(text)

    def flush(self) -> None:
        """Write the buffer into the pipe."""
        vars(self.buffer).pop("text_bytes", None)
        self.buffer.flush()


def open_pipe(pipe: InputPipe | OutputPipe, mode: str = "r", buffering: int = -1) -> Any:
    """Return a new file object on *pipe*."""
    binary = BinaryPipeFile(pipe, is_buffered=buffering != 0)
    if "b" in mode:
        return binary if buffering else binary.raw
    return TextPipeFile(binary, line_buffering=buffering == 1)


class PipeTransport(asyncio.Transport):
    """The transport of `connect_read_pipe` and `connect_write_pipe`. Writing never has to wait."""

    def __init__(self, loop: Any, file: Any, pipe: Any, protocol: Any) -> None:
        super().__init__({"pipe": file})
        self._loop, self._pipe, self._protocol, self._is_closed = loop, pipe, protocol, False
        protocol.connection_made(self)
        self.resume_reading()

    def __repr__(self) -> str:
        return _NAMES[int(self._pipe.number)]

    def _read(self) -> None:
        self._protocol.data_received(self._pipe.take(-1))

    def pause_reading(self) -> None:
        """Leave new data in the pipe."""
        if isinstance(self._pipe, InputPipe):
            self._pipe.watch(None)

    def resume_reading(self) -> None:
        """Hand new data to the protocol."""
        if isinstance(self._pipe, InputPipe) and not self._is_closed:
            self._pipe.watch((self._loop, self._read))

    def write(self, data: Any) -> None:
        """Write *data*."""
        if not self._is_closed:
            self._pipe.write(bytes(memoryview(data)))

    def get_write_buffer_size(self) -> int:
        """Return 0."""
        return 0

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Do nothing."""

    def is_closing(self) -> bool:
        """Check whether `close` was called."""
        return self._is_closed

    def close(self) -> None:
        """Stop reading and writing."""
        if not self._is_closed:
            self._is_closed = True
            self.pause_reading()
            self._loop.call_soon(self._protocol.connection_lost, None)

    abort = write_eof = close
