"""The functions of `fcntl` for the files of the running node.

A lock of `flock` belongs to an open file, so two files of one process exclude each other. A lock of `lockf` belongs to
the process, and a node has only one: it is always granted.
"""

from __future__ import annotations

import errno
import os
import struct
import sys
from functools import partial
from typing import Any, Final

from checker.objects.ground.redirects import original, redirect
from checker.objects.world import disk
from checker.objects.world.filesystem import file_calls
from checker.objects.world.guard import refuse
from checker.objects.world.refusals import REPLACE
from checker.objects.world.switches import running_threads, system_call

_WAITS: Final = (
    "waits for a lock on {!r} that another open file of the same node holds, and nothing can free it during a step: "
    "ask with fcntl.LOCK_NB, and try again later"
)
_CLONE_FILE: Final = 0x40049409  # the request FICLONE, which most file systems lack


def install(fcntl: Any) -> None:
    """Redirect the functions of the module *fcntl*."""
    for function in (flock, lockf, ioctl):
        redirect(getattr(fcntl, function.__name__), system_call(function))
    redirect(fcntl.fcntl, control)


def _number_of(fd: Any) -> int:
    number = disk.descriptor_of(fd)
    if number < 0:
        raise ValueError(f"file descriptor cannot be a negative integer ({number})")
    return number


def flock(fd: Any, operation: int, /) -> None:
    """Take or free the lock of an open file. A change of its kind frees the old lock first, as on Linux."""
    import fcntl

    target, wanted = disk.opened(_number_of(fd)), operation & ~fcntl.LOCK_NB
    if wanted not in (fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN):
        disk.fail(errno.EINVAL)
    disk.set_or_forget(target, "lock", 0)
    if wanted == fcntl.LOCK_UN:
        return
    is_free = partial(_is_free, disk.descriptors(), target, is_exclusive=wanted == fcntl.LOCK_EX)
    if not is_free():
        if operation & fcntl.LOCK_NB:
            disk.fail(errno.EWOULDBLOCK)
        threads = running_threads()
        if threads is None:
            refuse(_WAITS.format(disk.shown_path(target.path)))
        threads.wait_for_file_lock(is_free, None)
    target.lock = wanted


def _is_free(descriptors: dict[int, Any], target: disk.OpenFile, *, is_exclusive: bool) -> bool:
    import fcntl

    subject = target.file or target.path
    others = [one for one in descriptors.values() if (one.file or one.path) == subject and one is not target]
    return not any(one.lock == fcntl.LOCK_EX or (one.lock and is_exclusive) for one in others)


def lockf(fd: Any, command: int, *_range: int) -> None:
    """Grant a lock of the process, if the file was opened for the access that it guards."""
    import fcntl

    access = disk.opened(_number_of(fd)).flags & file_calls.ACCESS
    if command != fcntl.LOCK_UN:
        if not command & (fcntl.LOCK_SH | fcntl.LOCK_EX):
            raise ValueError("unrecognized lockf argument")
        if access == (os.O_WRONLY if command & fcntl.LOCK_SH else os.O_RDONLY):
            disk.fail(errno.EBADF)


def control(fd: Any, command: int, argument: Any = 0, /) -> Any:
    """Do what `fcntl.fcntl` does."""
    import fcntl

    number = _number_of(fd)
    if number in file_calls.STANDARD_STREAMS and command in (fcntl.F_GETFL, fcntl.F_GETFD):
        return original(fcntl.fcntl)(number, command)
    if command == fcntl.F_GETFD:
        return 0 if file_calls.get_inheritable(number) else fcntl.FD_CLOEXEC
    if command == fcntl.F_SETFD:
        file_calls.set_inheritable(number, not argument & fcntl.FD_CLOEXEC)
        return 0
    if file_calls.socket_of(number):
        if command == fcntl.F_SETFL and not argument & os.O_ASYNC:
            file_calls.set_blocking(number, not argument & os.O_NONBLOCK)
            return 0
        if command != fcntl.F_GETFL:
            refuse(f"calls fcntl.fcntl with the command {command} on a socket, which is not modelled: {REPLACE}")
        return os.O_RDWR | (0 if file_calls.get_blocking(number) else os.O_NONBLOCK)
    target, changeable = disk.opened(number), os.O_APPEND | os.O_NONBLOCK
    if command == fcntl.F_GETFL:
        return target.flags & ~(os.O_CREAT | os.O_EXCL | os.O_TRUNC | os.O_CLOEXEC)
    if command in (fcntl.F_SETLK, fcntl.F_SETLKW):
        return bytes(argument)
    if command == fcntl.F_GETLK and sys.platform == "linux":  # its structure begins with the kind of the lock
        return struct.pack("h", fcntl.F_UNLCK) + bytes(argument)[2:]
    if command == fcntl.F_SETFL:
        target.flags = target.flags & ~changeable | argument & changeable
    elif command == getattr(fcntl, "F_FULLFSYNC", None):
        file_calls.fsync(number)
    else:
        refuse(f"calls fcntl.fcntl with the command {command}, which the files of a node lack: {REPLACE}")
    return 0


def ioctl(_fd: Any, request: int, *_given: Any) -> None:
    """Decline to clone a file, so that the caller copies it. Refuse every other request."""
    if request != _CLONE_FILE:
        refuse(f"calls fcntl.ioctl, which would reach the real machine: {REPLACE}")
    disk.fail(errno.EOPNOTSUPP)
