"""Shares the time of a command between its activities: one table, and the ledger of a worker in a random simulation.

The search ends at its time limit. A failure then still has its shrink time, so one that comes late is shrunk too.
`raftframe check` enforces the sum, also inside a step (`scenarios/commands/check/deadlines.py`).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from statistics import fmean
from typing import Final

from attrs import Factory, define


class TimeShare:
    """The largest part that each activity gets. Those that influence later runs count moves, so a seed repeats."""

    # Of the time limit
    INFERENCE = 1 / 3  # and the smoke test of an adapter; a start without inference then gets the rest
    LOADING = 0.2  # that the runs make up for, as far as the limit's grace allows
    APPLICATION = 0.05  # alone, before the cluster; the sequences that its bugs need are mostly short
    CONTRACT = 0.25  # of the application's own time, to test its contract
    EXHAUSTIVE = 0.5  # for searches beside the runs, if those can cover every run
    FIRST_SLICE = 0.05  # for one of them
    OVERHEAD = 0.25  # for all work beside the runs
    BUCKET = 0.1  # to shrink one of several failures; the search keeps so much for each that waits
    ALL_BUCKETS = 0.35
    LAST_STEP = 0.03  # beyond the limit, to finish the step that is under way

    # Of the sampled moves
    RECOVERY = 0.35  # a check that never comes to rest would otherwise take all the time
    QUICK_RECOVERY = 0.25  # the same for the quick checks of a service
    TIMED_RECOVERY = 0.1  # for checks that measure times; each is as long as several runs
    AUDITS = 0.1  # after the first one
    SHRINKING = 0.15  # while the simulation goes on

    # Of the shrink time, or of the moves that it stands for
    ATTEMPTS = 0.75  # the rest is for confirming
    LONG_CHECK = 0.5  # a recovery check of that length fits into the time for confirming
    WARNING = 0.5  # since the search has to go on
    EDITS = 0.6  # of what is left, for random edits of a run that is still long
    PATIENCE = 0.07  # pairs and chunks are given up after so much work without a gain

    # Of the countdown after Ctrl-C or after the final deadline. Each activity must be done when so much has passed.
    SEARCH_ENDED = 0.45, 0.7  # the step that is under way, and the replays of the failures that wait
    OUTPUT_REPLAYED = 0.5
    JOBS_ENDED = 0.55
    PAGES_WRITTEN = 0.6, 0.75  # by `run`: that of the interrupted scenario, and those of causes
    SOURCE_QUOTED = 0.7
    RESULTS_READ = 0.75
    SCENARIO_TESTED = 0.75
    FILES_WRITTEN = 0.85
    PROCESS_ENDED = 0.92

    # Of that countdown, as pauses
    STEP_DELAY = 0.1  # for a node's step to begin or end; an exception there leaves its world half installed
    RETRY_DELAY = 0.2  # before an interrupt that the checked code has swallowed is repeated


WALL_FACTOR: Final = 2  # times a limit in CPU seconds, since those of an external program are not counted
CONFIRMING_REPLAYS: Final = 1.5  # one names the actions of a finding; one records its trace, mostly from known steps
WARNING_WEIGHT: Final = 0.2  # in the sharing of the remaining time, beside 1 for a violation


@define
class TimeBudget:
    """The time limit of a search: `total_s` seconds, which end at `end_s` of the clock `now`.

    One finding may take `finding_s` of the clock `cpu`. Without a time limit, no clock decides anything.

    `overhead_s` has gone into audits, timed recovery checks and warnings. The first two
    are budgeted in moves. Warnings get the rest of `TimeShare.OVERHEAD`.
    """

    now: Callable[[], float]
    cpu: Callable[[], float]
    finding_s: float
    total_s: float = math.inf
    end_s: float = math.inf
    overhead_s: float = 0.0
    replays_s: list[float] = Factory(list)  # of each finding through `System.step`
    _begin_s: float = Factory(lambda self: self.now(), takes_self=True)

    @property
    def elapsed_s(self) -> float:
        """The time since the worker has begun."""
        return self.now() - self._begin_s

    @property
    def spare_s(self) -> float:
        """The time that work beside the runs may take now. It is negative if that work has exceeded its share."""
        return math.inf if self.end_s == math.inf else TimeShare.OVERHEAD * self.elapsed_s - self.overhead_s

    @contextmanager
    def overhead(self) -> Iterator[None]:
        """Count the time within this context as overhead."""
        begin_s = self.now()
        try:
            yield
        finally:
            self.overhead_s += self.now() - begin_s

    def _confirming_s(self, waiting: int) -> float:
        return waiting * CONFIRMING_REPLAYS * (fmean(self.replays_s) if self.replays_s else 0)

    def is_short(self, waiting: int) -> bool:
        """Check whether the remaining time is needed to shrink and confirm so many *waiting* runs.

        The first finding shows what confirming costs. Until then, it gets as much time as shrinking.
        """
        reserve_s = self.total_s * min(TimeShare.ALL_BUCKETS, TimeShare.BUCKET * max(1, waiting))
        return self.end_s - self.now() < reserve_s + (self._confirming_s(waiting) if self.replays_s else reserve_s)

    def last_deadline(self, check_s: float) -> float:
        """Return the time at which a run that ends the search has to be confirmed. It gets the search's time too.

        A shrunk run needs another recovery check, and the first one has taken *check_s*.
        """
        return self.now() + TimeShare.ATTEMPTS * (self.end_s + self.finding_s - self.now() - check_s)

    def shrinking_deadline(self, are_warnings: Sequence[bool]) -> float:
        """Return the time at which the first of the waiting runs has had its part of the remaining time."""
        if self.end_s == math.inf:
            return math.inf
        now_s, weights = self.now(), [WARNING_WEIGHT if is_warning else 1 for is_warning in are_warnings]
        left_s = TimeShare.ATTEMPTS * (self.end_s + self.finding_s - now_s - self._confirming_s(len(weights)))
        return now_s + min(WALL_FACTOR * self.finding_s, left_s * weights[0] / sum(weights))

    def cpu_deadline(self, check_s: float) -> float:
        """Return the processor time at which a run that is shrunk from now on has to be confirmed."""
        attempts_s = min(TimeShare.ATTEMPTS * self.finding_s, self.finding_s - check_s)
        return math.inf if self.end_s == math.inf else self.cpu() + attempts_s
