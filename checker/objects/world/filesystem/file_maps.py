"""Maps a file of the running node into memory, in the place of `mmap.mmap`."""

from __future__ import annotations

import errno
import mmap
import os
import struct
import weakref
from collections.abc import Iterator
from inspect import BufferFlags
from typing import Any, Final

from checker.objects.ground.redirects import RUNNING, StandIn, original, redirect, redirect_constructor, redirect_method
from checker.objects.world import disk
from checker.objects.world.filesystem.file_calls import ACCESS
from checker.objects.world.guard import refuse
from checker.objects.world.write_faults import crash_point, sync_point

_SHARED, _PRIVATE = getattr(mmap, "MAP_SHARED", 1), getattr(mmap, "MAP_PRIVATE", 2)
_READS, _WRITES = getattr(mmap, "PROT_READ", 1), getattr(mmap, "PROT_WRITE", 2)
_ALL: Final = slice(None)
_PACK_INTO: Final = struct.Struct.pack_into
_SET_CLASS: Final = vars(object)["__class__"].__set__  # a stand-in hides that attribute


class MemoryMap(StandIn, bytearray):
    """Does what `mmap.mmap` does. It is a `bytearray`, so that `struct`, `re` and `memoryview` can use its bytes.

    A shared map and its file agree whenever code calls either of them: see `disk.settle_maps`.
    """

    __eq__, __ne__, __hash__ = object.__eq__, object.__ne__, object.__hash__  # type: ignore[assignment]  # a map is no value
    __add__ = __mul__ = None  # type: ignore[assignment]  # as above
    REAL = mmap.mmap
    closed = False

    def __init__(
        self,
        fileno: int,
        length: int,
        flags: int = _SHARED,
        prot: int = _READS | _WRITES,
        access: int = mmap.ACCESS_DEFAULT,
        offset: int = 0,
        **_named: Any,
    ) -> None:
        self._is_shared = False  # a failure leaves nothing for `__del__` to store
        if length < 0 or offset < 0:
            raise OverflowError("memory mapped length and offset must be positive")
        if access not in range(4) or (access and (flags, prot) != (_SHARED, _READS | _WRITES)):
            raise ValueError("mmap invalid access parameter, or both access and flags, prot.")
        if not prot:
            refuse("maps memory with PROT_NONE, whose faults are not modelled: use PROT_READ during the test")
        is_shared = access != mmap.ACCESS_COPY and not flags & _PRIVATE
        self._is_read_only = access == mmap.ACCESS_READ or not prot & _WRITES
        self._file = _file_to_map(fileno, length, offset, writes=is_shared and not self._is_read_only)
        self._offset, self._position, self._is_copy = offset, 0, access == mmap.ACCESS_COPY
        self._seen = self._file.data[offset : offset + length if length else None]  # when the map and the file agreed
        super().__init__(self._seen)
        if is_shared:
            self._is_shared = True
            self._list_maps(weakref.ref(self))
            if self._file.dropped:
                self.watch_buffers(self._file)

    def _list_maps(self, *added: Any) -> None:
        memory = RUNNING.node.memory
        others = [one for one in memory.maps if one() is not None and one() is not self]
        disk.set_or_forget(memory, "maps", (*others, *added))

    def watch_buffers(self, file: disk.File) -> bool:
        """If this is a writable map of *file*, note its further buffers, and check whether it has one now."""
        if self._file is not file or self._is_read_only:
            return False
        _SET_CLASS(self, _WatchedMap)
        try:
            super().append(0)  # only an attempt to resize tells
        except BufferError:
            return True
        super().pop()
        return False

    def __bytes__(self) -> bytes:
        return bytes(super().__buffer__(BufferFlags.SIMPLE))

    def store_changes(self) -> None:
        """Write into the file what has changed in the map."""
        if self._is_shared and not self._is_read_only and bytearray.__ne__(self, self._seen):
            old, start = self._file.data, self._offset
            self._seen = bytes(self)
            self._file.data = (old[:start] + self._seen + old[start + len(self._seen) :])[: len(old)]
            self._file.note_changes(old)

    def load_changes(self) -> None:
        """Take over what has changed in the file."""
        size = len(self._seen)
        self._seen = self._file.data[self._offset : self._offset + size].ljust(size, b"\0")
        bytearray.__setitem__(self, _ALL, self._seen)

    def _expect_open(self, *, writes: bool = False) -> None:
        if self.closed:
            raise ValueError("mmap closed or invalid")
        if writes and self._is_read_only:
            raise TypeError("mmap can't modify a readonly memory map.")
        disk.settle_maps()

    def __len__(self) -> int:
        if self.closed:
            raise ValueError("mmap closed or invalid")
        return super().__len__()

    def __repr__(self) -> str:
        return "<closed map>" if self.closed else f"<map of {bytes(self)!r}>"

    def __iter__(self) -> Iterator[Any]:
        return (self[place : place + 1] for place in range(len(self)))

    def __getitem__(self, place: Any) -> Any:
        self._expect_open()
        found = super().__getitem__(place)
        return found if isinstance(found, int) else bytes(found)

    def __setitem__(self, place: Any, data: Any) -> None:
        self._expect_open(writes=True)
        old = self[place]
        if isinstance(old, bytes) and len(old) != memoryview(data).nbytes:
            raise IndexError("mmap slice assignment is wrong size")
        super().__setitem__(place, data)
        written = range(len(self))[place]
        if self._is_shared and self._file.dropped and (places := [written] if isinstance(written, int) else written):
            self._file.make_dirty(self._offset + min(places), self._offset + max(places) + 1)
        disk.settle_maps()

    def __enter__(self) -> MemoryMap:
        self._expect_open()
        return self

    def size(self) -> int:
        """Return the size of the file."""
        self._expect_open()
        return len(self._file.data)

    def resize(self, size: int) -> None:
        """Make the map and the file longer or shorter."""
        self._expect_open()
        if self._is_read_only or self._is_copy:
            raise TypeError("mmap can't resize a readonly or copy-on-write memory map.")
        if size <= 0:
            raise ValueError("new size out of range") if size else OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        resized = bytes(self)[:size].ljust(size, b"\0")
        super().__setitem__(_ALL, resized)
        self._seen = resized
        self._file.resize(self._offset + size)

    def tell(self) -> int:
        """Return the position."""
        self._expect_open()
        return self._position

    def seek(self, position: int, whence: int = 0) -> int | None:
        """Move to another position."""
        position += (0, self._position, len(self))[whence]
        if not 0 <= position <= len(self):
            raise ValueError("seek out of range")
        self._position = position
        return position

    def seekable(self) -> bool:
        """Return True."""
        return True

    def read(self, size: int | None = None) -> bytes:
        """Return the next bytes."""
        data: bytes = self[self._position : None if size is None or size < 0 else self._position + size]
        self._position += len(data)
        return data

    def read_byte(self) -> int:
        """Return the next byte."""
        if self._position >= len(self):
            raise ValueError("read byte out of range")
        return self.read(1)[0]

    def readline(self) -> bytes:
        """Return the next line."""
        return self.read(self[self._position :].find(b"\n") + 1 or None)

    def write(self, data: Any) -> int:
        """Write at the position."""
        self._expect_open(writes=True)
        size = memoryview(data).nbytes
        if self._position + size > len(self):
            raise ValueError("data out of range")
        self[self._position : self._position + size] = data
        self._position += size
        return size

    def write_byte(self, byte: int) -> None:
        """Write one byte at the position."""
        self.write(bytes([byte]))

    def move(self, target: int, source: int, count: int) -> None:
        """Copy bytes within the map."""
        if min(target, source, count) < 0 or max(target, source) + count > len(self):
            raise ValueError("source, destination, or count out of range")
        self[target : target + count] = self[source : source + count]

    def find(self, wanted: Any, *limits: Any) -> int:
        """Return the first place of *wanted*, or -1."""
        self._expect_open()
        return super().find(wanted, *(limits or (self._position,)))

    def rfind(self, wanted: Any, *limits: Any) -> int:
        """Return the last place of *wanted*, or -1."""
        self._expect_open()
        return super().rfind(wanted, *(limits or (self._position,)))

    def madvise(self, *_advice: int) -> None:
        """Do nothing: advice changes only the speed."""

    def flush(self, offset: int = 0, size: int | None = None) -> None:
        """Make the pages of a part of the map survive a power failure."""
        self._expect_open()
        size = len(self) - offset if size is None else size
        if min(offset, size) < 0 or offset + size > len(self):
            raise ValueError("flush values out of range")
        if self._is_shared and not self._is_read_only:
            if offset % mmap.PAGESIZE:
                disk.fail(errno.EINVAL)
            file, old, start = self._file, self._file.synced, self._offset + offset
            end = start + size + -size % mmap.PAGESIZE
            path = next((name for name, one in disk.names().items() if one is file), "")
            sync_point(file, path, start, end)
            disk.sync_file(file)
            old, new = (data[: len(file.data)].ljust(len(file.data), b"\0") for data in (old, file.synced))
            file.synced = old[:start] + new[start:end] + old[end:]
            crash_point("sync", path)

    def close(self, *_error: object) -> None:
        """Close the map. Raise BufferError while a `memoryview` has it."""
        self.store_changes()
        self.clear()
        self.closed, self._is_shared, self._seen = True, False, b""
        self._list_maps()

    __exit__ = close

    def __del__(self) -> None:
        if self._is_shared and RUNNING.is_here:
            self.store_changes()
            self._list_maps()


