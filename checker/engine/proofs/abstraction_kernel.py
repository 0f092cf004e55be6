"""The inner loop of the network abstraction, compiled. `network_abstraction.py` has the algorithm.

An abstract state is a row, laid out as in `checker.engine.reductions.layout`. Its flight holds only the *partitioning*
messages. The union of all messages that were sent on any path to the state is its `network`, one bit for each message.

The loop takes states from a queue. Messages that are new in the network of a state are passed on to all its successors,
and delivered there once. A delivery removes nothing, so networks only grow and the loop ends at a fixpoint.

The tables can lack an entry. The loop then notes a miss, puts the event back, and lists the state as `late`. Python
fills the tables and calls the loop again, which begins with the late states.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from checker.engine.codes import with_choice
from checker.engine.kernel import mix
from checker.engine.kernel_notes import note_alarm, note_miss
from checker.engine.layout import (
    ALARM,
    CODE_BITS,
    DELIVER,
    IMPOSSIBLE,
    MORE,
    N_MISSES,
    SEEN,
    UNKNOWN,
    Int32s,
    Int64s,
    Notes,
    Number,
    UInt8s,
    UInt64s,
)
from checker.engine.native.compiled import compiled, count_trailing_zeros, inlined, multiply_high
from checker.engine.reductions.flight import put
from checker.engine.reductions.kernel import observe, represent
from checker.engine.reductions.layout import MISS_PAIR, MISS_ROOM, MISS_SPENT, NOTHING, Pairs, Room
from checker.engine.tables.sparse import cell

STATES, EDGES, QUEUED, HEAD, LOOK_UPS, LATE = 0, 1, 2, 3, 4, 5  # in `AbstractSpace.counts`
IN_QUEUE, EXPANDED = 1, 2  # bits of `AbstractSpace.progress`


class AbstractSpace(NamedTuple):
    """The abstract states found so far. S states, E edges, W words of 64 messages."""

    rows: Int32s  # [S, slots]
    places: Int32s  # a hash table of rows: the number of the state + 1, or 0
    network: UInt64s  # [S, W] the messages that were sent on some path to the state
    pending: UInt64s  # [S, W] those of them that were not delivered in the state yet
    progress: UInt8s  # [S] IN_QUEUE; EXPANDED: its local events have happened
    queue: Int32s  # [S] a ring of states that have something pending
    late: Int32s  # states that have left the queue, but whose events needed an entry that the tables lacked
    parent: Int32s  # [S] the state from which it was found first
    code: Int32s  # [S] by which event
    permutation: Int32s  # [S] by which permutation its representative was found
    first_edge: Int32s  # [S] the newest edge of the state, or -1
    next_edge: Int32s  # [E] the next edge of the same state, or -1
    target: Int32s  # [E]
    turn: Int32s  # [E] the permutation that leads to the representative of the target
    partitions: UInt8s  # [64 W] 1: the message is kept exactly
    arriving: UInt64s  # [W] scratch memory
    counts: Int64s


# --- networks ---------------------------------------------------------------------------------------------------------


@inlined
def _enqueue(space: AbstractSpace, state: Number) -> None:
    if not space.progress[state] & IN_QUEUE:
        space.progress[state] |= IN_QUEUE
        place = space.counts[HEAD] + space.counts[QUEUED]
        capacity = space.queue.shape[0]
        space.queue[place if place < capacity else place - capacity] = state
        space.counts[QUEUED] += 1


@inlined
def _add_messages(space: AbstractSpace, state: Number, part: Number, messages: Number) -> None:
    """Add the *messages* of word number *part* to the network of *state*."""
    new = messages & ~space.network[state, part]
    if new != 0:
        space.network[state, part] |= new
        space.pending[state, part] |= new
        _enqueue(space, state)


@compiled
def _pass_on(look: Pairs, space: AbstractSpace, state: Number, turn: Number, messages: UInt64s) -> None:
    """Add *messages*, renamed by the permutation *turn*, to the network of *state*."""
    for part in range(messages.shape[0]):
        rest = messages[part]
        if turn == 0:
            _add_messages(space, state, part, rest)
            continue
        while rest != 0:
            message = part << 6 | np.int64(count_trailing_zeros(np.int64(rest)))
            rest &= rest - np.uint64(1)
            image = np.int64(look.parcel_image[message, turn])
            _add_messages(space, state, image >> 6, np.uint64(1) << np.uint64(image & 63))


# --- states -----------------------------------------------------------------------------------------------------------


@inlined
def _is_row_of(space: AbstractSpace, state: Number, row: Int32s) -> bool:
    """Check whether *row* is that of the known *state*."""
    same = True
    for slot in range(row.shape[0]):
        same &= space.rows[state, slot] == row[slot]
    return same


@inlined
def _place_of(space: AbstractSpace, row: Int32s) -> Number:
    """Return the place of *row* in the hash table, or the free place where it belongs."""
    word = np.uint64(0)
    for slot in range(row.shape[0]):
        word = mix(word ^ np.uint64(row[slot]))
    place = multiply_high(word, space.places.shape[0])
    while space.places[place] != 0:
        if _is_row_of(space, space.places[place] - 1, row):
            break
        place += 1
        if place == space.places.shape[0]:
            place = 0
    return place


@inlined
def _number_of(space: AbstractSpace, row: Int32s, parent: Number, code: Number, permutation: Number) -> Number:
    """Return the number of the state *row*. A new one is queued."""
    place = _place_of(space, row)
    if space.places[place] != 0:
        return np.int64(space.places[place]) - 1
    state = space.counts[STATES]
    space.counts[STATES] = state + 1
    space.places[place] = state + 1
    for slot in range(row.shape[0]):
        space.rows[state, slot] = row[slot]
    space.parent[state] = parent
    space.code[state] = code
    space.permutation[state] = permutation
    space.first_edge[state] = -1
    _enqueue(space, state)
    return state


@inlined
def _is_full(space: AbstractSpace) -> bool:
    """Check whether no further state or edge has room."""
    counts = space.counts
    return bool(counts[STATES] == space.rows.shape[0] or counts[EDGES] == space.target.shape[0])


@compiled
def rehash(space: AbstractSpace) -> None:
    """Put all states into the empty hash table `places`."""
    for state in range(space.counts[STATES]):
        space.places[_place_of(space, space.rows[state])] = state + 1


@inlined
def _has_effect(look: Pairs, state: Int32s, message: Number, notes: Notes) -> bool:
    """Check whether *message* has an effect at its receiver in *state* now. Note a miss if the tables lack the step."""
    receiver = state[look.target[message]]
    pair = cell(look.pair, receiver, look.column[message])
    if pair == UNKNOWN:
        note_miss(notes, MISS_PAIR, receiver, look.column[message])
        return False
    return bool(look.after[pair] != IMPOSSIBLE and not _is_no_op(look, receiver, pair))


@inlined
def _is_no_op(look: Pairs, state: Number, pair: Number) -> bool:
    """Check whether a step changes nothing, sends nothing, and is seen by no monitor or rule."""
    is_silent = not look.flags[pair] & (SEEN | ALARM | MORE)
    return bool(look.after[pair] == state and is_silent and look.send_start[pair] == look.send_start[pair + 1])


@inlined
def _partition(look: Pairs, space: AbstractSpace, state: Int32s, first: Number, pair: Number, notes: Notes) -> None:
    """Update the partitioning messages of *state* after the step *pair*: keep those that have an effect."""
    keep = first
    for slot in range(first, state.shape[0]):
        message = state[slot]
        state[slot] = NOTHING
        if message != NOTHING and _has_effect(look, state, message, notes):
            state[keep] = message
            keep += 1
    for send in range(look.send_start[pair], look.send_start[pair + 1]):
        message = look.send[send]
        # A message for which there is no room is forgotten. This is sound, because any partition is.
        if space.partitions[message] and _has_effect(look, state, message, notes):
            put(state, first, message, True)


@inlined
def _link(look: Pairs, space: AbstractSpace, source: Number, target: Number, turn: Number) -> None:
    """Add an edge, unless it exists, and pass the whole network of *source* along it."""
    edge = space.first_edge[source]
    while edge >= 0 and (space.target[edge] != target or space.turn[edge] != turn):
        edge = space.next_edge[edge]
    if edge < 0:
        edge = space.counts[EDGES]
        space.counts[EDGES] = edge + 1
        space.target[edge], space.turn[edge] = target, turn
        space.next_edge[edge] = space.first_edge[source]
        space.first_edge[source] = edge
        _pass_on(look, space, target, turn, space.network[source])


@compiled
def _take_outcome(
    look: Pairs,
    space: AbstractSpace,
    room: Room,
    source: Number,
    actor: Number,
    pair: Number,
    left: Number,
    code: Number,
    notes: Notes,
) -> None:
    """Let *actor* take the step *pair* in the state *source*, with *left* of the budgets. Add what follows."""
    state, misses = room.state, notes.counts[N_MISSES]
    actors = look.allowed.shape[1]
    for slot in range(state.shape[0]):
        state[slot] = space.rows[source, slot]
    state[actors] = left
    flags = look.flags[pair]
    if (flags & SEEN and observe(look, state, pair, notes)) or flags & ALARM:
        note_alarm(notes, source, code)
    state[actor] = look.after[pair]
    _partition(look, space, state, actors + 1 + look.observed.shape[1], pair, notes)
    if _is_full(space):
        note_miss(notes, MISS_ROOM, 0, 0)
    if notes.counts[N_MISSES] > misses:
        return
    target, turn = source, 0
    if not _is_row_of(space, source, state):  # most steps only reject an old message, and need no representative
        _orbit_size, turn = represent(look, room)
        target = _number_of(space, state, source, code, turn)
        _link(look, space, source, target, turn)
    for send in range(look.send_start[pair], look.send_start[pair + 1]):
        message = np.int64(look.send[send])
        if turn != 0:
            message = np.int64(look.parcel_image[message, turn])
        _add_messages(space, target, message >> 6, np.uint64(1) << np.uint64(message & 63))


@inlined
def _handle(
    look: Pairs,
    space: AbstractSpace,
    room: Room,
    source: Number,
    actor: Number,
    column: Number,
    left: Number,
    code: Number,
    notes: Notes,
) -> bool:
    """Let *actor* handle the event in *column*, with each outcome. Return False, with a note, if the tables lack
    something.
    """
    state, misses = np.int64(space.rows[source, actor]), notes.counts[N_MISSES]
    space.counts[LOOK_UPS] += 1
    pair = np.int64(cell(look.pair, state, column))
    if pair == UNKNOWN:
        note_miss(notes, MISS_PAIR, state, column)
        return False
    if look.after[pair] == IMPOSSIBLE:
        return True
    if left == space.rows[source, look.allowed.shape[1]] and _is_no_op(look, state, pair):
        return True
    outcomes = 1
    while look.flags[pair + outcomes - 1] & MORE:
        outcomes += 1
    for choice in range(outcomes):
        _take_outcome(look, space, room, source, actor, pair + choice, left, with_choice(code, choice), notes)
    return bool(notes.counts[N_MISSES] == misses)


# --- the loop ---------------------------------------------------------------------------------------------------------


@inlined
def _take_local_events(look: Pairs, space: AbstractSpace, room: Room, source: Number, notes: Notes) -> bool:
    """Let every local event happen that is possible in the state. Return False if the tables lack something."""
    kinds, actors = look.allowed.shape
    budget, known = np.int64(space.rows[source, actors]), True
    for way in range(kinds * actors):
        kind, actor = way // actors, way % actors
        column = np.int64(look.kind_column[budget, kind])
        if column == IMPOSSIBLE or not look.allowed[kind, actor]:
            continue
        left = np.int64(look.spend[budget, kind])
        if left == UNKNOWN:
            note_miss(notes, MISS_SPENT, budget, kind)
            known = False
        elif left >= 0:
            code = actor * look.local_columns + column
            known = _handle(look, space, room, source, actor, column, left, code, notes) and known
    return known


@inlined
def _deliver(look: Pairs, space: AbstractSpace, room: Room, source: Number, notes: Notes) -> None:
    """Deliver every message that has arrived in the state. Put those back whose step the tables lack."""
    budget = np.int64(space.rows[source, look.allowed.shape[1]])
    for part in range(space.arriving.shape[0]):
        rest = space.arriving[part]
        while rest != 0:
            message = part << 6 | np.int64(count_trailing_zeros(np.int64(rest)))
            bit = rest & (~rest + np.uint64(1))
            rest ^= bit
            if look.is_open[message]:
                actor, column = np.int64(look.target[message]), np.int64(look.column[message])
                code = DELIVER << CODE_BITS | message
                if not _handle(look, space, room, source, actor, column, budget, code, notes):
                    space.pending[source, part] |= bit


@compiled
def _expand_state(look: Pairs, space: AbstractSpace, room: Room, source: Number, notes: Notes) -> None:
    """Pass the pending messages of a state on to its successors, and let all events happen that are new in it."""
    for part in range(space.arriving.shape[0]):
        space.arriving[part] = space.pending[source, part]
        space.pending[source, part] = 0
    edge = np.int64(space.first_edge[source])
    while edge >= 0:
        _pass_on(look, space, np.int64(space.target[edge]), np.int64(space.turn[edge]), space.arriving)
        edge = np.int64(space.next_edge[edge])
    if not space.progress[source] & EXPANDED and _take_local_events(look, space, room, source, notes):
        space.progress[source] |= EXPANDED
    _deliver(look, space, room, source, notes)


@compiled
def expand(look: Pairs, space: AbstractSpace, room: Room, many: Number, notes: Notes) -> None:
    """Expand the late states, and then *many* from the queue. `space.late` must have room for all of them."""
    counts = space.counts
    total = counts[LATE] + many
    for place in range(counts[LATE], total):
        space.late[place] = space.queue[counts[HEAD]]
        counts[HEAD] = counts[HEAD] + 1 if counts[HEAD] + 1 < space.queue.shape[0] else 0
    counts[QUEUED] -= many
    counts[LATE] = 0
    for place in range(total):
        source, misses = np.int64(space.late[place]), notes.counts[N_MISSES]
        if place >= total - many:
            space.progress[source] &= ~IN_QUEUE
        has_room = not _is_full(space) and misses < notes.misses.shape[0]
        if has_room:
            _expand_state(look, space, room, source, notes)
        if not has_room or notes.counts[N_MISSES] > misses:
            space.late[counts[LATE]] = source
            counts[LATE] += 1
