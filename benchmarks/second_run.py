"""Measures `raftframe check --reuse-steps` as CI runs it: each run in a new process, with a cache of its own.

    python -m benchmarks.second_run                       every search of the table
    python -m benchmarks.second_run --bound timeouts=2    one search, with any options of `raftframe check`

The first run has compiled kernels, but no steps. Times are processor times of the whole command.
"""

from __future__ import annotations

import shlex
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.proofs import SEARCHES
from benchmarks.running import run
from benchmarks.spaces import table
from checker.engine.native.compiled import KERNELS
from checker.model.support.disk_cache import FOLDER
from checker.search.stored_steps import PREFIX

ROUNDS = 5


def seconds_of(options: str, cache: Path) -> float:
    """Return the processor time of `raftframe check` with *options* and the folder *cache*."""
    command = [str(Path(sys.executable).with_name("raftframe")), "check", "--reuse-steps", *shlex.split(options)]
    ended = run(command, Path.cwd(), {FOLDER: str(cache), KERNELS: "native"})
    if ended.exit_code:
        sys.exit(f"raftframe check {options} did not pass:\n{ended.output}")
    return ended.processor_seconds


def first_and_second(options: str, cache: Path) -> tuple[float, float]:
    """Return the times of a run without known steps, and of the next one."""
    for path in cache.glob(f"{PREFIX}*"):
        path.unlink()
    return seconds_of(options, cache), seconds_of(options, cache)


def row(options: str, cache: Path) -> tuple[str, ...]:
    """Return the median times of both runs, and the median of their ratios."""
    seconds_of(options, cache)  # compiles the kernels
    pairs = [first_and_second(options, cache) for _ in range(ROUNDS)]
    ratio = median(second / first for first, second in pairs)
    return options, *(f"{median(times):.1f} s" for times in zip(*pairs, strict=True)), f"{ratio:.2f}"


def main() -> None:
    """Print the table."""
    searches = [shlex.join(sys.argv[1:])] if sys.argv[1:] else SEARCHES
    with TemporaryDirectory() as cache:
        print(table(("options", "first", "second", "ratio"), [row(options, Path(cache)) for options in searches]))


if __name__ == "__main__":
    main()
