"""Measures `raftframe check` on the real Raft, in processor time, with default options and properties.

    python -m benchmarks.proofs                                    every search of the table, in about two minutes
    python -m benchmarks.proofs --bound timeouts=2                 one search, with any options of `raftframe check`
    python -m benchmarks.proofs --steps                            only the cost of a distinct step

The process has started and loaded the kernels before the first search begins. Short searches are repeated, and the
median is printed.
"""

from __future__ import annotations

import gc
import shlex
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from statistics import mean, median
from unittest.mock import patch

from checker import Report
from checker.engine.tables.tables import Tables
from checker.engine.watchdog import never_stop
from checker.raft.builtin.system import RaftSystem
from scenarios.commands.check import read_command_line, searching
from scenarios.commands.check.deadlines import CommandClock
from scenarios.commands.check.progress import PartialResults
from scenarios.commands.check.subject import subject_of

ENOUGH_S = 10.0  # a search is repeated until all its runs together took as long
SEARCHES = (
    "--bound timeouts=2 --bound commands=1",
    "--bound timeouts=2 --bound commands=2 --bound crashes=1",
    "--bound timeouts=3 --bound commands=1",
    "--servers 5 --bound timeouts=2",
)
STEPS = (  # few states for each distinct step
    "--bound timeouts=2 --bound commands=1 --reduce none --limit states=60000",
    "--bound timeouts=3 --bound commands=2 --reduce none --limit states=2000000",
)
ROUNDS = 9


def search(options: str) -> tuple[float, Report]:
    """Return the processor time of `raftframe check` with *options*, and its report."""
    chosen = read_command_line(f"raftframe check {options}")
    gc.collect()  # else a search pays for the garbage of the one before
    begin_s = time.process_time()
    with subject_of(chosen) as subject:
        clock = CommandClock()
        _, report = searching.search(chosen, subject, PartialResults(chosen, clock, is_text=False), never_stop, clock)
    return time.process_time() - begin_s, report


def measure(options: str) -> tuple[float, Report]:
    """Return the median time of several searches with *options*, and the last report."""
    times: list[float] = []
    while sum(times) < ENOUGH_S:
        seconds, report = search(options)
        times.append(seconds)
    return median(times), report


@contextmanager
def timed(owner: type, method: str) -> Iterator[list[float]]:
    """Yield a list that gets the microseconds of each call of a *method*."""
    original, spent_us = getattr(owner, method), list[float]()

    def call(*given: object) -> object:
        begin_s = time.perf_counter()  # the clock of processor time takes too long to read
        result = original(*given)
        spent_us.append((time.perf_counter() - begin_s) * 1e6)
        return result

    with patch.object(owner, method, call):
        yield spent_us


def cost_of_a_step(options: str) -> tuple[int, float, float, float, float]:
    """Search once, and return the columns of `print_steps`."""
    with timed(RaftSystem, "step") as runs, timed(Tables, "_take_step") as steps:
        seconds, report = search(options)
    assert len(steps) == report.distinct_steps, "a step that another search has run would count as a cheap one"
    return len(steps), mean(runs), mean(steps), mean(steps) / mean(runs), seconds / len(steps) * 1e6


def print_steps() -> None:
    """Print the microseconds of a distinct step in full searches, as medians.

    The whole step includes the checked code, the second runs, the numbering of the result, step rules and monitors.
    The factor compares it with one run of the checked code in the same search, so it varies least with the machine.
    """
    print("distinct steps  checked code  whole step  factor  with the search")
    for options in STEPS:
        rounds = [cost_of_a_step(options) for _ in range(ROUNDS)]
        steps, code, step, factor, with_search = map(median, zip(*rounds, strict=True))
        print(f"{steps:14,} {code:13.0f} {step:11.0f} {factor:7.1f} {with_search:16.0f}")


def main() -> None:
    """Print a line for each search, and the time of a distinct step."""
    search("--bound timeouts=2 --bound commands=1")  # loads the kernels
    if sys.argv[1:] == ["--steps"]:
        print_steps()
        return
    for options in [shlex.join(sys.argv[1:])] if sys.argv[1:] else SEARCHES:
        seconds, report = measure(options)
        print(f"{seconds:6.2f} s  {options}: {report.verdict}, {report.states:,} states", flush=True)
    if not sys.argv[1:]:
        print_steps()


if __name__ == "__main__":
    main()
