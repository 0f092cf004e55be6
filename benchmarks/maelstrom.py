"""Measures `raftframe maelstrom test` on the broadcast example: `python -m benchmarks.maelstrom`."""

from __future__ import annotations

import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.running import machine, run
from benchmarks.spaces import table

EXAMPLE = Path(__file__).parents[1] / "examples" / "maelstrom_broadcast.py"
COMMAND = "maelstrom test -w broadcast --node-count 3 --nemesis partition --workers 1 --limit time=900"


def measure(name: str, flags: str, exit_code: int) -> list[str]:
    """Return the row of the whole command with further *flags*. Raise RuntimeError for another *exit_code*."""
    program = [sys.executable, "-c", "from raftframe_entry import main; main()", *COMMAND.split()]
    with TemporaryDirectory() as folder:
        result = run([*program, "--bin", str(EXAMPLE), *flags.split()], Path(folder))
    runs = re.search(r"^(?:pass|fail): .*? ([\d,]+) (?:random )?run", result.output, re.MULTILINE)
    if result.exit_code != exit_code or runs is None:
        raise RuntimeError(result.output)
    return [name, runs[1], f"{result.processor_seconds:.1f}", f"{result.peak_bytes / 2**20:.0f}"]


def main() -> None:
    """Print the table."""
    rows = [measure(f"seeded bug, seed {seed}", f"--seed {seed}", 1) for seed in range(3)]
    rows += [measure("fixed", f"--runs {runs} -- --fixed", 0) for runs in (40, 400)]
    print(machine())
    print(table(["node", "runs", "CPU s", "peak MiB"], rows))


if __name__ == "__main__":
    main()
