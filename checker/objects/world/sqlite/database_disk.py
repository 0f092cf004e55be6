"""The disk of the running node as SQLite sees it: open files, their locks, and the shared memory of a write-ahead log.

The node's files have the plain forms of `database_files.py`. For a journal or a log, SQLite therefore reads and writes
a working copy, which is no part of a state. The file follows whenever SQLite writes the database, syncs or commits.

Each method does what SQLite's layer for Unix does, and returns a result code. `vfs.py` makes SQLite call them.
"""

from __future__ import annotations

import ctypes
import itertools
from typing import Any, Final

from checker.objects.ground.redirects import RUNNING
from checker.objects.memory.holders import Holder, add_holder
from checker.objects.world import disk
from checker.objects.world.sqlite.database_files import change_counter, plain_journal, plain_log, with_change_counter

OK, BUSY = 0, 5
NONE, SHARED, RESERVED, PENDING, EXCLUSIVE = range(5)  # the locks of https://www.sqlite.org/lockingv3.html
MAIN_DATABASE, JOURNAL, LOG = 0x100, 0x800, 0x80000  # flags of sqlite3_open_v2
_UNLOCKS, _IS_SHARED = 1, 4  # flags of xShmLock
_IGNORES_LOG: Final = 1 << 3  # the slot of a reader that has begun when all of the log was in the database
_HEADER_BYTES: Final = 100  # of a database
_INDEX: Final = bytes(1 << 15)  # stands in the file `-shm`; SQLite builds the index anew after a crash
_NUMBERS: Final = itertools.count()


class Databases:
    """The files that SQLite is using in one process of a node: journals, logs, and databases that it has locked.

    A node that has this object cannot be put back, so it has it only while there are such files. Python frees a
    connection that nobody closes only when it collects cycles, which it never does in a step.
    """

    __slots__ = ("handles", "number")

    def __init__(self) -> None:
        self.handles: list[Handle] = []
        self.number = next(_NUMBERS)  # no other process has it, in any run

    def read_contents(self) -> tuple[Any, ...]:
        """Return what tells states apart beside the files: the locks, and whether a log begins anew."""
        return tuple(sorted({(one.path, *one.read_contents()) for one in self.handles}))


add_holder(Databases, Holder(Databases.read_contents))


def open_handles() -> list[Handle]:
    """Return the files that SQLite has in use on the running node."""
    databases: Databases | None = RUNNING.node.memory.databases
    return [] if databases is None else databases.handles


def store_copies() -> None:
    """Write the changes of all working copies into the node's files."""
    for handle in open_handles():
        if isinstance(handle, JournalHandle):
            handle.copy.store()


class Handle:
    """A file as one connection has opened it. This base class is for temporary files, whose path is ""."""

    IS_ENVIRONMENT = True  # the connection says what matters of it

    def __init__(self, path: str = "", file: disk.File | None = None) -> None:
        self.path, self.file = path, file or disk.File()
        self.databases: Databases | None = None  # while the file is in use

    @property
    def is_current(self) -> bool:
        """Check whether the running node may use the file. One of a run that the search has left keeps its locks."""
        return self.databases is None or RUNNING.node.memory.databases is self.databases

    def join(self) -> Databases:
        """Count as used by the running process."""
        memory = RUNNING.node.memory
        if self.databases is None:
            self.databases = memory.databases = memory.databases or Databases()
            self.databases.handles.append(self)
        return self.databases

    def close(self) -> int:
        """Count as used no longer."""
        if self.databases is not None:
            store_copies()
            self.databases.handles.remove(self)
            if not self.databases.handles:
                del RUNNING.node.memory.databases
            self.databases = None
        return OK

    def _others(self) -> list[Any]:
        """Return the other handles of the same file that are in use."""
        return [one for one in open_handles() if one.file is self.file and type(one) is type(self) and one is not self]

    def read_contents(self) -> tuple[int, ...]:
        """Return what later calls depend on, beside the file."""
        return ()

    def size(self) -> int:
        """Return the number of bytes."""
        return len(self.file.data)

    def read(self, size: int, offset: int) -> bytes:
        """Return up to *size* bytes at *offset*."""
        return self.file.data[offset : offset + size]

    def write(self, data: bytes, offset: int) -> int:
        """Replace the bytes at *offset*."""
        self.file.write(offset, data)
        return OK

    def truncate(self, size: int) -> int:
        """Cut the file, or fill it with zeros."""
        self.file.resize(size)
        return OK

    def sync(self) -> int:
        """Make the file survive a power failure."""
        disk.sync_file(self.file)
        return OK

    def lock(self, _level: int) -> int:
        """Grant any lock, since no other connection has this file."""
        return OK

    unlock = lock


class WorkingCopy:
    """A journal or a log as SQLite has written it."""

    def __init__(self, file: disk.File, is_log: bool) -> None:
        self.file, self.is_log, self.has_changed = file, is_log, False
        self.end = 0  # of the last write
        self.is_checkpointed = False  # the database was written later, so the next commit overwrites the log
        self._stored, self._data = file.data, bytearray(file.data)

    @property
    def data(self) -> bytearray:
        """Return the contents. They follow the file if other code has written it."""
        if self.file.data is not self._stored:
            self._stored, self._data = self.file.data, bytearray(self.file.data)
        return self._data

    def store(self) -> None:
        """Write the changes into the node's file."""
        if self.has_changed:
            self.file.data = self._stored = (plain_log if self.is_log else plain_journal)(self._data)
            self.has_changed = False


