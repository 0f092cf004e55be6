"""The disk of the running node as SQLite sees it: open files, their locks, and the shared memory of a write-ahead log.

SQLite reads and writes a working copy of each file, which is no part of a state. The node's file gets the plain form of
that copy (`database_files.py`) whenever SQLite writes the database, syncs, unlocks or commits.

Each method does what SQLite's layer for Unix does, and returns a result code. `vfs.py` makes SQLite call them.
"""

from __future__ import annotations

import ctypes
import itertools
from collections.abc import Callable
from typing import Any, Final

from checker.objects.ground.redirects import RUNNING
from checker.objects.memory.holders import Holder, add_holder
from checker.objects.world import database_files, disk

OK, BUSY = 0, 5
NONE, SHARED, RESERVED, PENDING, EXCLUSIVE = range(5)  # the locks of https://www.sqlite.org/lockingv3.html
MAIN_DATABASE, JOURNAL, LOG = 0x100, 0x800, 0x80000  # flags of sqlite3_open_v2
_UNLOCKS, _IS_SHARED = 1, 4  # flags of xShmLock
_PLAIN_FORMS: Final[dict[int, Callable[[bytearray], bytes]]] = {
    MAIN_DATABASE: database_files.plain_database,
    JOURNAL: database_files.plain_journal,
    LOG: database_files.plain_log,
}
_INDEX: Final = bytes(1 << 15)  # stands in the file `-shm`; SQLite builds the index anew after a crash
_NUMBERS: Final = itertools.count()


class WorkingCopy:
    """A file that SQLite has opened, once or several times."""

    def __init__(self, file: disk.File, kind: int) -> None:
        self.file, self.kind = file, kind
        self.handles: list[Handle] = []
        self.regions: list[Any] = []  # of shared memory
        self.has_changed = False
        self._stored, self._data = file.data, bytearray(file.data)

    @property
    def data(self) -> bytearray:
        """Return the contents. They follow the file if other code has written it."""
        if self.file.data is not self._stored:
            data = self._stored = self.file.data
            if self.kind == MAIN_DATABASE:
                data = database_files.with_change_counter(data, database_files.change_counter(self._data) + 1)
            self._data = bytearray(data)
        return self._data

    def store(self) -> None:
        """Write the changes into the node's file."""
        if self.has_changed:
            self.file.data = self._stored = _PLAIN_FORMS.get(self.kind, bytes)(self._data)
            self.has_changed = False


class Databases:
    """The files that SQLite has open in one process of a node. The node has this object only while there are some."""

    __slots__ = ("copies", "number")

    def __init__(self) -> None:
        self.copies: list[WorkingCopy] = []
        self.number = next(_NUMBERS)  # no other process has it, in any run

    def store(self) -> None:
        """Write all changes into the node's files."""
        for copy in self.copies:
            copy.store()

    def read_contents(self) -> tuple[Any, ...]:
        """Return the locks, which tell states apart."""
        handles = [handle for copy in self.copies for handle in copy.handles if handle.level]
        return tuple(sorted((handle.path, *handle.locks) for handle in handles))


add_holder(Databases, Holder(Databases.read_contents))


