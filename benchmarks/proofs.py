"""Measures `raftframe check` on the real Raft, in processor time, with default options and properties.

    python -m benchmarks.proofs                                    every search of the table, in about three minutes
    python -m benchmarks.proofs --bound timeouts=2                 one search, with any options of `raftframe check`

The process has started and loaded the kernels before the first search begins. Short searches are repeated, and the
median is printed.
"""

from __future__ import annotations

import gc
import shlex
import sys
import time
from statistics import median
from unittest.mock import patch

from checker import Report
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import never_stop
from checker.raft.system import RaftSystem
from scenarios.commands.check import read_command_line

ENOUGH_S = 10.0  # a search is repeated until all its runs together took as long
SEARCHES = (
    "--bound timeouts=2 --bound commands=1",
    "--bound timeouts=2 --bound commands=2 --bound crashes=1",
    "--bound timeouts=3 --bound commands=1",
    "--bound timeouts=3 --bound commands=2",
    "--servers 5 --bound timeouts=2",
    "--servers 5 --bound timeouts=2 --bound commands=1",
)
STEPS = (  # few states for each distinct step
    "--bound timeouts=2 --bound commands=1 --reduce none --limit states=60000",
    "--bound timeouts=3 --bound commands=2 --reduce none --limit states=2000000",
)
ROUNDS = 5


def search(options: str) -> tuple[float, Report]:
    """Return the processor time of `raftframe check` with *options*, and its report."""
    chosen = read_command_line(f"raftframe check {options}")
    gc.collect()  # else a search pays for the garbage of the one before
    begin_s = time.process_time()
    _options, report = chosen.explore(None, never_stop)
    return time.process_time() - begin_s, report


def measure(options: str) -> tuple[float, Report]:
    """Return the median time of several searches with *options*, and the last report."""
    times: list[float] = []
    while sum(times) < ENOUGH_S:
        seconds, report = search(options)
        times.append(seconds)
    return median(times), report


def microseconds_a_step(options: str, owner: type, method: str) -> float:
    """Return the median time that a search with *options* spends in a *method*, for each of its distinct steps."""
    original, spent_s = getattr(owner, method), list[float]()

    def timed(*given: object) -> object:
        begin_s = time.perf_counter()  # the clock of processor time takes too long to read
        result = original(*given)
        spent_s[-1] += time.perf_counter() - begin_s
        return result

    with patch.object(owner, method, timed):
        for _ in range(ROUNDS):
            spent_s.append(0.0)
            _seconds, report = search(options)
    return median(spent_s) / report.distinct_steps * 1e6


def print_steps() -> None:
    """Print the microseconds of a distinct step in full searches.

    The whole step includes the checked code, the second runs, the numbering of the result, step rules and monitors.
    """
    print("distinct steps  checked code  whole step  with the search")
    for options in STEPS:
        seconds, report = measure(options)
        code = microseconds_a_step(options, RaftSystem, "step")
        step = microseconds_a_step(options, Tables, "_take_step")
        print(f"{report.distinct_steps:14,} {code:13.0f} {step:11.0f} {seconds / report.distinct_steps * 1e6:16.0f}")


def main() -> None:
    """Print a line for each search, and the time of a distinct step."""
    search("--bound timeouts=2 --bound commands=1")  # loads the kernels
    for options in [shlex.join(sys.argv[1:])] if sys.argv[1:] else SEARCHES:
        seconds, report = measure(options)
        print(f"{seconds:6.2f} s  {options}: {report.verdict}, {report.states:,} states", flush=True)
    if not sys.argv[1:]:
        print_steps()


if __name__ == "__main__":
    main()
