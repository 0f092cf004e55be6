"""Makes the disk and the clock of the running node an operating system for SQLite: a "VFS".

SQLite then takes its own locks, writes its own journals, and syncs exactly where its settings say. The structures and
their functions are those of https://www.sqlite.org/c3ref/vfs.html and https://www.sqlite.org/c3ref/io_methods.html.

A connection can outlive its run, and die in the step of another one. If it had a lock, every call for it then fails.
"""

from __future__ import annotations

import ctypes
import os
import sqlite3
import sys
from collections.abc import Callable
from ctypes import c_char_p, c_int, c_int64, c_void_p
from functools import cache
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.objects.ground.raw_memory import fill_buffer, read_bytes, register_vfs, set_file_open
from checker.objects.ground.redirects import RUNNING, note_run_gap, outside
from checker.objects.world import disk
from checker.objects.world.clocks import wall_time
from checker.objects.world.guard import GUARD, refuse
from checker.objects.world.sqlite.database_disk import (
    JOURNAL,
    LOG,
    MAIN_DATABASE,
    OK,
    DatabaseHandle,
    Handle,
    JournalHandle,
    store_copies,
)
from checker.objects.world.sqlite.database_waits import BUSY_WAIT
from checker.objects.world.write_faults import crash_point, write_fails

NAME: Final = "raftframe"
FAULT_GAP: Final = untried("only the syncs of SQLite could fail, and its files never tore", Remedy.NONE)
WAIT_GAP: Final = untried(
    "an SQLite connection waited for a lock, and nothing else of its node ran in the meantime: a thread that frees "
    "the lock in time was not tried",
    Remedy.OWN_TEST,
)
_IO_ERROR, _NOT_FOUND, _CANNOT_OPEN, _SHORT_READ, _NO_FILE_TO_DELETE = 10, 12, 14, 522, 5898  # result codes
_CREATES: Final = 0x4
_HAS_MOVED, _HAS_COMMITTED = 20, 22  # operations of xFileControl
_POWERSAFE_OVERWRITE: Final = 0x1000
_SECTOR_BYTES: Final = 4096
_UNIX_EPOCH_MS: Final = 210_866_760_000_000  # SQLite counts from the Julian day 0
_INT, _INT64, _ADDRESS = (ctypes.POINTER(kind) for kind in (c_int, c_int64, c_void_p))
_HANDLES: Final[dict[int, Handle]] = {}  # by the address of SQLite's structure


def last_database() -> DatabaseHandle:
    """Return the file of the database that SQLite has opened last."""
    return next(handle for handle in reversed(_HANDLES.values()) if isinstance(handle, DatabaseHandle))


# --- calls for a file -------------------------------------------------------------------------------------------------


def _read(handle: Handle, target: int, size: int, offset: int) -> int:
    data = handle.read(size, offset)
    fill_buffer(target, data.ljust(size, b"\0"))
    return OK if len(data) == size else _SHORT_READ


def _write(handle: Handle, data: int, size: int, offset: int) -> int:
    if RUNNING.node.memory.armed_fault is not None:
        RUNNING.node.gaps.add(FAULT_GAP)
    return handle.write(read_bytes(data, size), offset)


def _sync(handle: Handle, _flags: int) -> int:
    store_copies()  # a later process reads the writes even if the sync fails
    RUNNING.node.writes += 1
    return _IO_ERROR if write_fails("sync", handle.path) else handle.sync()


def _control(handle: Handle, operation: int, argument: Any) -> int:
    if operation == _HAS_MOVED:
        return _answer(argument, isinstance(handle, DatabaseHandle) and handle.has_moved)
    if operation == _HAS_COMMITTED:
        store_copies()
        crash_point("commit", handle.path)
    return _NOT_FOUND


def _answer(target: Any, value: int | None) -> int:
    target[0] = value
    return OK


_FILE_CALLS: Final[tuple[tuple[Any, ...], ...]] = (  # each function with its arguments in C, in SQLite's order
    (Handle.close,),
    (_read, c_void_p, c_int, c_int64),
    (_write, c_void_p, c_int, c_int64),
    (lambda handle, size: handle.truncate(size), c_int64),
    (_sync, c_int),
    (lambda handle, size: _answer(size, handle.size()), _INT64),
    (lambda handle, level: handle.lock(level), c_int),
    (lambda handle, level: handle.unlock(level), c_int),
    (lambda handle, result: _answer(result, handle.has_writer()), _INT),
    (_control, c_int, _INT),
    (lambda _handle: _SECTOR_BYTES,),
    (lambda _handle: _POWERSAFE_OVERWRITE,),
    (lambda handle, *given: _answer(given[3], handle.map_region(*given[:3])), c_int, c_int, c_int, _ADDRESS),
    (DatabaseHandle.lock_slots, c_int, c_int, c_int),
    (lambda _handle: OK,),  # a barrier for threads
    (DatabaseHandle.unmap, c_int),
)


