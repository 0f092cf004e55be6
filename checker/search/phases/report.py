"""The report of a search without bounds."""

from __future__ import annotations

from collections.abc import Mapping

from attrs import frozen

from checker.search import wording
from checker.search.facts import Shortfall
from checker.search.report import Report


@frozen(kw_only=True)
class Sampling:
    """The coverage of a search without bounds.

    seed: the seed with which one worker finds the counterexample again; without one, that of the first worker.
    complete_within: the largest bounds within which every run was searched, or None if no such search has ended.
    runs, events, longest: the runs that were only sampled, their events in all, and the events of the longest.
    recoveries, inconclusive: the runs after which the faults ended, with and without a result.
    never_marked: the marks of rules that no step has made, if the system knows its marks.
    sizes, settings: the numbers of actors that the runs had, and the names of the settings that they drew.
    shortfall: why the runs are too little for a pass, or None.
    slowest: with too few runs, the code that took the most time, and its share of the time.
    lost_workers: why there was only one worker, although the machine has more cores.
    """

    seed: int
    complete_within: Mapping[str, int] | None = None
    runs: int = 0
    events: int = 0
    longest: int = 0
    recoveries: int = 0
    inconclusive: int = 0
    never_marked: tuple[str, ...] = ()
    workers: int = 1
    machines: int = 1
    sizes: tuple[int, ...] = ()
    settings: tuple[str, ...] = ()
    shortfall: Shortfall | None = None
    slowest: tuple[str, float] | None = None
    lost_workers: str | None = None


@frozen(kw_only=True)
class SampledReport(Report):
    """The result of a search without bounds. Its `pass` means that nothing was found, and `sampling` says where.

    `states`, `transitions` and `depth` are those of the largest complete search.
    """

    sampling: Sampling

    def coverage_lines(self) -> list[str]:
        """Return what was searched completely, what was sampled, and what never occurred."""
        return [f"{title}: {', '.join(names)}" for title, names in wording.coverage(self).items() if names]
