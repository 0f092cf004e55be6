"""Growing arrays: the memory behind the tables."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

import numpy as np
from numpy.typing import DTypeLike, NDArray


class Column:
    """A growing one-dimensional array. With a *width*, each of its values is a tuple of so many numbers.

    New values wait in a list until the array is read. Converting many values at once takes numpy as long as converting
    one.
    """

    def __init__(self, dtype: DTypeLike, values: Sequence[Any] = (), width: int | None = None) -> None:
        self._array = np.zeros(16 if width is None else (16, width), dtype)
        self._in_array = 0
        self._pending = list(values)

    @property
    def size(self) -> int:
        """Return the number of values."""
        return self._in_array + len(self._pending)

    @property
    def bytes(self) -> int:
        """Return the memory that it takes."""
        return self._array.nbytes + 8 * len(self._pending)

    def append(self, value: Any) -> None:
        """Append *value*."""
        self._pending.append(value)

    def extend(self, values: Iterable[Any]) -> None:
        """Append all *values*."""
        self._pending.extend(values)

    def cover(self, size: int) -> None:
        """Grow to at least *size* values. New ones are 0."""
        self._flush()
        self._make_room(size)
        self._in_array = max(self._in_array, size)

    def _make_room(self, size: int) -> None:
        have = len(self._array)
        if size > have:
            grown = np.zeros((max(size, 2 * have), *self._array.shape[1:]), self._array.dtype)
            grown[:have] = self._array
            self._array = grown

    def _flush(self) -> None:
        """Move pending values into the array."""
        if self._pending:
            begin = self._in_array
            self._in_array = begin + len(self._pending)
            self._make_room(self._in_array)
            self._array[begin : self._in_array] = self._pending
            self._pending.clear()

    def __setitem__(self, place: int, value: Any) -> None:
        if place >= self._in_array:
            self._flush()
        self._array[place] = value

    def item(self, place: int) -> int:
        """Return one integer as a Python int."""
        if place >= self._in_array:
            self._flush()
        value: int = self._array.item(place)
        return value

    @property
    def values(self) -> NDArray[Any]:
        """Return all values as a view, which is valid until the next append."""
        self._flush()
        return self._array[: self._in_array]


class Grid:
    """A growing two-dimensional int32 array that reads *fill* where nothing was written."""

    def __init__(self, fill: int, rows: int = 16, columns: int = 16) -> None:
        self._fill = fill
        self.values: NDArray[np.int32] = np.full((rows, columns), fill, np.int32)

    @property
    def bytes(self) -> int:
        """Return the memory that it takes."""
        return self.values.nbytes

    def cover(self, rows: int, columns: int) -> None:
        """Grow to at least *rows* times *columns*."""
        have_rows, have_columns = self.values.shape
        if rows <= have_rows and columns <= have_columns:
            return
        grown = np.full(self.grown(rows, columns), self._fill, np.int32)
        grown[:have_rows, :have_columns] = self.values
        self.values = grown

    def grown(self, rows: int, columns: int) -> tuple[int, int]:
        """Return the shape that `cover` would grow to."""
        have_rows, have_columns = self.values.shape
        return have_rows if rows <= have_rows else rows * 2, have_columns if columns <= have_columns else columns * 2