def _for_file(function: Callable[..., int]) -> Callable[..., int]:
    def call(is_in_step: bool, address: int, *given: Any) -> int:
        handle = _HANDLES.pop(address) if function is Handle.close else _HANDLES[address]
        return function(handle, *given) if is_in_step and handle.is_current else _IO_ERROR

    return call


# --- calls for the system ---------------------------------------------------------------------------------------------


def _open(name: bytes | None, address: int, flags: int, flags_taken: Any) -> int:
    set_file_open(address, is_open=False)  # else SQLite closes the file after a failure
    path = os.fsdecode(name or b"")
    if path and not disk.exists(path):
        if flags & MAIN_DATABASE:
            disk.note_real(path)
        folder = disk.parent_of(path)
        if flags & _CREATES and (disk.is_folder(folder) or (not disk.exists(folder) and disk.is_real_folder(folder))):
            disk.add(path, disk.File())
    file = disk.names().get(path) if path else disk.File()
    if file is None:
        return _CANNOT_OPEN
    if flags & MAIN_DATABASE:
        _HANDLES[address] = DatabaseHandle(path, file)
    elif path and flags & (JOURNAL | LOG):
        _HANDLES[address] = JournalHandle(path, file, is_log=bool(flags & LOG))
    else:
        _HANDLES[address] = Handle(path, file)
    set_file_open(address, is_open=True)
    return _answer(flags_taken, flags) if flags_taken else OK


def _delete(name: bytes, syncs_folder: int) -> int:
    path = os.fsdecode(name)
    if disk.names().pop(path, None) is None:
        return _NO_FILE_TO_DELETE
    if syncs_folder & 1:
        disk.sync_folder(disk.parent_of(path))
    return OK


def _access(name: bytes, _flags: int, result: Any) -> int:
    """Say whether a file exists. An empty one does not count."""
    file = disk.names().get(os.fsdecode(name))
    return _answer(result, file is not None and bool(file.data))


def _full_path(name: bytes, size: int, target: int) -> int:
    try:
        path = os.fsencode(disk.resolve(name)) + b"\0"
    except OSError:
        return _CANNOT_OPEN
    if len(path) > size:
        return _CANNOT_OPEN
    fill_buffer(target, path)
    return OK


def _sleep(microseconds: int) -> int:
    if BUSY_WAIT.seconds is None:
        note_run_gap(WAIT_GAP)
        RUNNING.node.advance(microseconds / 1e6)
    else:
        BUSY_WAIT.seconds += microseconds / 1e6
    return microseconds


_SYSTEM_CALLS: Final[dict[str, tuple[Any, ...]]] = {
    "open": (_open, c_char_p, c_void_p, c_int, _INT),
    "delete": (_delete, c_char_p, c_int),
    "access": (_access, c_char_p, c_int, _INT),
    "full_path": (_full_path, c_char_p, c_int, c_void_p),
    "sleep": (_sleep, c_int),
    "time_ms": (lambda result: _answer(result, _UNIX_EPOCH_MS + round(wall_time() * 1000)), _INT64),
}


def _for_system(function: Callable[..., int]) -> Callable[..., int]:
    return lambda is_in_step, _vfs, *given: function(*given) if is_in_step else _IO_ERROR


# --- registration -----------------------------------------------------------------------------------------------------


def _c_function(function: Callable[..., int], *arguments: Any) -> Any:
    """Return the pointer by which C code calls function(whether a step calls, a structure, *arguments)."""
    running, is_finalizing, error = RUNNING, sys.is_finalizing, _IO_ERROR  # while Python ends, it clears the globals

    def call(*given: Any) -> int:
        if is_finalizing():
            return error
        thread, is_in_step = running.thread, running.is_here
        try:
            if is_in_step:
                running.thread = None  # a step may not use ctypes
            return function(is_in_step, *given)
        except BaseException as interruption:  # no exception passes through C code, so the user's next line raises it
            GUARD.note(interruption)  # Ctrl-C ends a step in the same way
            return error
        finally:
            if is_in_step:
                running.thread = thread

    return ctypes.CFUNCTYPE(c_int, c_void_p, *arguments)(call)


@cache
def register() -> None:
    """Let `vfs=NAME` in the address of a database select the running node. The default of SQLite stays what it is."""
    with outside():
        system_calls = {name: _c_function(_for_system(call), *kinds) for name, (call, *kinds) in _SYSTEM_CALLS.items()}
        file_calls = [_c_function(_for_file(call), *kinds) for call, *kinds in _FILE_CALLS]
        is_registered = register_vfs(NAME, system_calls, file_calls)
    if not is_registered:
        refuse(f"uses SQLite {sqlite3.sqlite_version}, whose memory layout is unknown: replace it during the test")
