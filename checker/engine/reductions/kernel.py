"""The inner loops of the reduced search, compiled. `normal.py` defines the same in plain Python.

`expand` computes the successors of a level: each is brought to its normal form, and then replaced by its
representative. `insert` keeps the new ones. `write_images` computes the images on which properties are checked.

The loops never call Python, so they cannot compute a missing table entry. Like `checker.engine.kernel.expand`, they
note it as a *miss*, and put the state on the retry list. Python fills the tables between two rounds, and the state is
expanded again. They continue after a miss where they can, so that one round collects many of them.
"""

from __future__ import annotations

import numpy as np

from checker.engine.codes import with_choice
from checker.engine.kernel import mix
from checker.engine.kernel_notes import finish_notes, finish_state, note_alarm, note_miss, notes_are_full
from checker.engine.layout import (
    ALARM,
    BROKEN,
    CODE_BITS,
    DELIVER,
    DROP,
    IMPOSSIBLE,
    LOCAL,
    MORE,
    N_ALARMS,
    N_CANDIDATES,
    N_FAULTS,
    N_MISSES,
    N_RETRY,
    SEEN,
    UNKNOWN,
    Int32s,
    Int64s,
    Level,
    Notes,
    Number,
    UInt64s,
    Word,
)
from checker.engine.native.compiled import compiled, inlined, multiply_high
from checker.engine.reductions.flight import (
    end_option,
    first_option,
    first_slot,
    land,
    leave,
    pair_of,
    put,
    replace_queue,
)
from checker.engine.reductions.layout import (
    ALIVE,
    CONFLUENT,
    COVERED,
    DEAD,
    KEYS,
    MESSAGES,
    MISS_CONFLUENT,
    MISS_DEAD,
    MISS_FAULTY,
    MISS_MOVED,
    MISS_PAIR,
    MISS_ROOM,
    MISS_SPENT,
    MOST,
    NOTHING,
    OTHER,
    STATES,
    KeptStates,
    Pairs,
    ReducedCandidates,
    Room,
)
from checker.engine.tables.sparse import cell

NO_WAY, UNKNOWN_WAY = -1, -2
OPERATIONS = 1 + N_FAULTS  # on a message: its delivery, and the faults
OPTIONS = 3  # of a queue at most: the first message in each direction, and the loss of the connection

# --- normal forms -----------------------------------------------------------------------------------------------------


@inlined
def _offer(look: Pairs, state: Int32s, notes: Notes) -> bool:
    """Check whether every pair that *state* offers is known. Note those that are not."""
    known = True
    kinds, actors = look.allowed.shape
    budget = state[actors]
    for kind in range(kinds):
        column = look.kind_column[budget, kind]
        if column != IMPOSSIBLE:
            for actor in range(actors):
                if look.allowed[kind, actor] and cell(look.pair, state[actor], column) == UNKNOWN:
                    note_miss(notes, MISS_PAIR, state[actor], column)
                    known = False
    for slot in range(first_slot(look), state.shape[0]):
        parcel = state[slot]
        if parcel == NOTHING:
            break
        for option in range(first_option(look, parcel), end_option(look, parcel)):
            if (look.is_open[option] or not look.queues) and pair_of(look, state, option) == UNKNOWN:
                note_miss(notes, MISS_PAIR, state[look.target[option]], look.column[option])
                known = False
    return known


@inlined
def _bury(look: Pairs, state: Int32s, notes: Notes) -> bool:
    """Remove dead messages from *state*. Return False, with a note, if it is unknown whether some message is dead.

    In a queue, a dead message is delivered when it can arrive: see `_confluent`.
    """
    known = True
    if look.queues:
        return known
    keep = first_slot(look)
    for slot in range(keep, state.shape[0]):
        message = state[slot]
        if message == NOTHING:
            break
        pair = pair_of(look, state, message)
        if look.flags[pair] & DEAD:
            continue
        if not look.flags[pair] & ALIVE:  # neither flag: the question is new
            note_miss(notes, MISS_DEAD, pair, 0)
            known = False
        state[keep] = message
        keep += 1
    while keep < state.shape[0] and state[keep] != NOTHING:
        state[keep] = NOTHING
        keep += 1
    return known


