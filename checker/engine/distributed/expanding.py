"""Expands the states of one owner, batch by batch, into offers."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from checker.engine import kernel
from checker.engine.chunks import CANDIDATES, MAX_STATES, new_candidates
from checker.engine.codes import parse_codes
from checker.engine.distributed.exchange import (
    SHARDS,
    CurrentLevel,
    Outbox,
    ReportedSteps,
    compact,
    concatenate,
    deal,
    empty_report,
    merge_misses,
    owners_of_shards,
    shards_of,
    sift,
    unique_misses,
)
from checker.engine.layout import (
    LOCAL,
    N_CANDIDATES,
    N_DEADLOCKS,
    N_RETRY,
    N_TAKEN,
    N_TRANSITIONS,
    Candidates,
    Int32s,
    Int64s,
    Lookup,
    new_notes,
)

RECENT = 1 << 17  # fingerprints that are remembered and not offered again: 1 MiB stays in the cache
ALARMS = 1 << 16  # in one call of the kernel: about as many as transitions

_NONE: Int64s = np.empty(0, np.int64)


class Expander:
    """Expands the states of one owner.

    Counts are of the superstep since `begin_superstep`. States with misses are put aside until the next pass. *head* is
    the number of slots before the channels.
    """

    def __init__(self, width: int, head: int, owners: int) -> None:
        self._head = head
        self._owners = owners_of_shards(owners)
        self._start_length = owners + 1
        self._found = new_candidates(CANDIDATES)
        self._kept = new_candidates(2 * CANDIDATES)
        self._recent, self._latest = np.zeros(RECENT, np.uint64), np.zeros(RECENT, np.int64)
        self._batch = 0
        self._notes = new_notes(width)._replace(alarms=np.empty((ALARMS, 2), np.int64))
        self._alarmed: set[tuple[int, ...]] = set()
        self.begin_pass()
        self.begin_superstep()

    def begin_superstep(self) -> None:
        """Clear the counts for a new superstep."""
        self._notes.counts[:] = 0
        self.taken = 0
        self._misses: list[Int64s] = []
        self._alarms: list[ReportedSteps] = []

    def begin_pass(self, todo: Int64s = _NONE) -> None:
        """Begin a pass. Only *todo*, which are in order, are put aside."""
        self._aside: list[Int64s] = [todo] if len(todo) else []
        self.aside_by_shard: Int64s = np.zeros(SHARDS, np.int64)

    def widen(self, width: int) -> None:
        """Expand states of *width* slots from now on."""
        self._notes = self._notes._replace(state=np.empty(width, np.int32))

    @property
    def aside(self) -> Int64s:
        """Return the states that were put aside, in order."""
        return self._aside[0] if len(self._aside) == 1 else np.sort(np.concatenate([_NONE, *self._aside]))

    @property
    def transitions(self) -> int:
        """Return the number of transitions."""
        return int(self._notes.counts[N_TRANSITIONS])

    @property
    def deadlocks(self) -> int:
        """Return the number of states without a transition."""
        return int(self._notes.counts[N_DEADLOCKS])

    @property
    def misses(self) -> Int64s:
        """Return the table entries that were unknown."""
        return merge_misses(self._misses)

    def alarms(self, first: int) -> ReportedSteps:
        """Return the transitions that may violate a property. States are numbered from *first*."""
        heads, sources, codes = concatenate([empty_report(self._head), *self._alarms])
        return ReportedSteps(heads, sources + first, codes)

    def compile(self, look: Lookup, level: CurrentLevel) -> None:
        """Compile the loops, or load them, by calling them without work."""
        kernel.expand(look, level.rows, level.fingerprints, _NONE, False, self._found, self._notes)
        sift(self._found, 0, level.shards, self._recent, self._latest, self._batch, self._kept, 0)
        self._dealt(level, 0)

    def expand(self, look: Lookup, level: CurrentLevel, todo: Int64s) -> Outbox:
        """Expand the states *todo* of *level* into offers."""
        fill = 0
        self._batch += 1
        while len(todo):
            part = todo[:MAX_STATES]
            kernel.expand(look, level.rows, level.fingerprints, part, False, self._found, self._notes)
            counts = self._notes.counts
            taken = int(counts[N_TAKEN])
            if taken == 0:
                self._found = new_candidates(2 * len(self._found.code))
            again = self._put_aside(level)
            todo = np.concatenate([again, todo[taken:]])
            self._report_alarms(look, level)
            candidates = int(counts[N_CANDIDATES])
            if fill + candidates > len(self._kept.code):
                self._kept = concatenate([self._kept, new_candidates(fill + candidates)])
            recent, latest = self._recent, self._latest
            fill = int(sift(self._found, candidates, level.shards, recent, latest, self._batch, self._kept, fill))
            self.taken += taken - len(again)
        return self._dealt(level, fill)

    def _put_aside(self, level: CurrentLevel) -> Int64s:
        """Put the states with misses aside. Return the last one if the list of misses was full.

        That state may have more misses than were noted, so it is expanded again. Otherwise the misses of a state would
        depend on the other states in its batch, and so would the numbers that the tables give.
        """
        notes = self._notes
        retry = notes.retry[: notes.counts[N_RETRY]].copy()
        misses = notes.noted_misses
        if not len(misses):
            return _NONE
        self._misses.append(unique_misses(misses))
        back = 1 if len(misses) == len(notes.misses) and len(retry) > 1 else 0
        aside = retry[: len(retry) - back]
        if len(aside):
            self._aside.append(aside)
            self.aside_by_shard += np.bincount(shards_of(level.fingerprints[aside]), minlength=SHARDS)
        return retry[len(retry) - back :]

    def _report_alarms(self, look: Lookup, level: CurrentLevel) -> None:
        """Report each alarming transition once for each state of the monitors."""
        alarms = self._notes.noted_alarms
        if not len(alarms):
            return
        sources, codes = alarms[:, 0].copy(), alarms[:, 1].astype(np.int32)
        heads = level.rows[sources, : self._head]
        actors = _acting(look, codes)
        states = heads[np.arange(len(heads)), actors]
        keys = np.column_stack([codes, states, heads[:, look.allowed.shape[1] + 1 :]])
        new = []
        for index in np.sort(np.unique(keys, axis=0, return_index=True)[1]).tolist():
            key = tuple(keys[index].tolist())
            if key not in self._alarmed:
                self._alarmed.add(key)
                new.append(index)
        self._alarms.append(ReportedSteps(heads[new], sources[new], codes[new]))

    def _dealt(self, level: CurrentLevel, fill: int) -> Outbox:
        """Sort the first *fill* candidates by owner."""
        fill = int(compact(self._kept, fill))
        kept = self._kept
        found = Candidates(kept.fingerprint[:fill].copy(), kept.source[:fill].copy(), kept.code[:fill].copy())
        offers, place = np.empty(fill, np.uint64), np.empty(fill, np.int32)
        start = np.zeros(self._start_length, np.int64)
        by_shard = np.zeros((self._start_length - 1, SHARDS), np.int32)
        deal(found, level.shards, self._owners, start, offers, place, by_shard)
        return Outbox(found, offers, start, place, by_shard)


def batch_of(todo: Int64s, start: Int64s, shards: Sequence[int], number: int, size: int) -> Int64s:
    """Return the states of batch *number*: at most *size* states of each of *shards*. *todo* is in order, and *start*
    has the beginning of each shard in the level.
    """
    bounds = np.searchsorted(todo, start).tolist()
    parts = [
        todo[bounds[shard] + number * size : min(bounds[shard] + (number + 1) * size, bounds[shard + 1])]
        for shard in shards
    ]
    return np.concatenate(parts)


def _acting(look: Lookup, codes: Int32s) -> Int32s:
    """Return the actor that takes part in each action, a local event or a delivery."""
    operation, number = parse_codes(codes)
    local = operation == LOCAL
    target = look.option_target[np.where(local, 0, number)] if len(look.option_target) else np.zeros_like(codes)
    return np.where(local, number // max(1, look.local_columns), target).astype(np.int32)
