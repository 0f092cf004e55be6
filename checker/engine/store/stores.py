"""Storage for visited states and for the two levels at work.

`HashStore` keeps a fingerprint of every state and whole rows of two levels. `ExactStore` keeps every row. Both offer
the same methods to the search. `frontier` is the level that is expanded. `add_candidates` takes successors from the
kernel. `advance` moves to the next level.

States are numbered from 0 in order of discovery. `links` has the parent and the action of each state, on disk: only a
counterexample needs them.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Mapping, Sequence
from typing import IO, Any, ClassVar, TypeAlias

import numpy as np
from numpy.typing import NDArray

from checker.engine import kernel, rounds
from checker.engine.chunks import Chunk, Chunks
from checker.engine.layout import (
    BUILDING,
    CLAIMING,
    LACKING,
    LISTED,
    MARKED,
    N_MISSES,
    REGIONS,
    TOUCHING,
    Int32s,
    Int64s,
    Lookup,
    UInt64s,
)
from checker.engine.native.compiled import call
from checker.engine.store.levels import LevelMemory
from checker.engine.store.visited import Fingerprints, Ordinals, enlarged, new_level, widened
from checker.engine.workers import ONE_WORKER, Job, Workers

Look: TypeAlias = Callable[[], Lookup]
Fill: TypeAlias = Callable[[Sequence[Chunk]], None]

FEW_CANDIDATES = 1 << 12  # candidates: to look so many up takes no longer than to wake a helper
LINK = np.dtype([("parent", "<i8"), ("code", "<i4")])  # 12 bytes for each state


class Links:
    """The parent and the action code of every state, by number, in *file* or in a temporary file."""

    def __init__(self, file: IO[bytes] | None = None, roots: int = 1) -> None:
        self._roots = roots  # the first states, which have no parent
        self._file = tempfile.TemporaryFile() if file is None else file  # noqa: SIM115  # closed by close()
        self._pending: list[NDArray[Any]] = []  # not written yet

    def append(self, parents: Int64s, codes: Int32s) -> None:
        """Append states in order of discovery."""
        self.queue(parents, codes)
        self.write()

    def queue(self, parents: Int64s, codes: Int32s) -> None:
        """Append states in memory. The next `write` brings them to the file; it may run while workers search on."""
        links = np.empty(len(codes), LINK)
        links["parent"], links["code"] = parents, codes
        self._pending.append(links)

    def write(self) -> None:
        """Write all queued links to the file."""
        while self._pending:
            self._file.write(self._pending.pop(0).data)

    def path(self, ordinal: int) -> list[int]:
        """Return the action codes from the initial state to the state with *ordinal*."""
        codes: list[int] = []
        while not self.is_root(ordinal):
            ordinal, code = self.parent_of(ordinal)
            codes.append(code)
        return codes[::-1]

    def is_root(self, ordinal: int) -> bool:
        """Return True if the state with *ordinal* has no parent."""
        return ordinal < self._roots

    def parent_of(self, ordinal: int) -> tuple[int, int]:
        """Return the parent and the action code of the state with *ordinal*, which must not be a root."""
        self.write()
        self._file.seek((ordinal - self._roots) * LINK.itemsize)
        parent, code = np.frombuffer(self._file.read(LINK.itemsize), LINK)[0].tolist()
        self._file.seek(0, 2)
        return parent, code

    def flush(self) -> None:
        """Hand all links to the operating system."""
        self.write()
        self._file.flush()

    def truncate(self, states: int) -> None:
        """Remove all but the first *states*. Raises ValueError if there are fewer."""
        self.write()
        if self._file.seek(0, 2) < (states - 1) * LINK.itemsize:
            raise ValueError(f"the links of {states} states are not all there")
        self._file.truncate((states - 1) * LINK.itemsize)
        self._file.seek(0, 2)

    def close(self) -> None:
        """Release the disk space."""
        self._file.close()


class _BaseStore:
    """The counts and links of every store, and the defaults of those that do not spill."""

    def __init__(self, links: Links) -> None:
        self.links = links
        self.total = 1
        self.first = 0  # ordinal of the first state of the frontier
        self.depth = 1  # of the frontier; the initial state is at 1

    def close(self) -> None:
        """Release disk space."""
        self.links.close()

    @property
    def states(self) -> int:
        """Return the number of distinct states found."""
        return self.total

    def resolve_pending(self, workers: Workers) -> None:
        """Find out which pending states are new. Only a store that spills has pending states."""

    @property
    def waiting(self) -> int:
        """Return the number of states of this level that are not in `frontier` yet."""
        return 0

    def next_portion(self, begin: int, workers: Workers) -> None:
        """Load the next portion of the level behind the frontier, and drop the first *begin* states."""
        raise AssertionError("all of the level is in the frontier")

    @property
    def disk_bytes(self) -> int:
        """Return the most bytes that were on disk at one time, without links."""
        return 0


class HashStore(_BaseStore):
    """Visited states as fingerprints."""

    ARRAYS: ClassVar = ("visited", "rows", "fingerprints", "counts")  # what a checkpoint has

    def __init__(self, row: Int32s, fingerprint: int, links: Links | None = None) -> None:
        super().__init__(links or Links())
        self.visited = Fingerprints(large=True)
        self._frontier = LevelMemory(1, len(row))
        self._frontier.level.rows[0], self._frontier.level.fingerprint[0] = row, fingerprint
        self._frontier_fill = 1
        self._new = LevelMemory(1 << 12, len(row))
        self._new_fill = 0
        self._taken = 0  # of the new ones
        self._last_new = 0  # with the last round; about as many will come with the next
        self.visited.add_first(fingerprint)

    def compile(self, look: Lookup, chunks: Chunks) -> None:
        """Compile what `add_candidates` needs by calling it with *chunks* that are empty."""
        self._build(chunks, self._claim(chunks, ONE_WORKER), lambda: look, lambda _chunks: None, ONE_WORKER)
        for known in (Fingerprints(8), Fingerprints(REGIONS << 10, large=True)):
            known.reserve(len(known.slots), ONE_WORKER)

    @property
    def frontier(self) -> tuple[Int32s, UInt64s, int]:
        """Return the rows and fingerprints of the level that is expanded, and how many of them are states."""
        return self._frontier.level.rows, self._frontier.level.fingerprint, self._frontier_fill

    def take_unchecked(self) -> tuple[Int32s, Int32s, Int32s]:
        """Return the new states whose properties were not checked yet: their rows, the rows of parents, and the index
        of each parent.

        The rows of parents may be empty. Then the indices have no meaning.
        """
        new = slice(self._taken, self._new_fill)
        self._taken = self._new_fill
        return self._new.level.rows[new], self._frontier.level.rows, self._new.level.source[new]

    def release_expanded(self, states: int) -> None:
        """Allow the memory of the first *states* of the frontier to be released."""
        self._frontier.release_expanded(states)

    def add_candidates(self, chunks: Chunks, look: Look, fill: Fill, room: int, workers: Workers) -> bool:
        """Add the successors that are new, at most *room* of them. Return True if there were more.

        *look* returns the current tables. *fill* answers the misses of chunks, which still include those of `expand`.
        """

        def learn() -> None:
            fill(chunks.with_any(N_MISSES))
            chunks.pack_tables(look())  # what `_build` needs next

        many = self._build(chunks, self._claim(chunks, workers, learn), look, fill, workers)
        added = min(room, many)
        self._keep(added)
        self.visited.count += added
        return many > room

    def _claim(self, chunks: Chunks, workers: Workers, first: Job | None = None) -> Int64s:
        """Insert the candidates into the visited set. Return the number of new ones of each chunk.

        Claiming needs no tables. So the calling thread can run *first* meanwhile: the system's code, which must stay on
        that thread.
        """
        self.visited.reserve(chunks.candidates, workers)
        pages = self._new.pages(self._new_fill, self._last_new)
        slots, count, whole = self.visited.slots, len(chunks), chunks.start_phases(TOUCHING, CLAIMING)
        shares = REGIONS if chunks.candidates > FEW_CANDIDATES else 1
        workers.run(call(rounds.claim_regions, slots, count, whole, pages), shares, first)
        many: Int64s = chunks.buffers.new_count[:, :count].sum(axis=0)
        self._last_new = int(many.sum())
        return many

    def _build(
        self, chunks: Chunks, counts: Int64s, look: Look, fill: Fill, workers: Workers, *, marked: bool = False
    ) -> int:
        """Build the rows of the new states, of which each chunk has its item of *counts*, and return their number.

        With *marked*, the candidates are marked already.
        """
        many, fills = int(counts.sum()), self._new_fill + counts.cumsum() - counts
        self._new.reserve(self._new_fill, many)
        which = MARKED if marked else LISTED
        while True:
            tables, rows, new = chunks.pack_tables(look()), self._frontier.level.rows, self._new.level
            job = call(rounds.build_chunks, tables, rows, new, fills, len(chunks), which, chunks.start_phases(BUILDING))
            workers.run(job, len(chunks))
            lacking = chunks.with_any(N_MISSES)
            if not lacking:
                return many
            fill(lacking)
            which = LACKING

    def _keep(self, added: int) -> None:
        """Count the latest *added* states in, and queue their links."""
        fresh = slice(self._new_fill, self._new_fill + added)
        level = self._new.level
        self.links.queue(level.source[fresh].astype(np.int64) + self.first, level.code[fresh])
        self._new_fill += added
        self.total += added

    def widen(self, empty: list[int]) -> None:
        """Give every state a slot for each of the contents *empty*, because new channels came into use."""
        self._frontier.widen(self._frontier_fill, empty)
        self._new.widen(self._new_fill, empty)

    def advance(self, workers: Workers) -> None:
        """Move to the next level."""
        self.first += self._frontier_fill
        self.depth += 1
        self._frontier, self._new = self._new, self._frontier
        self._frontier_fill, self._new_fill, self._taken = self._new_fill, 0, 0
        self._new.reset()

    def arrays(self) -> dict[str, NDArray[Any]]:
        """Return everything that a checkpoint needs between two levels."""
        rows, fingerprints, count = self.frontier
        counts = np.array([self.visited.count, self.total, self.first, self.depth], np.int64)
        known: NDArray[Any] = self.visited.slots
        return {"visited": known, "rows": rows[:count], "fingerprints": fingerprints[:count], "counts": counts}

    def restore(self, kept: Mapping[str, NDArray[Any]]) -> None:
        """Restore the store from its `arrays`. Raises LimitError if they do not fit into memory."""
        known, self.total, self.first, self.depth = kept["counts"].tolist()
        self.visited.restore(kept["visited"], known)
        self._frontier_fill, width = kept["rows"].shape
        self._frontier, self._new = LevelMemory(max(1, self._frontier_fill), width), LevelMemory(1 << 12, width)
        self._frontier.level.rows[: self._frontier_fill] = kept["rows"]
        self._frontier.level.fingerprint[: self._frontier_fill] = kept["fingerprints"]
        self._new_fill = self._taken = 0
        self.links.truncate(self.total)

    @property
    def bytes(self) -> int:
        """Return the memory of the visited set."""
        return self.visited.bytes

    @property
    def memory(self) -> int:
        """Return the bytes of the visited set and of both levels."""
        return self.visited.bytes + self._frontier.bytes(self._frontier_fill) + self._new.bytes(self._new_fill)


class ExactStore(_BaseStore):
    """Visited states as whole rows. With *edges*, every transition is kept too. The methods do the same as those of
    `HashStore`.
    """

    def __init__(self, row: Int32s, fingerprint: int, edges: bool) -> None:
        super().__init__(Links())
        self._size = 1
        self._taken = 1
        self._ordinals = Ordinals()
        self._states = new_level(1 << 12, len(row))
        self._states.rows[0], self._states.fingerprint[0] = row, fingerprint
        self._targets: Int64s = np.empty(0, np.int64)
        self._edges: list[tuple[Int32s, Int32s, Int32s]] | None = [] if edges else None
        kernel.insert_ordinals(self._ordinals.slots, self._states.fingerprint, 1)

    def compile(self, look: Lookup, chunks: Chunks) -> None:
        self._insert(look, Chunk.of(chunks.buffers, 0), 0, 0)

    @property
    def frontier(self) -> tuple[Int32s, UInt64s, int]:
        return self._states.rows[self.first :], self._states.fingerprint[self.first :], self._size

    def take_unchecked(self) -> tuple[Int32s, Int32s, Int32s]:
        new = slice(self._taken, self.total)
        self._taken = self.total
        return self._states.rows[new], self._states.rows[self.first :], self._states.source[new]

    def release_expanded(self, states: int) -> None:
        """Do nothing: every state is kept."""

    def add_candidates(self, chunks: Chunks, look: Look, fill: Fill, room: int, _workers: Workers) -> bool:
        """Add the successors that are new, one after the other, as `HashStore.add_candidates` does in parallel."""
        fill(chunks.with_any(N_MISSES))
        allowed = self.total + room
        for chunk in chunks:
            count = chunk.candidates
            self._ordinals.reserve(self._states, self.total, count)
            self._states = enlarged(self._states, self.total, self.total + count)
            if len(self._targets) < count:
                self._targets = np.empty(len(chunk.found.code), np.int64)
            done, before = 0, self.total
            while done < count:
                done = self._insert(look(), chunk, done, allowed - self.total)
                if done < count and self.total == allowed and not len(chunk.notes.noted_misses):
                    break
                fill([chunk])
            self._keep(chunk, done, before)
            if done < count:
                return True
        return False

    def _insert(self, look: Lookup, chunk: Chunk, start: int, room: int) -> int:
        """Insert candidates from *start* on. Return the candidate to continue with."""
        self.total, done = kernel.insert_exact(
            look,
            self._ordinals.slots,
            chunk.found,
            self.first,
            self._states,
            self.total,
            room,
            self._targets,
            start,
            chunk.notes,
        )
        return int(done)

    def _keep(self, chunk: Chunk, done: int, before: int) -> None:
        """Write the links of the states from *before* on, and the first *done* transitions."""
        fresh = slice(before, self.total)
        self.links.append(self._states.source[fresh].astype(np.int64) + self.first, self._states.code[fresh])
        if self._edges is not None:
            source = chunk.found.source[:done] + np.int32(self.first)
            self._edges.append((source, self._targets[:done].astype(np.int32), chunk.found.code[:done].copy()))

    def widen(self, empty: list[int]) -> None:
        self._states = widened(self._states, self.total, empty)

    def advance(self, workers: Workers) -> None:
        self.first += self._size
        self.depth += 1
        self._size = self.total - self.first

    @property
    def bytes(self) -> int:
        """Return the memory of the visited set: the rows and the table of ordinals."""
        return self._ordinals.slots.nbytes + self._states.rows[: self.total].nbytes

    @property
    def memory(self) -> int:
        return self._ordinals.slots.nbytes + sum(column.nbytes for column in self._states)

    @property
    def rows(self) -> Int32s:
        """Return a copy of every state, by number."""
        return self._states.rows[: self.total].copy()

    @property
    def keeps_edges(self) -> bool:
        """Return True if transitions are kept."""
        return self._edges is not None

    def edges(self) -> tuple[Int64s, Int32s, Int32s]:
        """Return the place of each state's first edge, and the target and action code of every edge, in order of
        sources.
        """
        nothing = (np.empty(0, np.int32),) * 3
        source, target, code = map(np.concatenate, zip(nothing, *(self._edges or []), strict=True))
        order = np.argsort(source, kind="stable")
        return np.searchsorted(source[order], np.arange(self.total + 1)), target[order], code[order]


Store = HashStore | ExactStore
