"""Divides the states of one round into shares, which workers expand in parallel.

The result of a share depends only on its states and the tables, and the shares are merged in their order. So the result
of a search does not depend on the number of workers.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from checker.engine.layout import (
    N_CANDIDATES,
    N_TAKEN,
    Int32s,
    Int64s,
    new_notes,
)
from checker.engine.native.compiled import packed
from checker.engine.reductions import kernel
from checker.engine.reductions.layout import Pairs, new_found, new_room
from checker.engine.workers import Workers

STATES = 1 << 8  # of one share: for fewer, it is not worth the call
CANDIDATES = 1 << 14  # for which a share has place at first


class Share:
    """The memory for expanding some states."""

    def __init__(self, width: int) -> None:
        self.todo: Int64s = np.empty(0, np.int64)
        self.notes = new_notes(width)
        self.renew(width, CANDIDATES)

    def renew(self, width: int, capacity: int) -> None:
        """Make room for *capacity* states of *width* slots."""
        self.width, self.capacity = width, capacity
        self.found, self.room = new_found(capacity, width), new_room(width)
        self.packed_found = packed(self.found)  # to hand to compiled code only
        self._packed = packed(self.room), self.packed_found, packed(self.notes)

    def expand(self, look: Pairs, rows: Int32s) -> None:
        """Write the successors of the states in `todo` to `found`."""
        kernel.expand(look, rows, self.todo, *self._packed)

    @property
    def count(self) -> int:
        """Return the number of states in `found`."""
        return int(self.notes.counts[N_CANDIDATES])

    @property
    def is_stuck(self) -> bool:
        """Check whether the successors of the first state alone exceed the capacity."""
        return bool(self.notes.counts[N_TAKEN] == 0)


class Shares:
    """All shares, for states of *width* slots. Their memory is reused from round to round."""

    def __init__(self, width: int) -> None:
        self.first = Share(width)
        self._all = [self.first]

    @property
    def width(self) -> int:
        """Return the number of slots of a state."""
        return self.first.width

    def widen(self, width: int) -> None:
        """Change the number of slots of a state to *width*."""
        for share in self._all:
            share.renew(width, share.capacity)

    def forget(self) -> None:
        """Set all counters to 0."""
        for share in self._all:
            share.notes.counts[:] = 0

    def expand(self, look: Pairs, rows: Int32s, todo: Int64s, workers: Workers) -> Sequence[Share]:
        """Expand the states rows[todo], and return the shares in their order."""
        begins = range(0, len(todo), STATES)
        while len(self._all) < len(begins):
            self._all.append(Share(self.width))
        used = self._all[: len(begins)]
        for share, begin in zip(used, begins, strict=True):
            share.todo = todo[begin : begin + STATES]
        workers.map(lambda share: share.expand(look, rows), used)
        return used

    def total(self, counter: int) -> int:
        """Return the sum of one of the kernel's counts, such as N_TRANSITIONS, since `forget`."""
        return sum(int(share.notes.counts[counter]) for share in self._all)
