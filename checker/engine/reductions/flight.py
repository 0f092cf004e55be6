"""Messages in flight, as the kernel of the reduced search reads and changes them.

All functions work on the row of a state (see `layout.py`). They never call Python. If a table lacks an entry, they note
a miss and return False.
"""

from __future__ import annotations

import numpy as np

from checker.engine.kernel_notes import note_miss
from checker.engine.layout import UNKNOWN, Int32s, Notes, Number
from checker.engine.native.compiled import inlined
from checker.engine.reductions.layout import MISS_LEFT, MISS_ROOM, MISS_SENT, NOTHING, Pairs
from checker.engine.tables.sparse import cell


@inlined
def first_slot(look: Pairs) -> Number:
    """Return the first slot of the flight."""
    return look.allowed.shape[1] + 1 + look.observed.shape[1]


@inlined
def put(state: Int32s, first: Number, message: Number, once: bool) -> bool:
    """Insert *message* into the sorted flight. Return False if no slot is free.

    If *once*, insert it only if it is not there: an ever-sent network has no copies.
    """
    carried = message
    for slot in range(first, state.shape[0]):
        held = state[slot]
        if once and held == message:
            return True
        if held > carried:
            state[slot] = carried
            carried = held
        if carried == NOTHING:
            return True
    return False


@inlined
def take(state: Int32s, slot: Number) -> None:
    """Remove the message in *slot* from the flight."""
    last = state.shape[0] - 1
    while slot < last and state[slot] != NOTHING:
        state[slot] = state[slot + 1]
        slot += 1
    state[last] = NOTHING  # without this, a full row would keep a copy of its last message


@inlined
def replace_queue(look: Pairs, state: Int32s, slot: Number, parcel: Number) -> None:
    """Replace the queue in *slot* of the flight by *parcel*. A queue without options is left out."""
    take(state, slot)
    if look.start[parcel] != look.start[parcel + 1]:
        put(state, first_slot(look), parcel, False)


@inlined
def leave(look: Pairs, state: Int32s, slot: Number, option: Number, notes: Notes) -> bool:
    """Remove the message of *option* from the parcel in *slot*. Return False, with a note, if the result is unknown."""
    if look.queues:
        parcel = look.left[option]
        if parcel == UNKNOWN:
            note_miss(notes, MISS_LEFT, option, 0)
            return False
        replace_queue(look, state, slot, parcel)
    elif not look.stays:
        take(state, slot)
    return True


@inlined
def enqueue(look: Pairs, state: Int32s, message: Number, notes: Notes) -> bool:
    """Send *message* into its queue. Return False, with a note, if the result is unknown or does not fit."""
    channel, index, held = look.message_at[message, 0], look.message_at[message, 1], look.message_at[message, 2]
    slot = first_slot(look)
    while slot < state.shape[0] and state[slot] != NOTHING and look.parcel_slot[state[slot]] != channel:
        slot += 1
    if slot == state.shape[0]:
        note_miss(notes, MISS_ROOM, 0, 0)
        return False
    if state[slot] != NOTHING:
        held = state[slot]
    parcel = cell(look.sent, held, index)
    if parcel == UNKNOWN:
        note_miss(notes, MISS_SENT, held, message)
        return False
    if state[slot] != NOTHING:
        take(state, slot)
    if look.start[parcel] != look.start[parcel + 1]:
        put(state, first_slot(look), parcel, False)
    return True


@inlined
def pair_of(look: Pairs, state: Int32s, option: Number) -> Number:
    """Return the pair of a message that can arrive and the state of its receiver, or UNKNOWN."""
    return cell(look.pair, state[look.target[option]], look.column[option])


@inlined
def first_option(look: Pairs, parcel: Number) -> Number:
    """Return the first option of a parcel. A message is its own only option."""
    return np.int64(look.start[parcel]) if look.queues else np.int64(parcel)


@inlined
def end_option(look: Pairs, parcel: Number) -> Number:
    """Return the end of the options of a parcel."""
    return np.int64(look.start[parcel + 1]) if look.queues else np.int64(parcel + 1)


@inlined
def land(look: Pairs, state: Int32s, actor: Number, pair: Number, notes: Notes) -> bool:
    """Let *actor* take the step of *pair*, in place. Return False, with a note, if its messages do not fit."""
    state[actor] = look.after[pair]
    for send in range(look.send_start[pair], look.send_start[pair + 1]):
        if look.queues:
            if not enqueue(look, state, look.send[send], notes):
                return False
        elif not put(state, first_slot(look), look.send[send], look.stays):
            note_miss(notes, MISS_ROOM, 0, 0)
            return False
    return True