@inlined
def _confluent(look: Pairs, state: Int32s, notes: Notes) -> tuple[Number, Number]:
    """Return slot and option of the first message whose delivery is confluent, or dead in a queue.

    The slot is 0 if there is none, or -1, with a note, if that is unknown.
    """
    for slot in range(first_slot(look), state.shape[0]):
        parcel = state[slot]
        if parcel == NOTHING:
            return 0, 0
        for option in range(first_option(look, parcel), end_option(look, parcel)):
            if look.queues and not look.is_open[option]:
                continue
            pair = pair_of(look, state, option)
            flags = look.flags[pair]
            if flags & CONFLUENT:
                return slot, option
            if flags & DEAD:  # this is a queue, since others have no dead messages any more
                if look.after[pair] != IMPOSSIBLE:
                    return slot, option
                continue  # the actor refuses it for ever, so it stops the queue
            if not flags & ALIVE:
                note_miss(notes, MISS_DEAD, pair, 0)
                return -1, 0
            if not flags & OTHER:
                note_miss(notes, MISS_CONFLUENT, pair, 0)
                return -1, 0
    return 0, 0


@inlined
def _spent(look: Pairs, budget: Number, kind: Number, notes: Notes) -> Number:
    """Return the budget after spending. It is negative if nothing is left, or, with a note, if the table lacks it."""
    left = look.spend[budget, kind]
    if left == UNKNOWN:
        note_miss(notes, MISS_SPENT, budget, kind)
    return left


@inlined
def _fused(look: Pairs, state: Int32s, notes: Notes) -> Number:
    """Return the way of the first fused local event (see `_local_way`), or NO_WAY if there is none.

    Return UNKNOWN_WAY, with a note, if that is unknown.
    """
    kinds, actors = look.allowed.shape
    for way in range(kinds * actors if look.fuses else 0):
        kind, actor = way // actors, way % actors
        column = look.kind_column[state[actors], kind]
        if column == IMPOSSIBLE or not look.allowed[kind, actor]:
            continue
        pair = cell(look.pair, state[actor], column)
        if look.flags[pair] & CONFLUENT:
            if _spent(look, state[actors], kind, notes) == UNKNOWN:
                return UNKNOWN_WAY
            return way
        if not look.flags[pair] & OTHER:
            note_miss(notes, MISS_CONFLUENT, pair, 0)
            return UNKNOWN_WAY
    return NO_WAY


@inlined
def _was_met(room: Room, links: Number) -> bool:
    """Check whether the state is one of the first *links* of the chain."""
    for link in range(links):
        same = True
        for slot in range(room.state.shape[0]):
            same &= room.chain[link, slot] == room.state[slot]
        if same:
            return True
    return False


@inlined
def _normalise(look: Pairs, room: Room, notes: Notes) -> bool:
    """Bring the state to its normal form. Return False, with notes, if the tables lack what that needs."""
    state = room.state
    links = 0
    while True:
        if not _offer(look, state, notes) or not _bury(look, state, notes):
            return False
        # Confluent deliveries can form a cycle. The state where it closes is the normal form: it is fully expanded, so
        # no event is postponed for ever. Too long a chain ends in the same way, which is sound at any state.
        if links == room.chain.shape[0] or _was_met(room, links):
            return True
        slot, option = _confluent(look, state, notes)
        way = _fused(look, state, notes) if slot == 0 else NO_WAY
        if slot < 0 or way == UNKNOWN_WAY:
            return False
        if slot == 0 and way == NO_WAY:
            return True
        for other in range(state.shape[0]):
            room.chain[links, other] = state[other]
        links += 1
        if slot == 0:
            kind, actor = way // look.allowed.shape[1], way % look.allowed.shape[1]
            budget = state[look.allowed.shape[1]]
            pair = cell(look.pair, state[actor], look.kind_column[budget, kind])
            state[look.allowed.shape[1]] = look.spend[budget, kind]
        else:
            actor, pair = np.int64(look.target[option]), pair_of(look, state, option)
            if not leave(look, state, slot, option, notes):
                return False
        if not land(look, state, actor, pair, notes):
            return False


