"""The arrays that Python and the compiled loops share. `tables/` fills them and `kernel` reads them.

An *action code* is an int32 that names one action (see `codes.py`). An *option* is one pair of a channel content and a
message that the channel can deliver from it.

On the network `tcp`, a slot holds both directions of a connection. Its last option stands for the loss of the
connection and cannot be delivered.
"""

from __future__ import annotations

from typing import Any, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

Int32s: TypeAlias = NDArray[np.int32]
Int64s: TypeAlias = NDArray[np.int64]
UInt64s: TypeAlias = NDArray[np.uint64]
UInt8s: TypeAlias = NDArray[np.uint8]
Word: TypeAlias = Any  # a uint64 of compiled code; no Python type has its arithmetic
Number: TypeAlias = Any  # an int64 or int32 of compiled code, likewise

# Entries of tables that are no number of a value. All are negative, so one comparison tells them apart.
IMPOSSIBLE = -1  # the event is not enabled
UNKNOWN = -2  # the system's code was not asked yet
BROKEN = -3  # in `move`: BROKEN - s means that the monitor reports a violation and goes to state s

LOCAL, DELIVER, DROP, DUPLICATE, DISCONNECT = 0, 1, 2, 3, 4  # operations; those from DROP on are faults
N_FAULTS = 3
CODE_BITS = 28
CODE_MASK = (1 << CODE_BITS) - 1

MISS_STEP, MISS_ADD, MISS_SPEND, MISS_MOVE, MISS_AFTER, MISS_FAULT = 0, 1, 2, 3, 4, 5  # the table that lacks an entry

ALARM, SEEN, MORE = 1, 2, 64  # bits of `Lookup.flags`

REGIONS = 16  # of the visited set. One worker at a time writes to a region, so none needs a lock
FRESH, BUILT = 1, 2  # marks of candidates that lead to new states: the row is still missing; the row was built

CACHE_LINE = 8  # words
PREFETCH_DISTANCE = 24  # how many look-ups a prefetch runs ahead of its use
PIECE = 1 << 12  # states that one worker checks at a time


class Cells(NamedTuple):
    """A table with few known entries, as `sparse.cell` reads it: either a grid or blocks. The arrays of the other form
    are empty.
    """

    dense: Int32s  # [rows, columns]
    blocks: Int64s  # [rows] where a row's block is
    entries: Int64s  # what is in blocks


class Lookup(NamedTuple):
    """The tables as the kernel reads them. S states, E event columns, X transitions, K contents, O options."""

    step: Cells  # [S, E] (state, event column) -> first transition, IMPOSSIBLE or UNKNOWN
    next_state: Int32s  # [X]
    change: UInt64s  # [X] what the transition adds to the fingerprint; its sends are included only if `sums`
    flags: (
        UInt8s  # [X] ALARM: has violations that were not reported yet; SEEN: some monitor observes it; MORE: the next
    )
    # transition is another outcome of the same event
    observed: Int32s  # [X, M] observation of each monitor, -1 for none
    send_start: Int32s  # [X + 1] where the sends of a transition begin in the next two
    send_slot: Int32s  # the slot of the channel
    send_index: Int32s  # the message, counted within its channel
    add: Cells  # [K, messages of a channel] content after sending, or UNKNOWN
    option_start: Int32s  # [K + 1] where the options of a content begin in the next four
    option_slot: Int32s  # [O] the slot of the channel
    option_target: Int32s  # [O] the actor that the message goes to
    option_column: Int32s  # [O] the event column of the delivery there
    option_after: Int32s  # [O] content after the message left, IMPOSSIBLE or UNKNOWN
    option_fault: Int32s  # [O] content after the duplication, or the loss of the connection; IMPOSSIBLE or UNKNOWN
    option_hash: UInt64s  # [O] the message's share of the fingerprint, if `sums`
    slot_target: Int32s  # [slots] the actor to which a channel leads, -1 for a connection; 0 for other slots
    slot_open: UInt8s  # [slots] 1: this channel may deliver
    spend: Int32s  # [budgets, local kinds + faults] the budget after spending, IMPOSSIBLE or UNKNOWN
    kind_column: Int32s  # [budgets, local kinds] the event column of the kind under this budget
    allowed: UInt8s  # [local kinds, actors] 1: the kind may happen at the actor
    move: Cells  # [monitor states, observations] the next monitor state, UNKNOWN, or BROKEN - next
    # The Zobrist keys of all interned values, by number. The fingerprint of a state is their sum.
    state_hash: UInt64s
    content_hash: UInt64s
    budget_hash: UInt64s
    monitor_hash: UInt64s
    local_columns: int  # columns of local events, the first of each row of `step`
    sums: bool  # True if channels are bags: the key of a content is then the sum of its messages' keys


