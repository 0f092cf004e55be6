"""The memory layout of reduced states, and of the tables that the compiled loops of the reduced search read.

A state is a row of int32:

    [actor 0 .. N-1] [budget] [monitor 0 .. M-1] [flight 0 .. F-1]

The first three parts are as in `checker.engine.layout`. The flight has the numbers of *parcels*, ascending, copies
repeated, and NOTHING in the free slots. If a state has more parcels than slots, all rows are widened.

* On the networks `unordered` and `ever-sent`, a parcel is a message. The full search has a number for the content of
  each channel instead. Here, one message can be removed without looking up a new content.
* On the networks `fifo` and `tcp`, a parcel is the content of a channel or connection, since the order matters.

An *option* is what can happen to a parcel next: a message that can arrive. A message is its own only option. The
options of a queue are numbered as in the full search.

The effect of an event at an actor is stored by *pair*: each pair of local state and event column has a number, once
some state has offered it. Action codes are as in `checker.engine.codes`, with these options.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from checker.engine.layout import Cells, Int32s, Int64s, Level, UInt8s, UInt64s
from checker.engine.store.visited import new_level

NOTHING = 2**31 - 1

DEAD, ALIVE, CONFLUENT, OTHER = 4, 8, 16, 32  # beside ALARM and SEEN in the flags of a pair; unset: not asked yet
# CONFLUENT says of a local event that it is fused: either is taken alone; OTHER, of either, that it is not

MISS_PAIR, MISS_DEAD, MISS_CONFLUENT, MISS_SPENT, MISS_MOVED, MISS_ROOM = 0, 1, 2, 3, 4, 5
MISS_SENT, MISS_LEFT, MISS_FAULTY = 6, 7, 8  # contents of queues: after a message was sent, has left, or a fault

CHAIN = 64  # events taken alone that may follow one another; a longer chain ends there, which is sound


class Pairs(NamedTuple):
    """The tables that the kernel reads. S states, E event columns, P pairs, X messages, G permutations."""

    pair: Cells  # [S, E] the number of the pair, or UNKNOWN
    after: Int32s  # [P] the state that follows, or IMPOSSIBLE
    flags: UInt8s  # [P] with MORE, the next pair is another outcome of the same event
    observed: Int32s  # [P, M] observation of each monitor, -1 for none
    send_start: Int64s  # [P + 1] where the sends of a pair begin in the next
    send: Int32s  # messages, for each pair in the order of `LocalStep.sends`
    target: Int32s  # [O] the actor that an option's message goes to
    column: Int32s  # [O] the event column of its delivery there
    is_open: UInt8s  # [O] 1: it may be delivered
    # The next six are for queues. K parcels, X messages
    start: Int32s  # [K + 1] where the options of a parcel begin
    left: Int32s  # [O] the parcel after the message has left
    faulty: Int32s  # [O] the parcel after a duplication, or the loss of the connection; IMPOSSIBLE or UNKNOWN
    parcel_slot: Int32s  # [K] the channel, as the slot of the full search
    message_at: Int32s  # [X, 3] the slot of a message's channel, its index there, and the empty content of the channel
    sent: Cells  # [K, messages of a channel] the parcel after a message was sent
    spend: Int32s  # [budgets, local kinds + 2], as in `checker.engine.layout.Lookup`
    kind_column: Int32s  # [budgets, local kinds]
    allowed: UInt8s  # [local kinds, actors]
    move: Cells  # [monitor states, observations]
    places: Int32s  # [G, actors] the actor that an actor becomes
    sources: Int32s  # [G, actors] the actor that becomes an actor
    state_image: Int32s  # [S, G]
    monitor_image: Int32s  # [monitor states, G]
    parcel_image: Int32s  # [K, G]
    local_columns: int
    stays: bool  # whether a delivered message stays under way
    queues: bool  # whether messages arrive in the order of sending
    fuses: bool  # whether local events may be fused


class ReducedCandidates(NamedTuple):
    """Successor states in normal form. Some of them may be known already."""

    states: Level
    orbit_size: Int32s  # the number of states that each represents


class Room(NamedTuple):
    """Scratch rows for one worker."""

    state: Int32s
    chain: Int32s  # [CHAIN, slots]
    best: Int32s
    image: Int32s


DERIVED = -1  # the transition of a step that was derived from one of its images


class LocalStep(NamedTuple):
    """The effect of one event at one actor. `sends` has the numbers of messages in ascending order.

    If messages arrive in order, `sends` has them by channel, and those of a channel in the order of sending.

    If the event has several outcomes, this is the first one, and `alternatives` has the others.
    """

    transition: int
    after: int
    sends: tuple[int, ...]
    observed: tuple[int, ...]  # by monitor, -1 where the step does not concern it
    broken: frozenset[str]  # the properties that the step breaks by itself
    is_silent: bool  # no monitor and no rule sees anything in it
    is_no_op: bool  # it is silent, changes nothing and sends nothing
    alternatives: tuple[LocalStep, ...] = ()  # if there are any, the first outcome is neither silent nor a no-op

    @property
    def outcomes(self) -> tuple[LocalStep, ...]:
        """Return every outcome of the event."""
        return (self, *self.alternatives)


MOST = 4_096  # states with which one is compared: to say that none covers it is always sound
STATES, KEYS, MESSAGES, COVERED = 0, 1, 2, 3  # in `KeptStates.counts`


class KeptStates(NamedTuple):
    """The states that were kept, as the kernel reads and extends them. W states, K places for keys, B budgets.

    Without places for keys, nothing is kept, and nothing covered.
    """

    keys: UInt64s  # [K] a word for each tuple of states of actors and monitors, 0 where there is none
    newest: Int32s  # [K] the newest state with that
    before: Int32s  # [W] the next in the chain, -1 at its end
    budget: Int32s  # [W]
    sign: UInt64s  # [W] a bit for each message, some of them sharing one
    start: Int64s  # [W + 1] where the messages of a state begin in the next
    flight: Int32s
    as_much: UInt8s  # [B, B] 1: of no budget less is left in the first
    counts: Int64s  # of STATES, KEYS and MESSAGES kept, and how many states were found to be COVERED


def new_found(capacity: int, width: int) -> ReducedCandidates:
    """Return room for *capacity* candidates of *width* slots."""
    return ReducedCandidates(new_level(capacity, width), np.empty(capacity, np.int32))


def new_room(width: int) -> Room:
    """Return scratch rows for states of *width* slots."""
    return Room(*(np.empty(shape, np.int32) for shape in (width, (CHAIN, width), width, width)))