# --- representatives --------------------------------------------------------------------------------------------------


@inlined
def _write_image(look: Pairs, state: Int32s, permutation: Number, image: Int32s) -> None:
    """Write the image of *state* under *permutation* to *image*."""
    actors, first = look.allowed.shape[1], first_slot(look)
    for actor in range(actors):
        image[look.places[permutation, actor]] = look.state_image[state[actor], permutation]
    image[actors] = state[actors]
    for slot in range(actors + 1, first):
        image[slot] = look.monitor_image[state[slot], permutation]
    for slot in range(first, state.shape[0]):
        image[slot] = NOTHING
    for slot in range(first, state.shape[0]):
        if state[slot] == NOTHING:
            break
        put(image, first, look.parcel_image[state[slot], permutation], False)


@inlined
def _leads(look: Pairs, global_state: Int32s, permutation: Number, best: Int32s) -> Number:
    """Compare the actors' states of an image with those of *best*: -1 if they are less, 0 if equal, 1 if greater.

    This avoids computing the whole image, which includes sorting its messages, for most permutations.
    """
    for actor in range(look.allowed.shape[1]):
        state = look.state_image[global_state[look.sources[permutation, actor]], permutation]
        if state != best[actor]:
            return -1 if state < best[actor] else 1
    return 0


@inlined
def represent(look: Pairs, room: Room) -> tuple[Number, Number]:
    """Replace the state by its representative. Return the number of states that it represents, and the permutation
    that leads to it.
    """
    group = look.places.shape[0]
    if group == 1:
        return 1, 0
    state, best, image = room.state, room.best, room.image
    for slot in range(state.shape[0]):
        best[slot] = state[slot]
    chosen, many = 0, 1  # many permutations lead to the least image: they fix it, so the orbit has group / many states
    for permutation in range(1, group):
        order = _leads(look, state, permutation, best)
        if order > 0:
            continue
        _write_image(look, state, permutation, image)
        for slot in range(state.shape[0]):
            if order == 0 and image[slot] != best[slot]:
                order = -1 if image[slot] < best[slot] else 1
        if order == 0:
            many += 1
        elif order < 0:
            chosen, many = permutation, 1
            for slot in range(state.shape[0]):
                best[slot] = image[slot]
    for slot in range(state.shape[0]):
        state[slot] = best[slot]
    return group // many, chosen


# --- all that can happen in some states -------------------------------------------------------------------------------


@inlined
def observe(look: Pairs, state: Int32s, pair: Number, notes: Notes) -> bool:
    """Let the monitors observe the step of *pair*, in place. Return whether one reports a violation."""
    broke = False
    first = look.allowed.shape[1] + 1
    for monitor in range(look.observed.shape[1]):
        seen = look.observed[pair, monitor]
        if seen >= 0:
            went = cell(look.move, state[first + monitor], seen)
            if went == UNKNOWN:
                note_miss(notes, MISS_MOVED, state[first + monitor], seen)
            elif went <= BROKEN:
                broke = True
                state[first + monitor] = BROKEN - went
            else:
                state[first + monitor] = went
    return broke


@compiled
def _emit(look: Pairs, room: Room, source: Number, code: Number, found: ReducedCandidates, notes: Notes) -> None:
    """Append the representative of the state. If the list is full, only count it."""
    if not _normalise(look, room, notes):
        return
    orbit_size, _permutation = represent(look, room)
    place = notes.counts[N_CANDIDATES]
    states = found.states
    if place < states.code.shape[0]:
        for slot in range(room.state.shape[0]):
            states.rows[place, slot] = room.state[slot]
        states.fingerprint[place] = fingerprint(room.state)
        states.source[place] = source
        states.code[place] = code
        found.orbit_size[place] = orbit_size
    notes.counts[N_CANDIDATES] = place + 1


@inlined
def _copy(row: Int32s, state: Int32s) -> None:
    for slot in range(row.shape[0]):
        state[slot] = row[slot]


