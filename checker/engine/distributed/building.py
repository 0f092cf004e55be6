"""Builds the rows of new states, once their owners have answered which are new."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import DTypeLike, NDArray

from checker.engine import kernel
from checker.engine.chunks import new_candidates
from checker.engine.distributed.exchange import (
    CurrentLevel,
    Outbox,
    RepairedRows,
    ReportedSteps,
    Shape,
    States,
    concatenate,
    empty_report,
    merge_misses,
    select,
    unique_misses,
)
from checker.engine.layout import (
    BUILT,
    FRESH,
    N_MISSES,
    Candidates,
    Int32s,
    Int64s,
    Level,
    Lookup,
    UInt8s,
    new_notes,
)
from checker.engine.property_checks import find_new_views
from checker.engine.store.visited import Fingerprints, new_level

STEP = 1 << 12  # candidates in one call of the kernel: each has one miss at most, so the list of misses suffices


class Unbuilt(NamedTuple):
    """States whose rows miss table entries, and the places where their owners expect the rows."""

    found: Candidates
    owner: Int64s
    batch: Int64s  # of the level
    place: Int64s  # among those of the batch that this owner sends there


class Builder:
    """Builds rows, and reports states with a tuple of views that it has not seen before.

    Misses and reports are of the superstep since `begin_superstep`. Batches are counted since `begin_level`.
    """

    def __init__(self, shape: Shape, owners: int) -> None:
        self._shape, self._owners = shape, owners
        self._seen = [Fingerprints() for _ in shape.histories]
        self._notes = new_notes(0)
        self.unbuilt = _none_unbuilt()
        self.begin_level()
        self.begin_superstep()

    def begin_superstep(self) -> None:
        """Clear misses and reports for a new superstep."""
        self._misses: list[Int64s] = []
        self._views: list[ReportedSteps] = [empty_report(self._shape.head)]

    def begin_level(self) -> None:
        """Count batches from 0."""
        self._batch = 0

    @property
    def misses(self) -> Int64s:
        """Return the table entries that were unknown."""
        return merge_misses(self._misses)

    @property
    def views(self) -> ReportedSteps:
        """Return the states with new tuples of views."""
        return concatenate(self._views)

    def compile(self, look: Lookup, level: CurrentLevel) -> None:
        """Compile the loops, or load them, by calling them without work."""
        found, none = self.unbuilt.found, np.empty(0, np.int32)
        kernel.build(look, found, np.empty(0, np.uint8), 0, level.rows, new_level(0, 0), 0, self._notes)
        kernel.find_new_views(
            none, 0, -1, level.rows, 0, 0, level.rows, none, Fingerprints(8).slots, np.empty(1, np.int64)
        )

    def build(
        self, look: Lookup, level: CurrentLevel, views: Sequence[Int32s], outbox: Outbox, answers: Sequence[UInt8s]
    ) -> tuple[Level, NDArray[np.uint8]]:
        """Build the candidates of *outbox* that *answers* mark as new. Return them in order, and the owner of each.

        A row that misses an entry is there too, but has no meaning until `repair`.
        """
        sizes = np.diff(outbox.start).tolist()
        marks = [np.unpackbits(answer, count=size) for answer, size in zip(answers, sizes, strict=True)]
        fresh = np.concatenate(marks)[outbox.place]
        new_ones = np.flatnonzero(fresh)
        found = select(outbox.found, new_ones)
        owner = np.searchsorted(outbox.start, outbox.place[new_ones], side="right") - 1
        new, built = self._rows(look, level, found)
        self._see(level, views, new, built)
        if not built.all():
            self._keep(found, owner, ~built)
        self._batch += 1
        return new, owner.astype(np.uint8)

    def repair(
        self, look: Lookup, level: CurrentLevel, views: Sequence[Int32s], dtype: DTypeLike
    ) -> Iterator[tuple[int, RepairedRows]]:
        """Build the rows that missed entries. Yield those that succeeded, for each owner."""
        waiting = self.unbuilt
        new, built = self._rows(look, level, waiting.found)
        self._see(level, views, new, built)
        self.unbuilt = _waiting(waiting, ~built)
        for owner in np.unique(waiting.owner[built]).tolist():
            mine = built & (waiting.owner == owner)
            yield owner, RepairedRows(waiting.batch[mine], waiting.place[mine], new.rows[mine].astype(dtype))

    def _rows(self, look: Lookup, level: CurrentLevel, found: Candidates) -> tuple[Level, NDArray[np.bool_]]:
        """Return the rows of *found*, and a mask of those that could be built."""
        count = len(found.code)
        new = new_level(count, level.rows.shape[1])
        fresh = np.full(count, FRESH, np.uint8)
        for begin in range(0, count, STEP):
            part = select(found, slice(begin, begin + STEP))
            here = fresh[begin : begin + STEP]
            kernel.build(look, part, here, len(here), level.rows, new, begin, self._notes)
            if self._notes.counts[N_MISSES]:
                self._misses.append(unique_misses(self._notes.noted_misses))
        return new, fresh == BUILT

    def _keep(self, found: Candidates, owner: Int64s, missing: NDArray[np.bool_]) -> None:
        """Remember the candidates with *missing* rows for `repair`."""
        place = np.empty(len(owner), np.int64)
        for number in range(self._owners):
            mine = owner == number
            place[mine] = np.arange(mine.sum())
        batch = np.full(len(owner), self._batch)
        more = _waiting(Unbuilt(found, owner, batch, place), missing)
        self.unbuilt = _concatenate(self.unbuilt, more)

    def _see(self, level: CurrentLevel, views: Sequence[Int32s], new: Level, built: NDArray[np.bool_]) -> None:
        """Report the states whose tuple of views is new."""
        rows, source, code = new.rows, new.source, new.code
        if not built.all():
            rows[~built] = level.rows[source[~built]]  # equal to its parent, so `find_new_views` skips it
        found: list[Int64s] = []
        for seen, history, view in zip(self._seen, self._shape.histories, views, strict=True):
            found += find_new_views(view, self._shape.actors, history, seen, rows, level.rows, source)
        if found:
            index = np.unique(np.concatenate(found))
            sources = source[index].astype(np.int64) + level.first
            self._views.append(ReportedSteps(rows[index, : self._shape.head], sources, code[index]))


def parcels(new: Level, owner: NDArray[np.uint8], owners: int, first: int, dtype: DTypeLike) -> list[States]:
    """Divide the states *new* among *owners*, in order. Parents count from *first*."""
    order = np.argsort(owner, kind="stable")
    by_owner = np.split(order, np.searchsorted(owner[order], np.arange(1, owners)))
    return [States(new.rows[mine].astype(dtype), new.source[mine], new.code[mine], first) for mine in by_owner]


def _none_unbuilt() -> Unbuilt:
    none = np.empty(0, np.int64)
    return Unbuilt(new_candidates(0), none, none, none)


def _waiting(states: Unbuilt, which: NDArray[np.bool_]) -> Unbuilt:
    return Unbuilt(select(states.found, which), states.owner[which], states.batch[which], states.place[which])


def _concatenate(some: Unbuilt, more: Unbuilt) -> Unbuilt:
    owner, batch, place = map(np.concatenate, zip(some[1:], more[1:], strict=True))
    return Unbuilt(concatenate([some.found, more.found]), owner, batch, place)
