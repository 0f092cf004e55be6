"""The result of `os.stat` for a node's file or folder, and its permissions."""

from __future__ import annotations

import os
import stat as modes
import zlib
from collections.abc import Iterator
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.late_threads import REQUESTS, can_restart
from checker.objects.ground.clock import START
from checker.objects.ground.redirects import RUNNING, note_run_gap, original
from checker.objects.world import disk
from checker.objects.world.callers import calling_module, is_called_by_service
from checker.objects.world.disk import File
from checker.objects.world.guard import refuse
from checker.objects.world.pipes import Pipe
from checker.objects.world.sqlite.database_files import is_log

FOLDER_MODE: Final = 0o755
_RIGHTS_GAP: Final = untried(
    "the code removes permissions from a file or folder, and ran only as root, whom they do not restrict", Remedy.CODE
)
_LOG_GAP: Final = untried(
    "the code reads the size of an SQLite write-ahead log, and only the smallest was tried: a real log can have "
    "several versions of a page",
    Remedy.CODE,
)
_FOLDER_INODES: Final = 1 << 32  # and above; those of files count from 1
_FIELDS: Final = ("mode", "ino", "dev", "nlink", "uid", "gid", "size", "atime", "mtime", "ctime")


class Status:
    """Does what `os.stat_result` does. A file has one timestamp, that of its last change."""

    st_dev = st_rdev = st_flags = st_file_attributes = st_reparse_tag = 0
    st_uid, st_gid = (os.getuid(), os.getgid()) if hasattr(os, "getuid") else (0, 0)
    st_blksize = 4096
    LATER_FIELDS = "_time"

    def __init__(self, path: str, file: File | None) -> None:
        self._subject = path if file is None else file
        if file is None:
            self.st_mode, self._size = modes.S_IFDIR | RUNNING.node.memory.folder_modes.get(path, FOLDER_MODE), 4096
            self.st_nlink = 2 + sum(map(disk.is_folder, disk.children(path)))
        else:
            self.st_mode, self._size = (
                (modes.S_IFIFO if type(file) is Pipe else modes.S_IFREG) | file.mode,
                len(file.data),
            )
            self.st_nlink = list(disk.names().values()).count(file)
        self._time: float = RUNNING.node.memory.folder_times.get(path, START) if file is None else file.modified
        self.st_blocks = -(-self._size // self.st_blksize) * 8

    @property
    def st_ino(self) -> int:
        """Return a number that no other file of the node has ever had. A file gets it when code first asks."""
        file, memory = self._subject, RUNNING.node.memory
        if isinstance(file, str):
            return _FOLDER_INODES + zlib.crc32(os.fsencode(file))
        if not file.inode:
            file.inode = memory.inodes = memory.inodes + 1
        return file.inode

    @property
    def st_size(self) -> int:
        """Return the number of bytes."""
        if isinstance(self._subject, File) and is_log(self._subject.data) and calling_module() != "shutil":
            note_run_gap(_LOG_GAP)
        return self._size

    @property
    def st_mtime(self) -> float:
        """Return the time of the last change. Begin the search again if its nodes do not keep such times yet."""
        node = RUNNING.node
        if not node.keeps_file_times and (is_called_by_service() or calling_module() == "genericpath"):
            REQUESTS.add(node.file_times_request)
            if can_restart():
                refuse("reads the timestamp of a file in a run that began without timestamps")
        return self._time

    @property
    def st_mtime_ns(self) -> int:
        """Return the same in nanoseconds."""
        return int(float(self.st_mtime) * 10**6) * 1000

    st_atime = st_ctime = st_birthtime = st_mtime
    st_atime_ns = st_ctime_ns = st_mtime_ns

    def __reduce__(self) -> Any:
        return os.stat_result(self).__reduce__()

    def __len__(self) -> int:
        return len(_FIELDS)

    def __iter__(self) -> Iterator[int]:
        return map(self.__getitem__, range(len(_FIELDS)))

    def __getitem__(self, place: Any) -> Any:
        return tuple(self)[place] if isinstance(place, slice) else int(getattr(self, f"st_{_FIELDS[place]}"))

    def __eq__(self, other: Any) -> bool:
        return isinstance(other, Status | tuple) and tuple(self) == tuple(other)

    def __hash__(self) -> int:
        return hash(tuple(self))


def is_same_file(one: Any, other: Any) -> bool:
    """Do what `os.path.samestat` does, without giving the files numbers: `shutil` asks before each copy."""
    if type(one) is Status and type(other) is Status:
        return one._subject == other._subject
    return bool(original(os.path.samestat)(one, other))


def set_mode(path: str, file: File | None, mode: int) -> None:
    """Set the permissions of a file, or of the folder at *path*."""
    mode, memory = modes.S_IMODE(mode), RUNNING.node.memory
    if ~mode & (0o700 if file is None else 0o600):
        note_run_gap(_RIGHTS_GAP)
    if file is not None:
        disk.set_or_forget(file, "mode", mode)
    else:
        found = sorted({**memory.folder_modes, path: mode}.items())
        disk.set_or_forget(memory, "folder_modes", {name: one for name, one in found if one != FOLDER_MODE})
