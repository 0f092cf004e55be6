"""Prints a progress line every ten seconds if standard error is no terminal, so that a log never looks stuck."""

from __future__ import annotations

import _thread
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from checker.model.support.activity import ACTIVITY
from checker.model.support.programs import Stopping

SWITCH: Final = "RAFTFRAME_PROGRESS"  # environment variable; `off` turns the lines off
INTERVAL_S: Final = 10.0
INTERACTIVE: Final = frozenset({"explore", "lsp", "help"})  # these commands wait for a person


@contextmanager
def progress_lines(command: str) -> Iterator[None]:
    """Print the lines while *command* runs in this context. A thread does so, since one call may take minutes."""
    is_over = False
    has_log = sys.__stderr__ is not None and not os.isatty(2)  # if it was closed, any file may get its descriptor
    if has_log and command not in INTERACTIVE and os.environ.get(SWITCH) != "off":
        _thread.start_new_thread(print_lines, (lambda: is_over, time.monotonic, time.sleep))
    try:
        yield
    finally:
        is_over = True


def print_lines(is_over: Callable[[], bool], clock: Callable[[], float], sleep: Callable[[float], object]) -> None:
    """Print a line after each interval, until *is_over*. Use the descriptor, since steps replace `sys.stderr`."""
    begin_s = clock()
    with suppress(OSError):  # the reader has ended
        while True:
            sleep(INTERVAL_S)
            if is_over():
                return
            text = "stopping" if Stopping.is_wanted else ACTIVITY.text
            os.write(2, f"progress after {clock() - begin_s:.0f} s: {text}\n".encode())
