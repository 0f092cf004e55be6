"""Decides whether an exception that a real process survives fails its step, for `--ignore no_handler_error`.

Nodes repeat their histories, also in other processes and for the report. So the choice holds for a whole command, or
for a scenario with its report, and child processes inherit it. An `ObjectSystem` forgets its states when it changes.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

IGNORED_GAP: Final = (
    "a thread, task, callback, job or handler raised an exception, which was ignored (--ignore no_handler_error)"
)
LOGGED_HINT: Final = (
    "a real process would survive this exception; to look for other bugs: --ignore no_handler_error; "
    "if it is deliberate: ObjectSystem(expected_errors=[...])"
)
_VARIABLE: Final = "_RAFTFRAME_IGNORES_LOGGED_ERRORS"
_MARK: Final = "raftframe_is_only_logged"


class LoggedErrors:
    """While they `are_ignored`, a node continues after an exception that a loop, a server or a pool swallows."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self) -> None:
        self.are_ignored = _VARIABLE in os.environ

    @contextmanager
    def ignored_if(self, condition: bool) -> Iterator[None]:
        """Ignore these exceptions within the context, if *condition* holds."""
        if not condition or self.are_ignored:
            yield
            return
        self.are_ignored, os.environ[_VARIABLE] = True, "1"
        try:
            yield
        finally:
            self.are_ignored = False
            del os.environ[_VARIABLE]


LOGGED_ERRORS: Final = LoggedErrors()


def mark_as_logged(error: BaseException) -> None:
    """Record that a real process would at most log *error*, and continue."""
    vars(error)[_MARK] = True


def is_logged(error: BaseException) -> bool:
    """Check whether *error* was given to `mark_as_logged`."""
    return _MARK in vars(error)
