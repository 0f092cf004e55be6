"""Keeps a value that cannot be shown from costing a report. Its `repr`, its items and its fields are user code."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final, TypeVar

from checker.errors import USER_ERRORS
from checker.model.support.inherited import SECRETS

T = TypeVar("T")

_HANGING: Final = set[tuple[object, type]]()  # A trace reads a value in each step, and one wait is enough.


class Interruption(BaseException):
    """Ends user code that makes a refused call, or that hangs. The guard of Python nodes raises it."""

    IS_HANG = False

    def dismiss(self) -> bool:
        """Let the interrupted caller continue. Return False if it is a step, which must end."""
        raise NotImplementedError


class UnreadableError(Exception):
    """The code that shows a value was interrupted."""


class TimeLimit:
    """Has a context that interrupts user code which hangs outside of a step. The guard of Python nodes supplies it."""

    context: Callable[[], AbstractContextManager[None]] = nullcontext


def read_value(read: Callable[..., T], thing: object, *others: Any) -> T:
    """Return read(thing, *others). Raise UnreadableError if that is interrupted or cancelled."""
    if _HANGING and (read, type(thing)) in _HANGING:
        raise UnreadableError
    try:
        return read(thing, *others)
    except Interruption as interruption:
        if not interruption.dismiss():
            raise
        if interruption.IS_HANG and type(thing).__module__ != "builtins":
            _HANGING.add((read, type(thing)))
    except BaseException as error:
        if type(error).__name__ not in ("CancelledError", "GeneratorExit"):  # asyncio is slow to import
            raise
    raise UnreadableError


def read_in_time(read: Callable[..., T], thing: object, *others: Any) -> T:
    """Do `read_value` outside of a step, for an exception or a frame that may hold a node's objects."""
    with TimeLimit.context():
        return read_value(read, thing, *others)


def message_of(error: BaseException) -> str:
    """Return the texts of the arguments of *error*, such as the message of an `assert`."""
    return " ".join(text_of_error(Exception(one)) for one in error.args)


def text_of_error(error: BaseException) -> str:
    """Return `str(error)`, or an empty string if that fails."""
    is_plain = type(error).__str__ is BaseException.__str__ and all(isinstance(one, str) for one in error.args)
    try:
        return SECRETS.mask(str(error) if is_plain else read_in_time(str, error))
    except USER_ERRORS:
        return ""
