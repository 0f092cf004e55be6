"""The functions of `os` that work on files, for the disk of the running node.

Each public function here takes the place of the one with its name in `os`. `pathlib`, `glob`, `shutil`, `tempfile` and
every library are built on these, so they see the node's files too. Python's installation is read from the real disk.
"""

from __future__ import annotations

import errno
import os
import stat as modes
import zlib
from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from checker.objects.ground.clock import START
from checker.objects.ground.installation import is_installed
from checker.objects.ground.redirects import RUNNING, original, outside, redirect
from checker.objects.world import disk
from checker.objects.world.disk import File, OpenFile, fail, find, names, opened, resolve
from checker.objects.world.guard import refuse
from checker.objects.world.randomness import unique_bytes

_ACCESS: Final = os.O_RDONLY | os.O_WRONLY | os.O_RDWR
_SYNCS: Final = getattr(os, "O_SYNC", 0) | getattr(os, "O_DSYNC", 0)
_UNNAMED: Final = getattr(os, "O_TMPFILE", -1)
_ENTROPY: Final = ("/dev/random", "/dev/urandom")
_TIMES_GAP: Final = "the code reads the times of files, which were all the same: keep a time in the file or in its name"
_STANDARD_STREAMS: Final = (0, 1, 2)


class Status:
    """Does what `os.stat_result` does. Times are not kept: they would make every state a new one."""

    st_dev = st_uid = st_gid = st_rdev = st_flags = st_file_attributes = st_reparse_tag = 0
    st_nlink, st_blksize = 1, 4096
    st_atime_ns = st_mtime_ns = st_ctime_ns = int(START) * 10**9

    def __init__(self, path: str, file: File | None) -> None:
        self.st_mode = modes.S_IFDIR | 0o755 if file is None else modes.S_IFREG | 0o644
        self.st_size = 0 if file is None else len(file.data)
        self.st_blocks = -(-self.st_size // 512)
        first = path if file is None else next((name for name, one in names().items() if one is file), "")
        self.st_ino = zlib.crc32(os.fsencode(first))

    @property
    def st_mtime(self) -> float:
        """Return the time at which the node's clock began."""
        RUNNING.node.gaps.add(_TIMES_GAP)
        return START

    st_atime = st_ctime = st_birthtime = st_mtime

    def __getitem__(self, place: int) -> int:
        fields = ("mode", "ino", "dev", "nlink", "uid", "gid", "size", "atime", "mtime", "ctime")
        return int(getattr(self, f"st_{fields[place]}"))


class FolderEntry:
    """Does what `os.DirEntry` does."""

    def __init__(self, name: Any, path: Any, absolute: str) -> None:
        self.name, self.path, self._absolute = name, path, absolute

    def __fspath__(self) -> Any:
        return self.path

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        """Check whether it is a folder."""
        return disk.is_folder(self._absolute)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        """Check whether it is a file."""
        return names().get(self._absolute) is not None

    def is_symlink(self) -> bool:
        """Return False: a node has no symbolic links."""
        return False

    is_junction = is_symlink

    def stat(self, *, follow_symlinks: bool = True) -> Any:
        """Return its kind and size."""
        return stat(self._absolute)

    def inode(self) -> int:
        """Return a number that no other file has."""
        return int(self.stat().st_ino)


class FolderEntries:
    """The iterator that `os.scandir` returns."""

    def __init__(self, entries: list[FolderEntry]) -> None:
        self._entries = entries

    def __iter__(self) -> Iterator[FolderEntry]:
        return self

    def __next__(self) -> FolderEntry:
        if not self._entries:
            raise StopIteration
        return self._entries.pop(0)

    def __enter__(self) -> FolderEntries:
        return self

    def close(self, *_error: object) -> None:
        """End the iteration."""
        self._entries = []

    __exit__ = close


def _is_installed(path: str) -> bool:
    return path not in names() and is_installed(path)


def _file_of(number: int, refused: int = -1) -> File:
    """Return the file of a descriptor that was not opened with the access mode *refused*."""
    target = opened(number)
    if target.file is None:
        fail(errno.EISDIR)
    if target.flags & _ACCESS == refused:
        fail(errno.EBADF)
    return target.file


# --- names ------------------------------------------------------------------------------------------------------------


def stat(path: Any, *, dir_fd: int | None = None, follow_symlinks: bool = True) -> Any:
    """Return the kind and size of a file or folder."""
    if isinstance(path, int):
        return fstat(path)
    name = resolve(path, dir_fd)
    return original(os.stat)(name) if _is_installed(name) else Status(name, find(name, path))


def access(path: Any, _mode: int, *, dir_fd: int | None = None, **_named: Any) -> bool:
    """Check whether a file or folder exists: a node may do everything with its own."""
    try:
        stat(path, dir_fd=dir_fd)
    except OSError:
        return False
    return True


def listdir(path: Any = None) -> list[Any]:
    """Return the names in a folder, sorted."""
    path = "." if path is None else path
    folder = resolve(path)
    if _is_installed(folder):
        with outside():
            return sorted(os.listdir(path))  # noqa: PTH208
    if not disk.exists(folder) and disk.is_real_folder(folder):
        disk.note_real(folder)
        return []
    if find(folder, path) is not None:
        fail(errno.ENOTDIR, path)
    found = [os.path.basename(child) for child in disk.children(folder)]  # noqa: PTH119
    if not found and folder not in names():
        disk.note_real(folder)
    return list(map(os.fsencode, found)) if not isinstance(path, int) and type(os.fspath(path)) is bytes else found


def scandir(path: Any = None) -> Any:
    """Return the entries of a folder, sorted."""
    path = "." if path is None else path
    folder, join = resolve(path), os.path.join
    if _is_installed(folder):
        with outside():
            return os.scandir(path)
    start = "" if isinstance(path, int) else os.fspath(path)
    return FolderEntries(
        [FolderEntry(name, join(start, name), join(folder, os.fsdecode(name))) for name in listdir(path)]
    )


def mkdir(path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
    """Make a folder."""
    name = resolve(path, dir_fd)
    if disk.exists(name):
        fail(errno.EEXIST, path)
    parent = disk.parent_of(name)
    if not disk.exists(parent) and not disk.is_real_folder(parent):
        fail(errno.ENOENT, path)
    disk.add(name, None)


def rmdir(path: Any, *, dir_fd: int | None = None) -> None:
    """Remove an empty folder."""
    name = resolve(path, dir_fd)
    if find(name, path) is not None:
        fail(errno.ENOTDIR, path)
    if name not in names() or disk.children(name):
        fail(errno.ENOTEMPTY, path)
    del names()[name]


def unlink(path: Any, *, dir_fd: int | None = None) -> None:
    """Remove the name of a file."""
    name = resolve(path, dir_fd)
    if find(name, path) is None:
        fail(errno.EISDIR, path)
    del names()[name]


def rename(src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
    """Move a file or a folder, in the place of another one if there is one."""
    source, target = resolve(src, src_dir_fd), resolve(dst, dst_dir_fd)
    file = find(source, src)
    if source == target:
        return
    if source not in names() or target.startswith(source + os.sep):
        fail(errno.EINVAL, src)
    if file is not None and disk.is_folder(target):
        fail(errno.EISDIR, dst)
    if file is None and disk.exists(target):
        rmdir(target)
    for path in [path for path in names() if path == source or path.startswith(source + os.sep)]:
        disk.add(target + path.removeprefix(source), names()[path])
        del names()[path]


def link(src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None, **_named: Any) -> None:
    """Give a file a second name."""
    file, target = find(resolve(src, src_dir_fd), src), resolve(dst, dst_dir_fd)
    if file is None or disk.exists(target):
        fail(errno.EPERM if file is None else errno.EEXIST, dst)
    disk.add(target, file)


def readlink(path: Any, *, dir_fd: int | None = None) -> None:
    """Raise OSError: a node has no symbolic links."""
    stat(path, dir_fd=dir_fd)
    fail(errno.EINVAL, path)


def truncate(path: Any, length: int) -> None:
    """Cut a file, or fill it with zeros."""
    file = _file_of(path, os.O_RDONLY) if isinstance(path, int) else find(resolve(path), path)
    if file is None or length < 0:
        fail(errno.EISDIR if file is None else errno.EINVAL)
    file.resize(length)


def getcwd() -> str:
    """Return the node's current folder."""
    return resolve(".")


def chdir(path: Any) -> None:
    """Change the node's current folder."""
    listdir(path)
    RUNNING.node.memory.folder = resolve(path)


# --- descriptors ------------------------------------------------------------------------------------------------------


def open(path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
    """Return a descriptor."""
    name = resolve(path, dir_fd)
    if flags & _UNNAMED == _UNNAMED:
        fail(errno.EOPNOTSUPP, path)
    if os.fspath(path) == os.devnull or name in _ENTROPY:
        return disk.new_descriptor(OpenFile(name, File(unique_bytes(1 << 14) if name in _ENTROPY else b""), flags))
    if _is_installed(name) and not flags & (_ACCESS | os.O_CREAT):
        with outside(), os.fdopen(os.open(path, os.O_RDONLY), "rb") as real:
            return disk.new_descriptor(OpenFile(name, File(real.read()), flags))
    if flags & os.O_CREAT and not disk.exists(name):
        if not flags & (os.O_TRUNC | os.O_EXCL) and flags & os.O_RDWR:
            disk.note_real(name)
        disk.add(name, File())
    elif flags & os.O_CREAT and flags & os.O_EXCL:
        fail(errno.EEXIST, path)
    elif not disk.exists(name) and disk.is_real_folder(name):
        disk.add(name, None)
    file = find(name, path)
    if file is None and flags & _ACCESS:
        fail(errno.EISDIR, path)
    if file is not None and flags & os.O_TRUNC:
        file.resize(0)
    return disk.new_descriptor(OpenFile(name, file, flags))


def fstat(fd: int) -> Any:
    """Return the kind and size of an open file."""
    return original(os.fstat)(fd) if fd in _STANDARD_STREAMS else Status(opened(fd).path, opened(fd).file)


def pread(fd: int, length: int, offset: int) -> bytes:
    """Return up to *length* bytes at *offset*."""
    return _file_of(fd, os.O_WRONLY).data[offset : offset + length]


def read(fd: int, length: int) -> bytes:
    """Return the next bytes."""
    if fd == 0:
        refuse("waits for input (os.read), and nobody would answer during a search: hand it to an event (events=)")
    data = pread(fd, length, opened(fd).position)
    opened(fd).position += len(data)
    return data


def pwrite(fd: int, data: Any, offset: int) -> int:
    """Write at *offset*."""
    file, written = _file_of(fd, os.O_RDONLY), bytes(memoryview(data))
    if written:
        file.write(offset, written)
    if opened(fd).flags & _SYNCS:
        disk.sync_file(file)
    return len(written)


def write(fd: int, data: Any) -> int:
    """Write at the position of the descriptor, or at the end if it was opened to append."""
    if fd in _STANDARD_STREAMS:
        return int(original(os.write)(fd, data))
    target = opened(fd)
    if target.flags & os.O_APPEND:
        target.position = len(_file_of(fd).data)
    size = pwrite(fd, data, target.position)
    target.position += size
    return size


def lseek(fd: int, position: int, whence: int) -> int:
    """Move to another position."""
    target = opened(fd)
    position += (0, target.position, len(_file_of(fd).data))[whence]
    if position < 0:
        fail(errno.EINVAL)
    target.position = position
    return position


def fsync(fd: Any) -> None:
    """Make a file, or the names in a folder, survive a power failure."""
    target = opened(fd if isinstance(fd, int) else fd.fileno())
    if target.file is None:
        disk.sync_folder(target.path)
    else:
        disk.sync_file(target.file)


def sync() -> None:
    """Make everything survive a power failure."""
    RUNNING.node.memory.synced = dict(names())
    for file in filter(None, names().values()):
        file.synced = file.data


def _keep_attributes(path: Any, *_given: Any, dir_fd: int | None = None, **_named: Any) -> None:
    """Take the place of `chmod` and the like: permissions, owners and times are not kept."""
    stat(path, dir_fd=dir_fd)


def _is_kind(mode: int | None, path: Any) -> bool:
    """Check whether *path* exists, and is of the kind *mode* if that is given."""
    try:
        return modes.S_IFMT(stat(path).st_mode) == mode or (mode is None)
    except (OSError, ValueError):
        return False


def install() -> None:
    """Redirect the functions of `os`, as far as this system has them."""
    own = (stat, access, listdir, scandir, mkdir, rmdir, unlink, rename, link, readlink, truncate, getcwd, chdir)
    calls: dict[str, Any] = {call.__name__: call for call in (*own, open, fstat, pread, read, pwrite, write, lseek)}
    calls |= {"lstat": stat, "remove": unlink, "replace": rename, "ftruncate": truncate, "fchdir": chdir}
    calls |= {"fsync": fsync, "fdatasync": fsync, "sync": sync, "close": disk.close_descriptor}
    calls |= dict.fromkeys(
        ("chmod", "fchmod", "chown", "fchown", "utime", "lockf", "set_inheritable"), _keep_attributes
    )
    calls |= dict.fromkeys(("sendfile", "copy_file_range", "_fcopyfile"), lambda *_, **__: fail(errno.ENOTSUP))
    calls |= {
        "dup": lambda fd: disk.new_descriptor(opened(fd)),
        "getcwdb": lambda: os.fsencode(getcwd()),
        "listxattr": lambda *_, **__: [],
        "posix_fadvise": _keep_attributes,
        "posix_fallocate": lambda fd, offset, size: truncate(fd, max(offset + size, len(_file_of(fd).data))),
        "umask": lambda _mask: 0o022,
        "writev": lambda fd, buffers: write(fd, b"".join(buffers)),
    }
    kinds = {"exists": None, "lexists": None, "isdir": modes.S_IFDIR, "isfile": modes.S_IFREG, "islink": modes.S_IFLNK}
    calls |= {f"_path_{name}": partial(_is_kind, mode) for name, mode in kinds.items()}  # Windows has these in C
    system = __import__(os.name)
    for name, call in calls.items():
        if hasattr(system, name):
            redirect(getattr(system, name), call)
