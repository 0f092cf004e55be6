"""Ctrl-C and SIGTERM. Both end a command in order: it prints what it has done so far, and ends its processes."""

from __future__ import annotations

import atexit
import os
import signal
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from types import FrameType
from typing import Final

ECHO_S: Final = 1.0  # `timeout` signals the command, and then its whole group


def outside_of_nodes() -> AbstractContextManager[object]:
    """Give a signal handler the real machine. It may run in the step of a node, where its calls would be refused."""
    redirects = sys.modules.get("checker.objects.ground.redirects")  # it is slow to import, and every node needs it
    context: AbstractContextManager[object] = getattr(redirects, "outside", nullcontext)()
    return context


@contextmanager
def sigterm_as_ctrl_c() -> Iterator[None]:
    """Let SIGTERM do what Ctrl-C does. A later one ends the process at once.

    If the block exits as interrupted, the process still ends by the signal, since its parent expects that.
    """
    if threading.current_thread() is not threading.main_thread() or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
        yield
        return
    owner, times_s = os.getpid(), []

    def terminate(_signal: int, frame: FrameType | None) -> None:
        with outside_of_nodes():
            times_s.append(time.monotonic())
            if os.getpid() != owner or times_s[-1] - times_s[0] > ECHO_S:
                _end_by_sigterm()
            elif len(times_s) == 1:
                press = signal.getsignal(signal.SIGINT)
                (press if callable(press) else signal.default_int_handler)(signal.SIGINT, frame)

    is_interrupted = False
    signal.signal(signal.SIGTERM, terminate)
    atexit.register(_end_by_sigterm)  # before those that clean up, so that it runs after them
    try:
        yield
    except SystemExit as end:
        is_interrupted = end.code == 128 + signal.SIGINT
        raise
    finally:
        if not times_s:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        if not (times_s and is_interrupted):
            atexit.unregister(_end_by_sigterm)


def _end_by_sigterm() -> None:
    for stream in sys.stdout, sys.stderr:
        with suppress(OSError, RuntimeError, ValueError):  # it may be closed, or the signal may have interrupted it
            stream.flush()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.raise_signal(signal.SIGTERM)
