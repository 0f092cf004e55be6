"""The report of a search without bounds."""

from __future__ import annotations

from collections.abc import Mapping

from attrs import frozen

from checker.search.phases import RECOVERS
from checker.search.report import Report


@frozen(kw_only=True)
class Sampling:
    """The coverage of a search without bounds.

    seed: the seed with which one worker finds the counterexample again; without one, that of the first worker.
    complete_within: the largest bounds within which every run was searched, or None if no such search has ended.
    runs, events, longest: the runs that were only sampled, their events in all, and the events of the longest.
    recoveries, inconclusive: the runs after which the faults ended, with and without a result.
    never_marked: the marks of rules that no step has made, if the system knows its marks.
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

    @property
    def warnings(self) -> tuple[str, ...]:
        """Return the reasons why the verdict says less than it seems to. Advice on bounds does not apply."""
        return tuple(text.partition("; try --bound")[0].partition("; try larger")[0] for text in super().warnings)

    @property
    def next_step(self) -> str | None:
        """Return what to try if the verdict is `unknown`."""
        return "give it more time, with --limit time=SECONDS" if self.verdict == "unknown" else None

    def coverage_lines(self) -> list[str]:
        """Return what was searched completely, what was sampled, and what never occurred."""
        scope = {
            title: names for title, names in self._scope().items() if title not in ("checked", "options that are off")
        }
        return [f"{title}: {', '.join(names)}" for title, names in scope.items() if names]

    def _scope(self) -> dict[str, list[str]]:
        sampling = self.sampling
        within = " ".join(f"{name}={count}" for name, count in (sampling.complete_within or {}).items())
        whole = "nothing" if sampling.complete_within is None else f"every run within {within or 'bounds of 0'}"
        where = f" by {sampling.workers} workers" * (sampling.workers > 1)
        where += f" on {sampling.machines} machines" * (sampling.machines > 1)
        sizes = f"{sampling.events:,} events in all", f"{sampling.longest:,} in the longest"
        recovered = [f"{sampling.recoveries:,} times after the faults ended"] * bool(sampling.recoveries)
        recovered += [f"{sampling.inconclusive:,} tries gave no result"] * bool(sampling.inconclusive)
        return {
            "checked": [*self.properties, *[RECOVERS] * bool(sampling.recoveries)],
            "searched completely": [whole],
            "only sampled": [f"{sampling.runs:,} deeper runs{where}", *sizes, f"seed {sampling.seed}"],
            "recovered": recovered,
            "events that never occurred": [*self.never_enabled] or ["none"],
            "rules that never occurred": [*sampling.never_marked],
            "options that are off": [
                name.removeprefix("option ") for name, flag in self.not_exercised.items() if flag.startswith("--option")
            ],
        }