class Candidates(NamedTuple):
    """The successors that `expand` listed. Each may or may not be a new state."""

    fingerprint: UInt64s
    source: Int32s  # index in the frontier
    code: Int32s


class Sorted(NamedTuple):
    """The fingerprints of candidates sorted by region of the visited set, the candidate of each, and the start of each
    region.
    """

    fingerprint: UInt64s
    candidate: Int32s
    start: Int64s  # [REGIONS + 1]


class Notes(NamedTuple):
    """The notes that `expand` leaves for Python."""

    misses: Int64s  # [capacity, 3] (MISS_*, row, column)
    alarms: Int64s  # [capacity, 2] (frontier index, event code)
    retry: Int64s  # frontier indices
    counts: Int64s  # [COUNTS] by the names below
    state: Int32s  # [slots or more] scratch memory for one row

    @property
    def noted_misses(self) -> Int64s:
        """Return the part of `misses` that is in use."""
        return self.misses[: self.counts[N_MISSES]]

    @property
    def noted_alarms(self) -> Int64s:
        """Return the part of `alarms` that is in use."""
        return self.alarms[: self.counts[N_ALARMS]]

    def unfinished(self, todo: Int64s) -> Int64s:
        """Return the states of *todo* that must be expanded again: those with misses, and those not begun."""
        return np.concatenate([self.retry[: self.counts[N_RETRY]], todo[self.counts[N_TAKEN] :]])


N_CANDIDATES, N_MISSES, N_ALARMS, N_RETRY, N_DEADLOCKS, N_TAKEN, N_TRANSITIONS = 0, 1, 2, 3, 4, 5, 6
COUNTS = 16  # padded to two cache lines: workers count in neighbouring chunks at the same time


def new_notes(width: int) -> Notes:
    """Return empty notes for one call of `expand` on states of *width* slots."""
    return Notes(
        misses=np.empty((1 << 12, 3), np.int64),
        alarms=np.empty((256, 2), np.int64),
        retry=np.empty(1 << 12, np.int64),
        counts=np.zeros(COUNTS, np.int64),
        state=np.empty(width, np.int32),
    )


class RoundBuffers(NamedTuple):
    """The memory of all chunks of one round. Row i of each array belongs to chunk i and has the meaning of
    `Candidates`, `Sorted` or `Notes`.
    """

    fingerprint: UInt64s  # [CHUNKS, capacity]
    source: Int32s
    code: Int32s
    by_region: UInt64s  # [CHUNKS, capacity]
    candidate: Int32s
    start: Int64s  # [CHUNKS, REGIONS + 1, and room]
    fresh: UInt8s  # [CHUNKS, capacity] the mark of each candidate: 0, FRESH or BUILT
    new_count: Int64s  # [REGIONS, CHUNKS] the number of candidates that were new
    misses: Int64s
    alarms: Int64s
    retry: Int64s
    counts: Int64s
    state: Int32s
    tickets: Int64s  # [PHASES, a cache line] the next chunk or region that a free worker takes, in each phase


EXPANDING, CLAIMING, BUILDING, TOUCHING = 0, 1, 2, 3
PHASES = 4
# The candidates that `build_chunks` builds: those that `claim_regions` listed; those marked already; only those of
# chunks that had misses.
LISTED, MARKED, LACKING = 0, 1, 2


class Level(NamedTuple):
    """States in order of discovery. All four arrays have the same length, the capacity. The number of states is kept
    beside them.
    """

    rows: Int32s  # [capacity, slots]
    fingerprint: UInt64s
    source: Int32s  # index of the parent in the level before
    code: Int32s  # the event that led here from the parent
