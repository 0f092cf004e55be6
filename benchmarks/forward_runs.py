"""Measures the events a second of the search without bounds: one worker, all properties, the time of all processes.

python -m benchmarks.forward_runs
python -m benchmarks.forward_runs --checkout ../older --after-scenario
python -m benchmarks.forward_runs --memory 300
python -m benchmarks.forward_runs --system my_raft.py:raft --baseline "./simulator --seconds 10"

A baseline is any command that prints its own rate; the last line of its output is shown. The time includes the start
of the search, but no build and no import. Findings are not shrunk. After a scenario, the repeated moves take time and
do not count as events. Each row has a process of its own. It needs Linux.
"""

from __future__ import annotations

import argparse
import os
import resource
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest.mock import patch

from benchmarks.running import machine
from checker import RaftAdapter, Unbounded, check
from checker.model.support.machine import peak_resident_bytes
from checker.simulation import shrink
from scenarios.runner import run_file, unbounded
from scenarios.runner.importing import importing_from
from scenarios.runner.user_code import folders_of_files, load_system

ETCD = "examples.etcd_raft.adapter:raft"
SYSTEMS = (ETCD, "examples.small_raft:raft", "checker.raft.adapter.builtin:raft")
SCENARIO = """format: 2
scenario: two terms

elect s1
client c1 write to s1
settle
elect s2
client c1 write to s2
explore
  limit runs 1
"""


def processor_s() -> float:
    """Return the processor time of this process and of its children, running or not."""
    ticks = 0
    for task in Path("/proc/self/task").iterdir():
        with suppress(FileNotFoundError):  # the thread has ended, and another one has its children
            for child in (task / "children").read_text().split():
                ticks += sum(map(int, Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()[11:15]))
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + ended.ru_utime + ended.ru_stime + ticks / os.sysconf("SC_CLK_TCK")


def arguments_of(reference: str, *, is_after_scenario: bool) -> dict[str, Any]:
    """Return the arguments of `check` for a search from the start, or for the `explore` of SCENARIO."""
    if is_after_scenario:
        with tempfile.TemporaryDirectory() as folder, patch.object(unbounded, "check", wraps=check) as explore:
            (path := Path(folder, "start.scenario")).write_text(SCENARIO, encoding="utf-8")
            run_file(path, system=reference)
        own = "strategy", "stop_at_first", "stop"  # `measure` sets these
        return {name: value for name, value in explore.call_args.kwargs.items() if name not in own}
    system: Any = load_system(reference, None)
    if not isinstance(system, RaftAdapter):
        return {"system": system}
    system.validate()  # it builds the program
    return {"system": system, "properties": system.properties, "network": system.network}


def measure(arguments: dict[str, Any], seconds: float, seed: int, runs: int | None) -> str:
    """Return a row about a search of so many *runs*, or else *seconds* of the processor time of this process."""
    begin_s, own_s = processor_s(), time.process_time()
    with patch.object(shrink, "MOST_MOVES", 0):
        report = check(
            **arguments,
            strategy=Unbounded(seed=seed, runs=runs or 10**9, workers=1),
            stop_at_first=False,
            stop=lambda: runs is None and time.process_time() - own_s > seconds,
        )
    assert report.sampling is not None  # the search has no bounds
    rate, peak_mib = report.sampling.events / (processor_s() - begin_s), peak_resident_bytes() >> 20
    found = ", ".join(sorted({violation.property for violation in report.violations})) or "nothing"
    return f"{rate:8,.0f} events/s {report.sampling.runs:7,} runs {peak_mib:5} MiB  found {found}"


def print_rows(reference: str, options: argparse.Namespace) -> None:
    """Measure *reference* in this checkout and in the others."""
    cases: dict[str, list[str]] = {"from the start": []}
    if options.memory:
        cases = {f"{runs} runs": ["--runs", str(runs)] for runs in (options.memory, 10 * options.memory)}
    if options.after_scenario:
        cases["after a scenario"] = ["--after-scenario"]
    script = "benchmarks/forward_runs.py"  # of each checkout, since it imports inner modules
    shared = ["-P", script, "--row", reference, "--seconds", str(options.seconds), "--seed", str(options.seed)]
    pythons = {folder: str(folder.resolve() / ".venv/bin/python") for folder in options.checkout}
    print(reference)
    for case, flags in cases.items():
        for folder, python in (*pythons.items(), (Path(), sys.executable)):
            print(f"  {case:18}{folder.name or 'this checkout':15}", end="", flush=True)
            subprocess.run([python, *shared, *flags], cwd=folder, env=os.environ | {"PYTHONPATH": "."}, check=True)


def main() -> None:
    """Print a row for each baseline and each system."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--system", action="append", default=[], metavar="FILE.py:NAME", help="measure this too")
    parser.add_argument("--only", action="store_true", help="measure only the systems of --system")
    parser.add_argument("--baseline", action="append", default=[], metavar="COMMAND")
    parser.add_argument("--seconds", type=float, default=20.0)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--checkout", action="append", default=[], type=Path, help="measure this one too, in its .venv")
    parser.add_argument("--after-scenario", action="store_true", help="also measure a search that follows a scenario")
    parser.add_argument("--memory", type=int, metavar="RUNS", help="take so many runs, and ten times as many")
    parser.add_argument("--row", help=argparse.SUPPRESS)
    parser.add_argument("--runs", type=int, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.row:
        with importing_from(folders_of_files([options.row])):
            arguments = arguments_of(options.row, is_after_scenario=options.after_scenario)
            print(measure(arguments, options.seconds, options.seed, options.runs))
        return
    print(machine())
    for command in options.baseline:
        done = subprocess.run(shlex.split(command), stdout=subprocess.PIPE, text=True, check=False)
        last_line = done.stdout.strip().rpartition("\n")[2]
        print(f"{command}: {last_line or f'no output, exit code {done.returncode}'}", flush=True)
    for reference in (*(() if options.only else SYSTEMS), *options.system):
        if reference == ETCD and shutil.which("go") is None:
            print(f"{reference}: needs Go")
            continue
        print_rows(reference, options)


if __name__ == "__main__":
    main()
