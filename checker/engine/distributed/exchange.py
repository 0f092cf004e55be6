"""The messages between coordinator and owners, and the compiled loops that sort them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple, TypeAlias, TypeVar

import numpy as np
from numpy.typing import NDArray

from checker.engine.layout import Candidates, Int32s, Int64s, Number, UInt8s, UInt64s, Word
from checker.engine.native.compiled import compiled, inlined, multiply_high

SHARDS: Final = 256  # by the lowest bits of fingerprints. The highest bits choose the place in the visited set
SHARD_MASK: Final = np.uint64(SHARDS - 1)
MOST_OWNERS: Final = SHARDS  # an owner without a shard would have nothing to do
OWNER_BITS: Final = 16  # a state's number is ordinal << OWNER_BITS | owner

Rows: TypeAlias = NDArray[np.uint16] | NDArray[np.int32]  # of states on their way: as narrow as their numbers allow


def owners_of_shards(owners: int) -> UInt8s:
    """Return the owner of each shard. Each owner has consecutive shards, and all have equally many, or one more."""
    return (np.arange(SHARDS) * owners // SHARDS).astype(np.uint8)


def home_of(fingerprint: int, owners: int) -> int:
    """Return the owner of the state with *fingerprint*."""
    return int(owners_of_shards(owners)[fingerprint & SHARDS - 1])


def shards_of(fingerprints: UInt64s) -> UInt8s:
    """Return the shard of each fingerprint."""
    return (fingerprints & SHARD_MASK).astype(np.uint8)


Field: TypeAlias = tuple[str, str]  # a field of `Lookup`, and the field of `Cells` within it or ""


class Shape(NamedTuple):
    """The layout of rows and properties, which owners must know first."""

    actors: int
    monitors: int
    histories: tuple[int, ...]  # of each group of properties: the slot of the monitor that it reads, or -1

    @property
    def head(self) -> int:
        """Return the number of slots before the channels."""
        return self.actors + 1 + self.monitors


class Update(NamedTuple):
    """The changes in the tables since the last update."""

    arrays: dict[Field, Any]  # each as a whole, or as `Changes`
    views: tuple[Int32s, ...]  # of each group: the view of each actor's state
    empty: tuple[int, ...]  # what the slots of new channels hold
    pruned: tuple[UInt64s, ...]  # of each group: the words of the tuples of views at which the search ends
    narrow: bool  # no number is above 65,535


class Changes(NamedTuple):
    """The changed elements of an array: their places in the flattened array, and their values."""

    place: Int64s
    value: NDArray[Any]


class SuperstepOrder(NamedTuple):
    """The coordinator's order for one superstep. `advance` moves to the next level first. `batch` is the number of the
    batch to expand, with `size` states of each shard; None expands nothing.
    """

    advance: bool = False
    batch: int | None = None
    size: int = 0


class Offers(NamedTuple):
    """Fingerprints of successors, in the order of the shards that they were found in, and the number found in each
    shard.
    """

    fingerprints: UInt64s
    by_shard: Int32s  # [SHARDS]


class States(NamedTuple):
    """New states for their owner, in the order in which they were offered. Parents count from `first`."""

    rows: Rows
    source: Int32s
    code: Int32s
    first: int


class RepairedRows(NamedTuple):
    """Rows that missed entries when their states were sent: the batch, the place in it, and the row."""

    batch: Int64s
    place: Int64s
    rows: Rows


class Mail(NamedTuple):
    """The mail from one owner to another in a superstep. A field is None if there is nothing to say."""

    offers: Offers | None = None
    answers: UInt8s | None = None  # packed bits, one for each fingerprint offered in the turn before
    states: States | None = None
    repaired: RepairedRows | None = None
    full: bool = False  # the sender has no memory left and has stopped

    @property
    def bytes(self) -> int:
        """Return the bytes of its arrays."""
        arrays = [*(self.offers or ()), self.answers, *(self.states or ())[:3], *(self.repaired or ())]
        return sum(array.nbytes for array in arrays if array is not None)


class ReportedSteps(NamedTuple):
    """Transitions that the coordinator must check, in order: the slots before the channels, the source state, and the
    action code. The slots are those before the transition for alarms, and after it for views.
    """

    heads: Int32s
    sources: Int64s
    codes: Int32s


class SuperstepResult(NamedTuple):
    """An owner's result of one superstep, for the coordinator."""

    transitions: int
    deadlocks: int
    taken: int  # states expanded, to the end or put aside
    pruned: int
    misses: Int64s  # [n, 3] each once, in order
    alarms: ReportedSteps
    views: ReportedSteps
    fresh: Int64s  # [SHARDS] new states
    put_aside: int  # the most states of a shard that had misses in this pass
    unbuilt: int  # states whose rows wait for misses
    memory: int  # bytes of visited set and levels
    full: bool  # True if the owner has no memory left and has stopped


class Outbox(NamedTuple):
    """The candidates of a batch in order of discovery, and the offers made of them.

    The fingerprints offered to owner i are offers[start[i]:start[i + 1]]. That of candidate c is offers[place[c]].
    """

    found: Candidates
    offers: UInt64s
    start: Int64s
    place: Int32s
    by_shard: Int32s  # [owners, SHARDS] how many of an owner's were found in each shard


class CurrentLevel(NamedTuple):
    """The level that an owner expands: rows by shard, the start of each shard, and the ordinal of the first state."""

    rows: Int32s
    fingerprints: UInt64s
    start: Int64s  # [SHARDS + 1]
    shards: UInt8s  # of each state
    first: int


