"""Tables with few known entries: a grid while they are small, and one hash table for each row when they are large.

Most entries of a table are never needed. An actor's state only meets the few messages that can be in flight beside it.
While a table is small, a grid costs little memory, and a look-up is one load. But a grid has rows times columns, and in
wide clusters with long logs both grow: 50,000 states times 5,000 messages take a gigabyte, of which one cell in a
thousand is used.

So a table that would take more than `DENSE_BYTES` as a grid becomes *compact*, and stays so. Each row is then a
*block*: an open-addressing hash table of 2, 4, 8 ... places, at most half full. A place is one number, (column + 1) <<
32 | value, or 0 if it is free. All blocks lie in one array. A full block moves to one of twice the size, and its old
place is reused.

One hash table of (row, column) pairs would be simpler but slower. The search asks for many columns of the same row in
turn, and a block has them side by side, mostly in one cache line.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from checker.engine.layout import UNKNOWN, Cells, Int64s, Number
from checker.engine.native.compiled import compiled, inlined
from checker.engine.tables.arrays import Column, Grid

DENSE_BYTES = 1 << 26  # of the largest grid
CELL_BYTES = 4
SIZE_BITS = 5  # a block is described by one number: its first place << SIZE_BITS | log2 of its number of places
SIZE_MASK = (1 << SIZE_BITS) - 1
VALUE_MASK = (1 << 32) - 1


@inlined
def cell(cells: Cells, row: Number, column: Number) -> Number:
    """Return the value at *row* and *column*, or UNKNOWN."""
    if cells.blocks.shape[0] == 0:
        return cells.dense[row, column]
    return _in_block(cells.entries, cells.blocks[row], np.int64(column))


@inlined
def _home(column: Number, bits: Number) -> Number:
    """Return the first place to probe for *column* in a block of 2**bits places. Fibonacci hashing spreads neighbouring
    columns.
    """
    return ((column * 0x9E3779B1) & VALUE_MASK) >> (32 - bits)


@inlined
def _in_block(entries: Int64s, block: Number, column: Number) -> Number:
    """Return the value of *column* in a block, or UNKNOWN. Probing ends, because each block has a free place."""
    if block == 0:
        return np.int32(UNKNOWN)
    first, bits = block >> SIZE_BITS, block & SIZE_MASK
    mask = (1 << bits) - 1
    place = _home(column, bits)
    entry = entries[first + place]
    while entry != 0 and entry >> 32 != column + 1:
        place = (place + 1) & mask
        entry = entries[first + place]
    return np.int32(UNKNOWN) if entry == 0 else np.int32(entry & VALUE_MASK)


@compiled
def put_all(entries: Int64s, blocks: Int64s, rows: Int64s, columns: Int64s, values: Int64s) -> None:
    """Write many values. No cell may come twice, and each block must have room for its own."""
    for index in range(rows.shape[0]):
        column = columns[index]
        block = blocks[rows[index]]
        first, bits = block >> SIZE_BITS, block & SIZE_MASK
        place = _home(column, bits)
        while entries[first + place] != 0:
            place = (place + 1) & ((1 << bits) - 1)
        entries[first + place] = (column + 1) << 32 | (values[index] & VALUE_MASK)


class KnownCells(NamedTuple):
    """All known entries of a table, as arrays of the same length: by row, then by column."""

    row: Int64s
    column: Int64s
    value: Int64s


class Sparse:
    """A table of int32 that reads UNKNOWN where nothing was written.

    Call `cover` before reading or writing further rows, and further columns unless the table `is_compact`.
    """

    def __init__(self, rows: int = 16, columns: int = 16) -> None:
        self._grid = Grid(UNKNOWN, rows, columns)
        self._blocks = Column(np.int64)  # by row: the description of its block (see SIZE_BITS), or 0
        self._filled = Column(np.int32)  # by row: how many places of its block are taken
        self._entries: Int64s = np.zeros(0, np.int64)
        self.is_compact = False
        self._end = 0  # of the part of `_entries` that blocks use or have used
        self._free: list[list[int]] = [[] for _ in range(SIZE_MASK + 1)]  # abandoned blocks, by size
        self.covered = (0, 0)  # rows and columns
        self.cover(rows, columns)

    @property
    def bytes(self) -> int:
        """Return the memory that it takes."""
        return self._grid.values.nbytes + self._entries.nbytes + self._blocks.values.nbytes + self._filled.values.nbytes

    @property
    def cells(self) -> Cells:
        """Return the table as compiled code reads it. It is valid until the next write."""
        return Cells(self._grid.values, self._blocks.values, self._entries)

    def cover(self, rows: int, columns: int) -> None:
        """Grow to at least *rows* and *columns*. Become compact if the grid would be too large."""
        if rows <= self.covered[0] and columns <= self.covered[1]:
            return
        self.covered = (max(self.covered[0], rows), max(self.covered[1], columns))
        if not self.is_compact:
            grown = self._grid.grown(rows, columns)
            if grown[0] * grown[1] * CELL_BYTES <= DENSE_BYTES:
                self._grid.cover(rows, columns)
                return
            self._become_compact()
        self._blocks.cover(rows)
        self._filled.cover(rows)

    def _become_compact(self) -> None:
        """Move all entries from the grid into blocks."""
        known, rows = self.known_cells(), len(self._grid.values)
        self.is_compact, self._grid = True, Grid(UNKNOWN, 0, 0)
        self._blocks.cover(rows)
        self._filled.cover(rows)
        many = np.bincount(known.row, minlength=self._blocks.size)
        self._filled.values[:] = many
        for row in np.flatnonzero(many).tolist():
            self._blocks[row] = self._block(block_bits_for(int(many[row])))
        put_all(self._entries, self._blocks.values, *map(np.ascontiguousarray, known))

    def __getitem__(self, at: tuple[int, int]) -> int:
        row, column = at
        if not self.is_compact:
            return self._grid.values.item(row, column)
        block = self._blocks.item(row)
        if block == 0:
            return UNKNOWN
        entry = int(self._entries.item(self._place(block, column)))
        value = entry & VALUE_MASK
        return UNKNOWN if entry == 0 else value - (value >> 31 << 32)

    def __setitem__(self, at: tuple[int, int], value: int) -> None:
        row, column = at
        if not self.is_compact:
            self._grid.values[row, column] = value
            return
        if self._filled.item(row) == max_entries(self._blocks.item(row)):
            self._enlarge(row)
        place = self._place(self._blocks.item(row), column)
        if self._entries.item(place) == 0:
            self._filled[row] = self._filled.item(row) + 1
        self._entries[place] = (column + 1) << 32 | (value & VALUE_MASK)

    def _place(self, block: int, column: int) -> int:
        """Return the place of *column* in a block, or the free place where it belongs."""
        first, bits = block >> SIZE_BITS, block & SIZE_MASK
        place: int = _home(column, bits)
        while (entry := self._entries.item(first + place)) and entry >> 32 != column + 1:
            place = (place + 1) & ((1 << bits) - 1)
        return first + place

    def items(self) -> Iterator[tuple[int, int, int]]:
        """Return the row, column and value of each known cell."""
        return zip(*(part.tolist() for part in self.known_cells()), strict=True)

    def known_cells(self) -> KnownCells:
        """Return all entries that are not UNKNOWN."""
        if not self.is_compact:
            rows, columns = np.nonzero(self._grid.values != UNKNOWN)
            return KnownCells(rows, columns, self._grid.values[rows, columns].astype(np.int64))
        places = np.flatnonzero(self._entries)
        blocks = self._blocks.values
        owners = np.flatnonzero(blocks)
        owners = owners[np.argsort(blocks[owners])]
        rows = owners[np.searchsorted(blocks[owners] >> SIZE_BITS, places, side="right") - 1]
        columns, values = (self._entries[places] >> 32) - 1, self._entries[places].astype(np.int32).astype(np.int64)
        order = np.lexsort((columns, rows))
        return KnownCells(rows[order], columns[order], values[order])

    def _enlarge(self, row: int) -> None:
        """Move *row* into a block of twice the size, or give it its first block."""
        before = self._blocks.item(row)
        after = self._block((before & SIZE_MASK) + 1)
        if before:
            first, end = before >> SIZE_BITS, (before >> SIZE_BITS) + (1 << (before & SIZE_MASK))
            for entry in self._entries[first:end].tolist():
                if entry:
                    self._entries[self._place(after, (entry >> 32) - 1)] = entry
            self._entries[first:end] = 0
            self._free[before & SIZE_MASK].append(before)
        self._blocks[row] = after

    def _block(self, bits: int) -> int:
        """Return an empty block of 2**bits places, an abandoned one if possible."""
        if self._free[bits]:
            return self._free[bits].pop()
        block = self._end << SIZE_BITS | bits
        self._end += 1 << bits
        if self._end > len(self._entries):
            entries = np.zeros(max(1 << 10, self._end * 3 // 2), np.int64)
            entries[: len(self._entries)] = self._entries
            self._entries = entries
        return block


def max_entries(block: int) -> int:
    """Return the number of entries that a block may have: half its places."""
    places = 1 << (block & SIZE_MASK)
    return places // 2


def block_bits_for(count: int) -> int:
    """Return log2 of the places of the smallest block with room for *count* entries, 1 or more."""
    return (2 * count - 1).bit_length()
