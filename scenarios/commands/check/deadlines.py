"""The clock of `raftframe check`. It counts from the start of the command, also if the search begins again.

    0 ── loading ── search ── limit ── shrinking, confirming, files ── limit + shrink time ── grace ── Ctrl-C's 2 s

Each phase ends by itself when its part in `checker/simulation/ledger.py` is used up. If the command still works after
the grace, it ends as it does after Ctrl-C. That reaches every phase, and the inside of a step.

The first build of a program, and of the exhaustive search's kernels, stops the clock. A CI job has no cache, so it
would never get further.
"""

from __future__ import annotations

import math
from contextlib import suppress
from typing import Final

from checker.engine import search_clock
from checker.errors import UsageError
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.search.strategy import DEFAULT_TIME_S, SHRINK_TIME_S
from checker.simulation.ledger import TimeShare
from scenarios.commands.check.flags import CheckOptions, SearchKind
from scenarios.commands.common import pairs
from scenarios.commands.processes.signals import waits_for_core_s

GRACE_S: Final = 2.0
LEAST_SEARCH_S: Final = 0.01  # a limit of 0 is a usage error


def time_limit_s(options: CheckOptions, *, is_sampled: bool) -> float:
    """Return the seconds that the command may search. The search reports a wrong value."""
    with suppress(ValueError, UsageError):
        if time_s := pairs(options.limits, "--limit", "time=60").get("time"):
            return float(time_s) if float(time_s) > 0 else math.inf
    return DEFAULT_TIME_S if is_sampled and options.runs is None else math.inf


class CommandClock:
    """The time of one command. `overdue_in` is the phase in which its time has run out, if it has."""

    def __init__(self) -> None:
        ACTIVITY.restart()
        self._wall = search_clock.REAL_CLOCK.wall
        self._begin_s, self._waits_s, self._cold_s = self._wall(), waits_for_core_s(), search_clock.cold_seconds()
        self._end_s, self._is_loading = math.inf, True
        self.overdue_in: CommandPhase | None = None

    @property
    def elapsed_s(self) -> float:
        """The time that the user has waited."""
        return self._wall() - self._begin_s

    def _counted_s(self, *, is_unloaded: bool = False) -> float:
        cold_s = search_clock.cold_seconds() - self._cold_s
        waits_s = waits_for_core_s() - self._waits_s if is_unloaded else 0
        return self.elapsed_s - ACTIVITY.seconds(CommandPhase.BUILDING) - cold_s - waits_s

    def begin_loading(self, options: CheckOptions) -> None:
        """Let the loading take the limit and its grace. Its waits for a core do not count."""
        self._is_loading = True
        self._end_s = time_limit_s(options, is_sampled=SearchKind.SAMPLED in options.searches) + GRACE_S

    def begin_search(self, options: CheckOptions, *, is_sampled: bool) -> float | None:
        """Return the time limit of a search that begins now, or None. The runs make up for a slow start."""
        limit_s, shrink_s = time_limit_s(options, is_sampled=is_sampled), options.shrink_time_s or SHRINK_TIME_S
        self._end_s, self._is_loading = limit_s + shrink_s + GRACE_S, False
        if limit_s == math.inf:
            return None
        least_s = min((1 - TimeShare.LOADING) * limit_s, limit_s + GRACE_S - self._counted_s(is_unloaded=True))
        return max(limit_s - self._counted_s(), least_s, LEAST_SEARCH_S)

    def is_overdue(self) -> bool:
        """Check whether the command has to end now. Any thread may call this."""
        is_late = not search_clock.ColdTime.is_running and self._counted_s(is_unloaded=self._is_loading) > self._end_s
        if is_late and self.overdue_in is None:
            self.overdue_in = ACTIVITY.phase
        return self.overdue_in is not None
