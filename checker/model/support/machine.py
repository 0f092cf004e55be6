"""Asks the operating system for memory, locks and rights. Linux, macOS and Windows differ only here."""

from __future__ import annotations

import _thread
import math
import os
import stat
import sys
import time
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import IO, Final

from attrs import define

from checker.errors import UsageError

ASSUMED_MEMORY: Final = 4 << 30  # bytes, if the system does not say
FULL: Final = 0.8  # of a container's memory; the visited set can grow by the rest in one step
LOOK_EVERY_S: Final = 0.05
_TICKS_PER_S: Final = 100  # the unit of times in /proc


def require_unix(feature: str) -> None:
    """Raise UsageError unless this system has the processes and signals of Unix, which *feature* needs."""
    if not hasattr(os, "killpg"):
        raise UsageError(f"{feature} needs Unix: use Linux, macOS, or WSL on Windows")


# --- memory -----------------------------------------------------------------------------------------------------------


def memory_bytes() -> int:
    """Return the memory that this process may use: the machine's, or the limit of its container."""
    container = _own_container()
    return physical_bytes() if container is None else container.limit


def is_container_full() -> bool:
    """Check whether a search must end, because its container would kill it soon."""
    container = _own_container()
    return container is not None and container.is_full()


def physical_bytes() -> int:
    """Return the memory of the machine."""
    if sys.platform == "win32":
        import ctypes

        kibibytes = ctypes.c_uint64()
        is_known = ctypes.windll.kernel32.GetPhysicallyInstalledSystemMemory(ctypes.byref(kibibytes))
        return kibibytes.value << 10 if is_known else ASSUMED_MEMORY
    try:
        return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    except AttributeError, ValueError, OSError:
        return ASSUMED_MEMORY


@define
class ContainerMemory:
    """The control group in *folder*, whose processes may use *limit* bytes together."""

    folder: Path
    limit: int
    _is_full: bool = False
    _next_look_s: float = 0.0

    def is_full(self) -> bool:
        """Check whether the processes hold most of the limit. Cached files do not count: the kernel drops them."""
        if time.monotonic() >= self._next_look_s:
            self._next_look_s = time.monotonic() + LOOK_EVERY_S
            with suppress(OSError, ValueError):
                counts = dict(line.split() for line in (self.folder / "memory.stat").read_text("ascii").splitlines())
                self._is_full = int(counts.get("anon") or counts.get("total_rss") or 0) > FULL * self.limit
        return self._is_full


@cache
def _own_container() -> ContainerMemory | None:
    return find_container(Path("/proc/self/cgroup"), Path("/sys/fs/cgroup"), physical_bytes())


def find_container(membership: Path, root: Path, physical: int) -> ContainerMemory | None:
    """Return the control group with the lowest limit below *physical*, among those of a process and all above them.

    *membership* lists the groups of the process. Within a container, their folders may be missing below *root*, which
    then is the container's own group.
    """
    found = []
    with suppress(OSError, ValueError):
        for line in membership.read_text("utf-8").splitlines():
            _, controllers, path = line.split(":", 2)
            if controllers and "memory" not in controllers.split(","):
                continue
            top, name = (root / "memory", "memory.limit_in_bytes") if controllers else (root, "memory.max")
            own = Path(path.lstrip("/"))
            for folder in (own, *own.parents):
                with suppress(OSError, ValueError):  # `max` is no limit
                    found.append(ContainerMemory(top / folder, int((top / folder / name).read_text("ascii"))))
    return min((one for one in found if one.limit < physical), key=lambda one: one.limit, default=None)


def usable_cores() -> int:
    """Return the number of cores on which this process may run."""
    return os.process_cpu_count() or 1


def peak_resident_bytes() -> int:
    """Return the most memory that this process has held, or 0 if the system does not say."""
    try:
        import resource
    except ImportError:
        return 0
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


# --- files ------------------------------------------------------------------------------------------------------------


def lock_file(file: IO[bytes]) -> None:
    """Lock *file* until it is closed. Raise OSError if it is locked already.

    The package `filelock` would not do: its import adds an audit hook, which then runs within every simulated step.
    """
    if sys.platform == "win32":
        import msvcrt

        place = file.tell()
        file.seek(1 << 62)  # Windows forbids others to read what is locked
        try:
            msvcrt.locking(file.fileno(), msvcrt.LK_NBLCK, 1)
        finally:
            file.seek(place)
        return
    with suppress(ImportError):
        import fcntl

        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)


class ProcessStopwatch:
    """Counts the `seconds` in which the process *pid*, or one *thread* of it, computes or is blocked.

    A wait for a processor or a disk does not count, so the load of the machine makes no hang. Without the /proc of
    Linux, all time counts.
    """

    def __init__(self, pid: int, thread: int | str = "*") -> None:
        self.seconds = 0.0
        self._threads, self._pattern = Path(f"/proc/{pid}/task"), f"{thread}/stat"
        self._used_s = math.inf

    def add(self, passed_s: float) -> float:
        """Count a part of the *passed_s* since the last call, by the present state. Return the `seconds`."""
        try:
            rows = [file.read_bytes().rpartition(b")")[2].split() for file in self._threads.glob(self._pattern)]
        except OSError:  # A thread has just ended, so the process is at work.
            return self.seconds
        if any(row[0] in b"RD" for row in rows):
            before_s, self._used_s = self._used_s, sum(int(row[11]) + int(row[12]) for row in rows) / _TICKS_PER_S
            passed_s = min(passed_s, max(0, self._used_s - before_s))
        self.seconds += passed_s
        return self.seconds


def end_with_parent(parent: int) -> None:
    """Start a thread that ends this process when *parent* is gone, even if that was killed while this one hangs."""

    def watch() -> None:
        while os.getppid() == parent:
            time.sleep(0.1)
        os._exit(1)

    _thread.start_new_thread(watch, ())


def writable_by_others(folder: Path) -> Path | None:
    """Return the folder, *folder* or one above it, in which other users could replace files, or None.

    In a folder with the sticky bit, such as /tmp, other users cannot replace the files of this user.
    """
    place = folder.resolve()
    if not is_private(place.stat()):
        return place
    return next((path for path in place.parents if not is_private(path.stat(), sticky=True)), None)


def is_private(about: os.stat_result, *, sticky: bool = False) -> bool:
    """Return True if only the user and root can change the file or folder with this status. With *sticky*, a folder is
    also private if others cannot replace the user's files in it.

    On Windows a status has no owner. There the rights of the user's own folders are relied on.
    """
    if not hasattr(os, "getuid"):
        return True
    if about.st_uid not in (0, os.getuid()):
        return False
    if sticky and about.st_mode & stat.S_ISVTX:
        return True
    return not about.st_mode & stat.S_IWOTH and (not about.st_mode & stat.S_IWGRP or _is_own_group(about.st_gid))


def _is_own_group(number: int) -> bool:
    """Return True if the group is root's, or the user's own: the one with the user's name and no other member."""
    try:
        import grp
        import pwd

        group, user = grp.getgrgid(number), pwd.getpwuid(os.getuid()).pw_name
    except ImportError, KeyError:
        return False
    return number == 0 or (group.gr_name == user and set(group.gr_mem) <= {user})
