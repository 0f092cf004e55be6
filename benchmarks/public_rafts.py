"""Measures the processor time from the start of a search to a bug in each public Raft, beside a plain simulator.

    python -m benchmarks.public_rafts
    python -m benchmarks.public_rafts examples/etcd_raft/adapter.py:raft --seconds 120 --seeds 5 --methods search -v

* search: the search without bounds, with one worker, until it violates any property. It does not minimise.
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
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Any, Final
from unittest.mock import patch

from benchmarks.forward_runs import processor_s
from benchmarks.plain_simulator import plain_simulator
from benchmarks.running import machine
from checker import Unbounded, check
from checker.objects.world.output import OUTPUT
from checker.search.phases import shrink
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


def time_to_a_bug(reference: str, method: str, seed: int, seconds: float) -> tuple[float, str]:
    """Return the time to the first violation with its reason, or infinity after *seconds*."""
    with _adapter(reference) as raft, plain_simulator() if method == "plain" else nullcontext():
        begin_s, next_look_s, is_over = processor_s(), 0.0, False

        def stop() -> bool:
            nonlocal next_look_s, is_over
            if time.monotonic() >= next_look_s:
                next_look_s, is_over = time.monotonic() + _LOOK_EVERY_S, processor_s() - begin_s > seconds
            return is_over

        strategy = Unbounded(seed=seed, runs=10**9, workers=1)
        with patch.object(shrink, "MOST_MOVES", 0):
            report = check(raft, properties=raft.properties, network=raft.network, strategy=strategy, stop=stop)
        if not report.violations:
            return math.inf, "nothing"
        return processor_s() - begin_s, f"{report.violations[0].property}: {report.violations[0].reason}"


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
    for seed, (seconds, reason) in zip(seeds, found, strict=True) if given.verbose else ():
        print(f"  {method}, seed {seed}, {seconds:.1f} s: {reason.splitlines()[0]}", flush=True)
    median = statistics.median(seconds for seconds, _ in found)
    return f"{median:.1f} s" if median < math.inf else f"over {given.seconds:g} s"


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
    print(f"{'adapter':<52}" + "".join(f"{method:<12}" for method in given.methods).rstrip())
    for reference in given.references or public_adapters():
        cells = [_cell(reference, method, given) for method in given.methods]
        print(f"{reference:<52}" + "".join(f"{cell:<12}" for cell in cells).rstrip(), flush=True)


if __name__ == "__main__":
    main()