def make_level(rows: Int32s, fingerprints: UInt64s, first: int) -> CurrentLevel:
    """Return the level of these states, which must be sorted by shard."""
    shards = shards_of(fingerprints)
    return CurrentLevel(rows, fingerprints, np.searchsorted(shards, np.arange(SHARDS + 1)), shards, first)


Arrays = TypeVar("Arrays", Candidates, ReportedSteps)


def concatenate(parts: Sequence[Arrays]) -> Arrays:
    """Join *parts*, array by array. There must be at least one."""
    return type(parts[0])(*map(np.concatenate, zip(*parts, strict=True)))


def with_slots(rows: Rows, empty: Sequence[int]) -> Int32s:
    """Return *rows* with a further slot for each of the contents *empty*."""
    return np.hstack([rows, np.broadcast_to(np.array(empty, np.int32), (len(rows), len(empty)))])


def select(found: Candidates, which: Any) -> Candidates:
    """Return the candidates of *found* at *which*: indices, a mask or a slice."""
    return Candidates(found.fingerprint[which], found.source[which], found.code[which])


def unique_misses(misses: Int64s) -> Int64s:
    """Return each of *misses* once, in order of their numbers."""
    return np.unique(misses, axis=0) if len(misses) > 1 else misses.copy()


def merge_misses(parts: Sequence[Int64s]) -> Int64s:
    """Return all misses of *parts*, each once, in order of their numbers."""
    return unique_misses(np.concatenate([np.empty((0, 3), np.int64), *parts]))


def empty_report(width: int) -> ReportedSteps:
    """Return an empty report on rows with *width* slots before their channels."""
    return ReportedSteps(np.empty((0, width), np.int32), np.empty(0, np.int64), np.empty(0, np.int32))


@compiled
def sift(
    found: Candidates,
    count: Number,
    shards: UInt8s,
    recent: UInt64s,
    latest: Int64s,
    batch: Number,
    kept: Candidates,
    fill: Number,
) -> Number:
    """Append the candidates that are worth an offer to *kept*, from *fill* on. Return the new fill.

    *recent* is a small cache of fingerprints, and *latest* says when each was kept: batch << 32 | index. A fingerprint
    that was kept in an earlier batch has been offered already. If it was kept in this batch, only one of the two
    candidates is offered: the one whose source is in the shard that comes first for this fingerprint. If that is the
    later one, the earlier one gets the source -1 and `compact` removes it. *shards* has the shard of each source.
    """
    size = recent.shape[0]
    for candidate in range(count):
        word = found.fingerprint[candidate]
        source = found.source[candidate]
        place = multiply_high(word, size)
        # A collision in the cache only costs a needless offer: its owner answers that the state is known.
        if recent[place] == word and word != 0:  # 0 marks a free place
            if latest[place] >> 32 != batch:
                continue
            known = latest[place] & 0xFFFFFFFF
            if _turn_of(word, shards[source]) >= _turn_of(word, shards[kept.source[known]]):
                continue
            kept.source[known] = -1
        recent[place] = word
        latest[place] = batch << 32 | fill
        kept.fingerprint[fill] = word
        kept.source[fill] = source
        kept.code[fill] = found.code[candidate]
        fill += 1
    return fill


@inlined
def _turn_of(word: Word, shard: Number) -> Number:
    """Return the position of *shard* in the order of precedence for the fingerprint *word*. Each shard comes first for
    some.
    """
    return (np.int64(shard) - np.int64(word >> np.uint64(8))) & (SHARDS - 1)


def turns_of(fingerprints: UInt64s, shards: UInt8s) -> UInt8s:
    """Return the position of each shard in the order of precedence for its fingerprint, as `sift` uses it."""
    return shards - (fingerprints >> np.uint64(8)).astype(np.uint8)


@compiled
def compact(kept: Candidates, fill: Number) -> Number:
    """Remove the candidates with the source -1 among the first *fill*. Return the number left."""
    left = 0
    for candidate in range(fill):
        kept.fingerprint[left] = kept.fingerprint[candidate]
        kept.source[left] = kept.source[candidate]
        kept.code[left] = kept.code[candidate]
        left += kept.source[candidate] >= 0
    return left


@compiled
def deal(
    found: Candidates,
    shards: UInt8s,
    owners: UInt8s,
    start: Int64s,
    offers: UInt64s,
    place: Int32s,
    by_shard: Int32s,
) -> None:
    """Sort the fingerprints of *found* by owner into *offers*, keeping their order. *place* gets the place of each.

    *start* is all 0 and has one element more than there are owners. It becomes the start of each owner's part.
    by_shard[owner, shard], all 0 too, becomes the number of an owner's fingerprints that were found in the shard.
    """
    mask = np.uint64(SHARDS - 1)
    count = found.code.shape[0]
    for candidate in range(count):
        start[owners[found.fingerprint[candidate] & mask] + 1] += 1
    for owner in range(1, start.shape[0]):
        start[owner] += start[owner - 1]
    for candidate in range(count):
        word = found.fingerprint[candidate]
        owner = owners[word & mask]
        by_shard[owner, shards[found.source[candidate]]] += 1
        offers[start[owner]] = word
        place[candidate] = start[owner]
        start[owner] += 1
    for owner in range(start.shape[0] - 1, 0, -1):
        start[owner] = start[owner - 1]
    start[0] = 0