@inlined
def _step(
    look: Pairs, room: Room, actor: Number, column: Number, choice: Number, source: Number, code: Number, notes: Notes
) -> tuple[Number, bool]:
    """Let *actor* handle the event in *column*, in place, with outcome number *choice*.

    Return 1 if it did, 0 if the event is impossible, and -1, with a note, if the tables lack something. Return also
    whether the event has further outcomes.
    """
    pair = cell(look.pair, room.state[actor], column)
    if pair == UNKNOWN:
        note_miss(notes, MISS_PAIR, room.state[actor], column)
        return -1, False
    pair += choice
    if look.after[pair] == IMPOSSIBLE:
        return 0, False
    flags = look.flags[pair]
    more = flags & MORE != 0
    if flags & SEEN and observe(look, room.state, pair, notes):
        flags |= ALARM
    if flags & ALARM:
        note_alarm(notes, source, code)
    return 1 if land(look, room.state, actor, pair, notes) else -1, more


@inlined
def _local_way(look: Pairs, row: Int32s, room: Room, way: Number, notes: Notes) -> tuple[Number, Number, Number]:
    """Spend the cost of the local event with the number *way*.

    Return its actor, event column and code, or -1 for each if it cannot happen.
    """
    actors = look.allowed.shape[1]
    kind, actor = way // actors, way % actors
    left = _spent(look, row[actors], kind, notes)
    if left < 0 or not look.allowed[kind, actor]:
        return np.int64(-1), np.int64(-1), np.int64(-1)
    room.state[actors] = left
    column = np.int64(look.kind_column[row[actors], kind])
    return np.int64(actor), column, np.int64(actor * look.local_columns + column)


@inlined
def _fault(
    look: Pairs, row: Int32s, room: Room, operation: Number, slot: Number, option: Number, notes: Notes
) -> Number:
    """Let a fault happen to the parcel in *slot*, and spend its cost.

    Return 1 if it happens, 0 if it cannot, and -1, with a note, if the result is unknown or does not fit.
    """
    kinds, actors = look.allowed.shape
    left = _spent(look, row[actors], kinds + operation - DROP, notes)
    if left < 0:
        return 0
    room.state[actors] = left
    if operation == DROP:
        return 1 if leave(look, room.state, slot, option, notes) else -1
    if look.queues:
        parcel = look.faulty[option]
        if parcel == UNKNOWN:
            note_miss(notes, MISS_FAULTY, option, 0)
            return -1
        if parcel == IMPOSSIBLE:
            return 0
        replace_queue(look, room.state, slot, parcel)
        return 1
    if not put(room.state, first_slot(look), option, look.stays):
        note_miss(notes, MISS_ROOM, 0, 0)
        return -1
    return 1


@inlined
def _expand_state(
    look: Pairs, row: Int32s, room: Room, source: Number, found: ReducedCandidates, notes: Notes
) -> Number:
    """Emit every successor of one state, and return their number.

    The first ways are local events, by kind and actor. Then come the delivery and the faults of each option. All of
    them go through one loop, because every call of an inlined function is compiled again. A way is taken once for each
    outcome of its event.
    """
    first, local = first_slot(look), look.allowed.shape[0] * look.allowed.shape[1]
    many = way = choice = 0
    ways = OPTIONS * OPERATIONS if look.queues else OPERATIONS  # of each parcel
    while way < local + ways * (row.shape[0] - first):
        _copy(row, room.state)
        operation, happened, more = LOCAL, 0, False
        if way < local:
            actor, column, code = _local_way(look, row, room, way, notes)
        else:
            slot, operation = first + (way - local) // ways, DELIVER + (way - local) % OPERATIONS
            parcel = row[slot]
            if parcel == NOTHING:
                break
            option = first_option(look, parcel) + (way - local) % ways // OPERATIONS
            actor, column, code = np.int64(-1), np.int64(-1), (operation << CODE_BITS) | option
            is_first = slot == first or row[slot - 1] != parcel  # equal messages are one choice
            if is_first and option < end_option(look, parcel):
                if operation != DELIVER:
                    happened = _fault(look, row, room, operation, slot, option, notes)
                elif look.is_open[option]:
                    if leave(look, room.state, slot, option, notes):
                        actor, column = np.int64(look.target[option]), np.int64(look.column[option])
                    else:
                        happened = -1
        if actor >= 0:
            code = with_choice(code, choice)
            happened, more = _step(look, room, actor, column, choice, source, code, notes)
        many += happened != 0
        if happened > 0:
            _emit(look, room, source, code, found, notes)
        choice = choice + 1 if more else 0
        way += not more
    return many


