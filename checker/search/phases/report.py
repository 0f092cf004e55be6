"""The report of a search without bounds."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from attrs import frozen

from checker.search.report import Report


@frozen(kw_only=True)
class Sampling:
    """What a search without bounds has covered.

    seed: the seed with which one worker finds the counterexample again; without one, that of the first worker.
    complete_within: the largest bounds within which every run was searched, or None if no such search has ended.
    runs, events, longest: the runs that were only sampled, their events in all, and the events of the longest.
    recoveries, inconclusive: the runs after which the faults ended, with and without a result.
    never_marked: the marks of rules that no step has made, if the system knows its marks.
    calm_from: if the first counterexample does not recover, the number of its events before the faults end.
    """

    seed: int
    complete_within: Mapping[str, int] | None
    runs: int
    events: int
    longest: int
    recoveries: int
    inconclusive: int
    never_marked: tuple[str, ...]
    workers: int
    machines: int
    calm_from: int | None = None


@frozen(kw_only=True)
class SampledReport(Report):
    """The result of a search without bounds. Its `pass` means that nothing was found, and `sampling` says where.

    `states`, `transitions` and `depth` are those of the largest complete search.
    """

    sampling: Sampling

    def summary(self, bounds: str = "") -> str:
        """Return what was found, or else what was searched."""
        sampling = self.sampling
        if self.violations or self.reached:
            return f"found without bounds, after {sampling.runs:,} sampled runs; seed {sampling.seed} repeats it"
        if self.complete:
            return super().summary()
        ending = ", then it was interrupted" if "interrupted" in self.limits_hit else ""
        return f"nothing was found in {self.seconds:.0f} s without bounds{ending}; this is no proof"

    def coverage(self) -> Iterator[str]:
        """Yield sentences about the runs that were searched, that were sampled, and that never occurred."""
        sampling = self.sampling
        if sampling.complete_within is None:
            yield "searched completely: nothing"
        else:
            within = " ".join(f"{name}={count}" for name, count in sampling.complete_within.items())
            yield f"searched completely: every run within {within or 'no events that have a budget'}"
        size = f"{sampling.events:,} events in all, {sampling.longest:,} in the longest"
        where = f" by {sampling.workers} workers" * (sampling.workers > 1)
        where += f" on {sampling.machines} machines" * (sampling.machines > 1)
        yield f"only sampled: {sampling.runs:,} deeper runs{where}, with {size}; seed {sampling.seed}"
        if sampling.recoveries or sampling.inconclusive:
            unclear = f"; {sampling.inconclusive:,} more gave no result" if sampling.inconclusive else ""
            yield f"recovered: {sampling.recoveries:,} times after the faults ended{unclear}"
        else:
            yield "recovery was not checked"
        if self.never_enabled:
            yield f"events that never occurred: {', '.join(self.never_enabled)}"
        if sampling.never_marked:
            yield f"rules that never occurred: {', '.join(sampling.never_marked)}"

    def __str__(self) -> str:
        """Return the counterexample, the verdict, and what it covers."""
        return "\n".join([super().__str__(), *(() if self.violations else self.coverage())])
