"""Measures the events a second of the search without bounds: one worker, all properties, the time of all processes.

python -m benchmarks.forward_runs
python -m benchmarks.forward_runs --system my_raft.py:raft --baseline "./simulator --seconds 10"

A baseline is any command that prints its own rate; the last line of its output is shown. The time includes the start
of the search, but no build and no import. A finding is not minimised, and the search goes on without its property.
It needs Linux.
"""

from __future__ import annotations

import argparse
import os
import resource
import shlex
import shutil
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest.mock import patch

from benchmarks.running import machine
from checker import RaftAdapter, Unbounded, check
from checker.search.phases import shrink
from scenarios.runner.importing import importing_from
from scenarios.runner.user_code import folders_of_files, load_system

ETCD = "examples.etcd_raft.adapter:raft"
SYSTEMS = (ETCD, "examples.small_raft:raft", "checker.raft.adapter.builtin:raft")


def processor_s() -> float:
    """Return the processor time of this process and of its children, running or not."""
    ticks = 0
    for task in Path("/proc/self/task").iterdir():
        with suppress(FileNotFoundError):  # the thread has ended, and another one has its children
            for child in (task / "children").read_text().split():
                ticks += sum(map(int, Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()[11:15]))
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + ended.ru_utime + ended.ru_stime + ticks / os.sysconf("SC_CLK_TCK")


def measure(reference: str, seconds: float, seed: int) -> str:
    """Return a row about a search that takes *seconds* of the processor time of this process."""
    system: Any = load_system(reference, None)
    given: dict[str, Any] = {}
    if isinstance(system, RaftAdapter):
        system.validate()  # it builds the program
        given = {"properties": system.properties, "network": system.network}
    begin_s, own_s = processor_s(), time.process_time()
    with patch.object(shrink, "MOST_MOVES", 0):
        report = check(
            system,
            strategy=Unbounded(seed=seed, runs=10**9, workers=1),
            stop_at_first=False,
            stop=lambda: time.process_time() - own_s > seconds,
            **given,
        )
    assert report.sampling is not None  # the search has no bounds
    spent_s, events = processor_s() - begin_s, report.sampling.events
    found = ", ".join(violation.property for violation in report.violations) or "nothing"
    return f"{reference:42} {events / spent_s:8,.0f} events/s {report.sampling.runs:7,} runs  found {found}"


def main() -> None:
    """Print a row for each baseline and each system."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--system", action="append", default=[], metavar="FILE.py:NAME", help="measure this too")
    parser.add_argument("--only", action="store_true", help="measure only the systems of --system")
    parser.add_argument("--baseline", action="append", default=[], metavar="COMMAND")
    parser.add_argument("--seconds", type=float, default=20.0)
    parser.add_argument("--seed", type=int, default=0)
    options = parser.parse_args()
    print(machine())
    for command in options.baseline:
        done = subprocess.run(shlex.split(command), stdout=subprocess.PIPE, text=True, check=False)
        last_line = done.stdout.strip().rpartition("\n")[2]
        print(f"{command}: {last_line or f'no output, exit code {done.returncode}'}", flush=True)
    for reference in (*(() if options.only else SYSTEMS), *options.system):
        if reference == ETCD and shutil.which("go") is None:
            print(f"{reference}: needs Go")
            continue
        with importing_from(folders_of_files([reference])):
            print(measure(reference, options.seconds, options.seed), flush=True)


if __name__ == "__main__":
    main()
