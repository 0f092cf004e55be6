"""Measures the processor time from the start of a search to a bug in each public Raft, beside a plain simulator.

    python -m benchmarks.public_rafts
    python -m benchmarks.public_rafts examples/etcd_raft/adapter.py:raft --seconds 120 --seeds 5 --methods search -v

* search: the search without bounds, with one worker. Its cell has the time until a run violates any property, the
  time until that run is minimised and confirmed, and the number of seeds that find a violation.
* plain: the same with the runs of `plain_simulator.py`.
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
from pathlib import Path
from typing import Any, Final, NamedTuple
from unittest.mock import patch

from benchmarks.forward_runs import processor_s
from benchmarks.plain_simulator import plain_simulator
from benchmarks.running import machine
from checker import Unbounded, check
from checker.objects.world.output import OUTPUT
from checker.search.phases.shrink import Finding, Shrinker
from scenarios.adapted.portable import FOLDER
from scenarios.runner.files import run_paths
from scenarios.runner.importing import importing_from
from scenarios.runner.user_code import folders_of_files, load_system

METHODS: Final = ("search", "plain", "suite")
_LOOK_EVERY_S: Final = 0.2  # at the time of other processes, which is slow to read


@contextmanager
def _adapter(reference: str) -> Iterator[Any]:
    with importing_from(folders_of_files([reference])), OUTPUT.discarded():
        raft: Any = load_system(reference, None)
        raft.validate()  # it builds the program
        yield raft


class BugTimes(NamedTuple):
    """The time until a run violates a property, and until the report. Both are infinite without a violation."""

    found_s: float = math.inf
    reported_s: float = math.inf
    reason: str = "nothing"


def time_to_a_bug(reference: str, method: str, seed: int, seconds: float) -> BugTimes:
    """Search until the first violation, or for *seconds*. A run that was found in time is always minimised."""
    with _adapter(reference) as raft, plain_simulator() if method == "plain" else nullcontext():
        begin_s, next_look_s, is_over, found_s = processor_s(), 0.0, False, math.inf
        minimise = Shrinker.finding

        def timed_finding(shrinker: Shrinker) -> Finding:
            nonlocal found_s
            if not shrinker.suspect.is_warning:
                found_s = min(found_s, processor_s() - begin_s)
            return minimise(shrinker)

        def stop() -> bool:
            nonlocal next_look_s, is_over
            if time.monotonic() >= next_look_s:
                next_look_s, is_over = time.monotonic() + _LOOK_EVERY_S, processor_s() - begin_s > seconds
            return is_over and found_s == math.inf

        strategy = Unbounded(seed=seed, runs=10**9, workers=1)
        with patch.object(Shrinker, "finding", timed_finding):
            report = check(raft, properties=raft.properties, network=raft.network, strategy=strategy, stop=stop)
        if not report.violations:
            return BugTimes()
        reported_s, violation = processor_s() - begin_s, report.violations[0]
        reason = f"{violation.property}: {violation.reason.splitlines()[0]}"
        return BugTimes(min(found_s, reported_s), reported_s, f"{len(violation.schedule)} steps, {reason}")


def summary(found: Sequence[BugTimes], seconds: float) -> str:
    """Return the medians of the seeds, and how many of them have found a violation."""
    found_s = statistics.median(one.found_s for one in found)
    reported_s = statistics.median(one.reported_s for one in found)
    times = f"{found_s:.1f} s, {reported_s:.1f} s" if found_s < math.inf else f"over {seconds:g} s"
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
        found = [pool.submit(time_to_a_bug, reference, method, seed, given.seconds).result() for seed in seeds]
    for seed, one in zip(seeds, found, strict=True) if given.verbose else ():
        print(f"  {method}, seed {seed}, {one.found_s:.1f} s, {one.reported_s:.1f} s: {one.reason}", flush=True)
    return summary(found, given.seconds)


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
    parser.add_argument("--methods", nargs="+", choices=METHODS, default=list(METHODS))
    parser.add_argument("-v", "--verbose", action="store_true", help="print what each seed has found")
    given = parser.parse_args()
    print(machine())
    print(f"{'adapter':<52}" + "".join(f"{method:<28}" for method in given.methods).rstrip())
    for reference in given.references or public_adapters():
        cells = [_cell(reference, method, given) for method in given.methods]
        print(f"{reference:<52}" + "".join(f"{cell:<28}" for cell in cells).rstrip(), flush=True)


if __name__ == "__main__":
    main()
