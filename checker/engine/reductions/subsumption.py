"""Subsumption: skips states that another state covers.

A state *covers* another one if the actors and monitors are in the same states, at least as much is left of each budget
(exactly as much if its events are numbered), and it has every message in flight that the other has. Everything that the
covered state can do, the covering state can do too, and the results cover each other again. An extra message does no
harm, because it may never arrive. So the covering state leads to every view that the covered one leads to. It was found
no later, so counterexamples do not get longer.

The kept states form linked lists, newest first: one list for each tuple of actor and monitor states. A new state is
compared with at most `MOST` states of its list.
"""

from __future__ import annotations

from typing import TypeVar

import numpy as np

from checker.engine.layout import Int32s, Int64s, UInt8s, UInt64s
from checker.engine.reductions import kernel
from checker.engine.reductions.layout import KEYS, MESSAGES, STATES, KeptStates
from checker.engine.tables.tables import Tables

Part = TypeVar("Part", Int32s, Int64s, UInt64s)

SLOTS_PER_KEY = 2  # of the hash table


class Subsumption:
    """The states of one search that may cover others. It keeps nothing unless it is *used*."""

    def __init__(self, tables: Tables, *, used: bool) -> None:
        self._tables, self._used = tables, used
        self._as_much = np.zeros((0, 0), np.uint8)
        self.forget()

    def forget(self) -> None:
        """Discard all states."""
        places = 1 << 10 if self._used else 0
        self.kept = KeptStates(
            keys=np.zeros(places, np.uint64),
            newest=np.zeros(places, np.int32),
            before=np.zeros(0, np.int32),
            budget=np.zeros(0, np.int32),
            sign=np.zeros(0, np.uint64),
            start=np.zeros(1, np.int64),
            flight=np.zeros(0, np.int32),
            as_much=self._as_much,
            counts=np.zeros(4, np.int64),
        )

    def compile(self, row: Int32s) -> None:
        """Compile or load the loops that keep states, by keeping *row* and discarding it again."""
        self.keep(row)
        kernel.spread_keys(self.kept.keys[:0], self.kept.newest[:0], self.kept.keys[:0], self.kept.newest[:0])
        self.forget()

    def keep(self, row: Int32s) -> None:
        """Keep *row*, the initial state of a search."""
        self.reserve(1, len(row))
        kernel.keep(len(self._tables.actors), self._tables.first_channel, self.kept, row)

    @property
    def bytes(self) -> int:
        """Return the memory in use."""
        return sum(part.nbytes for part in self.kept)

    def reserve(self, states: int, messages: int) -> None:
        """Make room for more *states*, which have so many *messages* in flight together."""
        if not self._used:
            return
        kept, counts = self.kept, self.kept.counts
        self.kept = kept._replace(
            before=_stretched(kept.before, int(counts[STATES]) + states),
            budget=_stretched(kept.budget, int(counts[STATES]) + states),
            sign=_stretched(kept.sign, int(counts[STATES]) + states),
            start=_stretched(kept.start, int(counts[STATES]) + states + 1),
            flight=_stretched(kept.flight, int(counts[MESSAGES]) + messages),
            as_much=self._compared(),
        )
        wanted = SLOTS_PER_KEY * (int(counts[KEYS]) + states)
        if len(kept.keys) < wanted:
            size = 2 * wanted
            keys, newest = np.zeros(size, np.uint64), np.zeros(size, np.int32)
            kernel.spread_keys(kept.keys, kept.newest, keys, newest)
            self.kept = self.kept._replace(keys=keys, newest=newest)

    def _compared(self) -> UInt8s:
        """Return a matrix over numbers of budgets: 1 if the first leaves at least as much as the second."""
        budgets, rules = self._tables.budgets, self._tables.space
        if len(self._as_much) != len(budgets):
            numbered = {kind.budget for kind in self._tables.kinds if kind.numbered}
            left = np.array(budgets, np.int64).reshape(len(budgets), len(rules.budgets))
            enough = np.ones((len(budgets), len(budgets)), np.bool_)
            for place, name in enumerate(rules.budgets):
                one, other = left[:, None, place], left[None, :, place]
                enough &= one == other if name in numbered else one >= other
            self._as_much = np.ascontiguousarray(enough.astype(np.uint8))
        return self._as_much


def _stretched(part: Part, size: int) -> Part:
    """Return *part* with room for at least *size* numbers, half as many more if it has to grow."""
    if len(part) >= size:
        return part
    longer = np.zeros(size + size // 2, part.dtype)
    longer[: len(part)] = part
    return longer
