"""Breadth-first search of the full state space, level by level.

A level is expanded in rounds. In each round the workers expand some states into candidates, the tables answer the
misses, and the store keeps the candidates that are new. States that had misses are expanded again in the next round.

A violation ends the search only when its level is complete. Otherwise the order within the level, and so the number of
workers, would decide what is counted and reported. A checkpoint waits for the end of a level too.

The first counterexample is a shortest one, while that of a depth-first search would be long.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import numpy as np
from attrs import Factory, define

from checker.engine.chunks import CHUNKS, MAX_STATES, MIN_STATES, Chunk, Chunks
from checker.engine.discoveries import Discoveries, Discovery
from checker.engine.graph import Graph
from checker.engine.interface import Search, SearchCounts
from checker.engine.layout import COUNTS, N_ALARMS, N_DEADLOCKS, N_TRANSITIONS, Int32s, Int64s
from checker.engine.property_checks import PropertyChecker
from checker.engine.store.checkpoints import CheckpointWriter
from checker.engine.store.graph_store import GraphStore
from checker.engine.store.stores import ExactStore, HashStore, Store
from checker.engine.tables.memory_estimate import bytes_of_tables
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Watchdog
from checker.engine.workers import Workers
from checker.errors import DiskError, LimitError, StaleCheckpointError
from checker.model.abilities import abilities_of
from checker.model.state_space import Action

LISTED_TOGETHER: Final = CHUNKS * MAX_STATES  # states: as many as one round can expand


@define
class FullSearch(Search):
    """One breadth-first search.

    `keep_loops` also follows transitions that lead back to their own state, which graphs and exact searches need.
    """

    tables: Tables
    store: Store
    property_checker: PropertyChecker
    watch: Watchdog
    discoveries: Discoveries = Factory(Discoveries)
    keep_loops: bool = False
    counts: SearchCounts = Factory(SearchCounts)
    workers: Workers = Factory(Workers)
    checkpoint_writer: CheckpointWriter | None = None
    _counts_before: Int64s = Factory(lambda: np.zeros(COUNTS, np.int64))
    _chunks: Chunks = Factory(lambda self: Chunks(self.tables.width), takes_self=True)
    _has_begun: bool = False
    _listed: int = 0  # how many states of the frontier were listed for expansion

    def compile(self) -> None:
        """Call every kernel without work. This compiles it, or loads it from disk."""
        if self._has_begun:
            return
        rows, fingerprints, _count = self.store.frontier
        nothing, look = np.empty(0, np.int64), self.tables.lookup
        self._chunks.expand(look, rows, fingerprints, nothing, MAX_STATES, self.keep_loops, Workers())
        self.store.compile(look, self._chunks)
        self.property_checker.compile(rows)

    def run(self) -> None:
        self.advance(lambda: True)

    def advance(self, may_begin_level: Callable[[], bool]) -> None:
        """Continue level by level until the search ends, or *may_begin_level* returns False."""
        if not self._has_begun:
            self._has_begun = True
            self.watch.start()
            if not self._resume():
                self._first_level()
        self._levels(may_begin_level)
        self._sum_counts()

    def _levels(self, may_begin_level: Callable[[], bool] = lambda: True) -> None:
        """Expand level after level until the search ends, or *may_begin_level* returns False."""
        while not self.counts.limits_hit and not self._is_finished() and may_begin_level():
            self._begin_level()
            self._expand_level()

    def schedule(self, discovery: Discovery) -> list[Action]:
        return self.tables.schedule(self._path(discovery))

    def _path(self, discovery: Discovery) -> list[int]:
        return [*self.store.links.path(discovery.ordinal), *(() if discovery.code is None else (discovery.code,))]

    @property
    def states(self) -> int:
        return self.store.states

    @property
    def complete(self) -> bool:
        return not self.counts.limits_hit and self.store.frontier[2] == 0

    @property
    def searched_events(self) -> int | None:
        return self.store.depth - 1  # all states of this level were found

    @property
    def visited_bytes(self) -> int:
        return self.store.bytes

    def memory(self) -> int:
        """Return the bytes of visited set, levels and tables."""
        return self.store.memory + bytes_of_tables(self.tables)

    @property
    def disk_bytes(self) -> int:
        return self.store.disk_bytes

    @property
    def exact(self) -> bool:
        return isinstance(self.store, ExactStore)

    @property
    def graph(self) -> Graph | None:
        if isinstance(self.store, ExactStore | GraphStore) and self.store.keeps_edges:
            return Graph.of(self.tables, self.store)
        return None

    def close(self) -> None:
        self.store.close()
        self.workers.close()

    def _first_level(self) -> None:
        rows, _fingerprints, count = self.store.frontier
        self._check_states(rows[:count], rows[:0], np.empty(0, np.int32), self.store.depth)

    def _sum_counts(self) -> None:
        counts = self._kernel_counts()
        self.counts.transitions, self.counts.deadlocks = int(counts[N_TRANSITIONS]), int(counts[N_DEADLOCKS])

    def _kernel_counts(self) -> Int64s:
        return self._chunks.counts + self._counts_before

    def _begin_level(self) -> None:
        self._save_checkpoint()
        self.watch.level_sizes.append(self.store.frontier[2] + self.store.waiting)

    def _save_checkpoint(self) -> None:
        """Write a checkpoint if one is due."""
        if self.checkpoint_writer is not None and self.checkpoint_writer.is_due():
            assert isinstance(self.store, HashStore)
            learnt: dict[str, Any] = {
                "begins": self.tables.space.initial(),
                "tables": self.tables.to_checkpoint(),
                "properties": self.property_checker.to_checkpoint(),
                "counts": self.counts,
                "discoveries": self.discoveries.by_name,
                "kernel_counts": self._kernel_counts(),
                "levels": self.watch.level_sizes,
            }
            self.checkpoint_writer.save(self.store, learnt)

    def _resume(self) -> bool:
        """Continue from the latest checkpoint. Return False if there is none."""
        if self.checkpoint_writer is None:
            return False
        assert isinstance(self.store, HashStore)
        self.property_checker.log = []
        with abilities_of(self.tables.system).adopt_unpickled_states():
            learnt = self.checkpoint_writer.load()
        if learnt is None:
            self.store.links.truncate(1)
            return False
        try:
            if learnt["begins"] != self.tables.space.initial():
                raise StaleCheckpointError("its search began in another state, or the code has changed")
            self.tables.restore(learnt["tables"])
            self.property_checker.restore(learnt["properties"])
            if not self.checkpoint_writer.has_same_answers(self.property_checker):
                raise StaleCheckpointError("the code of a property has changed")
        except AttributeError as error:  # a class of the states has got another field
            raise StaleCheckpointError(f"the code has changed ({error})") from error
        self.checkpoint_writer.restore(self.store)  # last, because it changes a file
        self.counts, self.discoveries.by_name = learnt["counts"], learnt["discoveries"]
        self._counts_before = learnt["kernel_counts"]
        self.watch.level_sizes = learnt["levels"]
        self._chunks.widen(self.tables.width)
        return True

    def _is_finished(self) -> bool:
        """Return True if the current level is not to be expanded."""
        if self.discoveries.has_answer or self.store.frontier[2] == 0:
            return True
        if self.watch.limits.excludes_level(self.store.depth):
            self.counts.limits_hit.append("max_depth")
            return True
        return False

    def _expand_level(self) -> None:
        """Expand every state of the level and move to the next one, unless a limit cuts the level short."""
        self.tables.depth = self.store.depth
        try:
            cut = self._expand_states()
            self.store.resolve_pending(self.workers)
            self._check_new_states()
            if cut is None:
                self.store.advance(self.workers)
        except DiskError:
            cut = "disk"
        except LimitError, MemoryError:
            cut = "memory"
        if cut is not None:
            self.counts.limits_hit.append(cut)

    def _expand_states(self) -> str | None:
        """Expand every state of the level, round by round. Return the limit that cut it short, or None."""
        self._listed, late, wanted = 0, np.empty(0, np.int64), np.empty(0, np.int64)
        while True:
            late, wanted = self._list_states(late, wanted)
            more = max(0, CHUNKS * MAX_STATES - len(late))
            todo, wanted = np.concatenate([late, wanted[:more]]), wanted[more:]
            if not len(todo):
                return None
            self.store.release_expanded(int(todo.min()))
            again = self._expand_round(todo)
            if again is None:
                return "max_states"
            late = again
            left = len(wanted) + self.store.frontier[2] - self._listed + self.store.waiting
            cut = self.watch.check_limits(self.store.states, self.store.depth, left, self.memory)
            if cut is not None:
                return cut

    def _list_states(self, late: Int64s, wanted: Int64s) -> tuple[Int64s, Int64s]:
        """Add states to *wanted* until it suffices for a full round or the level has no more. Return both arrays.

        A level that does not fit into memory comes in portions. The rounds must not depend on where a portion ends, so
        its last states are expanded together with the first ones of the next portion.
        """
        while len(late) + len(wanted) < CHUNKS * MAX_STATES:
            rows, _fingerprints, count = self.store.frontier
            if self._listed < count:
                begin, self._listed = self._listed, min(count, self._listed + LISTED_TOGETHER)
                pruned = self.property_checker.find_pruned(rows[begin : self._listed])
                self.counts.pruned += int(pruned.sum())
                wanted = np.concatenate([wanted, begin + np.flatnonzero(~pruned)])
            elif self.store.waiting:
                first = min([count, *late.tolist(), *wanted[:1].tolist()])
                self.store.next_portion(first, self.workers)
                late, wanted, self._listed = late - first, wanted - first, count - first
            else:
                break
        return late, wanted

    def _expand_round(self, todo: Int64s) -> Int64s | None:
        """Expand the states *todo*, add their successors to the store, and fill the tables where entries were missing.

        Return the states that must be expanded again, or None if the successors exceed the limit on states.
        """
        rows, fingerprints, _count = self.store.frontier
        chunks, look = self._chunks, self.tables.lookup
        size = min(MAX_STATES, max(MIN_STATES, -(-len(todo) // CHUNKS)))
        # Fairness needs to know that an outcome which changes nothing can be chosen.
        keeps_loops = self.keep_loops or (self.tables.has_choices and isinstance(self.store, GraphStore))
        chunks.expand(look, rows, fingerprints, todo, size, keeps_loops, self.workers, self.store.links.write)
        for chunk in chunks.with_any(N_ALARMS):
            self._check_alarms(chunk)
        if chunks.has_overflow:
            chunks.enlarge()
        again = chunks.unfinished
        room = self.watch.room_after(self.store.states)
        full = self.store.add_candidates(chunks, lambda: self.tables.lookup, self._fill_tables, room, self.workers)
        self._check_new_states()
        return None if full else again

    def _fill_tables(self, chunks: Sequence[Chunk]) -> None:
        """Fill the table entries that *chunks* missed, until the time is up."""
        misses = [miss for chunk in chunks for miss in chunk.notes.noted_misses.tolist()]
        if not misses:
            return
        known = self.tables.width
        self.tables.fill(self.watch.until_time_is_up(misses))
        if self.tables.width > known:
            self.store.widen(self.tables.empty[known - self.tables.first_channel :])
            self._chunks.widen(self.tables.width)

    def _check_alarms(self, chunk: Chunk) -> None:
        """Record the violations on transitions that the kernel marked."""
        rows, _fingerprints, _count = self.store.frontier
        for source, code in chunk.notes.noted_alarms.tolist():
            for violation in self.tables.answer_alarm(rows[source].tolist(), code):
                ordinal, depth = self.store.first + source, self.store.depth + 1
                self.discoveries.record(Discovery(violation.property, ordinal, code, violation.reason, depth))

    def _check_new_states(self) -> None:
        """Check the newest states of the next level, while they and their parents are still in memory."""
        rows, before, source = self.store.take_unchecked()
        if len(rows):
            self.counts.depth = max(self.counts.depth, self.store.depth + 1)
            self._check_states(rows, before, source, self.store.depth + 1)

    def _check_states(self, rows: Int32s, before: Int32s, source: Int32s, depth: int) -> None:
        """Check the properties on *rows*, the latest states, which are at *depth*."""
        first = self.store.total - len(rows)
        for result in self.property_checker.check_level(rows, before, source, self.workers):
            self.discoveries.record(Discovery(result.name, first + result.state, None, result.reason, depth))
