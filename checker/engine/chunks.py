"""Chunks: shares of a level that workers expand in parallel, and the memory for each.

The size of chunks and the states in each depend on the level alone, never on the number of workers. Otherwise states
would be discovered in another order, and reports would differ.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
from attrs import define
from numpy.typing import NDArray

from checker.engine import rounds
from checker.engine.layout import (
    CACHE_LINE,
    COUNTS,
    EXPANDING,
    N_CANDIDATES,
    N_RETRY,
    N_TAKEN,
    PHASES,
    REGIONS,
    Candidates,
    Int32s,
    Int64s,
    Lookup,
    Notes,
    RoundBuffers,
    Sorted,
    UInt8s,
    UInt64s,
)
from checker.engine.native.compiled import call, packed
from checker.engine.workers import Job, Workers

CANDIDATES = 1 << 14  # of one chunk: so many fingerprints, sources and codes stay in the cache
MAX_STATES = 1 << 11  # of one chunk
CHUNKS = 32  # of one round: with more chunks, workers wait less for the one that has the last chunk
MIN_STATES = 1 << 9  # of each chunk but the last: small enough that workers share a small level too


def new_round(width: int, capacity: int) -> RoundBuffers:
    """Allocate a round of chunks, each with place for *capacity* candidates, on states of *width* slots."""
    return RoundBuffers(
        fingerprint=np.empty((CHUNKS, capacity), np.uint64),
        source=np.empty((CHUNKS, capacity), np.int32),
        code=np.empty((CHUNKS, capacity), np.int32),
        by_region=np.empty((CHUNKS, capacity), np.uint64),
        candidate=np.empty((CHUNKS, capacity), np.int32),
        start=np.zeros((CHUNKS, REGIONS + 1 + CACHE_LINE), np.int64),
        fresh=np.zeros((CHUNKS, capacity), np.uint8),
        new_count=np.zeros((REGIONS, CHUNKS), np.int64),
        misses=np.empty((CHUNKS, 1 << 12, 3), np.int64),
        alarms=np.empty((CHUNKS, 256, 2), np.int64),
        retry=np.empty((CHUNKS, MAX_STATES), np.int64),
        counts=np.zeros((CHUNKS, COUNTS), np.int64),
        state=_new_states(width),
        tickets=np.zeros((PHASES, CACHE_LINE), np.int64),
    )


def _new_states(width: int) -> Int32s:
    """Allocate scratch memory for one row in each chunk. Workers write to it all the time, so each row is padded: no
    two share a cache line.
    """
    return np.empty((CHUNKS, width + 2 * CACHE_LINE), np.int32)


def new_candidates(capacity: int) -> Candidates:
    """Allocate place for *capacity* candidates."""
    return Candidates(np.empty(capacity, np.uint64), np.empty(capacity, np.int32), np.empty(capacity, np.int32))


def new_sorted(capacity: int) -> Sorted:
    """Allocate place for *capacity* candidates by region."""
    return Sorted(np.empty(capacity, np.uint64), np.empty(capacity, np.int32), np.zeros(REGIONS + 1, np.int64))


@define(eq=False)
class Chunk:
    """One chunk, whose arrays are part of the memory of its round."""

    found: Candidates
    by_region: Sorted
    fresh: UInt8s
    notes: Notes

    @classmethod
    def of(cls, whole: RoundBuffers, number: int) -> Chunk:
        """Return the chunk with *number* of a round."""
        return cls(
            Candidates(whole.fingerprint[number], whole.source[number], whole.code[number]),
            Sorted(whole.by_region[number], whole.candidate[number], whole.start[number]),
            whole.fresh[number],
            Notes(
                whole.misses[number],
                whole.alarms[number],
                whole.retry[number],
                whole.counts[number],
                whole.state[number],
            ),
        )

    @property
    def candidates(self) -> int:
        """Return the number of successors listed."""
        return int(self.notes.counts[N_CANDIDATES])


class Chunks(Sequence[Chunk]):
    """The chunks of a round. Its length is the number of chunks in use; `all` has every chunk that is allocated.
    `buffers` is their memory, as compiled code reads it.
    """

    def __init__(self, width: int, capacity: int = CANDIDATES) -> None:
        self._count = 0
        self._packed_look: tuple[Lookup, Lookup] | None = None  # the latest tables, and the same packed
        self._todo: list[Int64s] = []  # the states of each chunk
        self._lay_out(new_round(width, capacity))

    def _lay_out(self, whole: RoundBuffers) -> None:
        self.buffers = whole
        self._packed_round = packed(whole)
        self.all = [Chunk.of(whole, number) for number in range(CHUNKS)]

    def __len__(self) -> int:
        return self._count

    def __getitem__(self, number: int) -> Chunk:  # type: ignore[override]  # nobody slices
        return self.all[: self._count][number]

    def __iter__(self) -> Iterator[Chunk]:
        return iter(self.all[: self._count])

    def expand(
        self,
        look: Lookup,
        rows: Int32s,
        fingerprints: UInt64s,
        todo: Int64s,
        size: int,
        keep_loops: bool,
        workers: Workers,
        first: Job | None = None,
    ) -> None:
        """List the successors of the states rows[todo], in chunks of *size*, and sort them by region.

        The calling thread runs *first* before it joins the workers.
        """
        self._todo = [todo[begin : begin + size] for begin in range(0, len(todo), size)]
        self._count = len(self._todo)
        job = call(
            rounds.expand_chunks,
            self.pack_tables(look),
            rows,
            fingerprints,
            todo,
            size,
            keep_loops,
            self.start_phases(EXPANDING),
        )
        workers.run(job, self._count, first)

    def with_any(self, what: int) -> list[Chunk]:
        """Return the chunks whose count *what*, such as N_MISSES, is not 0."""
        return [self.all[number] for number in np.flatnonzero(self.buffers.counts[: self._count, what]).tolist()]

    @property
    def candidates(self) -> int:
        """Return the number of successors listed in all chunks."""
        return int(self.buffers.counts[: self._count, N_CANDIDATES].sum())

    @property
    def unfinished(self) -> Int64s:
        """Return the states of all chunks that must be expanded again."""
        counts = self.buffers.counts[: self._count]
        left = np.flatnonzero((counts[:, N_RETRY] > 0) | (counts[:, N_TAKEN] < [*map(len, self._todo)]))
        parts = (self.all[number].notes.unfinished(self._todo[number]) for number in left.tolist())
        return np.concatenate([np.empty(0, np.int64), *parts])

    @property
    def has_overflow(self) -> bool:
        """Return True if the first state of a chunk has more successors than the chunk has place for."""
        return bool((self.buffers.counts[: self._count, N_TAKEN] == 0).any())

    def start_phases(self, *phases: int) -> RoundBuffers:
        """Return the round for compiled code, with the tickets of *phases* reset."""
        self.buffers.tickets[list(phases)] = 0
        return self._packed_round

    def pack_tables(self, look: Lookup) -> Lookup:
        """Return *look* packed for compiled code. Most rounds need the same tables as the round before, so the latest
        are kept.
        """
        if self._packed_look is None or self._packed_look[0] is not look:
            self._packed_look = look, packed(look)
        return self._packed_look[1]

    def enlarge(self) -> None:
        """Double the place for candidates."""
        before = self.buffers
        capacity = before.fingerprint.shape[1]
        grown = new_round(before.state.shape[1], 2 * capacity)._replace(state=before.state)
        arrays: Sequence[tuple[NDArray[Any], NDArray[Any]]] = list(zip(grown, before, strict=True))
        for now, was in arrays:
            if now.shape == was.shape:
                now[:] = was
            else:
                now[:, :capacity] = was
        self._lay_out(grown)

    def widen(self, width: int) -> None:
        """Make place for states of *width* slots."""
        self._lay_out(self.buffers._replace(state=_new_states(width)))

    @property
    def counts(self) -> Int64s:
        """Return the counts summed over all chunks and rounds."""
        counted: Int64s = self.buffers.counts.sum(axis=0)
        return counted
