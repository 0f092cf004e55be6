"""Random walks: many traces in parallel, each of which takes one random action from every state.

Random walks reuse the breadth-first search. Its "level" has the current state of every walk. `FullSearch` expands it as
usual, and the store keeps one successor for each walk.

Each successor draws a random time, exponentially distributed and divided by its weight. The smallest time wins. That
picks a successor with a probability proportional to its weight, and numpy can do it for all walks together. In a plain
walk all weights are 1. In a *swarm* every walk has its own random weights by kind of action and place: a timeout of s2,
a delivery from s1 to s3, a loss there. So some walks starve a server or prefer crashes, which plain walks almost never
do (Holzmann, Joshi and Groce, "Swarm Verification Techniques", 2011).

Walks prove nothing, so their verdict is `fail` or `unknown`. A failing walk is long, so it is shortened before it is
reported. The same seed gives the same walks.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np
from attrs import Factory, define, field, frozen
from numpy.typing import NDArray

from checker.engine import kernel
from checker.engine.chunks import Chunk, Chunks
from checker.engine.codes import parse_codes
from checker.engine.discoveries import Discovery
from checker.engine.layout import DELIVER, FRESH, LOCAL, N_CANDIDATES, N_FAULTS, N_MISSES, Int32s, Lookup
from checker.engine.search import FullSearch
from checker.engine.store.levels import LevelMemory
from checker.engine.store.stores import Fill, HashStore, Links, Look
from checker.engine.tables.tables import Tables
from checker.engine.walk_settings import RandomWalks
from checker.engine.workers import Workers

BATCH: Final = 4096  # walks in parallel
WEIGHT_SPREAD: Final = 2.0  # standard deviation of the weights' logarithms: some are 50 times as large as others


class WalkStore(HashStore):
    """The current states of all walks. `visited` only serves to count distinct states."""

    def __init__(self, row: Int32s, fingerprint: int, walks: RandomWalks, classes: ActionClasses) -> None:
        super().__init__(row, fingerprint)
        self._start = (row, fingerprint)
        self._classes = classes if walks.swarm else None
        self._random = np.random.default_rng(walks.seed)
        self._weights: NDArray[np.float64] = np.ones((0, 0))  # of a swarm: [walks, classes of actions]
        self._walker: Int32s = np.zeros(1, np.int32)  # the walk of each state of the frontier
        self._walker_new: list[Int32s] = []

    def begin(self, count: int, width: int, empty: Sequence[int]) -> None:
        """Start *count* new walks at the initial state, in rows of *width* slots. The last slots hold the last contents
        of *empty*.
        """
        row, fingerprint = self._start
        self._frontier = LevelMemory(count, width)
        level = self._frontier.level
        level.rows[:, : len(row)], level.rows[:, len(row) :] = row, empty[len(empty) - width + len(row) :]
        level.fingerprint[:] = fingerprint
        self._new, self._new_fill, self._taken = LevelMemory(count, width), 0, 0
        self._frontier_fill = self.total = count
        self.first, self.depth = 0, 1
        self._walker, self._walker_new = np.arange(count, dtype=np.int32), []
        if self._classes is not None:
            self._weights = np.exp(WEIGHT_SPREAD * self._random.standard_normal((count, self._classes.count)))
        self.links.close()
        self.links = Links(roots=count)

    @property
    def states(self) -> int:
        """Return the number of distinct states."""
        return self.visited.count

    def add_candidates(self, chunks: Chunks, look: Look, fill: Fill, room: int, workers: Workers) -> bool:
        """Let each walk take one of its successors. Return True if more than *room* of them are new states."""
        fill(chunks.with_any(N_MISSES))
        for chunk in chunks:
            self._pick(chunk, look())
        fresh = int(self._claim(chunks, workers).sum())
        self.visited.count += fresh
        taken = np.array([chunk.candidates for chunk in chunks], np.int64)
        for chunk in chunks:
            chunk.fresh[: chunk.candidates] = FRESH
        self._keep(self._build(chunks, taken, look, fill, workers, marked=True))
        return fresh > room

    def _pick(self, chunk: Chunk, look: Lookup) -> None:
        """Reduce the candidates to one for each state: the winner of the race. The candidates of a state lie side by
        side.
        """
        count = chunk.candidates
        if not count:
            return
        source, code = chunk.found.source[:count], chunk.found.code[:count]
        walker = self._walker[source]
        time = self._random.standard_exponential(count)
        if self._classes is not None:
            time /= self._weights[walker, self._classes.number(code, look.option_slot)]
        starts = np.flatnonzero(np.diff(source, prepend=-1))
        soonest = np.repeat(np.minimum.reduceat(time, starts), np.diff(starts, append=count))
        ties = np.flatnonzero(time == soonest)
        won = ties[np.diff(source[ties], prepend=-1) != 0]
        for column in chunk.found:
            column[: len(won)] = column[won]
        chunk.notes.counts[N_CANDIDATES] = len(won)
        kernel.sort(chunk.found, len(won), chunk.by_region)
        self._walker_new.append(walker[won])

    def advance(self, workers: Workers) -> None:
        """Move every walk to its next state. Walks without a successor have ended."""
        super().advance(workers)
        self._walker = np.concatenate([np.empty(0, np.int32), *self._walker_new])
        self._walker_new = []


@frozen(eq=False)
class ActionClasses:
    """Classes of actions as small numbers: local events by actor and kind; deliveries and faults by channel.

    A swarm has a weight for each class.
    """

    kind_of: NDArray[np.int64]  # the kind of each local event column
    actors: int
    first_channel: int

    @classmethod
    def of(cls, tables: Tables) -> ActionClasses:
        """Return the classes for the system of *tables*."""
        return cls(np.array(tables.kinds_of_columns(), np.int64), len(tables.actors), tables.first_channel)

    @property
    def count(self) -> int:
        """Return the number of classes, as if every actor had sent to every other."""
        return self.actors * len(self.kind_of) + (1 + N_FAULTS) * self.actors**2

    def number(self, code: Int32s, option_slot: Int32s) -> NDArray[np.int64]:
        """Return the class of each action code."""
        operation, number = parse_codes(code)
        channels = self.actors * len(self.kind_of) + (operation - DELIVER) * self.actors**2
        is_local = operation == LOCAL
        numbers = np.empty(len(code), np.int64)
        actor, column = np.divmod(number[is_local], max(1, len(self.kind_of)))
        numbers[is_local] = actor * len(self.kind_of) + self.kind_of[column]
        numbers[~is_local] = channels[~is_local] + option_slot[number[~is_local]] - self.first_channel
        return numbers


@define
class RandomWalkSearch(FullSearch):
    """A search by random walks, in batches of `BATCH`.

    A violation ends it once all walks have taken the current step.
    """

    walks: RandomWalks = field(factory=RandomWalks, kw_only=True)
    _paths: dict[Discovery, list[int]] = Factory(dict)

    @property
    def shortest(self) -> bool:
        return False

    @property
    def searched_events(self) -> int | None:
        return None

    def run(self) -> None:
        """Walk until all walks have ended, a limit is reached, or a violation is found."""
        assert isinstance(self.store, WalkStore)
        self.watch.start()
        left = self.walks.count
        while left and not self.discoveries.has_answer and not self.counts.limits_hit:
            batch = min(left, BATCH)
            self.store.begin(batch, self.tables.width, self.tables.empty)
            self._first_level()
            self._levels()
            self._save_paths()
            left -= batch
        self.counts.limits_hit = self.counts.limits_hit or ["walks"]
        self._sum_counts()

    def _begin_level(self) -> None:
        """Do nothing: the number of walks says nothing about the size of the space."""

    def _is_finished(self) -> bool:
        return self.discoveries.has_answer or self.store.frontier[2] == 0 or self.store.depth > self.walks.length

    def _save_paths(self) -> None:
        """Save the paths to what was found, because the next batch overwrites the links."""
        for discovery in self.discoveries.by_name.values():
            if discovery not in self._paths:
                self._paths[discovery] = super()._path(discovery)

    def _path(self, discovery: Discovery) -> list[int]:
        return self._paths[discovery]
