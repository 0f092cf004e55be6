"""Hands the system calls of a thread to a Python function, before the kernel makes them.

This is Linux's Syscall User Dispatch. While one byte, the thread's *selector*, is set, each system call raises SIGSYS
instead of running. That needs no privilege, and no other thread or child process inherits it. A seccomp filter or
Landlock could never be lifted again, and a resource limit would bind all threads of the user's process.

The kernel must be 5.11 or later, and the handler is written for x86-64 and glibc.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import platform
import signal
import sys
import threading
from collections.abc import Callable, Iterable
from ctypes import c_int, c_long, c_void_p
from functools import cache, partial
from itertools import dropwhile, takewhile
from typing import Any, Final

# The handler makes a harmless call itself, because `malloc` and locks make those where no Python code may run. More
# calls come from such places: `free` opens `_OPENED_BY_FREE`, Python's handler of signals writes one byte to wake an
# event loop, and `fork` holds the locks of `malloc`, so it just fails. The registers of the call are saved at rbx.
_HANDLER: Final = bytes.fromhex(
    "4889d3 488b8390000000"  # mov rbx, rdx; mov rax, [rbx + RAX]
    "83f80f 0f849a000000"  # cmp eax, rt_sigreturn; je leave
    "83f801 750a 4883bb8800000001 744e"  # cmp eax, write; jne opens; cmp [rbx + RDX], 1; je make
    "3d01010000 751b 488b7b70 4885ff 7422"  # opens: cmp eax, openat; jne look; mov rdi, [rbx + RSI]; test rdi; jz ask
    "56 488d35cd000000 b91f000000 f3a6 5e 742c"  # push rsi; lea rsi, [path]; mov ecx, 31; repe cmpsb; pop rsi; je make
    "3d00020000 7309 0fa30575000000 721c"  # look: cmp eax, 512; jae ask; bt [harmless], eax; jc make
    "48c78390000000ffffffff"  # ask: mov [rbx + RAX], -EPERM
    "83f838 7506 f6436901 7442"  # cmp eax, clone; jne python; test [rbx + RDI], CLONE_VM; jz done
    "ff254f000000"  # python: jmp [callback]
    "89c5 488b7b68 488b7370 488b9388000000 4c8b5338 4c8b4328 4c8b4b30"  # make: mov ebp, eax; load the six arguments
    "0f05 48898390000000"  # syscall; mov [rbx + RAX], rax
    "83fd0e 7511"  # cmp ebp, rt_sigprocmask; jne done
    "89e8 31f6 488d9328010000 0f05"  # mov eax, ebp; xor esi, esi; lea rdx, [rbx + MASK]; syscall
    "0fba321e"  # btr [rdx], SIGSYS, since the return sets this mask, and a blocked SIGSYS would kill
    "c3"  # done: ret
    "488ba3a0000000"  # leave: mov rsp, [rbx + RSP], so that the other handler returns
    "48c7c00f000000 0f05 0f0b"  # restorer: mov rax, rt_sigreturn; syscall; ud2
)  # The address `callback` follows, then `harmless` with a bit for each of 512 calls, and then `path`.
_RESTORER: Final = 0xB4
_OPENED_BY_FREE: Final = b"/proc/sys/vm/overcommit_memory\0"
# These are indexes of the words of a `ucontext_t`.
_ARGUMENTS: Final = (13, 14, 17, 7, 5, 6)
_RESULT, _NEXT_INSTRUCTION = 18, 21
_SIGACTION, _PRCTL = 13, 157
_CLONES: Final = (56, 435)
_SET_DISPATCH: Final = 59
_HANDLER_FLAGS: Final = 0x44000004  # SA_NODEFER, SA_RESTORER and SA_SIGINFO
_MOST_FRAMES: Final = 128
_LIBC: Final[Any] = ctypes.CDLL(None, use_errno=True) if sys.platform == "linux" else None
# Steps replace the methods of `threading.local`, so the real one is bound here.
_thread_values: Final[Callable[[], dict[str, Any]]] = partial(threading.local().__getattribute__, "__dict__")
_CODE: Final[list[int]] = []  # the address of the handler, once it is installed


class SystemCall:
    """A system call that waits for its result. It fails with EPERM unless it gets another one."""

    def __init__(self, information: int, context: int) -> None:
        self.number = c_int.from_address(information + 24).value  # `si_syscall`
        self._context = (c_long * (_NEXT_INSTRUCTION + 1)).from_address(context)
        self.arguments: list[int] = [self._context[index] for index in _ARGUMENTS]

    def text(self, place: int, offset: int = 0) -> str:
        """Return the string to which an argument points."""
        return os.fsdecode(ctypes.string_at(self.arguments[place] + offset)) if self.arguments[place] else ""

    def make(self) -> None:
        """Let the kernel make the call."""
        self._context[_RESULT] = _system_call(self.number, *self.arguments)

    def repeat(self) -> None:
        """Let the caller make the call again, when the handler has returned."""
        self._context[_RESULT] = self.number
        self._context[_NEXT_INSTRUCTION] -= 2

    def callers(self) -> list[str]:
        """Return the file of each C function between this call and the interpreter, the innermost first.

        The stack is read in small portions, because unwinding past the base of a greenlet would crash.
        """
        python = _file_at(ctypes.cast(ctypes.pythonapi.Py_IncRef, c_void_p).value)
        frames, back = (c_void_p * _MOST_FRAMES)(), 3 if self.number in _CLONES else 0
        self._context[_NEXT_INSTRUCTION] -= back  # the unwinding tables of `clone` end just before its system call
        for depth in range(12, _MOST_FRAMES, 2):
            addresses = frames[: _LIBC.backtrace(frames, depth)]
            files = [*map(_file_at, dropwhile((_CODE[0] + _RESTORER).__ne__, addresses))][1:]
            if python in files or len(addresses) < depth:
                break
        self._context[_NEXT_INSTRUCTION] += back
        return [*takewhile(python.__ne__, files)]


@cache
def _file_at(address: int) -> str:
    """Return the executable or the shared library that is loaded at *address*, or "" for generated code."""
    found = (ctypes.c_char_p * 4)()  # a `Dl_info`
    return os.fsdecode(found[0] or b"") if _LIBC.dladdr(c_void_p(address), found) else ""


def _system_call(*words: int) -> int:
    result: int = _LIBC.syscall(*map(c_long, words))
    return -ctypes.get_errno() if result == -1 else result


@cache
def is_available() -> bool:
    """Check whether this machine can dispatch system calls."""
    if platform.machine() != "x86_64" or sys.maxsize < 2**32 or not hasattr(_LIBC, "backtrace"):
        return False
    _LIBC.syscall.restype = c_long
    _LIBC.calloc.restype = _LIBC.mmap.restype = c_void_p
    return _system_call(_PRCTL, _SET_DISPATCH, 0, 0, 0, 0) == 0


def install(harmless: Iterable[int], handle: Callable[[int, int], None]) -> None:
    """Dispatch all calls but the *harmless* ones to *handle*, which gets the arguments of a `SystemCall`."""
    callback = ctypes.CFUNCTYPE(None, c_int, c_void_p, c_void_p)(lambda _signal, *given: handle(*given))
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(callback))  # it must outlive this module when Python ends
    bits = sum(1 << number for number in harmless).to_bytes(64, "little")
    code = _HANDLER + bytes(callback) + bits + _OPENED_BY_FREE
    page = _LIBC.mmap(None, c_long(len(code)), mmap.PROT_WRITE, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, -1, c_long(0))
    ctypes.memmove(page, code, len(code))
    _require(_LIBC.mprotect(c_void_p(page), c_long(len(code)), mmap.PROT_READ | mmap.PROT_EXEC))
    action = (c_long * 4)(page, _HANDLER_FLAGS, page + _RESTORER, 0)  # libc would put its own restorer there
    _require(_system_call(_SIGACTION, signal.SIGSYS, ctypes.addressof(action), 0, 8))
    _LIBC["__register_atfork"](_LIBC.getpgrp, None, None, None)  # so *handle* gets this call before each `fork`
    _CODE.append(page)
    os.register_at_fork(after_in_child=lambda: _thread_values().clear())  # the child has to register anew


def set_dispatch(is_on: bool) -> None:
    """Begin or stop dispatching the system calls of the calling thread. Without `install`, do nothing."""
    if _CODE:
        (_thread_values().get("selector") or _register_thread())[0] = is_on


def _register_thread() -> memoryview:
    """Return a new selector. Its memory is never freed, since the kernel reads it until the thread has ended."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGSYS])
    address = _LIBC.calloc(1, 1)
    _require(_system_call(_PRCTL, _SET_DISPATCH, 1, _CODE[0], len(_HANDLER), address))
    selector = _thread_values()["selector"] = memoryview((ctypes.c_char * 1).from_address(address)).cast("B")
    return selector


def _require(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), f"system calls cannot be dispatched: {os.strerror(ctypes.get_errno())}")
