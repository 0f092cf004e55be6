"""Visited states as fingerprints, together with the whole rows of all states and every transition.

This is much faster than the exact store with its graph. A new transition has only the fingerprint of its target. Most
targets are in the next level, so their numbers are looked up when a level ends, in a table that fits into the cache.
The other targets are looked up when the search has ended, in a table of all states.
"""

from __future__ import annotations

import numpy as np

from checker.engine.chunks import Chunks
from checker.engine.layout import PREFETCH_DISTANCE, Int32s, Int64s, Number, UInt64s, Word
from checker.engine.native.compiled import compiled, inlined, multiply_high, prefetch
from checker.engine.store.levels import LevelMemory
from checker.engine.store.stores import Fill, HashStore, Look
from checker.engine.workers import Workers

FEW_EDGES = 1 << 16  # fewer wait for the next level: a search may have thousands of small levels


class GraphStore(HashStore):
    """A `HashStore` that forgets nothing. Transitions that lead back to their own state may be left out."""

    keeps_edges = True

    def __init__(self, row: Int32s, fingerprint: int) -> None:
        super().__init__(row, fingerprint)
        self._states = LevelMemory(1 << 12, len(row))
        self._states.level.rows[0], self._states.level.fingerprint[0] = row, fingerprint
        self._edges = LevelMemory(1 << 12, 1)  # as if each led to a new state: with its source, code and fingerprint
        self._edge_count = 0  # of these edges, which are not sorted yet
        self._sorted = LevelMemory(1 << 12, 1)  # edges in order of sources, with a code, and the target as their row
        self._sorted_edges = self._sorted_states = 0
        self._first: list[Int64s] = []  # for the sorted states, level by level: the place of the first edge
        self._missing: list[tuple[Int64s, UInt64s]] = []  # sorted edges without a target: places and fingerprints

    def add_candidates(self, chunks: Chunks, look: Look, fill: Fill, room: int, workers: Workers) -> bool:
        self._keep_edges(chunks)
        known, begin = self.total, self._new_fill
        is_full = super().add_candidates(chunks, look, fill, room, workers)
        # The level is copied now, while it is in the cache. Its memory is released when it has been expanded.
        self._states.reserve(known, self.total - known)
        kept, new = self._states.level, self._new.level
        kept.rows[known : self.total] = new.rows[begin : self._new_fill]
        kept.fingerprint[known : self.total] = new.fingerprint[begin : self._new_fill]
        return is_full

    def _keep_edges(self, chunks: Chunks) -> None:
        self._edges.reserve(self._edge_count, chunks.candidates)
        edges = self._edges.level
        for chunk in chunks:
            found, count = chunk.found, chunk.candidates
            part = slice(self._edge_count, self._edge_count + count)
            np.add(found.source[:count], np.int32(self.first), out=edges.source[part])
            edges.fingerprint[part], edges.code[part] = found.fingerprint[:count], found.code[:count]
            self._edge_count += count

    def advance(self, workers: Workers) -> None:
        super().advance(workers)
        if self._edge_count >= FEW_EDGES:
            self._sort_edges(self.first, self._number_table(self.first))

    def _number_table(self, begin: int) -> UInt64s:
        """Return a table from fingerprints to numbers, for the states from number *begin* on."""
        table = np.zeros(4 * max(8, self.total - begin), np.uint64)
        insert_numbers(table, self._states.level.fingerprint[begin : self.total], begin)
        return table

    def _sort_edges(self, end: int, table: UInt64s) -> None:
        """Sort the new edges, whose sources have numbers below *end*, and look their targets up in *table*."""
        edges, count, known = self._edges.level, self._edge_count, self._sorted_edges
        self._sorted.reserve(known, count)
        found = _find_targets(table, edges.fingerprint[:count])
        first = np.zeros(end - self._sorted_states + 2, np.int64)
        first[0] = known
        missing = np.flatnonzero(found < 0)
        places, words, kept = np.empty(len(missing), np.int64), edges.fingerprint[missing], self._sorted.level
        place_edges(edges.source, found, edges.code, self._sorted_states, first, kept.rows.ravel(), kept.code, places)
        self._first.append(first[:-2])
        self._missing.append((places, words))
        self._edge_count, self._sorted_edges, self._sorted_states = 0, known + count, end

    def widen(self, empty: list[int]) -> None:
        super().widen(empty)
        self._states.widen(self.total, empty)

    @property
    def rows(self) -> Int32s:
        """Return every state, by number."""
        return self._states.level.rows[: self.total]

    @property
    def memory(self) -> int:
        of_sorted = 8 * (self._sorted_edges + self._sorted_states) + 16 * sum(len(one) for one, _ in self._missing)
        return super().memory + of_sorted + self._states.bytes(self.total) + self._edges.bytes(self._edge_count)

    def edges(self) -> tuple[Int64s, Int32s, Int32s]:
        """Return the place of each state's first edge, and the target and action code of every edge, in order of
        sources.
        """
        table = self._number_table(0)
        self._sort_edges(self.total, table)
        kept, count = self._sorted.level, self._sorted_edges
        first, target, code = np.concatenate([*self._first, [count]]), kept.rows.ravel()[:count], kept.code[:count]
        for places, words in self._missing:
            target[places] = _find_targets(table, words)
        if len(target) and target.min() < 0:  # a limit ended the search before these states were kept
            known = target >= 0
            first = np.concatenate([[0], known.cumsum()])[first]
            target, code = target[known], code[known]
        return first, target, code

    def close(self) -> None:
        super().close()
        self._states = self._edges = self._sorted = LevelMemory(1, 1)
        self._first, self._missing = [], []


