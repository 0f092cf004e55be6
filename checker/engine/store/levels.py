"""Memory for the states of one level. It grows without moving, and releases expanded states.

A small level is a few arrays. A large one reserves as much address space as the machine has memory, and only pages that
are written to take any. So growing copies nothing. While a level is expanded, its memory is released page by page. At
its largest, a search therefore holds about one level, not two.
"""

from __future__ import annotations

import mmap
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from checker.engine.layout import Int64s, Level
from checker.engine.store.visited import address_space, copy_states, fresh_pages, new_level, stretch, widened
from checker.errors import LimitError

SMALL: Final = 1 << 16  # states: up to here, a level is kept in plain arrays
RELEASED_TOGETHER: Final = 1 << 18  # states: each release is a system call, so it should be worth it
RETAINED: Final = (
    1 << 22
)  # states: this much memory stays for the next level, since fresh pages cost as much as filling
MOVED_TOGETHER: Final = 1 << 16  # states that are copied at a time


class LevelMemory:
    """Memory for states of *width* slots, at first for *capacity* of them. `level` has the arrays."""

    def __init__(self, capacity: int, width: int) -> None:
        self.level = new_level(capacity, width)
        self._spaces: tuple[mmap.mmap, ...] = ()  # of a large level: one for each of its arrays
        self._released = 0  # states whose memory was given back
        self._touched = 0  # states whose memory there is, or will be: see `pages`

    def reserve(self, fill: int, more: int) -> None:
        """Make place for *more* states behind the first *fill*. No other reference to the arrays of `level` may exist.

        Raises LimitError if the level would exceed the machine's memory.
        """
        if fill + more <= len(self.level.code):
            return
        if self._spaces:
            raise LimitError(f"a level of more than {fill:,} states fills this machine's memory")
        if fill + more <= SMALL or not self._move(fill):
            stretch(self.level, fill + more)

    def _move(self, fill: int) -> bool:
        """Move the level into reserved address space. Return False if the system refuses it."""
        spaces = [address_space() for _ in self.level]
        if any(space is None for space in spaces):
            return False
        before, self._spaces = self.level, tuple(space for space in spaces if space is not None)
        self._lay_out(before.rows.shape[1])
        self._touched = fill
        copy_states(before, self.level, fill)
        return True

    def _lay_out(self, width: int) -> None:
        """Lay the arrays over the whole address space."""
        capacity = len(self._spaces[0]) // max(4 * width, 8)  # the bytes of a row, or of a fingerprint
        rows, fingerprint, source, code = self._spaces
        self.level = Level(
            rows=np.frombuffer(rows, np.int32, capacity * width).reshape(-1, width),
            fingerprint=np.frombuffer(fingerprint, np.uint64, capacity),
            source=np.frombuffer(source, np.int32, capacity),
            code=np.frombuffer(code, np.int32, capacity),
        )

    def release_expanded(self, states: int) -> None:
        """Release the memory of the first *states*, which are not read any more, if there is enough of it."""
        if not self._spaces or states < max(RETAINED, self._released + RELEASED_TOGETHER):
            return
        for space, array in zip(self._spaces, _arrays(self.level), strict=True):
            each = array.nbytes // len(array)
            begin, end = (count * each // mmap.PAGESIZE * mmap.PAGESIZE for count in (self._released, states))
            if end > begin:
                space.madvise(mmap.MADV_DONTNEED, begin, end - begin)
        self._released = states

    def reset(self) -> None:
        """Reuse the memory for another level, which has no states yet."""
        if self._released:
            self._released = self._touched = 0

    def pages(self, fill: int, more: int) -> Int64s:
        """Return the pages that *more* states behind the first *fill* are the first to use. The caller must touch them
        (see `rounds.touch_pages`).
        """
        begin, end = max(fill, self._touched), min(fill + more, len(self.level.code))
        if not self._spaces or end <= begin:
            return np.empty(0, np.int64)
        self._touched = end
        return np.concatenate([fresh_pages(array, begin, end) for array in _arrays(self.level)])

    def widen(self, fill: int, empty: list[int]) -> None:
        """Give the first *fill* states one more slot for each of the contents *empty*, which they hold there."""
        if not empty or not self._spaces:
            self.level = widened(self.level, fill, empty)
            return
        before = self.level.rows
        self._lay_out(before.shape[1] + len(empty))
        for end in range(fill, self._released, -MOVED_TOGETHER):  # from the end: each row moves to a higher address
            begin = max(self._released, end - MOVED_TOGETHER)
            states = before[begin:end].copy()
            self.level.rows[begin:end, : before.shape[1]] = states
            self.level.rows[begin:end, before.shape[1] :] = empty

    def bytes(self, fill: int) -> int:
        """Return the memory taken if the level has *fill* states."""
        states = fill - self._released if self._spaces else len(self.level.code)
        return sum(array.nbytes // len(array) * states for array in _arrays(self.level))


def _arrays(level: Level) -> tuple[NDArray[Any], ...]:
    return level.rows, level.fingerprint, level.source, level.code
