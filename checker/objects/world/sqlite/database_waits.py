"""Lets a thread wait for the SQLite transaction of another thread.

A thread cannot be suspended inside SQLite, where no snapshot could read its connection. So its statement runs through
its busy timeout in no time, and fails without an effect. The thread then waits until the locks change, and tries again.
"""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from checker.objects.world.sqlite.database_disk import open_handles
from checker.objects.world.switches import running_threads, system_call


class BusyWait:
    """Adds up SQLite's sleeps for a lock while `seconds` is a number. No time passes then: the caller waits instead."""

    seconds: float | None = None


BUSY_WAIT: Final = BusyWait()


@system_call
def run_statement(function: Callable[..., Any], *given: Any) -> Any:
    """Return function(*given). Raise OperationalError if the database stays locked for the whole busy timeout."""
    threads, deadline = running_threads(), None
    while threads is not None:
        BUSY_WAIT.seconds = 0.0
        try:
            return function(*given)
        except sqlite3.OperationalError as error:
            timeout_s, BUSY_WAIT.seconds = BUSY_WAIT.seconds, None
            # SQLite does not sleep where a wait would be a deadlock.
            if not timeout_s or getattr(error, "sqlite_errorcode", 0) & 0xFF != sqlite3.SQLITE_BUSY:
                raise
            deadline = deadline or threads.deadline_in(round(timeout_s, 3))
            if not threads.wait_for_file_lock(partial(_have_locks_changed, _locks()), deadline):
                raise
        finally:
            BUSY_WAIT.seconds = None
    return function(*given)


def _locks() -> list[tuple[Any, ...]]:
    return sorted((one.path, *one.read_contents()) for one in open_handles())


def _have_locks_changed(before: list[tuple[Any, ...]]) -> bool:
    return _locks() != before


def statements_in(script: str) -> list[str]:
    """Return the statements of *script*. A semicolon in a text, a comment or a trigger ends none."""
    found, start = [], 0
    for semicolon in re.finditer(";", script):
        if sqlite3.complete_statement(script[start : semicolon.end()]):
            found.append(script[start : semicolon.end()])
            start = semicolon.end()
    return [*found, script[start:]] if script[start:].strip() else found