def _find_targets(table: UInt64s, fingerprints: UInt64s) -> Int32s:
    numbers = np.empty(len(fingerprints), np.int32)
    find_numbers(table, fingerprints, numbers)
    return numbers


@compiled
def find_numbers(table: UInt64s, fingerprints: UInt64s, numbers: Int32s) -> None:
    """Write the number of the state with each fingerprint into *numbers*, or -1 if *table* lacks it."""
    size, count = table.shape[0] // 2, numbers.shape[0]
    for place in range(count):
        if place + PREFETCH_DISTANCE < count:
            prefetch(table, 2 * multiply_high(fingerprints[place + PREFETCH_DISTANCE], size))
        numbers[place] = _find_number(table, fingerprints[place], size)


@compiled
def place_edges(
    sources: Int32s,
    targets: Int32s,
    codes: Int32s,
    begin: Number,
    first: Int64s,
    target: Int32s,
    code: Int32s,
    missing: Int64s,
) -> None:
    """Copy *targets* and *codes* to *target* and *code* by a counting sort of *sources*, from the place first[0] on.

    The rest of *first* is 0. In the end, first[s - begin] is the place of the first edge of s. *missing* gets the
    places of the targets that are -1.
    """
    for edge in range(targets.shape[0]):
        first[sources[edge] - begin + 2] += 1
    for state in range(1, first.shape[0]):
        first[state] += first[state - 1]
    misses = 0
    for edge in range(targets.shape[0]):
        place = first[sources[edge] - begin + 1]
        first[sources[edge] - begin + 1] = place + 1
        target[place], code[place] = targets[edge], codes[edge]
        if targets[edge] < 0:
            missing[misses] = place
            misses += 1


@compiled
def insert_numbers(table: UInt64s, fingerprints: UInt64s, begin: Number) -> None:
    """Insert the states from number *begin* on into *table*, which is empty and has two words for each place: a
    fingerprint, and 1 + the number of the state. So a look-up reads one cache line only.
    """
    size = table.shape[0] // 2
    for number in range(fingerprints.shape[0]):
        if number + PREFETCH_DISTANCE < fingerprints.shape[0]:
            prefetch(table, 2 * multiply_high(fingerprints[number + PREFETCH_DISTANCE], size))
        place = 2 * multiply_high(fingerprints[number], size)
        while table[place + 1] != 0:
            place += 2
            if place == 2 * size:
                place = 0
        table[place] = fingerprints[number]
        table[place + 1] = begin + number + 1


@inlined
def _find_number(table: UInt64s, word: Word, size: Number) -> Number:
    place = 2 * multiply_high(word, size)
    while table[place + 1] != 0 and table[place] != word:
        place += 2
        if place == 2 * size:
            place = 0
    return np.int64(table[place + 1]) - 1