class _WatchedMap(MemoryMap):
    """A map after a failed sync. Only it has `__buffer__`, which puts a wrapper into `memoryview(pages).obj`."""

    def __buffer__(self, flags: int) -> memoryview:
        may_write = flags & BufferFlags.WRITABLE or flags == BufferFlags.FULL_RO  # `memoryview` asks for the latter
        if may_write and self._is_shared and self._file.dropped and RUNNING.is_here:
            self._file.may_be_rewritten = True
        return super().__buffer__(flags)


def _file_to_map(fileno: int, length: int, offset: int, *, writes: bool) -> disk.File:
    """Return the file of a descriptor. Raise if the part cannot be mapped."""
    if fileno == -1:
        return disk.File(bytes(length)) if length else disk.fail(errno.EINVAL)
    target = disk.opened(fileno)
    if target.file is None:
        disk.fail(errno.ENODEV)
    if offset + max(1, length) > len(target.file.data):
        raise ValueError("cannot mmap an empty file, or more than its size")
    if offset % mmap.ALLOCATIONGRANULARITY:
        disk.fail(errno.EINVAL)
    if target.flags & ACCESS == os.O_WRONLY or (writes and target.flags & ACCESS != os.O_RDWR):
        disk.fail(errno.EACCES)
    return target.file


def _pack_into(*given: Any) -> None:
    """Do what `pack_into` does, given a format or a `Struct`. A map with dropped pages learns which bytes it writes."""
    is_struct = bool(given) and isinstance(given[0], struct.Struct)
    real = _PACK_INTO if is_struct else original(struct.pack_into)
    if len(given) < 3 or type(given[1]) is not _WatchedMap or not given[1]._file.dropped:
        real(*given)
        return
    layout, pages, offset, *values = given
    real(layout, packed := bytearray(pages[:]), offset, *values)
    start = offset + len(packed) * (offset < 0)
    place = slice(start, start + (layout.size if is_struct else struct.calcsize(layout)))
    pages[place] = packed[place]


def install() -> None:
    """Put the node's maps in the place of the real ones."""
    redirect_constructor(mmap.mmap, MemoryMap)
    redirect(struct.pack_into, _pack_into)
    redirect_method(struct.Struct, "pack_into", _pack_into)