class JournalHandle(Handle):
    """A rollback journal or a write-ahead log."""

    def __init__(self, path: str, file: disk.File, *, is_log: bool) -> None:
        super().__init__(path, file)
        self.copy: WorkingCopy = next((other.copy for other in self._others()), None) or WorkingCopy(file, is_log)
        self._has_synced = False
        self.join()

    def read_contents(self) -> tuple[int, ...]:
        """Return whether the next commit overwrites the log."""
        return (self.copy.is_checkpointed,)

    def size(self) -> int:
        """Return the number of bytes."""
        return len(self.copy.data)

    def read(self, size: int, offset: int) -> bytes:
        """Return up to *size* bytes at *offset*."""
        return bytes(self.copy.data[offset : offset + size])

    def write(self, data: bytes, offset: int) -> int:
        """Replace the bytes at *offset*."""
        contents, self.copy.has_changed = self.copy.data, True
        contents += bytes(max(0, offset - len(contents)))
        contents[offset : offset + len(data)] = data
        self.copy.end, self.copy.is_checkpointed = offset + len(data), False
        return OK

    def truncate(self, size: int) -> int:
        """Cut the file, or fill it with zeros."""
        del self.copy.data[size:]
        return self.write(b"", size)

    def sync(self) -> int:
        """Make the file survive a power failure. The first sync includes its folder."""
        if not self._has_synced:
            self._has_synced = True
            disk.sync_folder(disk.parent_of(self.path))
        return super().sync()


class DatabaseHandle(Handle):
    """The file of a database.

    The file has no counter of changes. Each connection reads one of its own, which moves when others have written.
    """

    def __init__(self, path: str, file: disk.File) -> None:
        super().__init__(path, file)
        self._level = NONE
        self._seen, self._counter = file.data, 0
        self._regions: list[Any] | None = None  # of shared memory, while it uses that
        self._shared_slots = self._exclusive_slots = 0  # the locks in shared memory, one bit for each

    def read_contents(self) -> tuple[int, ...]:
        """Return the lock on the file, and whether a transaction reads the log, ignores it, and writes it."""
        return self._level, bool(self._shared_slots), self._shared_slots == _IGNORES_LOG, bool(self._exclusive_slots)

    @property
    def has_view(self) -> bool:
        """Check whether the connection can read its database without a further lock."""
        return bool(self._shared_slots or (self._level and self._regions is None) or self._level == EXCLUSIVE)

    @property
    def has_moved(self) -> bool:
        """Check whether the file was renamed or removed."""
        return disk.names().get(self.path) is not self.file

    def read(self, size: int, offset: int) -> bytes:
        """Return up to *size* bytes at *offset*."""
        data = self.file.data
        if offset >= _HEADER_BYTES:
            return data[offset : offset + size]
        if data is not self._seen:
            self._seen, self._counter = data, self._counter + 1
        return with_change_counter(data[: offset + size + _HEADER_BYTES], self._counter)[offset : offset + size]

    def write(self, data: bytes, offset: int) -> int:
        """Replace a page. The journal that can take it back is in its file first."""
        store_copies()
        if offset == 0:
            self._counter, data = change_counter(data), with_change_counter(data, 0)
        self.file.write(offset, data)
        self._seen = self.file.data
        for one in () if self.databases is None else self.databases.handles:
            if isinstance(one, JournalHandle) and one.path == f"{self.path}-wal":
                one.copy.is_checkpointed = True
        return OK

    def lock(self, level: int) -> int:
        """Take a stronger lock. A writer that waits for readers keeps new ones out."""
        if level <= self._level:
            return OK
        strongest = max((other._level for other in self._others()), default=NONE)
        if strongest >= (PENDING if level == SHARED else RESERVED):
            return BUSY
        if level == EXCLUSIVE and strongest:
            self._level = PENDING if self._level >= RESERVED else self._level
            return BUSY
        self._level = level
        self.join()
        return OK

    def unlock(self, level: int) -> int:
        """Keep no stronger lock than *level*."""
        self._level = min(self._level, level)
        return OK if self._level else self.close()

    def has_writer(self) -> bool:
        """Check whether any connection is about to write."""
        return any(handle._level >= RESERVED for handle in (self, *self._others()))

    # --- the index of a write-ahead log -------------------------------------------------------------------------------

    def map_region(self, number: int, size: int, may_extend: bool) -> int | None:
        """Return the address of a part of the shared memory, or None if there is none yet."""
        if self._regions is None:
            self._regions = next((other._regions for other in self._others() if other._regions is not None), [])
            if not disk.exists(f"{self.path}-shm"):
                disk.add(f"{self.path}-shm", disk.File(_INDEX))
        regions = self._regions
        while may_extend and len(regions) <= number:
            regions.append((ctypes.c_char * size)())
        return ctypes.addressof(regions[number]) if number < len(regions) else None

    def lock_slots(self, first: int, count: int, flags: int) -> int:
        """Take or free locks in the shared memory."""
        slots = (1 << count) - 1 << first
        if flags & _UNLOCKS:
            store_copies()
            self._shared_slots &= ~slots
            self._exclusive_slots &= ~slots
            return OK
        for one in (self, *self._others()):  # its own shared lock stops it too
            if slots & (
                (0 if one is self else one._exclusive_slots) | (0 if flags & _IS_SHARED else one._shared_slots)
            ):
                return BUSY
        if flags & _IS_SHARED:
            self._shared_slots |= slots
        else:
            self._exclusive_slots |= slots
        return OK

    def unmap(self, deletes: bool) -> int:
        """Stop using the shared memory. It ends with its last user."""
        self._regions, self._shared_slots, self._exclusive_slots = None, 0, 0
        if deletes and all(other._regions is None for other in self._others()):
            disk.names().pop(f"{self.path}-shm", None)
        return OK