class Handle:
    """A file as one connection has opened it. A temporary file has the path ""."""

    IS_ENVIRONMENT = True  # the connection says what matters of it

    def __init__(self, path: str, file: disk.File, flags: int) -> None:
        memory = RUNNING.node.memory
        self.databases: Databases = memory.databases or Databases()
        memory.databases = self.databases
        copy = next((one for one in self.databases.copies if one.file is file), None)
        if copy is None:
            copy = WorkingCopy(file, flags & (MAIN_DATABASE | JOURNAL | LOG))
            self.databases.copies.append(copy)
        copy.handles.append(self)
        self.path, self.copy, self.level = path, copy, NONE
        self._must_sync_folder = copy.kind in (JOURNAL, LOG)
        self._has_index = False
        self._shared_slots = self._exclusive_slots = 0  # the locks in shared memory, one bit for each

    @property
    def is_current(self) -> bool:
        """Check whether the file belongs to the running process, and not to a run that the search has left."""
        return RUNNING.is_here and RUNNING.node.memory.databases is self.databases

    @property
    def locks(self) -> tuple[int, bool, bool]:
        """Return the lock on the file, and whether a transaction reads and writes the log."""
        return self.level, bool(self._shared_slots), bool(self._exclusive_slots)

    @property
    def has_view(self) -> bool:
        """Check whether the connection can read its database without a further lock."""
        return bool(self._shared_slots or (self.level and not self._has_index) or self.level == EXCLUSIVE)

    @property
    def has_moved(self) -> bool:
        """Check whether the file was renamed or removed."""
        return bool(self.path) and disk.names().get(self.path) is not self.copy.file

    def close(self) -> int:
        """Free the file and its locks."""
        self.databases.store()
        self.level = NONE
        self.copy.handles.remove(self)
        if not self.copy.handles:
            self.databases.copies.remove(self.copy)
        if not self.databases.copies:
            del RUNNING.node.memory.databases
        return OK

    def write(self, data: bytes, offset: int) -> int:
        """Replace the bytes at *offset*."""
        contents = self.copy.data
        contents += bytes(max(0, offset - len(contents)))
        contents[offset : offset + len(data)] = data
        self.copy.has_changed = True
        if self.copy.kind == MAIN_DATABASE:  # a large transaction writes before it commits
            self.databases.store()
        return OK

    def truncate(self, size: int) -> int:
        """Cut the file, or fill it with zeros."""
        del self.copy.data[size:]
        return self.write(b"", size)

    def sync(self) -> int:
        """Make the file survive a power failure. The first sync of a journal or a log includes its folder."""
        self.databases.store()
        if self.path:
            if self._must_sync_folder:
                self._must_sync_folder = False
                disk.sync_folder(disk.parent_of(self.path))
            disk.sync_file(self.copy.file)
        return OK

    # --- locks --------------------------------------------------------------------------------------------------------

    def lock(self, level: int) -> int:
        """Take a stronger lock. A writer that waits for readers keeps new ones out."""
        if level <= self.level:
            return OK
        strongest = max((other.level for other in self.copy.handles if other is not self), default=NONE)
        if strongest >= (PENDING if level == SHARED else RESERVED):
            return BUSY
        if level == EXCLUSIVE and strongest:
            self.level = PENDING if self.level >= RESERVED else self.level
            return BUSY
        self.level = level
        return OK

    def unlock(self, level: int) -> int:
        """Keep no stronger lock than *level*."""
        self.databases.store()
        self.level = min(self.level, level)
        return OK

    def has_writer(self) -> bool:
        """Check whether any connection is about to write."""
        return any(handle.level >= RESERVED for handle in self.copy.handles)

    # --- the index of a write-ahead log -------------------------------------------------------------------------------

    def map_region(self, number: int, size: int, may_extend: bool) -> int | None:
        """Return the address of a part of the shared memory, or None if there is none yet."""
        regions, self._has_index = self.copy.regions, True
        if not disk.exists(f"{self.path}-shm"):
            disk.add(f"{self.path}-shm", disk.File(_INDEX))
        while may_extend and len(regions) <= number:
            regions.append((ctypes.c_char * size)())
        return ctypes.addressof(regions[number]) if number < len(regions) else None

    def lock_slots(self, first: int, count: int, flags: int) -> int:
        """Take or free locks in the shared memory."""
        slots = (1 << count) - 1 << first
        if flags & _UNLOCKS:
            self.databases.store()
            self._shared_slots &= ~slots
            self._exclusive_slots &= ~slots
            return OK
        for other in self.copy.handles:
            taken = other._exclusive_slots | (0 if flags & _IS_SHARED else other._shared_slots)
            if other is not self and taken & slots:
                return BUSY
        if flags & _IS_SHARED:
            self._shared_slots |= slots
        else:
            self._exclusive_slots |= slots
        return OK

    def unmap(self, deletes: bool) -> int:
        """Stop using the shared memory. It ends with its last user."""
        self._has_index, self._shared_slots, self._exclusive_slots = False, 0, 0
        if not any(handle._has_index for handle in self.copy.handles):
            self.copy.regions = []
            if deletes:
                disk.names().pop(f"{self.path}-shm", None)
        return OK
