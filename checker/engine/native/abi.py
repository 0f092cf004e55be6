"""Defines what `compiled` and `compiler` share: the kinds of functions, and how arguments and results are passed.

Arguments are written into one row of 64-bit words (see `compiled.py`). The result stands in the last words of the row:
two words for values, then one word with the type of the result.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any

# The type of each argument: int, bool, (letter of the element type, dimensions) for an array, or (class, types of the
# fields) for a NamedTuple.
Kinds = tuple[Hashable, ...]

ROW_WORDS = 512  # length of the row: more than any list of arguments needs
RESULTS = 2  # words for the values of a result
NOTHING, INTEGER, WORD, BOOLEAN, PAIR = 0, 1, 2, 3, 4  # the types of results


class NativeFunction:
    """A function that becomes machine code. *function* is the original, which the tests run as a slow twin."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self.function = function


class Inlined(NativeFunction):
    """A function that becomes part of the compiled functions that call it. Called from Python, it runs as written."""

    def __call__(self, *arguments: Any) -> Any:
        return self.function(*arguments)


class Intrinsic:
    """An instruction that only compiled code has. `compiler.py` generates its code."""

    def __init__(self, name: str) -> None:
        self.name = name
