"""Measures the processor time from the start of a search to a bug in each public Raft, beside a plain simulator.

    python -m benchmarks.public_rafts
    python -m benchmarks.public_rafts examples/etcd_raft/adapter.py:raft --seconds 120 --seeds 5 --methods search -v
    python -m benchmarks.public_rafts examples/microraft/adapter.py:raft --seconds 60 --methods findings -v

* search: the search without bounds, with one worker. Its cell has the time until a run violates any property, the
  time until that run is minimised and confirmed, and the number of seeds that find a violation.
* plain: the same with the runs of `plain_simulator.py`. The comparison favours the search, which tries the conformance
  scenarios first, because many of those were written for these bugs.
* findings: `check --keep-going` with a time limit. Its cell has the median number of signatures, and each seed's.
  `-v` lists them. Two signatures may have one cause, so compare them with docs/project/bugs.md.
* suite: the whole portable suite, with the files that pass, fail and are skipped.

A time is the median of the seeds. It includes all processes, but no build and no import. It needs Linux, and what
`make test-rafts` installs.
"""

from __future__ import annotations

import argparse
import math
import statistics
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple
from unittest.mock import patch

from benchmarks.forward_runs import processor_s
from benchmarks.plain_simulator import plain_simulator
from benchmarks.running import machine
from checker import Limits, Unbounded, check
from checker.objects.world.output import OUTPUT
from checker.simulation.shrink import Finding, Shrinker
from scenarios.raft.adapter.portable import FOLDER
from scenarios.runner.files import run_paths
from scenarios.runner.importing import importing_from
from scenarios.runner.user_code import folders_of_files, load_system

METHODS: Final = ("search", "plain", "findings", "suite")
_LOOK_EVERY_S: Final = 0.2  # at the time of other processes, which is slow to read


@contextmanager
def _adapter(reference: str) -> Iterator[Any]:
    with importing_from(folders_of_files([reference])), OUTPUT.discarded():
        raft: Any = load_system(reference, None)
        raft.validate()  # it builds the program
        yield raft


class ProcessorClock:
    """The processor time of all processes since its creation. That of the others may lag by a moment."""

    def __init__(self) -> None:
        self._begin_s, self._others_s, self._next_look_s = processor_s(), 0.0, 0.0

    def __call__(self) -> float:
        if time.monotonic() >= self._next_look_s:
            self._next_look_s = time.monotonic() + _LOOK_EVERY_S
            self._others_s = max(self._others_s, processor_s() - time.process_time())
        return time.process_time() + self._others_s - self._begin_s


class BugTimes(NamedTuple):
    """The time until a run violates a property, and until the report. Each is infinite if that never happens."""

    found_s: float = math.inf
    reported_s: float = math.inf
    reason: str = "nothing"


class _FirstViolation(Exception):
    """Ends a search before it shrinks its first failing run."""


def time_to_a_bug(reference: str, method: str, seed: int, seconds: float, *, shrinks: bool = True) -> BugTimes:
    """Search until the first violation, or for *seconds*. If it *shrinks*, that has no time limit."""
    with _adapter(reference) as raft, plain_simulator() if method == "plain" else nullcontext():
        clock, found_s = ProcessorClock(), math.inf
        minimise = Shrinker.finding

        def timed_finding(shrinker: Shrinker, *limit_s: float) -> Finding:
            nonlocal found_s
            if not shrinker.pending.is_warning:
                found_s = min(found_s, clock())
                if not shrinks:
                    raise _FirstViolation(f"{shrinker.pending.name}: {shrinker.pending.reason.splitlines()[0]}")
            return minimise(shrinker, *limit_s)

        def stop() -> bool:
            return clock() > seconds and found_s == math.inf

        strategy = Unbounded(seed=seed, runs=10**9, workers=1)
        try:
            with patch.object(Shrinker, "finding", timed_finding):
                report = check(raft, properties=raft.properties, network=raft.network, strategy=strategy, stop=stop)
        except _FirstViolation as first:
            return BugTimes(found_s, reason=str(first))
        if not report.violations:
            return BugTimes()
        reported_s, violation = clock(), report.violations[0]
        reason = f"{violation.property}: {violation.reason.splitlines()[0]}"
        return BugTimes(min(found_s, reported_s), reported_s, f"{len(violation.schedule)} steps, {reason}")


