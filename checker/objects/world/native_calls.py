"""Refuses the system calls by which C code in a step would reach a real file, socket or process.

Python announces none of them, so the kernel hands them over (`ground/dispatch.py`). A call that is not known to be
harmless never runs. Imports and debuggers work `outside` of the step, where no call is dispatched.

Changing to another folder would not protect real files: it would affect the other threads of the user's process.
"""

from __future__ import annotations

import itertools
import os
import re
import socket
import sys
from pathlib import Path
from typing import Any, Final

from checker.model.caveats import Caveat, CaveatKind, Remedy, untried
from checker.model.support.own_code import top_level
from checker.objects.ground import dispatch
from checker.objects.ground.dispatch import SystemCall
from checker.objects.ground.installation import is_installed, is_library_file
from checker.objects.ground.redirects import RUNNING, note_run_gap, outside, redirect_method
from checker.objects.world import disk
from checker.objects.world.guard import GUARD, StepInterrupted
from checker.objects.world.refusals import REPLACE

UNGUARDED_GAP: Final = untried(
    "C code was not kept from real files, sockets and processes: that needs Linux 5.11 or later on x86-64",
    Remedy.OWN_TEST,
)


def note_shared_state(cause: str, condition: str) -> None:
    """Rule out a pass, since the running node may change what all nodes share. That is harmless on the *condition*."""
    if "private_state" not in RUNNING.node.without:
        text = f'{cause}: if {condition}, write without=["private_state"]; else replace it during the test'
        note_run_gap(Caveat(text, CaveatKind.INCONCLUSIVE))


def note_extension(name: str, file: str) -> None:
    """Rule out a pass if *file* is a C extension of the project. A real process can load that only once."""
    if not is_library_file(file):
        cause = f"all nodes share the C extension {name}, and a restart does not reset its global variables"
        note_shared_state(cause, "it keeps nothing there")


def _numbers(names_and_numbers: str) -> dict[int, str]:
    return {int(number): name for name, number in re.findall(r"(\w+)=(\d+)", names_and_numbers)}


# These calls stay within the process, or only look. A new socket reaches nothing until it is bound or connected.
_HARMLESS: Final = _numbers(
    """
    mmap=9 mprotect=10 munmap=11 brk=12 mremap=25 mincore=27 madvise=28 mlock=149 munlock=150 mbind=237 mlock2=325
    get_mempolicy=239 membarrier=324 futex=202 sched_yield=24 sched_setaffinity=203 sched_getaffinity=204 getcpu=309
    nanosleep=35 getitimer=36 alarm=37 setitimer=38 gettimeofday=96 times=100 time=201 clock_gettime=228
    clock_getres=229 clock_nanosleep=230 restart_syscall=219 rt_sigaction=13 rt_sigprocmask=14 tgkill=234
    exit=60 exit_group=231
    getpid=39 getppid=110 gettid=186 getuid=102 getgid=104 geteuid=107 getegid=108 getgroups=115 uname=63 getrlimit=97
    getrusage=98 sysinfo=99 prlimit64=302 prctl=157 arch_prctl=158 getrandom=318 getcwd=79
    stat=4 fstat=5 lstat=6 newfstatat=262 statx=332 statfs=137 fstatfs=138 access=21 faccessat=269 faccessat2=439
    readlink=89 readlinkat=267 getdents64=217 read=0 pread64=17 readv=19 lseek=8 fadvise64=221 ioctl=16 fcntl=72
    close=3 dup=32 pipe=22 pipe2=293 eventfd2=290 socket=41 socketpair=53 getsockname=51 getpeername=52 setsockopt=54
    getsockopt=55 poll=7 ppoll=271 select=23 pselect6=270 epoll_create1=291 epoll_ctl=233 epoll_wait=232 epoll_pwait=281
    """
)
_OPENS: Final = _numbers("open=2 openat=257")
_WRITES: Final = _numbers("write=1 writev=20")
_STARTS: Final = _numbers("clone=56 fork=57 vfork=58 execve=59 clone3=435 getpgrp=111")  # the last announces a fork
_SOCKET_CALLS: Final = _numbers(
    "connect=42 accept=43 sendto=44 recvfrom=45 sendmsg=46 recvmsg=47 shutdown=48 bind=49 listen=50 accept4=288"
)
_FILE_CHANGES: Final = _numbers(
    """
    pwrite64=18 msync=26 flock=73 fsync=74 fdatasync=75 truncate=76 ftruncate=77 rename=82 mkdir=83 rmdir=84 creat=85
    link=86 unlink=87 symlink=88 chmod=90 mkdirat=258 unlinkat=263 renameat=264 renameat2=316
    """
)
_NAMES: Final = _OPENS | _WRITES | _STARTS | _SOCKET_CALLS | _FILE_CHANGES
_CHANGING_FLAGS: Final = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_SYSTEM_FILES: Final = ("/etc/", "/proc/", "/sys/", "/lib/", "/lib64/", "/dev/urandom", f"{sys.base_prefix}/ssl/")
_USER_DATABASES: Final = ("/var/run/nscd/", "/run/systemd/", "/var/lib/sss/")  # libc asks these before /etc/passwd
_LIBC: Final = re.compile(r"/(libc[.-]|libpthread|libnss_|ld-)[^/]*$")
_COMPUTING_POOL: Final = re.compile(r"(openblas|libg?omp|libiomp|libmkl)[^/]*$")


