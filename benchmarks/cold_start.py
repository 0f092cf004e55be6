"""Compares commands with an empty cache of machine code and with a full one: `python -m benchmarks.cold_start`.

Times are processor times of the whole command, with the processes that it waits for: the least of three runs.
"""

from __future__ import annotations

import json
import os
import resource
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.spaces import table
from checker.engine.native.compiled import KERNELS
from checker.model.support.disk_cache import FOLDER

LOCK = "examples/lock_server.py"
COMMANDS = {
    "a planted bug of Raft": "check --bound timeouts=3 --mutant counts_stale_votes",
    "the lock server": f"check --system {LOCK}:lock_server --invariant {LOCK}:mutual_exclusion --network ever-sent"
    " --bound wishes=3 --bound releases=1",
    "the recovery of two servers": "check --eventually leader --servers 2",
    "a history of 200 calls": "linearize {history} --model register",
}


def write_history(path: Path) -> None:
    """Write a history in which two clients write and read at the same time."""
    lines = []
    for value in range(100):
        calls = ((0, "write", value), (1, "read", None))
        lines += [{"process": client, "type": "invoke", "f": name, "value": given} for client, name, given in calls]
        lines += [{"process": client, "type": "ok", "f": name, "value": value} for client, name, _given in calls]
    path.write_text("".join(f"{json.dumps(line)}\n" for line in lines), encoding="utf-8")


def processor_s(command: str, **environment: str) -> float:
    """Return the processor time of `raftframe` with the words of *command*."""
    program = [sys.executable, "-c", "from raftframe_entry import main; main()", *command.split()]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(program, env={**os.environ, **environment}, capture_output=True, text=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if done.returncode not in (0, 1):
        raise RuntimeError(done.stderr)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def cold_s(command: str) -> float:
    """Return the processor time of *command* with an empty cache."""
    with TemporaryDirectory() as empty:
        return processor_s(command, **{FOLDER: empty})


def main() -> None:
    """Print the table."""
    rows = []
    with TemporaryDirectory() as folder:
        write_history(history := Path(folder, "history.jsonl"))
        for name, pattern in COMMANDS.items():
            command = pattern.format(history=history)
            processor_s(command, **{KERNELS: "native"})  # this fills the usual cache
            cold, warm = (min(measure(command) for _ in range(3)) for measure in (cold_s, processor_s))
            rows.append([name, f"{cold:.2f}", f"{warm:.2f}", f"{cold / warm:.1f}"])
    print(table(["command", "empty cache s", "full cache s", "factor"], rows))


if __name__ == "__main__":
    main()
