"""The store of a search that is larger than memory.

The visited set in memory has the fingerprints found lately. When it is full, its words become a sorted file on disk
(`runs.py`), and it starts empty. A state that is missing from memory may therefore still be on disk. Looking up each
such state on disk would be far too slow. So its row is built, and the state is *pending*.

When many states are pending, or the level ends, they are *resolved* together: their fingerprints are sorted and merged
with the files, and states found there are removed. The others stay in the order in which a search in memory would have
found them. So every report is the same as in memory.

Half of the memory is for the visited set and a quarter for pending states: the more of them wait, the less often the
files are read. A large level is stored in packed portions (`portions.py`). They may fill an eighth of the memory, and
the rest goes to disk. Until the visited set is full for the first time, no state is pending.
"""

from __future__ import annotations

from collections import deque
from itertools import chain
from typing import Final

import numpy as np

from checker.engine import kernel as search_kernel
from checker.engine.chunks import Chunks, new_sorted
from checker.engine.layout import CACHE_LINE, N_MISSES, REGIONS, Candidates, Int32s, Level, Lookup, UInt8s
from checker.engine.spilling import kernel
from checker.engine.spilling.disk import Spill, SpillDisk
from checker.engine.spilling.portions import Portion
from checker.engine.spilling.runs import SortedFiles
from checker.engine.store.stores import Fill, HashStore, Links, Look
from checker.engine.store.visited import MAX_LOAD
from checker.engine.workers import Workers

NO_LIMIT: Final = 1 << 62
LINKED_TOGETHER: Final = 1 << 20  # states whose links are written together
PLACES_MULTIPLE: Final = REGIONS * CACHE_LINE  # the number of places in the visited set is a multiple of this