def distinct_findings(reference: str, seed: int, seconds: float) -> list[str]:
    """Return a line for each violation that a search of *seconds* reports if it keeps going."""
    with _adapter(reference) as raft:
        report = check(
            raft,
            properties=raft.properties,
            network=raft.network,
            stop_at_first=False,
            limits=Limits(time_s=seconds),
            strategy=Unbounded(seed=seed),
            clock=ProcessorClock(),
        )
    return [
        f"{found.signature()}, {found.count} runs, {len(found.schedule)} steps: {found.reason.splitlines()[0]}"
        for found in report.violations
    ]


def _times(*times_s: float) -> str:
    return ", ".join(f"{time_s:.1f} s" for time_s in times_s if time_s < math.inf)


def summary(found: Sequence[BugTimes], seconds: float) -> str:
    """Return the medians of the seeds, and how many of them have found a violation."""
    found_s = statistics.median(one.found_s for one in found)
    reported_s = statistics.median(one.reported_s for one in found)
    times = _times(found_s, reported_s) or f"over {seconds:g} s"
    return f"{times} ({sum(one.found_s < math.inf for one in found)} of {len(found)})"


def suite(reference: str) -> str:
    """Return the time of the portable suite, and its numbers of files."""
    with _adapter(reference):
        begin_s = processor_s()
        verdicts = Counter(str(one.verdict) for file in run_paths([FOLDER], system=reference) for one in file.instances)
        return f"{processor_s() - begin_s:.0f} s: " + ", ".join(
            f"{count} {name}" for name, count in verdicts.most_common()
        )


def _cell(reference: str, method: str, given: argparse.Namespace) -> str:
    """Return the result of one method. Each measurement has a new process, so that it knows nothing of another."""
    with ProcessPoolExecutor(1, max_tasks_per_child=1) as pool:
        if method == "suite":
            return pool.submit(suite, reference).result()
        seeds = range(given.first_seed, given.first_seed + given.seeds)
        if method == "findings":
            return _findings_cell(pool, reference, seeds, given)
        measure = partial(time_to_a_bug, reference, method, seconds=given.seconds, shrinks=not given.no_shrinking)
        found = [pool.submit(measure, seed).result() for seed in seeds]
    for seed, one in zip(seeds, found, strict=True) if given.verbose else ():
        print(f"  {method}, seed {seed}, {_times(one.found_s, one.reported_s) or '-'}: {one.reason}", flush=True)
    return summary(found, given.seconds)


def _findings_cell(pool: ProcessPoolExecutor, reference: str, seeds: range, given: argparse.Namespace) -> str:
    counts = []
    for seed in seeds:
        findings = pool.submit(distinct_findings, reference, seed, given.seconds).result()
        counts.append(len(findings))
        for finding in findings if given.verbose else ():
            print(f"  findings, seed {seed}: {finding}", flush=True)
    return f"{statistics.median(counts):g} ({', '.join(map(str, counts))})"


def public_adapters() -> list[str]:
    """Return the adapters of all examples that run a public Raft."""
    return [f"{path.as_posix()}:raft" for path in sorted(Path("examples").glob("*/*adapter.py"))]


def main() -> None:
    """Print a row for each Raft."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("references", nargs="*", metavar="FILE.py:NAME", help="only these adapters")
    parser.add_argument("--seconds", type=float, default=30.0, help="processor time for each search (default: 30)")
    parser.add_argument("--seeds", type=int, default=3, help="number of seeds (default: 3)")
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--methods", nargs="+", choices=METHODS, default=["search", "plain", "suite"])
    parser.add_argument("--no-shrinking", action="store_true", help="stop at the first violation, unconfirmed")
    parser.add_argument("-v", "--verbose", action="store_true", help="print what each seed has found")
    given = parser.parse_args()
    print(machine())
    print(f"{'adapter':<52}" + "".join(f"{method:<28}" for method in given.methods).rstrip())
    for reference in given.references or public_adapters():
        cells = [_cell(reference, method, given) for method in given.methods]
        print(f"{reference:<52}" + "".join(f"{cell:<28}" for cell in cells).rstrip(), flush=True)


if __name__ == "__main__":
    main()
