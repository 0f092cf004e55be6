"""Lets one real thread at a time run the user's code, and mutes that thread without muting the others.

A step borrows parts of the whole process, such as global variables and `sys.stdout`. So checks in several threads take
turns. Steps replace the methods of locks and `threading.get_ident`, so this module binds the real ones at import.
"""

from __future__ import annotations

import io
import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, Final

_LOCK: Final[Any] = threading.RLock()
acquire_process, release_process, owns_process = _LOCK.acquire, _LOCK.release, _LOCK._is_owned
LOG_MUTE: Final = {"is_lifted": False}  # while a program runs: its logs reach nothing real
_MUTES: Final[list[None]] = []  # an item for each open `without_logs`
_WATCHERS: Final[set[Callable[[Any], None]]] = set()  # `reachable_code.py` passes over a private set


@contextmanager
def exclusive() -> Iterator[None]:
    """Keep the checks and steps of other threads waiting until the context ends. Contexts can be nested."""
    acquire_process()
    try:
        yield
    finally:
        release_process()


@contextmanager
def without_logs() -> Iterator[None]:
    """Discard what the calling thread logs. The context is `exclusive`."""
    with exclusive():
        _install_mute()
        _MUTES.append(None)
        try:
            yield
        finally:
            _MUTES.pop()


def are_logs_muted() -> bool:
    """Check whether the calling thread is within `without_logs`."""
    return bool(_MUTES and owns_process())


def watch_logged_errors(watcher: Callable[[Any], None]) -> None:
    """Call watcher(exc_info) whenever an error is logged with its traceback, even if the logger is off or muted."""
    _install_mute()
    _WATCHERS.add(watcher)


@cache
def _install_mute() -> None:
    is_enabled, mutes, owns = logging.Logger.isEnabledFor, _MUTES, owns_process  # Python's exit clears the globals
    least = logging.ERROR

    def is_enabled_here(self: logging.Logger, level: int) -> bool:
        if level >= least and owns():
            info = sys._getframe(1).f_locals.get("kwargs", {}).get("exc_info")  # of `Logger.error` and the like
            for watcher in _WATCHERS if info else ():
                watcher(info)
        is_muted = mutes and owns() and not LOG_MUTE["is_lifted"]
        return not is_muted and is_enabled(self, level)

    logging.Logger.isEnabledFor = is_enabled_here  # type: ignore[method-assign]  # for all loggers


class MutedStream(io.TextIOBase):
    """Discards what the `exclusive` thread writes. All other threads write to the `real` stream."""

    IS_TOOL = True  # it belongs to the real process, as the stream that it replaces does
    real: Any = None

    def replace(self, stream: Any) -> MutedStream:
        """Return this object, as the substitute for *stream*."""
        self.real = stream.real if type(stream) is MutedStream else stream
        return self

    def write(self, text: str, /) -> int:
        """Accept any text."""
        if not owns_process() and self.real is not None:
            self.real.write(text)
        return len(text)

    def flush(self) -> None:
        """Flush the text of other threads."""
        if not owns_process() and self.real is not None:
            self.real.flush()

    def close(self) -> None:
        """Leave the real stream open."""

    def __getattr__(self, name: str) -> Any:
        if owns_process():
            raise AttributeError(name)
        return getattr(self.real, name)


def _forget_other_threads() -> None:
    if not owns_process():
        _LOCK._at_fork_reinit()
        _MUTES.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_other_threads)
