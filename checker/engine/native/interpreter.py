"""Runs a compiled function as Python, with the arithmetic of its machine code.

Machine code computes with 64 bits whatever the type of an array is, and a scalar of numpy would overflow at 32 or 8. So
arrays of signed or small integers become memory views, which give plain integers and are faster too. Arrays of 64-bit
words stay as they are: the scalars of numpy wrap around as machine code does.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, lru_cache
from types import FunctionType, SimpleNamespace
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from checker.engine.native.abi import Intrinsic, NativeFunction

IS_AVAILABLE: Final = int(np.__version__.partition(".")[0]) >= 2  # before, a word plus an integer was a float
_WORD: Final = (1 << 64) - 1


def interpret(function: NativeFunction, arguments: tuple[Any, ...]) -> Any:
    """Return the result of *function* for *arguments*, as its machine code would."""
    with np.errstate(over="ignore"):
        result = _plain(function)(*map(_as_argument, arguments))
    if isinstance(result, tuple):
        return tuple(map(int, result))
    return result.item() if isinstance(result, np.generic) else result


class _Grid:
    """An array of several dimensions, whose cells are plain integers. A memory view alone has no rows."""

    __slots__ = ("_array", "_cells", "_rows", "shape")

    def __init__(self, array: NDArray[Any]) -> None:
        self._array, self._cells, self.shape = array, array.data, array.shape
        self._rows: dict[int, Any] = {}

    def __getitem__(self, place: Any) -> Any:
        if type(place) is tuple:
            return self._cells[place]
        if type(place) is slice:
            return _Grid(self._array[place])
        row = self._rows.get(place)
        if row is None:
            row = self._rows[place] = _as_argument(self._array[place])
        return row

    def __setitem__(self, place: Any, value: Any) -> None:
        self._cells[place] = value

    def __len__(self) -> int:
        return len(self._array)


def _as_argument(value: Any) -> Any:
    if type(value) is np.ndarray:
        return value if value.dtype == np.uint64 else value.data if value.ndim == 1 else _Grid(value)
    if isinstance(value, tuple):
        parts = map(_as_argument, value)
        return tuple(parts) if type(value) is tuple else type(value)(*parts)
    if isinstance(value, int | np.integer):
        return value if isinstance(value, int) else int(value)
    return _as_argument(value.value)  # it is packed


@cache
def _plain(made: NativeFunction) -> Callable[..., Any]:
    """Return a copy of the function of *made* that calls plain functions only."""
    function = made.function
    names = dict(function.__globals__)
    for name in names.keys() & set(function.__code__.co_names):
        value = names[name]
        if isinstance(value, NativeFunction):
            names[name] = _plain(value)
        elif isinstance(value, Intrinsic):
            names[name] = _INTRINSICS[value.name]
        elif value is np:
            names[name] = _CASTS
    return FunctionType(function.__code__, names, function.__name__, function.__defaults__)


def _signed(bits: int) -> Callable[[Any], int]:
    half, mask = 1 << bits - 1, (1 << bits) - 1
    return lambda number: (int(number) + half & mask) - half


@lru_cache(maxsize=1 << 12)  # most are constants or small, and making a scalar takes several times as long
def _as_word(number: Any) -> np.uint64:
    return np.uint64(int(number) & _WORD)


def _matches(array: NDArray[np.uint64], place: int, word: np.uint64) -> int:
    words, wanted, bits = array[place : place + 8].tolist(), int(word), 0
    if wanted in words:
        for lane, found in enumerate(words):
            if found == wanted:
                bits |= 1 << lane
    return bits


def _fetch_add(array: Any, place: int) -> Any:
    array[place] += 1
    return array[place] - 1


_CASTS: Final = SimpleNamespace(
    int64=_signed(64), int32=_signed(32), uint64=_as_word, uint8=lambda number: int(number) & 0xFF
)
# The instructions for threads are missing: only machine code runs on several of them at a time.
_INTRINSICS: Final[dict[str, Callable[..., Any]]] = {
    "multiply_high": lambda word, size: int(word) * int(size) >> 64,
    "prefetch": lambda _array, _place: None,
    "matches": _matches,
    "count_trailing_zeros": lambda bits: (int(bits) & -int(bits)).bit_length() - 1,
    "atomic_fetch_add": _fetch_add,
    "clear": lambda _address: None,  # it only makes the system hand out a page early
}
