"""The interface of a search, the same for every strategy.

`FullSearch` visits every state, `RandomWalkSearch` follows random paths, `ReducedSearch` skips states that cannot
change the verdict, and `DistributedSearch` divides the states among processes. `checker/search/run_search.py` runs any
of them and builds the report.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from typing import NamedTuple, Protocol

import numpy as np
from attrs import Factory, define

from checker.engine.coverage import Coverage
from checker.engine.discoveries import Discoveries, Discovery
from checker.engine.graph import Graph
from checker.engine.layout import IMPOSSIBLE
from checker.engine.property_checks import PropertyChecker
from checker.engine.tables.tables import Tables
from checker.model.state_space import Action


@define
class SearchCounts:
    """The counts of one search, and the limits that stopped it."""

    depth: int = 1  # levels that have states; the initial state is the first level
    transitions: int = 0
    deadlocks: int = 0
    pruned: int = 0
    limits_hit: list[str] = Factory(list)


class WorkerStats(NamedTuple):
    """Memory and traffic of one worker of a distributed search, at its end."""

    machine: str
    process: int
    states: int
    visited_bytes: int
    peak_bytes: int  # of visited set and levels, at most
    resident_bytes: int  # of the whole process, at most
    link_bytes: int  # on its disk
    sent_bytes: int


class Search(Protocol):
    """One search of a state space.

    Call `compile`, then `run`. Then read the properties, and call `schedule` for each discovery to report. Call `close`
    at the end, also after an error.
    """

    tables: Tables
    property_checker: PropertyChecker
    discoveries: Discoveries
    counts: SearchCounts

    def compile(self) -> None:
        """Compile every loop, or load it from disk, so that compile time is not counted as search time."""

    def run(self) -> None:
        """Search until the space, a limit or a discovery ends it."""

    def schedule(self, discovery: Discovery) -> list[Action]:
        """Return the actions that lead from the initial state to *discovery*."""

    def close(self) -> None:
        """Release disk space and end the workers."""

    @property
    def states(self) -> int:
        """The number of distinct states found."""

    @property
    def complete(self) -> bool:
        """True if every state was expanded."""

    @property
    def visited_bytes(self) -> int:
        """The memory of the visited set."""

    # Most searches use these defaults.

    @property
    def coverage(self) -> Coverage:
        """The events and marks that the search saw."""
        return self.tables.coverage

    @property
    def observations(self) -> Sequence[Sequence[Hashable]]:
        """The observations of each monitor in these steps."""
        return self.tables.observations

    @property
    def handled(self) -> Iterable[tuple[int, int]]:
        """The actor and the event column of each event that was possible in one of these steps."""
        states, columns, numbers = self.tables.steps.known_cells()
        actors = np.array([actor for actor, _state in self.tables.states], np.int64)[states]
        return (divmod(key, 1 << 32) for key in np.unique((actors << 32 | columns)[numbers != IMPOSSIBLE]).tolist())

    @property
    def has_messages(self) -> bool:
        """True if a message was in flight at first, or one of these steps has sent one."""
        return bool(self.tables.messages)

    @property
    def shortest(self) -> bool:
        """True if `schedule` returns a shortest schedule, as a search level by level does."""
        return True

    @property
    def searched_events(self) -> int | None:
        """The largest number of events of which every run was searched, if the search knows it."""
        return None

    @property
    def exact(self) -> bool:
        """True if states are compared as a whole, so that no two can be mistaken for one."""
        return False

    @property
    def graph(self) -> Graph | None:
        """The state graph, if the search kept all transitions."""
        return None

    @property
    def disk_bytes(self) -> int:
        """The most bytes that were on disk at one time, if the search spills."""
        return 0

    @property
    def worker_stats(self) -> tuple[WorkerStats, ...]:
        """The memory and traffic of each worker process."""
        return ()
