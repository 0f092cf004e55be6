"""Divides the states of one round into shares, which workers expand in parallel.

The result of a share depends only on its states and the tables, and the shares are merged in their order. So the result
of a search does not depend on the number of workers.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from attrs import Factory, define, field

from checker.engine.layout import (
    N_CANDIDATES,
    N_DEADLOCKS,
    N_MISSES,
    N_RETRY,
    N_TAKEN,
    N_TRANSITIONS,
    Int32s,
    Int64s,
    Notes,
    new_notes,
)
from checker.engine.native.compiled import packed
from checker.engine.reductions import kernel
from checker.engine.reductions.layout import Pairs, ReducedCandidates, Room, new_found, new_room
from checker.engine.workers import Workers

STATES = 1 << 8  # of one share: for fewer, it is not worth the call
CANDIDATES = 1 << 14  # for which a share has place at first


@define(eq=False)
class Share:
    """The memory for expanding some states."""

    width: int
    capacity: int = CANDIDATES
    todo: Int64s = Factory(lambda: np.empty(0, np.int64))
    found: ReducedCandidates = Factory(lambda self: new_found(self.capacity, self.width), takes_self=True)
    room: Room = Factory(lambda self: new_room(self.width), takes_self=True)
    notes: Notes = Factory(lambda self: new_notes(self.width), takes_self=True)
    packed_found: ReducedCandidates = field(init=False)  # `found`, to hand to compiled code only
    _packed: tuple[Room, ReducedCandidates, Notes] = field(init=False)

    def __attrs_post_init__(self) -> None:
        self._pack()

    def _pack(self) -> None:
        self.packed_found = packed(self.found)
        self._packed = packed(self.room), self.packed_found, packed(self.notes)

    def renew(self, width: int, capacity: int) -> None:
        """Make room for *capacity* states of *width* slots."""
        self.width, self.capacity = width, capacity
        self.found, self.room = new_found(capacity, width), new_room(width)
        self._pack()

    def expand(self, look: Pairs, rows: Int32s) -> None:
        """Write the successors of the states in `todo` to `found`."""
        kernel.expand(look, rows, self.todo, *self._packed)

    @property
    def count(self) -> int:
        """Return the number of states in `found`."""
        return int(self.notes.counts[N_CANDIDATES])

    @property
    def again(self) -> Int64s:
        """Return the states that must be expanded again, because tables or room were missing."""
        counts = self.notes.counts
        return np.concatenate([self.notes.retry[: counts[N_RETRY]], self.todo[counts[N_TAKEN] :]])

    @property
    def is_stuck(self) -> bool:
        """Check whether the successors of the first state alone exceed the capacity."""
        return bool(self.notes.counts[N_TAKEN] == 0)

    @property
    def misses(self) -> list[tuple[int, int, int]]:
        """Return the entries that were missing from the tables."""
        return [(kind, row, column) for kind, row, column in self.notes.misses[: self.notes.counts[N_MISSES]].tolist()]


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

    @property
    def transitions(self) -> int:
        """Return the number of transitions since the last `forget`."""
        return sum(int(share.notes.counts[N_TRANSITIONS]) for share in self._all)

    @property
    def deadlocks(self) -> int:
        """Return the number of states without a transition since the last `forget`."""
        return sum(int(share.notes.counts[N_DEADLOCKS]) for share in self._all)