@compiled
def expand(look: Pairs, rows: Int32s, todo: Int64s, room: Room, found: ReducedCandidates, notes: Notes) -> None:
    """Write the successors of the states rows[todo] to the beginning of *found*.

    The notes have the same meaning as those of `checker.engine.kernel.expand`.
    """
    counts = notes.counts
    counts[N_CANDIDATES] = counts[N_MISSES] = counts[N_ALARMS] = counts[N_RETRY] = 0
    taken = 0
    for source in todo:
        candidates, misses, alarms = counts[N_CANDIDATES], counts[N_MISSES], counts[N_ALARMS]
        many = _expand_state(look, rows[source], room, source, found, notes)
        full = counts[N_CANDIDATES] > found.orbit_size.shape[0]
        if not finish_state(notes, source, many, candidates, misses, alarms, full):
            break
        taken += 1
        if notes_are_full(notes):
            break
    finish_notes(notes, taken)


# --- states already seen ----------------------------------------------------------------------------------------------


@compiled
def fingerprint(state: Int32s) -> Word:
    """Return the fingerprint of a row, never 0. It ends at NOTHING, so that widening a row does not change it."""
    word: Word = np.uint64(0)
    for slot in range(state.shape[0]):
        if state[slot] == NOTHING:
            break
        word = mix(word ^ np.uint64(state[slot]))
    return word if word != 0 else np.uint64(1)


@inlined
def _place(slots: UInt64s, word: Word) -> Number:
    """Return the place that holds *word*, or the free place where it belongs."""
    place = multiply_high(word, slots.shape[0])
    while slots[place] != word and slots[place] != 0:
        place += 1
        if place == slots.shape[0]:
            place = 0
    return place


@inlined
def _key(row: Int32s, actors: Number, first: Number) -> Word:
    """Return a hash of the actor and monitor states in a row, never 0."""
    word: Word = np.uint64(0)
    for slot in range(first):
        if slot != actors:
            word = mix(word ^ np.uint64(row[slot]))
    return word if word != 0 else np.uint64(1)


@inlined
def _sign(row: Int32s, first: Number) -> Word:
    """Return a word with a bit for each message in flight: a Bloom filter that rules out most covering states."""
    sign: Word = np.uint64(0)
    for slot in range(first, row.shape[0]):
        if row[slot] == NOTHING:
            break
        sign |= np.uint64(1) << (mix(np.uint64(row[slot])) & np.uint64(63))
    return sign


@inlined
def _has_all(kept: KeptStates, state: Number, row: Int32s, first: Number) -> bool:
    """Check whether a kept state has every message of *row* in flight. Both lists are sorted."""
    place, end = kept.start[state], kept.start[state + 1]
    for slot in range(first, row.shape[0]):
        if row[slot] == NOTHING:
            break
        while place < end and kept.flight[place] < row[slot]:
            place += 1
        if place == end or kept.flight[place] != row[slot]:
            return False
        place += 1
    return True


@inlined
def _is_covered(kept: KeptStates, place: Number, row: Int32s, sign: Word, actors: Number, first: Number) -> bool:
    """Check whether a kept state covers *row*. Only those with the key at *place* are compared."""
    state = kept.newest[place] if kept.keys[place] != 0 else -1
    tries = 0
    while state >= 0 and tries < MOST:
        # The two cheap tests first: most states of a chain fail them, and `_has_all` reads scattered memory.
        may_cover = sign & ~kept.sign[state] == 0 and kept.as_much[kept.budget[state], row[actors]] != 0
        if may_cover and _has_all(kept, state, row, first):
            return True
        state = kept.before[state]
        tries += 1
    return False


