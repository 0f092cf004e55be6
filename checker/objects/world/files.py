"""File objects for the disk of the running node: what `open` and `mmap` return.

Buffers and text come from `_pyio`, the twin of `io` that is written in Python. So they behave as the real ones, and a
snapshot can read them.
"""

from __future__ import annotations

import errno
import importlib
import io
import itertools
import mmap
import os
import tempfile
import weakref
from typing import Any, Final

from checker.objects.ground.redirects import RUNNING, redirect
from checker.objects.world import disk, file_calls

_FLAGS: Final = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "x": os.O_CREAT | os.O_EXCL, "a": os.O_CREAT | os.O_APPEND}
_python_io: Any = importlib.import_module("_pyio")
REAL_MAP: Final = mmap.mmap


class RawFile(_python_io.RawIOBase):  # type: ignore[misc]  # `_pyio` has no types
    """Does what `io.FileIO` does.

    Outside of the process that has opened it, it counts as closed. So no finalizer flushes a buffer after a restart, or
    when the search forgets a state.
    """

    def __init__(self, name: Any, number: int, mode: str, closefd: bool) -> None:
        self.name, self.mode, self.closefd = name, mode, closefd
        self._number, self._target = number, disk.descriptors().get(number)
        if closefd and self._target is not None:
            self._target.user = weakref.ref(self)

    @property
    def closed(self) -> bool:
        """Check whether the file can no longer be used."""
        return self._target is None or not RUNNING.is_here or disk.descriptors().get(self._number) is not self._target

    def close(self) -> None:
        """Free the descriptor."""
        if not self.closed:
            self._target = None
            if self.closefd:
                disk.close_descriptor(self._number)

    def fileno(self) -> int:
        """Return the descriptor."""
        if self.closed:
            raise ValueError("I/O operation on closed file")
        return self._number

    def readable(self) -> bool:
        """Check whether the file was opened for reading."""
        return "r" in self.mode or "+" in self.mode

    def writable(self) -> bool:
        """Check whether the file was opened for writing."""
        return "r" not in self.mode or "+" in self.mode

    def seekable(self) -> bool:
        """Return True."""
        return True

    def readinto(self, buffer: Any) -> int:
        """Fill *buffer*, and return how many bytes there were."""
        self._checkReadable()
        view = memoryview(buffer).cast("B")
        data = file_calls.read(self.fileno(), len(view))
        view[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        """Write all of *data*."""
        self._checkWritable()
        return file_calls.write(self.fileno(), data)

    def seek(self, offset: int, whence: int = 0) -> int:
        """Move to another position."""
        return file_calls.lseek(self.fileno(), offset, whence)

    def truncate(self, size: int | None = None) -> int:
        """Cut the file at *size*, or at the current position."""
        size = self.tell() if size is None else size
        file_calls.truncate(self.fileno(), size)
        return size

    def __repr__(self) -> str:
        return f"<file {self.name!r}>"


def open_file(
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Any = None,
) -> Any:
    """Do what `open` does. The encoding of the locale is UTF-8."""
    kinds = [letter for letter in mode if letter in _FLAGS]
    if len(kinds) != 1 or set(mode) - set("rwxabt+") or len(set(mode)) < len(mode) or {"b", "t"} <= set(mode):
        raise ValueError(f"invalid mode: {mode!r}")
    if "b" in mode and (encoding, errors, newline) != (None, None, None):
        raise ValueError("binary mode doesn't take an encoding, errors or newline argument")
    if buffering == 0 and "b" not in mode:
        raise ValueError("can't have unbuffered text I/O")
    raw = _open_raw(file, kinds[0], "+" in mode, closefd, opener or file_calls.open)
    if buffering == 0:
        return raw
    buffered = "Random" if "+" in mode else "Reader" if "r" in mode else "Writer"
    binary = getattr(_python_io, f"Buffered{buffered}")(raw, buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE)
    if "b" in mode:
        return binary
    encoding = "utf-8" if encoding in (None, "locale") else encoding
    text = _python_io.TextIOWrapper(binary, encoding, errors, newline, buffering == 1)
    text.mode = mode
    return text


def _open_raw(file: Any, kind: str, updates: bool, closefd: bool, opener: Any) -> RawFile:
    flags = _FLAGS[kind] | (os.O_RDWR if updates else os.O_RDONLY if kind == "r" else os.O_WRONLY)
    name = file if isinstance(file, int) else os.fspath(file)
    number = name if isinstance(name, int) else opener(name, flags)
    if disk.opened(number).file is None:
        disk.close_descriptor(number)
        disk.fail(errno.EISDIR, file)
    if kind == "a":
        file_calls.lseek(number, 0, os.SEEK_END)
    return RawFile(name, number, f"{kind}b{'+' * updates}", closefd)


class MemoryMap:
    """Does what `mmap.mmap` does. A change is in the file at once, and `flush` syncs it."""

    def __init__(self, fileno: int, length: int, *_given: Any, access: int = 0, offset: int = 0, **_named: Any) -> None:
        file = disk.File(bytes(length)) if fileno == -1 else disk.opened(fileno).file
        if file is None or not file.data or offset + length > len(file.data):
            raise ValueError("cannot mmap an empty file, or more than its size")
        self._file = disk.File(file.data) if access == mmap.ACCESS_COPY else file
        self._offset, self._length, self._position = offset, length or len(file.data) - offset, 0
        self._is_read_only, self.closed = access == mmap.ACCESS_READ, False

    def __len__(self) -> int:
        return self._length

    def __getitem__(self, place: Any) -> Any:
        if self.closed:
            raise ValueError("mmap closed or invalid")
        return self._file.data[self._offset : self._offset + self._length][place]

    def __setitem__(self, place: Any, data: Any) -> None:
        if self._is_read_only:
            raise TypeError("mmap can't modify a readonly memory map.")
        contents = bytearray(self[:])
        contents[place] = data
        if len(contents) != self._length:
            raise IndexError("mmap slice assignment is wrong size")
        self._file.write(self._offset, bytes(contents))

    def __enter__(self) -> MemoryMap:
        return self

    def size(self) -> int:
        """Return the size of the file."""
        return len(self._file.data)

    def resize(self, size: int) -> None:
        """Make the map and the file longer or shorter."""
        self._length = size
        self._file.resize(self._offset + size)

    def tell(self) -> int:
        """Return the position."""
        return self._position

    def seek(self, position: int, whence: int = 0) -> None:
        """Move to another position."""
        self._position = position + (0, self._position, self._length)[whence]

    def read(self, size: int | None = None) -> bytes:
        """Return the next bytes."""
        data: bytes = self[self._position :][: None if size is None or size < 0 else size]
        self._position += len(data)
        return data

    def readline(self) -> bytes:
        """Return the next line."""
        return self.read(self[self._position :].find(b"\n") + 1 or None)

    def write(self, data: bytes) -> int:
        """Write at the position."""
        self[self._position : self._position + len(data)] = data
        self._position += len(data)
        return len(data)

    def find(self, wanted: bytes, *limits: int) -> int:
        """Return the first place of *wanted*, or -1."""
        return int(self[:].find(wanted, *(limits or (self._position,))))

    def flush(self, *_range: int) -> None:
        """Make the file survive a power failure."""
        disk.sync_file(self._file)

    def close(self, *_error: object) -> None:
        """Close the map."""
        self.closed = True

    __exit__ = close


class _AnyMap(type):
    def __instancecheck__(cls, thing: object) -> bool:
        return isinstance(thing, REAL_MAP | MemoryMap) if cls is Map else super().__instancecheck__(thing)


class Map(REAL_MAP, metaclass=_AnyMap):  # type: ignore[misc,valid-type]  # a variable as base class
    """Takes the place of `mmap.mmap`: a class, unlike a function, cannot be redirected in place."""

    def __new__(cls, *given: Any, **named: Any) -> Any:
        if RUNNING.is_here and cls is Map:
            return MemoryMap(*given, **named)
        return REAL_MAP.__new__(REAL_MAP if cls is Map else cls, *given, **named)


def install() -> None:
    """Redirect `open`, `mmap`, the functions of `os`, and the names of temporary files."""
    tempfile.gettempdir()  # the first call probes the real disk
    file_calls.install()
    redirect(io.open, open_file)
    redirect(io.open_code, lambda path: open_file(path, "rb"))
    vars(mmap)["mmap"] = Map
    # `tempfile` takes the first name that is free. Random names would make every state a new one.
    redirect(vars(tempfile)["_get_candidate_names"], lambda: (f"{number:08}" for number in itertools.count()))


def install_locks(fcntl: Any) -> None:
    """Redirect the locks of files, which no other process can hold, and macOS's way to sync."""

    def control(fd: Any, command: int, *_given: Any) -> int:
        if command == getattr(fcntl, "F_FULLFSYNC", None):
            file_calls.fsync(fd)
        return 0

    redirect(fcntl.fcntl, control)
    for lock in (fcntl.flock, fcntl.lockf):
        redirect(lock, lambda *_given: None)


def install_dbm(module: Any) -> None:
    """Let `dbm.gnu` or `dbm.ndbm`, whose C code opens real files, use the format of `dbm.dumb`."""
    import dbm.dumb

    redirect(module.open, lambda file, flag="r", mode=0o666: dbm.dumb.open(file, flag[0], mode))  # noqa: SIM115
