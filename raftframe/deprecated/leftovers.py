"""Old names and arguments that have no successor of the same shape."""

from __future__ import annotations

import functools
from collections.abc import Callable
from types import ModuleType
from typing import Any, Final

from raftframe.deprecated.aliases import warn

ADVICE: Final = {"nothing_is_repeatable": "the default of Client", "everything_is_repeatable": "lambda operation: True"}
MARKS: Final = {
    "feeds_entries_again": "resumed_entries",
    "ignored_receipt": "ignored_completion",
    "stayed_loyal": "stuck_to_leader",
}


def nothing_is_repeatable(operation: object) -> bool:
    """Return False."""
    return False


def everything_is_repeatable(operation: object) -> bool:
    """Return True."""
    return True


def accept_old_marks(marks: ModuleType) -> None:
    """Let `Mark(text)` find a mark by its old text."""

    def find(kind: Any, text: object) -> object:
        if not isinstance(text, str) or text not in MARKS:
            return None
        warn(f"the mark {text}", MARKS[text])
        return kind(MARKS[text])

    marks.Mark._missing_ = classmethod(find)


def with_old_order(initialise: Callable[..., None]) -> Callable[..., None]:
    """Return `Options.__init__` for positional arguments without *batch_bytes*, the third, which is never a bool."""

    @functools.wraps(initialise)
    def call(options: object, *arguments: object, **keywords: object) -> None:
        if len(arguments) > 2 and isinstance(arguments[2], bool):
            warn("Options with positional arguments and no batch_bytes", "keywords")
            arguments = (*arguments[:2], None, *arguments[2:])
        initialise(options, *arguments, **keywords)

    return call


def with_largest_operation(initialise: Callable[..., None]) -> Callable[..., None]:
    """Return `Codec.__init__` with the keyword *largest_operation_bytes*, which can lower the limit of commands."""

    @functools.wraps(initialise)
    def call(codec: Any, *arguments: object, largest_operation_bytes: int | None = None, **keywords: object) -> None:
        initialise(codec, *arguments, **keywords)
        if largest_operation_bytes is not None:
            warn("the keyword largest_operation_bytes= of Codec", "problem_with of your application")
            codec.problem_with = functools.partial(_problem_with, codec, largest_operation_bytes)

    return call


def _problem_with(codec: Any, largest_bytes: int, command: Any) -> str | None:
    from raftframe.entries import Entry

    problem: str | None = type(codec).problem_with(codec, command)
    if problem is None and (size := len(codec.encode_entry(Entry(1, command)))) > largest_bytes:
        return f"it has {size} bytes, and only {largest_bytes} are allowed"
    return problem
