"""Lets the other threads of a node run around its system calls, where CPython releases the interpreter lock."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final, Protocol, TypeVar, cast

from checker.objects.ground.redirects import RUNNING

BEFORE_IO: Final = "before I/O"
AFTER_IO: Final = "after I/O"

AnyCall = TypeVar("AnyCall", bound=Callable[..., Any])


class NodeThreads(Protocol):
    """The part of the thread scheduler that files, databases and signals use."""

    @property
    def ident(self) -> int:
        """Return the number of the running thread. All event handlers count as the main thread, 0."""

    def io_point(self, words: str, *, is_direct: bool = False) -> None:
        """Let the running thread be held. With *is_direct*, do so only if the service itself has made the call."""

    def continue_later(self) -> None:
        """End the step here, if the running thread may be held."""

    def poll(self) -> None:
        """Count a look at something that another thread may change."""

    def deadline_in(self, timeout_s: float | None) -> float | None:
        """Return the moment in *timeout_s* seconds."""

    def pass_signal(self, handle: Callable[[], None], *, is_raised: bool) -> bool:
        """Let the main thread call *handle*. Return False if the caller has to do that."""

    def set_alarm(self, ring: partial[None], seconds: float) -> tuple[float, float]:
        """Replace the alarm, or cancel it with 0 *seconds*. Return the time and the interval that the old one had."""

    def wait_for_file_lock(self, is_free: Callable[[], Any], deadline: float | None) -> bool:
        """Let the running thread wait until is_free(). Return False if *deadline* has come first."""


def running_threads() -> NodeThreads | None:
    """Return the scheduler if the caller is a thread of a node that has become threaded."""
    if RUNNING.thread is None or not RUNNING.node.can_start_threads or not RUNNING.is_here:
        return None
    scheduler = RUNNING.node.memory.runtime
    return scheduler if scheduler is not None and scheduler.is_threaded and scheduler.current is not None else None


def io_point(words: str, *, is_direct: bool = True) -> None:
    """Let the running thread be held, if its node has threads."""
    if (threads := running_threads()) is not None:
        threads.io_point(words, is_direct=is_direct)


def system_call(function: AnyCall, *, polls: bool = False) -> AnyCall:
    """Return *function* as one atomic operation, with a preemption point on each side.

    A function that *polls* is one with which a loop waits for another thread, as `os.stat` is.
    """

    def atomic_call(*given: Any, **named: Any) -> Any:
        threads = running_threads()
        if threads is None:
            return function(*given, **named)
        if polls:
            threads.poll()
        threads.io_point(BEFORE_IO)
        try:
            result = function(*given, **named)
        except Exception:
            threads.io_point(AFTER_IO)
            raise
        threads.io_point(AFTER_IO)
        return result

    return cast(AnyCall, atomic_call)


ATOMIC_CALL: Final = system_call(lambda: None).__code__