@inlined
def _keep(kept: KeptStates, place: Number, row: Int32s, word: Word, sign: Word, actors: Number, first: Number) -> None:
    """Keep *row*, whose key *word* belongs at *place*."""
    state, end = kept.counts[STATES], kept.counts[MESSAGES]
    if kept.keys[place] == 0:
        kept.keys[place] = word
        kept.newest[place] = -1
        kept.counts[KEYS] += 1
    kept.before[state] = kept.newest[place]
    kept.newest[place] = state
    kept.budget[state] = row[actors]
    kept.sign[state] = sign
    for slot in range(first, row.shape[0]):
        if row[slot] == NOTHING:
            break
        kept.flight[end] = row[slot]
        end += 1
    kept.start[state + 1] = end
    kept.counts[STATES] = state + 1
    kept.counts[MESSAGES] = end


@compiled
def keep(actors: Number, first: Number, kept: KeptStates, row: Int32s) -> None:
    """Keep *row*, the initial state of a search."""
    if kept.keys.shape[0] > 0:
        word = _key(row, actors, first)
        _keep(kept, _place(kept.keys, word), row, word, _sign(row, first), actors, first)


@compiled
def spread_keys(keys: UInt64s, newest: Int32s, more: UInt64s, with_newest: Int32s) -> None:
    """Copy a table of keys into another one, which is larger and empty."""
    for place in range(keys.shape[0]):
        if keys[place] != 0:
            there = _place(more, keys[place])
            more[there] = keys[place]
            with_newest[there] = newest[place]


@compiled
def insert(
    actors: Number,
    first: Number,
    slots: UInt64s,
    kept: KeptStates,
    found: ReducedCandidates,
    count: Number,
    most: Number,
    new: Level,
    fill: Number,
) -> tuple[Number, Number]:
    """Append those of the first *count* states of *found* that are not in the set *slots* to *new*, at most *most*.

    Covered states are added to the set and counted, but not appended. Return the new fill, and the number of states
    that the appended ones represent. The fill is one too high if *most* was not enough.
    """
    states = found.states
    represented = 0
    for candidate in range(count):
        place = _place(slots, states.fingerprint[candidate])
        if slots[place] != 0:
            continue
        row = states.rows[candidate]
        if kept.keys.shape[0] > 0:
            word, sign = _key(row, actors, first), _sign(row, first)
            chain = _place(kept.keys, word)
            if _is_covered(kept, chain, row, sign, actors, first):
                slots[place] = states.fingerprint[candidate]
                kept.counts[COVERED] += 1
                continue
            if most > 0:
                _keep(kept, chain, row, word, sign, actors, first)
        if most == 0:
            return fill + 1, represented
        most -= 1
        slots[place] = states.fingerprint[candidate]
        for slot in range(states.rows.shape[1]):
            new.rows[fill, slot] = states.rows[candidate, slot]
        new.fingerprint[fill] = states.fingerprint[candidate]
        new.source[fill] = states.source[candidate]
        new.code[fill] = states.code[candidate]
        fill += 1
        represented += found.orbit_size[candidate]
    return fill, represented


@compiled
def unlike(
    actors: Number, first: Number, rows: Int32s, start: Number, end: Number, seen: UInt64s, out: Int64s
) -> tuple[Number, Number]:
    """Write to *out* the indices of those of rows[start:end] whose actor and monitor states are not in the set *seen*.

    They are added to the set. Return the number of indices, and the row to continue with, since this ends when *out* is
    full.
    """
    count = 0
    for index in range(start, end):
        if count == out.shape[0]:
            return count, index
        word = _key(rows[index], actors, first)
        place = _place(seen, word)
        if seen[place] == 0:
            seen[place] = word
            out[count] = index
            count += 1
    return count, end


@compiled
def write_images(look: Pairs, rows: Int32s, chosen: Int64s, out: Int32s) -> None:
    """Write the images of rows[chosen] to *out*, without their messages, which no property sees."""
    group, first = look.places.shape[0], first_slot(look)
    actors = look.allowed.shape[1]
    for number in range(chosen.shape[0]):
        row = rows[chosen[number]]
        for permutation in range(group):
            image = out[number * group + permutation]
            for actor in range(actors):
                image[look.places[permutation, actor]] = look.state_image[row[actor], permutation]
            image[actors] = row[actors]
            for slot in range(actors + 1, first):
                image[slot] = look.monitor_image[row[slot], permutation]
