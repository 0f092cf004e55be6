"""The two ways to sample deep runs. Each is a generator that yields after a small piece of work.

They find different bugs. Long random runs collect old messages and deposed leaders, which some bugs need many of. The
archive finds bugs that need one exact sequence of a few phases.
"""

from __future__ import annotations

import heapq
from collections.abc import Hashable, Iterator
from random import Random
from typing import Final

from checker.search.phases.phase import Style
from checker.search.phases.run import Run
from checker.search.phases.steps import StepTable

RUN_LENGTHS: Final = (10, 20, 40)  # in phases
BRANCHES: Final = 4  # runs that continue a kind of state when it has its turn
BRANCH_LENGTH: Final = 3


def random_runs(table: StepTable, random: Random) -> Iterator[Run]:
    """Yield runs of random phases from the initial state."""
    start = Run(table)
    while True:
        run, style = start.fork(), Style(table, random)
        for _ in range(random.choice(RUN_LENGTHS)):
            style.phase(run)
        yield run


def archive_runs(table: StepTable, random: Random) -> Iterator[Run]:
    """Yield short runs that continue known kinds of states: small kinds first, and those that had few turns."""
    seen: set[Hashable] = set()
    queue = [(0.0, 0.0, 0, 0, Run(table))]
    while True:
        rank, _, number, depth, start = heapq.heappop(queue)
        heapq.heappush(queue, (rank + 1, random.random(), number, depth, start))
        for _ in range(BRANCHES):
            run, style = start.fork(), Style(table, random)
            for length in range(depth + 1, depth + 1 + BRANCH_LENGTH):
                style.phase(run)
                kind, size = table.guide.classify([table.shape(state) for state in run.states])
                if kind not in seen:
                    seen.add(kind)
                    heapq.heappush(queue, (size + length / 4, random.random(), len(seen), length, run.fork()))
            yield run
