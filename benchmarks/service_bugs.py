"""Times the seeded bugs of the two example services, and searches their fixed twins.

    python -m benchmarks.service_bugs [--seeds 3] [--quiet-s 300] [NAME ...]

Each figure is a whole command with one worker, from its start to the shrunk counterexample. The store on
hashicorp/raft needs Go, and its first build is not counted. The exit code is 1 after a miss or a false alarm.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Final

from checker.pipes.build import build_go_tests

EXAMPLES: Final = Path(__file__).resolve().parent.parent / "examples"
STORE: Final = EXAMPLES / "hashicorp_store"
PRIMARY_BACKUP: Final = ("stale_read", "lost_write", "applied_twice", "hang", "fixed")
STATE_MACHINE: Final = ("omitted_field", "aliased_snapshot", "merging_restore", "clock", "map_order")
NAMES: Final = (*PRIMARY_BACKUP, "local_read", *STATE_MACHINE, "fixed_store")
LIMIT_S: Final = 120


def command_of(name: str, seed: int, limit_s: int) -> list[str | Path]:
    """Return the command that tests the system *name*, and build its program."""
    if name in PRIMARY_BACKUP:
        system = f"{EXAMPLES / 'primary_backup.py'}:{name}"
    else:
        system, tests = "scenarios.gotest:TestSearch", build_go_tests(STORE)
        if name in STATE_MACHINE:
            return [tests, "-test.run=TestTable"]
    flags = (f"--system={system}", f"--seed={seed}", f"--limit=time={limit_s}", "--workers=1", "--json")
    return [Path(sys.executable).with_name("raftframe"), "check", *flags]


def measure(name: str, seed: int, limit_s: int) -> int:
    """Print one row, and return the exit code of its command."""
    command, before = command_of(name, seed, limit_s), os.times()
    done = subprocess.run(command, cwd=STORE, env=os.environ | {"SEEDED_BUG": name}, capture_output=True, check=False)
    _, _, user_s, system_s, wall_s = (end - start for start, end in zip(before, os.times(), strict=True))
    result = " ".join((done.stdout + done.stderr).decode().split())[:120]
    if done.stdout.startswith(b"{") and "sampling" in (report := json.loads(done.stdout)):
        found = ", ".join(one["property"] for one in report["violations"]) or report["verdict"]
        result = f"{found} after {report['sampling']['runs']:,} runs"
    print(f"{name:17} seed {seed} {wall_s:7.2f} s {user_s + system_s:7.2f} CPU s  {result}", flush=True)
    return done.returncode


def main() -> None:
    """Print a row for each system and seed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(NAMES))
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--quiet-s", type=int, default=300)
    given, expected = parser.parse_args(), []
    for name in sorted({*given.names} - {*NAMES}):
        parser.error(f"there is no system {name}")
    for name in given.names or NAMES:
        if name.startswith("fixed"):
            expected.append(measure(name, 0, given.quiet_s) == 0)
        else:
            seeds = range(1 if name in STATE_MACHINE else given.seeds)
            expected += [measure(name, seed, LIMIT_S) == 1 for seed in seeds]
    sys.exit(not all(expected))


if __name__ == "__main__":
    main()
