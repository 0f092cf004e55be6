"""Compares one search with two workers to two independent searches, which show how much two cores can do.

    python -m benchmarks.scaling [--space N/T/R/H/CR] [--repeat 3]

A full search is measured by its time, and a search without bounds by the events that it samples in ten seconds.
Cores share memory, and may share a physical core, so two of them do less than twice the work of one.
"""

from __future__ import annotations

import argparse
import json
import statistics
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from benchmarks.engine import search
from benchmarks.running import machine
from benchmarks.spaces import TlaSpace
from scenarios.commands.common import EXIT_CODES

SPACE = "3/2/1/0/1"  # 14,198,888 states
SAMPLING_S = 10
RAFTFRAME = (sys.executable, "-c", "from raftframe_entry import main; main()")


def search_seconds(space: TlaSpace, *workers: int) -> float:
    """Begin a search for each number of *workers*, all at the same time. Return the time of the slowest one."""
    with ThreadPoolExecutor(len(workers)) as pool:
        results = pool.map(lambda count: search(space, count)[1], workers)
        return max(float(result["seconds"]) for result in results)


def sampled_events(*workers: int) -> int:
    """Begin a search without bounds for each number of *workers*, all at the same time. Return their events in all."""

    def events(seed: int, count: int) -> int:
        options = ("--limit", f"time={SAMPLING_S}", "--seed", str(seed), "--workers", str(count), "--format", "json")
        done = subprocess.run([*RAFTFRAME, "check", *options], capture_output=True, text=True, check=False)
        if done.returncode != EXIT_CODES["unknown"]:  # too few runs for a verdict still have their events
            done.check_returncode()
        return int(json.loads(done.stdout)["sampling"]["events"])

    with ThreadPoolExecutor(len(workers)) as pool:
        return sum(pool.map(events, range(len(workers)), workers))


def main() -> None:
    """Print each round, and the medians."""
    parser = argparse.ArgumentParser(description="Compare two workers with two independent searches.")
    parser.add_argument("--space", type=TlaSpace.parse, default=SPACE, metavar="N/T/R/H/CR", help=f"default: {SPACE}")
    parser.add_argument("--repeat", type=int, default=3, help="rounds, whose medians count (default: 3)")
    options = parser.parse_args()
    print(f"{options.space} on {machine()}")
    work, speed = [], []
    for _ in range(options.repeat):
        alone, both = search_seconds(options.space, 1), search_seconds(options.space, 1, 1)
        shared = search_seconds(options.space, 2)
        work.append(2 * alone / both)
        speed.append(alone / shared)
        print(f"one search {alone:.2f} s, two side by side {both:.2f} s, one with two workers {shared:.2f} s")
    print(f"one search with two workers is {statistics.median(speed):.2f} times as fast as with one")
    print(f"two independent searches do {statistics.median(work):.2f} times the work of one")
    rounds = [(sampled_events(1), sampled_events(2), sampled_events(1, 1)) for _ in range(options.repeat)]
    shared, both = (statistics.median(one[place] / one[0] for one in rounds) for place in (1, 2))
    print(f"without bounds, two workers sample {shared:.2f} times the events of one, and two searches {both:.2f} times")


if __name__ == "__main__":
    main()
