"""The coordinator of a distributed search. It has the tables, runs the system's code, and orders the supersteps."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Final

import numpy as np
from attrs import Factory, define

from checker.engine.discoveries import Discoveries, Discovery
from checker.engine.distributed.broadcast import Broadcast
from checker.engine.distributed.exchange import (
    OWNER_BITS,
    SHARDS,
    ReportedSteps,
    Shape,
    SuperstepOrder,
    SuperstepResult,
    concatenate,
    merge_misses,
)
from checker.engine.distributed.owner_pool import OwnerPool, Superstep
from checker.engine.interface import Search, SearchCounts, WorkerStats
from checker.engine.layout import Int32s, Int64s
from checker.engine.property_checks import PropertyChecker
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Watchdog
from checker.model.state_space import Action

AHEAD: Final = 2  # supersteps that are ordered before the first result is read, so that owners need not wait
SMALLEST_BATCH: Final = 1 << 10  # states of a shard
LARGEST_BATCH: Final = 1 << 13
BATCHES: Final = 16  # of a large level


@define
class DistributedSearch(Search):
    """One search by the owners in `pool`.

    A state is named by its number: ordinal << OWNER_BITS | owner.
    """

    tables: Tables
    property_checker: PropertyChecker
    watch: Watchdog
    pool: OwnerPool
    discoveries: Discoveries = Factory(Discoveries)
    counts: SearchCounts = Factory(SearchCounts)
    worker_stats: tuple[WorkerStats, ...] = ()
    depth: int = 1  # of the level that is expanded; the initial state is at 1
    states: int = 1
    size: int = 1  # states of the level that is expanded
    _broadcast: Broadcast = Factory(lambda self: Broadcast(self.tables, self.property_checker), takes_self=True)
    _sizes: Int64s = Factory(lambda: np.zeros(SHARDS, np.int64))  # of the level by shard
    _next_sizes: Int64s = Factory(lambda: np.zeros(SHARDS, np.int64))  # of the next
    _left: int = 0  # states of the level that are to be expanded
    _last_superstep: Superstep | None = None
    _is_advanced: bool = True  # False if the next superstep must first move the owners to this level
    _root: Int32s = Factory(lambda: np.empty((1, 0), np.int32))  # the initial state

    def compile(self) -> None:
        """Start the owners and compile every loop."""
        row, fingerprint = self.tables.root()
        self._root = row.reshape(1, -1)
        self._sizes[fingerprint & SHARDS - 1] = 1
        self.property_checker.compile(self._root)
        self.property_checker.find_pruned(self._root)
        update = self._broadcast.update()
        assert update is not None, "no table was sent yet"
        self.pool.begin(update, (row, fingerprint), len(row))

    def run(self) -> None:
        self.watch.start()
        for result in self.property_checker.check_level(self._root):
            self.discoveries.record(Discovery(result.name, 0, None, result.reason, self.depth))
        while not self._is_finished():
            self.watch.level_sizes.append(self.size)
            self._expand_level()
            if self._next_sizes.any():
                self.counts.depth = max(self.counts.depth, self.depth + 1)
            if self.counts.limits_hit:
                break
            self._sizes, self._next_sizes, self.depth = self._next_sizes, np.zeros(SHARDS, np.int64), self.depth + 1
            self.size, self._is_advanced = int(self._sizes.sum()), False
        self.worker_stats = tuple(self.pool.worker_stats())

    def schedule(self, discovery: Discovery) -> list[Action]:
        return self.tables.schedule(self._path(discovery))

    def _path(self, discovery: Discovery) -> list[int]:
        if discovery.code is None:
            return []
        codes, number = [discovery.code], discovery.ordinal
        while True:
            more, parent = self.pool.trace_back(number & (1 << OWNER_BITS) - 1, number >> OWNER_BITS)
            codes += more
            if parent is None:
                return codes[::-1]
            number = parent

    @property
    def complete(self) -> bool:
        return self.size == 0 and not self.counts.limits_hit

    @property
    def visited_bytes(self) -> int:
        return sum(worker.visited_bytes for worker in self.worker_stats)

    def close(self) -> None:
        self.pool.close()

    # --- a level ------------------------------------------------------------------------------------------------------

    def _is_finished(self) -> bool:
        """Return True if the current level is not to be expanded."""
        if self.discoveries.has_answer or self.size == 0:
            return True
        if self.watch.limits.excludes_level(self.depth):
            self.counts.limits_hit.append("max_depth")
            return True
        return False

    def _expand_level(self) -> None:
        """Expand every state of the level, pass by pass, unless a limit cuts it short."""
        self.tables.depth, self._left = self.depth, self.size
        most = int(self._sizes.max())
        size = max(SMALLEST_BATCH, min(LARGEST_BATCH, -(-most // BATCHES)))
        while True:
            results = self._pass(-(-most // size), size)
            misses = merge_misses([result.misses for result in results])
            if not len(misses) or (self.counts.limits_hit and not any(result.unbuilt for result in results)):
                break
            self.tables.fill(misses.tolist())
            most = max(result.put_aside for result in results)

    def _pass(self, batches: int, size: int) -> list[SuperstepResult]:
        """Let the owners expand *batches* batches of *size* states in each shard, and build the rows that missed
        entries. Return all results.

        No further batch begins once a limit is reached.
        """
        update, results = self._broadcast.update(), list[SuperstepResult]()
        running: deque[Superstep] = deque()
        remaining = 2 if batches else 1  # supersteps after the last batch, which claim and build its successors
        number = 0
        while remaining:
            has_batch = number < batches and not self.counts.limits_hit
            remaining -= not has_batch
            order = SuperstepOrder(not self._is_advanced, number if has_batch else None, size)
            self._last_superstep = self.pool.start_superstep(self._last_superstep, order, update)
            self._is_advanced, update = True, None
            running.append(self._last_superstep)
            number += 1
            if len(running) > AHEAD:
                results += self._take_results(running.popleft())
        for superstep in running:
            results += self._take_results(superstep)
        return results

    def _take_results(self, superstep: Superstep) -> list[SuperstepResult]:
        """Count the results of one superstep, and note a limit that ends the search."""
        results = self.pool.results(superstep)
        for result in results:
            self.counts.transitions += result.transitions
            self.counts.deadlocks += result.deadlocks
            self.counts.pruned += result.pruned
            self._left -= result.taken + result.pruned
            self._next_sizes += result.fresh
        for owner, result in enumerate(results):
            self._check_alarms(owner, result.alarms)
        self._check_views([result.views for result in results])
        fresh = sum(int(result.fresh.sum()) for result in results)
        room = self.watch.room_after(self.states)
        self.states += min(fresh, room)
        self._check_limits(results, fresh > room)
        return results

    def _check_limits(self, results: Sequence[SuperstepResult], has_no_room: bool) -> None:
        if self.counts.limits_hit:
            return
        memory = sum(result.memory for result in results)
        cut = self.watch.check_limits(self.states, self.depth, self._left, lambda: memory)
        if any(result.full for result in results):
            self.counts.limits_hit.append("memory")
        elif has_no_room:
            self.counts.limits_hit.append("max_states")
        elif cut is not None:
            self.counts.limits_hit.append(cut)

    # --- findings -----------------------------------------------------------------------------------------------------

    def _check_alarms(self, owner: int, alarms: ReportedSteps) -> None:
        """Record the violations on transitions that an owner reported."""
        for head, source, code in zip(*(column.tolist() for column in alarms), strict=True):
            for violation in self.tables.answer_alarm(head, code):
                number, depth = source << OWNER_BITS | owner, self.depth + 1
                self.discoveries.record(Discovery(violation.property, number, code, violation.reason, depth))

    def _check_views(self, views: Sequence[ReportedSteps]) -> None:
        """Check the properties on tuples of views that an owner had not seen before, for all owners together."""
        heads, _sources, codes = concatenate(views)
        numbers = np.concatenate([report.sources << OWNER_BITS | owner for owner, report in enumerate(views)])
        for result in self.property_checker.check_level(heads):
            number, code = int(numbers[result.state]), int(codes[result.state])
            self.discoveries.record(Discovery(result.name, number, code, result.reason, self.depth + 1))
        self.property_checker.find_pruned(heads)


def shape_of(tables: Tables, property_checker: PropertyChecker) -> Shape:
    """Return the layout of rows and properties, which owners must know first."""
    return Shape(
        len(tables.actors),
        len(tables.space.monitors),
        tuple(history for history, _prunes in property_checker.group_shapes()),
    )
