"""Ctrl-C and SIGTERM. Both end a command in order: it prints what it has done so far, and ends its processes."""

from __future__ import annotations

import _thread
import atexit
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from types import FrameType
from typing import Final, NoReturn

ECHO_S: Final = 1.0  # `timeout` signals the command, and then its whole group
GRACE_S: Final = 10.0  # for interrupted code to stop in order


def outside_of_nodes() -> AbstractContextManager[object]:
    """Give a signal handler the real machine. It may run in the step of a node, where its calls would be refused."""
    redirects = sys.modules.get("checker.objects.ground.redirects")  # it is slow to import, and every node needs it
    context: AbstractContextManager[object] = getattr(redirects, "outside", nullcontext)()
    return context


def interrupt(_signal: int, _frame: FrameType | None) -> NoReturn:
    """Raise KeyboardInterrupt so that no node can catch it. A bare `except` would, and so would every thread pool."""
    error, guard = KeyboardInterrupt(), getattr(sys.modules.get("checker.objects.world.guard"), "GUARD", None)
    if guard is not None and not guard.is_paused:  # a debugger's prompt handles Ctrl-C itself
        guard.note(error)
    raise error


@contextmanager
def sigterm_as_ctrl_c() -> Iterator[None]:
    """Let SIGTERM do what Ctrl-C does. A later one ends the process at once, and so does the end of `GRACE_S`.

    A command with its own handler for Ctrl-C has no such limit, since a search may have to write a checkpoint.
    If the block exits as interrupted, the process still ends by the signal, since its parent expects that.
    """
    if threading.current_thread() is not threading.main_thread() or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
        yield
        return
    owner, times_s, has_ended = os.getpid(), [], False

    def repeat_later() -> None:
        time.sleep(GRACE_S)
        if not has_ended:
            os.kill(owner, signal.SIGTERM)

    def terminate(_signal: int, frame: FrameType | None) -> None:
        with outside_of_nodes():
            times_s.append(time.monotonic())
            if os.getpid() != owner or times_s[-1] - times_s[0] > ECHO_S:
                _end_by_sigterm()
            if len(times_s) > 1:
                return
            if callable(press := signal.getsignal(signal.SIGINT)) and press is not interrupt:
                press(signal.SIGINT, frame)
                return
            _thread.start_new_thread(repeat_later, ())
        interrupt(signal.SIGINT, frame)

    is_interrupted = False
    signal.signal(signal.SIGTERM, terminate)
    _replace_ctrl_c(signal.default_int_handler, interrupt)
    atexit.register(_end_by_sigterm)  # before those that clean up, so that it runs after them
    try:
        yield
    except SystemExit as end:
        is_interrupted = end.code == 128 + signal.SIGINT
        raise
    finally:
        has_ended = True
        _replace_ctrl_c(interrupt, signal.default_int_handler)
        if not times_s:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        if not (times_s and is_interrupted):
            atexit.unregister(_end_by_sigterm)


def _replace_ctrl_c(old: object, new: Callable[[int, FrameType | None], object]) -> None:
    if signal.getsignal(signal.SIGINT) is old:
        signal.signal(signal.SIGINT, new)


def _end_by_sigterm() -> None:
    for stream in sys.stdout, sys.stderr:
        with suppress(OSError, RuntimeError, ValueError):  # it may be closed, or the signal may have interrupted it
            stream.flush()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.raise_signal(signal.SIGTERM)