class SpilledStore(HashStore):
    """A `HashStore` with a folder for what does not fit into memory."""

    def __init__(self, row: Int32s, fingerprint: int, place: Spill) -> None:
        self.disk = SpillDisk(place)
        super().__init__(row, fingerprint, Links(self.disk.open()))
        self._memory_bytes = place.memory_bytes
        self.visited.most_places = max(
            len(self.visited.slots), place.memory_bytes // 16 // PLACES_MULTIPLE * PLACES_MULTIPLE
        )
        self._sorted_files = SortedFiles(self.disk)
        self._resolved = 0  # how many of the new states are known to be new; those behind them are pending
        self._level_first, self._level_size = 0, 1
        self._portions: deque[Portion] = deque()  # of this level, behind the frontier
        self._next_portions: deque[Portion] = deque()  # of the next level, before the new states
        self._empty: list[int] = []  # the contents of slots that were added during the search

    def compile(self, look: Lookup, chunks: Chunks) -> None:
        super().compile(look, chunks)
        level, no_bytes = self._new.level, np.zeros(1, np.uint8)
        self._sorted_files.compile()
        kernel.squeeze(level, 0, 0, no_bytes)
        portion = Portion.of(self._frontier.level, 0, 1, Workers())
        portion.load(self._frontier.level, 0, [], Workers())

    def close(self) -> None:
        """Give disk space back."""
        super().close()
        self._sorted_files.close()
        for portion in chain(self._portions, self._next_portions):
            portion.close()

    # --- taking states in ---------------------------------------------------------------------------------------------

    def add_candidates(self, chunks: Chunks, look: Look, fill: Fill, room: int, workers: Workers) -> bool:
        """Add the successors that are not in memory. They may stay pending, so True is returned only when they are
        resolved and exceed *room*.
        """
        fill(chunks.with_any(N_MISSES))
        allowed = self.total + room
        if self.visited.count + chunks.candidates > self._max_words:
            self._spill(workers)
        if self._taken == self._new_fill >= self._max_pending:
            self._pack_new(workers)
        begin = self._new_fill
        many = self._build(chunks, self._claim(chunks, workers), look, fill, workers)
        self._new.level.source[begin : begin + many] += self.first - self._level_first
        self._new_fill += many
        self.visited.count += many
        waiting = self._new_fill - self._resolved
        room = allowed - self.total
        if not self._sorted_files.count or waiting > room or self._new_fill >= self._max_pending:
            return self._resolve(workers, room)
        return False

    @property
    def _max_words(self) -> int:
        """Return the number of words at which the visited set is moved to disk."""
        return int(self._memory_bytes // 16 * MAX_LOAD)

    def _states_in(self, memory_bytes: int) -> int:
        """Return the number of unpacked states that fit into so much memory."""
        width: int = self._new.level.rows.shape[1]
        return 1 + memory_bytes // (4 * width + 16)

    @property
    def _max_pending(self) -> int:
        """Return the number of pending states at which they are resolved."""
        return self._states_in(self._memory_bytes // 4)

    @property
    def _portion_states(self) -> int:
        """Return the number of states in a portion."""
        return self._states_in(self._memory_bytes // 32)

    def resolve_pending(self, workers: Workers) -> None:
        """Find out which pending states are new."""
        self._resolve(workers, NO_LIMIT)

    def _resolve(self, workers: Workers, room: int) -> bool:
        """Resolve all pending states, and keep at most *room* new ones. Return True if there were more."""
        begin, end, level = self._resolved, self._new_fill, self._new.level
        if self._sorted_files.count and end > begin:
            end = kernel.squeeze(level, begin, end, self._known(level, begin, end, workers))
        added = min(end - begin, room)
        for start in range(begin, begin + added, LINKED_TOGETHER):
            fresh = slice(start, min(start + LINKED_TOGETHER, begin + added))
            self.links.append(level.source[fresh].astype(np.int64) + self._level_first, level.code[fresh])
        self._resolved = self._new_fill = begin + added
        self.total += added
        return end - begin > room

    def _known(self, level: Level, begin: int, end: int, workers: Workers) -> UInt8s:
        """Return a mark for each of the states *begin* to *end* of *level* that is on disk."""
        known = np.zeros(end - begin, np.uint8)
        dealt = new_sorted(end - begin)
        waiting = Candidates(level.fingerprint[begin:end], level.source[begin:end], level.code[begin:end])
        search_kernel.sort(waiting, end - begin, dealt)

        def look_up(region: int) -> None:
            part = slice(dealt.start[region], dealt.start[region + 1])
            words = dealt.fingerprint[part]
            order = words.argsort()
            marks = np.zeros(len(words), np.uint8)
            self._sorted_files.mark(words[order], marks)
            known[dealt.candidate[part][order]] = marks

        workers.map(look_up, range(REGIONS))
        return known

    def _spill(self, workers: Workers) -> None:
        """Write the visited set to disk and empty it."""
        if self.visited.count:
            self.resolve_pending(workers)
            self._sorted_files.add(self.visited.drain(workers), workers)

    def take_unchecked(self) -> tuple[Int32s, Int32s, Int32s]:
        """Return the new states, without rows of parents: these may be on disk by now."""
        rows = self._new.level.rows[self._taken : self._resolved]
        self._taken = self._resolved
        return rows, rows[:0], np.empty(0, np.int32)

    # --- levels in portions -------------------------------------------------------------------------------------------

    def _pack_new(self, workers: Workers) -> None:
        """Pack the new states, none of which is pending, into portions."""
        for begin in range(0, self._new_fill, self._portion_states):
            end = min(begin + self._portion_states, self._new_fill)
            portion = Portion.of(self._new.level, begin, end, workers)
            if self._portion_bytes + portion.bytes > self._memory_bytes // 8:
                portion = portion.to_disk(self.disk)
            self._next_portions.append(portion)
        self._new_fill = self._resolved = self._taken = 0

    @property
    def _portion_bytes(self) -> int:
        """Return the memory that portions take."""
        return sum(portion.bytes for portion in chain(self._portions, self._next_portions) if portion.file is None)

    def advance(self, workers: Workers) -> None:
        """Move to the first portion of the next level."""
        self._level_first += self._level_size
        self._level_size = self.total - self._level_first
        if self._next_portions or self._new_fill > self._portion_states:
            self._pack_new(workers)
            self.depth += 1
            self._portions, self._next_portions = self._next_portions, self._portions
            self.next_portion(self._frontier_fill, workers)
        else:
            super().advance(workers)
        self._resolved = 0

    def next_portion(self, begin: int, workers: Workers) -> None:
        portion, kept, level = self._portions.popleft(), slice(begin, self._frontier_fill), self._frontier.level
        rows, fingerprints = level.rows[kept].copy(), level.fingerprint[kept].copy()
        self._frontier.reset()
        self._frontier.reserve(0, len(rows) + portion.count)
        level = self._frontier.level
        level.rows[: len(rows)], level.fingerprint[: len(rows)] = rows, fingerprints
        portion.load(level, len(rows), self._empty, workers)
        self.first += begin
        self._frontier_fill = len(rows) + portion.count

    @property
    def waiting(self) -> int:
        return sum(portion.count for portion in self._portions)

    def widen(self, empty: list[int]) -> None:
        """Widen both levels. Portions are widened when they are loaded."""
        super().widen(empty)
        self._empty += empty

    @property
    def disk_bytes(self) -> int:
        """Return the most bytes that were on disk at one time, links included."""
        return self.disk.most_bytes

    @property
    def memory(self) -> int:
        """Return the bytes of the visited set and of the parts of both levels that are in memory."""
        return super().memory + self._portion_bytes