class InnerSockets:
    """The real sockets that C code may use, because their other ends are in this process: see `servers/libpq.py`."""

    def __init__(self) -> None:
        self.door: str | None = None  # the abstract name at which this process is listening just now
        self.inodes: set[int] = set()

    def allow(self, call: SystemCall, name: str) -> bool:
        """Check whether *call* connects to the `door`, or uses one of the `inodes`."""
        if name == "connect":
            return call.text(1) == chr(socket.AF_UNIX) and not call.text(1, offset=2) and call.text(1, 3) == self.door
        return name in ("sendto", "recvfrom") and os.fstat(call.arguments[0]).st_ino in self.inodes


INNER_SOCKETS: Final = InnerSockets()


def install() -> None:
    """Let the kernel hand over the system calls of each step, if it can."""
    if dispatch.is_available():
        dispatch.install(_HARMLESS, _handle)


def install_tls(module: Any) -> None:
    """Let OpenSSL read the real certificates that `ssl` names."""
    for name in ("load_verify_locations", "load_cert_chain", "set_default_verify_paths"):
        redirect_method(module._SSLContext, name, outside()(getattr(module._SSLContext, name)))


def _handle(information: int, context: int) -> None:
    """Make a call, or end the step. No exception passes through C code, so the user's next line raises it."""
    thread, is_open = RUNNING.thread, False
    RUNNING.set_thread(None)
    try:
        call = SystemCall(information, context)
        name = _NAMES.get(call.number, f"number {call.number}")
        if call.number in _STARTS and any(map(_COMPUTING_POOL.search, _libraries(call)[:1])):
            call.repeat()  # A handler cannot start a thread. numpy starts its pool again after each fork.
            is_open = True
        elif thread is None or _is_allowed(call, name):  # SQLite's files leave the step without `outside`
            call.make()
        elif not (name == "connect" and call.text(1, offset=2).startswith(_USER_DATABASES)):
            StepInterrupted(f"{_action(call, name)} from C code ({_culprit(call)}), which is not simulated: {REPLACE}")
    except BaseException as interruption:
        GUARD.note(interruption)
    finally:
        RUNNING.thread = thread
        dispatch.set_dispatch(not is_open)


def _is_allowed(call: SystemCall, name: str) -> bool:
    """Check whether a call only prints, or reads the installation. `refusals.py` has judged those of Python itself."""
    if call.number in _WRITES:
        return call.arguments[0] in (1, 2) or not _libraries(call)
    if call.number not in _OPENS:
        return INNER_SOCKETS.allow(call, name)
    path, flags = call.text(name == "openat"), call.arguments[1 + (name == "openat")]
    if path == os.devnull or flags & _CHANGING_FLAGS:
        return path == os.devnull
    if os.path.normpath(path).startswith(_SYSTEM_FILES) or is_installed(path) or not _libraries(call):
        return True
    return not os.path.lexists(path) and not (path and disk.resolve(path) in RUNNING.node.memory.files)


def _action(call: SystemCall, name: str) -> str:
    if call.number in _OPENS:
        return f"opens the real file {call.text(name == 'openat')!r}"
    if call.number in _STARTS:
        return "starts a process or a thread"
    if call.number in _SOCKET_CALLS:
        return f"uses a real socket ({name})"
    if call.number in _WRITES:
        return "writes to a real file or socket"
    return f"changes a real file ({name})" if call.number in _FILE_CHANGES else f"makes the system call {name}"


def _libraries(call: SystemCall) -> list[str]:
    """Return the files of the C code between libc and the interpreter, the innermost first."""
    return [*itertools.dropwhile(_LIBC.search, call.callers())]


def _culprit(call: SystemCall) -> str:
    """Return the package whose extension has made *call*, and the library in which it has done so."""
    files = [file or "generated code" for file in _libraries(call)]
    if not files:
        return "a module that is built into Python"
    modules = [name for name, one in [*sys.modules.items()] if getattr(one, "__dict__", {}).get("__file__") in files]
    return ", in ".join([*map(top_level, modules[:1]), Path(files[0]).name])
