"""The ways to sample deep runs. Each is a generator that yields a run after a small piece of work.

They find different bugs:

* `random_runs` collect old messages and deposed leaders, and need no knowledge of the system.
* `rare_situations` spend as much time on a situation that random runs seldom meet as on a common one.
* `small_kinds` finds bugs that need one exact sequence of a few phases.
"""

from __future__ import annotations

import heapq
from collections.abc import Hashable, Iterator
from random import Random
from typing import Final

from attrs import define

from checker.search.phases.expansion import next_phases, probe
from checker.search.phases.guide import Guide
from checker.search.phases.run import SampledRun
from checker.search.phases.steps import StepMemo

RUN_LENGTHS: Final = (8, 16, 32)  # in phases
BRANCH_LENGTH: Final = 3  # in phases
EXAMPLES: Final = 4  # runs that are kept for each situation


def random_runs(guide: Guide, table: StepMemo, random: Random) -> Iterator[SampledRun]:
    """Yield runs of random phases from the initial state."""
    start = SampledRun(table)
    while True:
        run, style = start.fork(), guide.style(table, random, 0)
        for _ in range(random.choice(RUN_LENGTHS)):
            style.phase(run)
        yield run


@define
class _Example:
    """A run of so many `phases`, which has brought `actor` into a situation."""

    run: SampledRun
    actor: int
    phases: int


class _Situations:
    """The situations that runs have met, with some runs to each.

    These runs differ in what the situation leaves out, so they are replaced now and then. Short ones are preferred.
    Otherwise all would drift to long histories, whose steps are slow and all new.
    """

    def __init__(self, table: StepMemo, random: Random) -> None:
        self._table, self._random = table, random
        self._examples: list[list[_Example]] = [[_Example(SampledRun(table), 0, 0)]]
        self._numbers: dict[Hashable, int] = {}
        self._by_shapes: dict[tuple[Hashable, ...], list[tuple[int, int]]] = {}
        self._queue = [(0.0, 0, 1.0)]  # the time of its next turn, its number, and its weight
        self._now = 0.0

    def take(self) -> _Example:
        """Return a run to the situation whose turn it is."""
        now, number, weight = self._queue[0]
        self._now = max(self._now, now)
        heapq.heapreplace(self._queue, (self._now + 1 / weight, number, weight))
        return self._random.choice(self._examples[number])

    def add(self, run: SampledRun, phases: int) -> None:
        """Consider *run* as an example of each situation at its end."""
        random, kept = self._random, None
        for number, actor in self._met(tuple([self._table.shape(state) for state in run.states])):
            known = self._examples[number]
            place = int(random.random() * EXAMPLES)
            if place >= len(known) or random.random() < 0.5 ** (phases - known[place].phases + 2):
                kept = kept or run.fork()
                known[place : place + 1] = [_Example(kept, actor, phases)]

    def _met(self, shapes: tuple[Hashable, ...]) -> list[tuple[int, int]]:
        if shapes not in self._by_shapes:
            found = self._table.guide.situations(shapes)
            self._by_shapes[shapes] = [*{self._number(one, weight): at for at, one, weight in found}.items()]
        return self._by_shapes[shapes]

    def _number(self, situation: Hashable, weight: float) -> int:
        if situation not in self._numbers:
            self._numbers[situation] = len(self._examples)
            heapq.heappush(self._queue, (self._now + (self._random.random() / weight - 1), len(self._examples), weight))
            self._examples.append([])
        return self._numbers[situation]


def rare_situations(guide: Guide, table: StepMemo, random: Random) -> Iterator[SampledRun]:
    """Give each known situation its turn. Probe a run to it now and then, and continue it by random phases."""
    situations = _Situations(table, random)
    while True:
        example = situations.take()
        run = example.run.fork()
        style = guide.style(table, random, example.actor)
        if random.random() < 0.2:
            probe(run, example.actor, random)
        for phases in range(example.phases + 1, example.phases + 1 + BRANCH_LENGTH):
            style.phase(run)
            situations.add(run, phases)
        yield run


def small_kinds(guide: Guide, table: StepMemo, random: Random) -> Iterator[SampledRun]:
    """Continue the smallest new kind of state by every phase. Begin again if none is left."""
    while True:
        seen: set[Hashable] = set()
        queue = [(0.0, 0.0, 0, 0, SampledRun(table))]
        while queue:
            *_, phases, start = heapq.heappop(queue)
            for run in next_phases(start, random):
                kind, size = guide.classify([table.shape(state) for state in run.states])
                if kind not in seen:
                    seen.add(kind)
                    heapq.heappush(queue, (size + phases / 4, random.random(), len(seen), phases + 1, run.fork()))
            yield start
