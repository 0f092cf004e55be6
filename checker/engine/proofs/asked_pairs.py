"""Fills the tables of the network abstraction, on demand of its kernel.

The reduced search gives a number to every image of a pair under symmetry, because a claim holds for all of them. The
abstraction makes no claims, and its kernel asks for few images: it only visits representatives. So only these get a
number here. Their steps are images of the step that the *least* image takes. They are computed as arrays, for many
pairs at a time.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import numpy as np

from checker.engine.layout import IMPOSSIBLE, MORE, SEEN, Int64s
from checker.engine.reductions.claims import Claims
from checker.engine.reductions.layout import MISS_PAIR, LocalStep
from checker.engine.reductions.pairs import PairTables
from checker.engine.reductions.steps import LocalSteps
from checker.engine.reductions.symmetry import Symmetry
from checker.engine.tables.arrays import Column
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import Watchdog

Pair = tuple[int, int]  # of a local state and an event column
NOT_DERIVED = -1  # its step depends on more than that of the least image, or is tested


class AskedPairs(PairTables):
    """The tables of the pairs that the kernel has asked for."""

    def __init__(
        self, tables: Tables, steps: LocalSteps, claims: Claims, symmetry: Symmetry | None, watch: Watchdog
    ) -> None:
        super().__init__(tables, steps, claims, symmetry, frozenset())
        self._watch = watch
        self._places: dict[Pair, int] = {}  # where the step of a least image is in the next four, or NOT_DERIVED
        self._least_after = Column(np.int32)
        self._least_observed = Column(np.int32, width=len(tables.space.monitors))
        self._least_start, self._least_send = Column(np.int64, [0]), Column(np.int32)

    def fill(self, misses: Iterable[tuple[int, int, int]]) -> None:
        """Add what the kernel missed, as long as there is time. No entry may come twice."""
        misses = list(misses)
        asked = [(state, column) for kind, state, column in misses if kind == MISS_PAIR]
        self._pair.cover(len(self.tables.states), max(map(len, self.tables.columns)))
        if self.symmetry is None:
            for pair in self._watch.until_time_is_up(asked):
                self._add(pair, self.steps.of(*pair))
        elif asked:
            self._add_images(asked, self.symmetry)
        super().fill(self._watch.until_time_is_up([miss for miss in misses if miss[0] != MISS_PAIR]))

    def _add(self, pair: Pair, step: LocalStep | None) -> None:
        """Append the step of *pair*, with each outcome."""
        outcomes: Sequence[LocalStep | None] = (None,) if step is None else step.outcomes
        self._pair[pair] = self._after.size
        for left, outcome in reversed(list(enumerate(reversed(outcomes)))):
            self._flags.append((0 if outcome is None else self._alarm_flags(outcome)) | (MORE if left else 0))
        self._add_steps(outcomes)

    # --- images -------------------------------------------------------------------------------------------------------

    def _add_images(self, asked: Sequence[Pair], symmetry: Symmetry) -> None:
        """Append the steps of the pairs *asked*: as images where they follow from the least one, else one by one."""
        leasts, turns = self._least_images(asked, symmetry)
        in_time = self._watch.until_time_is_up(zip(asked, leasts, strict=True))
        places = np.array([self._place(pair, least, symmetry) for pair, least in in_time], np.int64)
        derived = np.flatnonzero(places != NOT_DERIVED)
        for number, place in enumerate(derived.tolist(), self._after.size):
            self._pair[asked[place]] = number
        self._append_images(places[derived], turns[derived], symmetry)
        for place in np.flatnonzero(places == NOT_DERIVED).tolist():
            self._add(asked[place], self.steps.of(*asked[place]))

    def _least_images(self, asked: Sequence[Pair], symmetry: Symmetry) -> tuple[Iterator[Pair], Int64s]:
        """Return the least image of each pair, and the permutation that leads back from there."""
        state_image, _monitors, _messages = symmetry.cover()
        columns = symmetry.all_columns(asked)
        keys = state_image[[state for state, _column in asked]].astype(np.int64) << 32 | columns
        turns = keys.argmin(axis=1)
        least = keys[np.arange(len(asked)), turns]
        return zip((least >> 32).tolist(), (least & 0xFFFFFFFF).tolist(), strict=True), symmetry.inverse[turns]

    def _place(self, pair: Pair, least: Pair, symmetry: Symmetry) -> int:
        """Return the place of the step of *least*, if that of *pair* can be derived from it, or NOT_DERIVED."""
        place = self._places.get(least)
        if place is not None:
            return place
        if not self.steps.can_derive(pair, least):
            self.steps.compare(*pair)
            self._places[least] = NOT_DERIVED
            return NOT_DERIVED
        place = self._places[least] = self._least_after.size
        self._append_least(self.steps.run(*least), symmetry)
        return place

    def _append_least(self, step: LocalStep | None, symmetry: Symmetry) -> None:
        """Append the step of a least image, and give numbers to the images of what it leads to."""
        if step is None:
            self._least_after.append(IMPOSSIBLE)
            self._least_observed.append(self._blind)
        else:
            for message in step.sends:
                symmetry.messages[message]
            symmetry.states[step.after]
            self._least_after.append(step.after)
            self._least_observed.append(step.observed)
            self._least_send.extend(step.sends)
        self._least_start.append(self._least_send.size)

    def _append_images(self, places: Int64s, turns: Int64s, symmetry: Symmetry) -> None:
        """Append the images, under the permutations *turns*, of the steps at *places*."""
        state_image, _monitors, message_image = symmetry.cover()
        after = self._least_after.values[places]
        self._after.extend(np.where(after == IMPOSSIBLE, after, state_image[after, turns]).tolist())
        observed = self._least_observed.values[places]
        for pair, monitor in zip(*np.nonzero(observed >= 0), strict=True):
            observed[pair, monitor] = symmetry.observation(int(turns[pair]), int(monitor), int(observed[pair, monitor]))
        self._observed.extend(observed.tolist())
        self._flags.extend(np.where((observed >= 0).any(axis=1), SEEN, 0).tolist())
        start = self._least_start.values
        count = start[places + 1] - start[places]
        owner = np.repeat(np.arange(len(places)), count)
        end = np.cumsum(count)
        sends = self._least_send.values[np.arange(len(owner)) + np.repeat(start[places + 1] - end, count)]
        images = message_image[sends, turns[owner]]
        self._send_start.extend((end + self._send.size).tolist())
        self._send.extend(images[np.lexsort((images, owner))].tolist())
