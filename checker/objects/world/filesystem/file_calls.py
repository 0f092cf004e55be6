"""The functions of `os` that work on files, for the disk of the running node.

Each public function here takes the place of the one with its name in `os`. `pathlib`, `glob`, `shutil`, `tempfile` and
every library are built on these, so they see the node's files too. Python's installation is read from the real disk.
"""

from __future__ import annotations

import errno
import operator
import os
import stat as modes
from functools import partial
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.faults.write_faults import FAIL_READ
from checker.objects.ground.installation import is_installed
from checker.objects.ground.redirects import RUNNING, original, outside, redirect
from checker.objects.world import disk
from checker.objects.world.disk import File, OpenFile, fail, find, names, opened, resolve
from checker.objects.world.filesystem import listings
from checker.objects.world.filesystem.file_status import FOLDER_MODE, Status, is_same_file, set_mode
from checker.objects.world.guard import refuse
from checker.objects.world.pipes import PipeEnd, pipe2
from checker.objects.world.randomness import unique_bytes
from checker.objects.world.switches import system_call
from checker.objects.world.write_faults import accepted_bytes, crash_point, failure_point, sync_point

ACCESS: Final = os.O_RDONLY | os.O_WRONLY | os.O_RDWR
STANDARD_STREAMS: Final = (0, 1, 2)
_SYNCS: Final = getattr(os, "O_SYNC", 0) | getattr(os, "O_DSYNC", 0)
_UNNAMED: Final = getattr(os, "O_TMPFILE", -1)
_ONLY_FOLDER: Final = getattr(os, "O_DIRECTORY", 0)
_SEEK_DATA, _SEEK_HOLE = getattr(os, "SEEK_DATA", None), getattr(os, "SEEK_HOLE", None)
_DEVICES: Final = ("/dev/null", "/dev/random", "/dev/urandom")
FOLDER_CRASH_GAP: Final = untried("no fault came directly at mkdir or rmdir", Remedy.NONE)
_DISK_STATUS: Final = (4096, 4096, 1 << 28, 1 << 27, 1 << 27, 1 << 26, 1 << 25, 1 << 25, 0, 255)  # 1 TiB, half full


def _on_disk(number: int, error: int = errno.ESPIPE) -> OpenFile:
    """Return what a descriptor stands for. Fail with *error* for a pipe."""
    target = opened(number)
    return fail(error) if type(target) is PipeEnd else target


def _file_of(number: int, refused: int = -1) -> File:
    """Return the file of a descriptor that was not opened with the access mode *refused*."""
    target = _on_disk(number)
    if target.flags & ACCESS == refused:
        fail(errno.EBADF)
    if target.file is None:
        fail(errno.EISDIR)
    return target.file


# --- names ------------------------------------------------------------------------------------------------------------


def stat(path: Any, *, dir_fd: int | None = None, follow_symlinks: bool = True) -> Any:
    """Return the kind and size of a file or folder."""
    if isinstance(path, int):
        return fstat(path)
    name = resolve(path, dir_fd)
    return (
        original(os.stat)(name) if disk.is_only_installed(name) or name in _DEVICES else Status(name, find(name, path))
    )


def access(path: Any, mode: int, *, dir_fd: int | None = None, **_named: Any) -> bool:
    """Check whether a file or folder exists, and its owner has the rights in *mode*."""
    try:
        return not mode << 6 & ~stat(path, dir_fd=dir_fd).st_mode
    except OSError:
        return False


