"""Fills the tables of the reduced search, on demand of its kernel.

A pair of a local state and an event column gets a number when a state offers it, and is offered to the claims at the
same time. Questions about a pair (is the message dead, is the delivery confluent, is the local event fused) are
answered when the kernel asks them, because most are never asked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

import numpy as np

from checker.engine.codes import CHOSEN_MASK, parse_code
from checker.engine.layout import ALARM, CODE_MASK, IMPOSSIBLE, MORE, SEEN, UNKNOWN, Int32s
from checker.engine.native.compiled import packed
from checker.engine.reductions.claims import Claims
from checker.engine.reductions.layout import (
    ALIVE,
    CONFLUENT,
    DEAD,
    MISS_CONFLUENT,
    MISS_DEAD,
    MISS_FAULTY,
    MISS_LEFT,
    MISS_MOVED,
    MISS_PAIR,
    MISS_SENT,
    MISS_SPENT,
    OTHER,
    LocalStep,
    Pairs,
)
from checker.engine.reductions.steps import LocalSteps
from checker.engine.reductions.symmetry import Symmetry
from checker.engine.tables.arrays import Column
from checker.engine.tables.sparse import Sparse
from checker.engine.tables.tables import Tables
from checker.errors import LimitError
from checker.model.system import Deliver, Disconnected


class Orbit(NamedTuple):
    """A pair and its images under symmetry. A claim about one of them is made for all."""

    least: tuple[int, int]
    numbers: slice  # the pairs, which are numbered one after another
    begin: int  # the flags of each before anything is claimed


ONE: Int32s = np.zeros((1, 1), np.int32)  # the images without symmetry, which the kernel never reads


class PairTables:
    """The tables of the pairs that were met so far. *kinds* has the reductions in use."""

    def __init__(
        self, tables: Tables, steps: LocalSteps, claims: Claims, symmetry: Symmetry | None, kinds: frozenset[str]
    ) -> None:
        self.tables, self.steps, self.claims, self.symmetry, self._kinds = tables, steps, claims, symmetry, kinds
        self._orbits: list[Orbit] = []  # by pair
        self._pair = Sparse(64, 64)
        self._after, self._flags = Column(np.int32), Column(np.uint8)
        self._observed = Column(np.int32, width=len(tables.space.monitors))
        self._blind = (-1,) * len(tables.space.monitors)
        self._send_start, self._send = Column(np.int64, [0]), Column(np.int32)
        self._target, self._column, self._is_open = Column(np.int32), Column(np.int32), Column(np.uint8)
        self._message_at, self._parcel_slot = Column(np.int32, width=3), Column(np.int32)
        self._lookup: Pairs | None = None
        self._packed: Pairs | None = None

    @property
    def count(self) -> int:
        """Return the number of pairs, with their images under symmetry."""
        return self._after.size

    def forget(self) -> None:
        """Prepare the next search: raise alarms again, and claim again what still holds.

        Refuted claims stay refuted.
        """
        orbits = {orbit.numbers.start: orbit for orbit in self._orbits}
        before = self._flags.values.copy()
        for start, orbit in orbits.items():
            self._flags.values[orbit.numbers] = orbit.begin | before[start] & (ALIVE | OTHER)
        for start, orbit in orbits.items():
            if before[start] & DEAD:
                self._claim(orbit, self.claims.use_dead, DEAD, ALIVE)
            if before[start] & CONFLUENT:
                self._claim(orbit, self._use_at_once, CONFLUENT, OTHER)

    def silence(self, pair: int) -> None:
        """Raise no further alarm for *pair*."""
        self._flags[pair] = self._flags.item(pair) & ~ALARM

    def step(self, row: Sequence[int], code: int) -> tuple[int, LocalStep]:
        """Return the number of the pair, and the outcome, of the possible event *code* in the state *row*."""
        actor, column = self.steps.event_of(code)
        step, choice = self.steps.run(row[actor], column), parse_code(code)[1]
        assert step is not None
        return self._pair[row[actor], column] + choice, step.outcomes[choice]

    # --- misses -------------------------------------------------------------------------------------------------------

    def fill(self, misses: Iterable[tuple[int, int, int]]) -> None:
        """Add what the kernel missed. All pairs are offered before a claim is made, since offers can refute it."""
        asked: dict[int, None] = {}  # pairs
        for kind, row, column in misses:
            if kind == MISS_PAIR:
                self._meet(row, column)
                if column >= self.tables.local_columns:
                    asked[self._pair[row, column]] = None  # the kernel would ask in the next round
            elif kind in (MISS_DEAD, MISS_CONFLUENT):
                asked[row] = None
            elif kind == MISS_SENT:
                self.tables.content_with(row, column)
            elif kind == MISS_LEFT:
                self.tables.content_after(row)
            elif kind == MISS_FAULTY:
                self.tables.content_after_fault(row)
            elif kind == MISS_SPENT:
                self.tables.budget_after(row, column)
            elif kind == MISS_MOVED:
                self._move(row, column)
        for pair in asked:
            self._claim(self._orbits[pair], self.claims.use_dead, DEAD, ALIVE)
            if not self._flags.item(pair) & DEAD:
                self._claim(self._orbits[pair], self._use_at_once, CONFLUENT, OTHER)
        self._lookup = self._packed = None

    def _move(self, state: int, observation: int) -> None:
        if self.symmetry is not None:
            self.symmetry.check_move(self.tables.monitor_states[state][0], state, observation)
        self.tables.monitor_move(state, observation)

    def _claim(self, orbit: Orbit, ask: Callable[[int, int], bool], yes: int, no: int) -> None:
        """Set the flags of a pair and its images to what *ask* answers, unless they are set."""
        if not self._flags.item(orbit.numbers.start) & (yes | no):
            flags = self._flags.values[orbit.numbers]
            flags |= yes if ask(*orbit.least) else no

    def _meet(self, state: int, column: int) -> None:
        """Give a pair and its images numbers, and record that they are offered."""
        tables, symmetry = self.tables, self.symmetry
        self._pair.cover(len(tables.states), max(map(len, tables.columns)))
        if self._pair[state, column] != UNKNOWN:
            return
        pairs, least = [(state, column)], (state, column)
        if symmetry is not None:
            pairs, least = list(dict.fromkeys(symmetry.pairs(state, column))), symmetry.pair(state, column)
        if self._may_happen(state, column):
            for pair in pairs:
                self.claims.offer(*pair)
        steps = [self.steps.at[state][column] for state, column in pairs]
        if steps[0] is not None and steps[0].alternatives:
            for pair, step in zip(pairs, steps, strict=True):
                self._add_outcomes(pair, step)
            return
        begin, end = len(self._orbits), len(self._orbits) + len(pairs)
        orbit = Orbit(least, slice(begin, end), self._begin_flags(state, column))
        self._orbits += [orbit] * len(pairs)
        self._flags.extend([orbit.begin] * len(pairs))
        for number, pair in enumerate(pairs, begin):
            self._pair[pair] = number
        self._add_steps(steps)

    def _add_outcomes(self, pair: tuple[int, int], step: LocalStep | None) -> None:
        """Give a number to each outcome of an event that has several. No claim is ever made about them."""
        assert step is not None
        self._pair[pair] = len(self._orbits)
        for count, outcome in enumerate(step.outcomes, 1):
            flags = self._alarm_flags(outcome) | ALIVE | OTHER | (MORE if count < len(step.outcomes) else 0)
            self._orbits.append(Orbit(pair, slice(len(self._orbits), len(self._orbits) + 1), flags))
            self._flags.append(flags)
        self._add_steps(step.outcomes)

    def _add_steps(self, steps: Sequence[LocalStep | None]) -> None:
        """Append the steps of the pairs with the next numbers."""
        self._after.extend([IMPOSSIBLE if step is None else step.after for step in steps])
        self._observed.extend([self._blind if step is None else step.observed for step in steps])
        for step in steps:
            self._send.extend(() if step is None else step.sends)
            self._send_start.append(self._send.size)

    def _may_happen(self, state: int, column: int) -> bool:
        """Check whether an event that is offered can happen. A message on a blocked channel cannot arrive."""
        tables = self.tables
        actor, _value, event = tables.input_of(state, column)
        if not isinstance(event, Deliver):
            return True
        blocked = (event.source, tables.actors[actor]) in tables.space.blocked
        return tables.space.allow.deliver and not blocked

    def _use_at_once(self, state: int, column: int) -> bool:
        """Check whether the event of a pair may be the only one explored, and rely on a positive answer."""
        is_local = column < self.tables.local_columns
        return self.claims.use_fused(state, column) if is_local else self.claims.use_confluent(state, column)

    def _begin_flags(self, state: int, column: int) -> int:
        """Return the flags of a pair before any claim."""
        step, is_local = self.steps.of(state, column), column < self.tables.local_columns
        flags = 0 if step is None else self._alarm_flags(step)
        _actor, _value, event = self.tables.input_of(state, column)
        if isinstance(event, Disconnected):
            return flags | ALIVE | OTHER  # the news changes what the actor can send, whatever it does
        if "dead" not in self._kinds or is_local:
            flags |= ALIVE
        if ("fused" if is_local else "confluent") not in self._kinds or not self._may_happen(state, column):
            flags |= OTHER
        return flags

    def _alarm_flags(self, step: LocalStep) -> int:
        """Return the flags that say whether a step can violate a property."""
        seen = max(step.observed, default=-1) >= 0
        return (SEEN if seen else 0) | (ALARM if step.transition in self.tables.violations else 0)

    def _learn_messages(self) -> None:
        """Append the messages that the engine's tables have got since the last time."""
        tables = self.tables
        for number in range(self._target.size, len(tables.messages)):
            self._target.append(tables.message_ends[number][1])
            self._column.append(tables.message_column[number])
            self._is_open.append(tables.may_arrive(number))
            slot = tables.messages[number][0]
            self._message_at.append((slot, tables.message_index[number], tables.empty[slot - tables.first_channel]))
        for number in range(self._parcel_slot.size, len(tables.contents)):
            self._parcel_slot.append(tables.contents[number][0])
        most = CHOSEN_MASK if tables.has_choices else CODE_MASK
        if len(tables.messages) > most:
            raise LimitError(f"more than {most} messages: lower the bounds")

    # --- as arrays ----------------------------------------------------------------------------------------------------

    @property
    def lookup(self) -> Pairs:
        """Return the arrays that the kernel reads. They are valid until the next `fill`."""
        if self._lookup is None:
            self._lookup = self._make_lookup()
        return self._lookup

    @property
    def packed(self) -> Pairs:
        """Return the same arrays, packed for compiled code.

        Packing once saves time when they are passed several times.
        """
        if self._packed is None:
            self._packed = packed(self.lookup)
        return self._packed

    def _make_lookup(self) -> Pairs:
        tables, symmetry = self.tables, self.symmetry
        state_image = monitor_image = parcel_image = places = sources = ONE
        if symmetry is not None:
            state_image, monitor_image, parcel_image = symmetry.cover()
            places, sources = symmetry.places, symmetry.sources
        self._learn_messages()
        self._pair.cover(len(tables.states), max(map(len, tables.columns)))
        spend, kind_column, allowed, move = tables.local_lookup
        options = tables.queue_lookup
        if not tables.has_queues:  # An option is a message then.
            options = options._replace(
                target=self._target.values, column=self._column.values, is_open=self._is_open.values
            )
        return Pairs(
            pair=self._pair.cells,
            after=self._after.values,
            flags=self._flags.values,
            observed=self._observed.values,
            send_start=self._send_start.values,
            send=self._send.values,
            target=options.target,
            column=options.column,
            is_open=options.is_open,
            start=options.start,
            left=options.after,
            faulty=options.fault,
            parcel_slot=self._parcel_slot.values,
            message_at=self._message_at.values,
            sent=options.add,
            spend=spend,
            kind_column=kind_column,
            allowed=allowed,
            move=move,
            places=places,
            sources=sources,
            state_image=state_image,
            monitor_image=monitor_image,
            parcel_image=parcel_image,
            local_columns=tables.local_columns,
            stays=tables.space.network_rules.keeps_messages,
            queues=tables.has_queues,
            fuses=self.claims.ample is not None and self.claims.ample.hopeful,
        )