def mkdir(path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
    """Make a folder."""
    name = resolve(path, dir_fd)
    if disk.exists(name):
        fail(errno.EEXIST, path)
    _expect_parent(name, path)
    disk.add(name, None)
    disk.touch(name)
    set_mode(name, None, mode & ~RUNNING.node.memory.umask)
    _note_spared_change()


def _note_spared_change() -> None:
    if RUNNING.node.memory.armed_fault is not None:
        RUNNING.node.gaps.add(FOLDER_CRASH_GAP)


def _expect_parent(name: str, given: Any) -> None:
    parent = disk.parent_of(name)
    if not disk.exists(parent) and not disk.is_real_folder(parent):
        fail(errno.ENOENT, given)


def rmdir(path: Any, *, dir_fd: int | None = None) -> None:
    """Remove an empty folder."""
    name = resolve(path, dir_fd)
    if find(name, path) is not None:
        fail(errno.ENOTDIR, path)
    if os.fsdecode(path).rpartition(os.sep)[2] == os.curdir:
        fail(errno.EINVAL, path)
    if name not in names() or disk.children(name):
        fail(errno.ENOTEMPTY, path)
    del names()[name]
    disk.note_folder_change(disk.parent_of(name))
    set_mode(name, None, FOLDER_MODE)
    _note_spared_change()


def unlink(path: Any, *, dir_fd: int | None = None) -> None:
    """Remove the name of a file."""
    name = resolve(path, dir_fd)
    if find(name, path) is None:
        fail(errno.EISDIR, path)
    del names()[name]
    disk.touch(disk.parent_of(name))
    crash_point("removal", name)


def rename(src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
    """Move a file or a folder, in the place of another one if there is one."""
    source, target = resolve(src, src_dir_fd), resolve(dst, dst_dir_fd)
    _expect_parent(target, src)
    file, table = find(source, src), names()
    if source == target or (file is not None and table.get(target) is file):
        return
    if source not in table or target.startswith(source + os.sep):
        fail(errno.EINVAL, src)
    if file is None:
        failure_point("renaming", source)
        _move_folder(source, target)
        disk.note_folder_change(disk.parent_of(source))
        disk.note_folder_change(disk.parent_of(target))
        crash_point("renaming", source)
        return
    if os.fsdecode(dst).endswith(os.sep):
        fail(errno.ENOTDIR, src)
    if disk.is_folder(target):
        fail(errno.ENOTEMPTY if source.startswith(target + os.sep) else errno.EISDIR, src)
    failure_point("replacement", target)
    disk.add(target, file)
    del table[source]
    disk.note_folder_change(disk.parent_of(source))
    disk.note_file_move(file, source, target)
    crash_point("replacement", target)


def _move_folder(source: str, target: str) -> None:
    """Move a folder with all that is in it. Descriptors and the current folder follow."""
    memory = RUNNING.node.memory

    def moved(path: str) -> str:
        return disk.after_moves(path, {source: target})

    if disk.exists(target):
        rmdir(target)
    disk.note_folder_move(source, target)
    for path in [path for path in names() if moved(path) != path]:
        disk.add(moved(path), names().pop(path))
    for one in disk.descriptors().values():
        one.path = moved(one.path)
    if memory.folder is not None:
        memory.folder = moved(memory.folder)
    if memory.folder_modes:
        memory.folder_modes = dict(sorted((moved(path), mode) for path, mode in memory.folder_modes.items()))


def link(src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None, **_named: Any) -> None:
    """Give a file a second name."""
    file, target = find(resolve(src, src_dir_fd), src), resolve(dst, dst_dir_fd)
    _expect_parent(target, src)
    if file is None or disk.exists(target):
        fail(errno.EEXIST if disk.exists(target) else errno.EPERM, src)
    disk.add(target, file)
    crash_point("creation", target)


def _with_both_names(function: Any) -> Any:
    """Return *function*, whose errors then name its source and its target."""

    def call(src: Any, dst: Any, **named: Any) -> None:
        try:
            function(src, dst, **named)
        except OSError as error:
            error.filename, error.filename2 = os.fspath(src), os.fspath(dst)
            raise

    return call


def readlink(path: Any, *, dir_fd: int | None = None) -> None:
    """Raise OSError: a node has no symbolic links."""
    stat(path, dir_fd=dir_fd)
    fail(errno.EINVAL, path)


def truncate(path: Any, length: int) -> None:
    """Cut a file, or fill it with zeros."""
    if length < 0 or (isinstance(path, int) and not _on_disk(path, errno.EINVAL).flags & ACCESS):
        fail(errno.EINVAL)
    file = _file_of(path) if isinstance(path, int) else find(resolve(path), path)
    if file is None:
        fail(errno.EISDIR, path)
    file.resize(length)
    crash_point("truncation", resolve(path))


def getcwd() -> str:
    """Return the node's current folder."""
    folder = resolve(".")
    return folder if disk.exists(folder) or disk.is_real_folder(folder) else fail(errno.ENOENT)


def chdir(path: Any) -> None:
    """Change the node's current folder."""
    folder = resolve(path)
    listings.paths_in(folder, path)
    RUNNING.node.memory.folder = folder


def chmod(path: Any, mode: int, *, dir_fd: int | None = None, **_named: Any) -> None:
    """Set the permissions of a file or folder."""
    name = resolve(path, dir_fd)
    set_mode(name, opened(path).file if isinstance(path, int) else find(name, path), mode)


def chown(path: Any, uid: int, gid: int, *, dir_fd: int | None = None, **_named: Any) -> None:
    """Refuse to change the owner."""
    status = stat(path, dir_fd=dir_fd)
    if operator.index(uid) not in (-1, status.st_uid) or operator.index(gid) not in (-1, status.st_gid):
        refuse("gives a file another owner or group, which is not modelled: replace the call during the test")


def utime(path: Any, times: Any = None, *, ns: Any = None, dir_fd: int | None = None, **_named: Any) -> None:
    """Set the time of the last change."""
    name = resolve(path, dir_fd)
    file = opened(path).file if isinstance(path, int) else find(name, path)
    disk.touch(file or name, times[1] if times else ns and ns[1] / 10**9)


def statvfs(path: Any) -> os.statvfs_result:
    """Return the size of the disk, which never fills up."""
    stat(path)
    return os.statvfs_result(_DISK_STATUS)


def umask(mask: int) -> int:
    """Set the permissions that new files lack, and return the old ones."""
    old: int = RUNNING.node.memory.umask
    disk.set_or_forget(RUNNING.node.memory, "umask", mask & 0o777)
    return old


# --- descriptors ------------------------------------------------------------------------------------------------------


def open(path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
    """Return a descriptor."""
    name = resolve(path, dir_fd)
    return disk.new_descriptor(OpenFile(name, file_to_open(name, path, flags, mode), flags))


def file_to_open(name: str, given: Any, flags: int, mode: int) -> File | None:
    """Return the file at the absolute path *name*, made or emptied as *flags* say. Return None for a folder."""
    file = names().get(name)
    if flags & _UNNAMED == _UNNAMED:
        listings.paths_in(name, given)
        return _new_file(mode)
    if file is None and not disk.is_folder(name):
        return _missing_file(name, given, flags, mode)
    if flags & os.O_CREAT and flags & os.O_EXCL:
        fail(errno.EEXIST, given)
    if file is None:
        return fail(errno.EISDIR, given) if flags & (ACCESS | os.O_CREAT | os.O_TRUNC) else None
    if flags & _ONLY_FOLDER:
        fail(errno.ENOTDIR, given)
    if file.is_muted and flags & ACCESS != os.O_WRONLY:
        refuse("reads a file of `logging`, whose records are not stored: write that file with open()")
    disk.settle_maps()
    if flags & os.O_TRUNC:
        file.resize(0)
        crash_point("truncation", name)
    return file


def _missing_file(name: str, given: Any, flags: int, mode: int) -> File | None:
    """Return what opens at a path that the node's disk does not have."""
    if name in _DEVICES or os.fspath(given) == os.devnull:
        return File(unique_bytes(1 << 14) if name.endswith("random") else b"")
    if flags & os.O_CREAT:
        if os.fsdecode(given).endswith(os.sep):
            fail(errno.EISDIR, given)
        if not flags & (os.O_TRUNC | os.O_EXCL) and flags & os.O_RDWR:
            disk.note_real(name)
        disk.add(name, file := _new_file(mode))
        disk.touch(file)
        crash_point("creation", name)
        return file
    if disk.is_real_folder(name):
        disk.add(name, None)
        return file_to_open(name, given, flags, mode)
    if is_installed(name) and not flags & ACCESS:
        with outside(), os.fdopen(os.open(name, os.O_RDONLY), "rb") as real:
            return File(real.read())
    return find(name, given)


def _new_file(mode: int) -> File:
    file, mode = File(), mode & ~RUNNING.node.memory.umask
    if mode != file.mode:
        set_mode("", file, mode)
    return file


def dup2(fd: int, fd2: int, inheritable: bool = True) -> int:
    """Let the descriptor *fd2* stand for the same open file as *fd*."""
    if min(fd, fd2) < disk.FIRST_DESCRIPTOR:
        refuse("redirects a descriptor of the real process (os.dup2): replace the call during the test")
    disk.descriptors()[fd2] = opened(fd)
    set_inheritable(fd2, inheritable)
    return fd2


def socket_of(number: int) -> Any:
    """Return the kernel's side of the socket that has a descriptor, or None."""
    return RUNNING.node.memory.sockets and RUNNING.node.memory.sockets.file_at(number)


def get_inheritable(fd: int) -> bool:
    """Return the flag of a file or a socket. It has no effect, since a node starts no process."""
    return fd in STANDARD_STREAMS or fd in (socket_of(fd) or opened(fd)).inheritable


def set_inheritable(fd: int, inheritable: bool) -> None:
    """Remember that flag."""
    if fd not in STANDARD_STREAMS and bool(inheritable) != get_inheritable(fd):
        target = socket_of(fd) or opened(fd)
        disk.set_or_forget(target, "inheritable", tuple(sorted({*target.inheritable} ^ {fd})))


def get_blocking(fd: int) -> bool:
    """Check whether a descriptor lacks O_NONBLOCK, which only pipes and sockets obey."""
    if sock := socket_of(fd):
        return bool(sock.is_blocking)
    return fd in STANDARD_STREAMS or not opened(fd).flags & os.O_NONBLOCK


def set_blocking(fd: int, blocking: bool) -> None:
    """Set or clear that flag."""
    if sock := socket_of(fd):
        disk.set_or_forget(sock, "is_blocking", bool(blocking))
    elif fd not in STANDARD_STREAMS:
        opened(fd).flags = opened(fd).flags & ~os.O_NONBLOCK | (0 if blocking else os.O_NONBLOCK)


def fstat(fd: int) -> Any:
    """Return the kind and size of an open file."""
    return original(os.fstat)(fd) if fd in STANDARD_STREAMS else Status(opened(fd).path, opened(fd).file)


def pread(fd: int, length: int, offset: int) -> bytes:
    """Return up to *length* bytes at *offset*."""
    if min(length, offset) < 0:
        fail(errno.EINVAL)
    data = _file_of(fd, os.O_WRONLY).data[offset : offset + length]
    if data and RUNNING.node.memory.armed_fault and opened(fd).file in names().values():  # not a device or a library
        failure_point("read", opened(fd).path, FAIL_READ)
    return data


def read(fd: int, length: int) -> bytes:
    """Return the next bytes."""
    if fd == 0:
        refuse("waits for input (os.read), and nobody would answer during a search: hand it to an event (events=)")
    if type(target := opened(fd)) is PipeEnd:
        return target.read(length)
    data = pread(fd, length, target.position)
    target.position += len(data)
    return data


def readv(fd: int, buffers: Any, offset: int | None = None, _flags: int = 0) -> int:
    """Fill *buffers* with the next bytes, or with those at *offset*."""
    views = [memoryview(buffer).cast("B") for buffer in buffers]
    size = sum(map(len, views))
    rest = data = read(fd, size) if offset is None else pread(fd, size, offset)
    for view in views:
        view[: len(rest)], rest = rest[: len(view)], rest[len(view) :]
    return len(data)


def pwrite(fd: int, data: Any, offset: int) -> int:
    """Write at *offset*. A descriptor that was opened to append writes at the end, as on Linux."""
    target = _on_disk(fd)
    if offset < 0:
        fail(errno.EINVAL)
    position = target.position
    try:
        target.position = offset
        return write_to(target, data)
    finally:
        target.position = position


def write(fd: int, data: Any) -> int:
    """Write at the position of the descriptor, or at the end if it was opened to append."""
    return int(original(os.write)(fd, data)) if fd in STANDARD_STREAMS else write_to(opened(fd), data)


def write_to(target: OpenFile, data: Any) -> int:
    """Do what `write` does, for the file behind a descriptor."""
    file, flags, written = target.file, target.flags, data if type(data) is bytes else bytes(memoryview(data))
    if file is None or not flags & ACCESS:
        fail(errno.EBADF)
    if type(target) is PipeEnd:
        return target.write(written)
    if written and target.path != os.devnull:
        position = len(file.data) if flags & os.O_APPEND else target.position
        written = written[: accepted_bytes(target, position, len(written), len(file.data))]
        file.write(position, written)
        target.position = position + len(written)
        if flags & os.O_APPEND and RUNNING.node.has_damage_events:
            file.is_log = True
        if flags & _SYNCS:
            disk.sync_file(file, file.pages_beside(position, target.position))
        crash_point("write", target.path)
    return len(written)


def copy_file_range(
    src: int, dst: int, count: int, offset_src: int | None = None, offset_dst: int | None = None
) -> int:
    """Copy bytes from one file to another."""
    if opened(dst).flags & os.O_APPEND:
        fail(errno.EBADF)
    data = read(src, count) if offset_src is None else pread(src, count, offset_src)
    return write(dst, data) if offset_dst is None else pwrite(dst, data, offset_dst)


def sendfile(out_fd: int, in_fd: int, offset: int | None, count: int) -> int:
    """Do the same, with the arguments in another order."""
    return fail(errno.EINVAL) if opened(out_fd).flags & os.O_APPEND else copy_file_range(in_fd, out_fd, count, offset)


def lseek(fd: int, position: int, whence: int) -> int:
    """Move to another position. A file has no holes."""
    target, position = _on_disk(fd), operator.index(position)
    size = 0 if target.file is None else len(target.file.data)
    if whence in (_SEEK_DATA, _SEEK_HOLE):
        if not 0 <= position < size:
            fail(errno.ENXIO)
        position = position if whence == _SEEK_DATA else size
    elif whence not in range(3) or (position := position + (0, target.position, size)[whence]) < 0:
        fail(errno.EINVAL)
    target.position = position
    return position


def posix_fallocate(fd: int, offset: int, length: int) -> None:
    """Make a file at least as long as the end of a part."""
    if offset < 0 or length <= 0:
        fail(errno.EINVAL)
    file = _file_of(fd, os.O_RDONLY)
    file.resize(max(offset + length, len(file.data)))


def lockf(fd: int, command: int, _length: int, /) -> None:
    """Grant a lock of the process, which has no other one to wait for."""
    if opened(fd).flags & ACCESS == os.O_RDONLY and command in (os.F_LOCK, os.F_TLOCK):
        fail(errno.EBADF)


def fsync(fd: Any) -> None:
    """Make a file, or the names in a folder, survive a power failure."""
    target = _on_disk(disk.descriptor_of(fd), errno.EINVAL)
    sync_point(target.file, target.path)
    if target.file is not None:
        disk.sync_file(target.file)
    elif (target.path, RUNNING.node.is_in_thread) not in RUNNING.node.memory.dropped_folders:
        disk.sync_folder(target.path)
    crash_point("sync", target.path)


def _expect_file(path: Any, *_given: Any, dir_fd: int | None = None, **_named: Any) -> None:
    """Take the place of calls that change only the speed."""
    stat(path, dir_fd=dir_fd)


def _is_kind(mode: int | None, path: Any) -> bool:
    """Check whether *path* exists, and is of the kind *mode* if that is given."""
    try:
        return modes.S_IFMT(stat(path).st_mode) == mode or (mode is None)
    except OSError, ValueError:
        return False


def install() -> None:
    """Redirect the functions of `os`, as far as this system has them."""
    for_names = (stat, access, listings.listdir, listings.scandir, mkdir, rmdir, unlink, readlink, truncate, getcwd)
    for_descriptors = (open, dup2, fstat, pread, read, readv, pwrite, write, lseek, copy_file_range, sendfile)
    own = (
        *for_names,
        chdir,
        chmod,
        chown,
        utime,
        statvfs,
        umask,
        *for_descriptors,
        posix_fallocate,
        lockf,
        fsync,
        pipe2,
    )
    calls: dict[str, Any] = {
        call.__name__: call for call in (*own, get_inheritable, set_inheritable, get_blocking, set_blocking)
    }
    calls |= {
        "rename": _with_both_names(rename),
        "replace": _with_both_names(rename),
        "link": _with_both_names(link),
        "lstat": stat,
        "fstatvfs": statvfs,
        "remove": unlink,
        "ftruncate": truncate,
        "fchdir": chdir,
        "preadv": readv,
        "fchmod": chmod,
        "fchown": chown,
        "lchown": chown,
        "fdatasync": fsync,
        "sync": disk.sync_all,
        "close": disk.close_descriptor,
        "posix_fadvise": _expect_file,
        "dup": lambda fd: disk.new_descriptor(opened(fd)),
        "pipe": lambda: pipe2(os.O_CLOEXEC),
        "_fcopyfile": lambda *_given: fail(errno.ENOTSUP),
        "getcwdb": lambda: os.fsencode(getcwd()),
        "listxattr": lambda path=".", **_named: _expect_file(path) or [],  # type: ignore[func-returns-value]  # it raises
        "readinto": lambda fd, buffer: readv(fd, [buffer]),
        "writev": lambda fd, buffers: write(fd, b"".join(buffers)),
    }
    redirect(os.path.samestat, is_same_file)
    kinds = {"exists": None, "lexists": None, "isdir": modes.S_IFDIR, "isfile": modes.S_IFREG, "islink": modes.S_IFLNK}
    calls |= {f"_path_{name}": partial(_is_kind, mode) for name, mode in kinds.items()}  # Windows has these in C
    system = __import__(os.name)
    for name, call in calls.items():
        if hasattr(system, name):
            polls = name in ("stat", "lstat", "access", "listdir")
            redirect(getattr(system, name), call if name.startswith("getcwd") else system_call(call, polls=polls))
