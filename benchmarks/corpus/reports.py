"""Measures how soon `check` has reported each bug of the corpus, and how long its counterexample is.

    python -m benchmarks.corpus.reports [--checkout ../older] [--every 4] [--seconds 30] [PROGRAM[/BUG] ...]

A time is the CPU time of the whole command with one worker, including its scenario and its HTML trace. With
--checkout, the versions take turns, each on its own copy of the program. That checkout needs a `.venv`. The limits of
`check` follow the wall clock, so measure on a quiet machine. The exit code is 1 if a failure of this version has no
file.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import Final

from attrs import frozen

from benchmarks.corpus.__main__ import label, select
from benchmarks.corpus.catalog import PROGRAMS, CorpusProgram
from benchmarks.corpus.trials import SAVED
from benchmarks.running import machine, run

LONG_STEPS: Final = 60
ROOT: Final = Path(__file__).resolve().parents[2]


@frozen
class TimedReport:
    """The report of one failure."""

    seconds: float
    steps: int
    has_file: bool

    def __str__(self) -> str:
        return f"{self.seconds:.1f} s, {self.steps} steps{'' if self.has_file else ', no file'}"


def time_report(checkout: Path, name: str, bug: str, flags: Sequence[str]) -> TimedReport | None:
    """Search the program *name* with the version in *checkout*. Return None if no run fails."""
    program = CorpusProgram.read(checkout / PROGRAMS.relative_to(ROOT) / name)
    command = [str(checkout / ".venv/bin/raftframe"), "check", *program.check, *flags]
    outputs = ["--json", f"--write={SAVED}", "--html=found.html"]
    with tempfile.TemporaryDirectory() as scratch:
        folder = program.copy_to(Path(scratch, name), bug)
        # The shell keeps the warnings, which go to standard error, out of the JSON.
        result = run(["sh", "-c", 'exec "$@" > report.json', "sh", *command, *outputs], folder)
        if not (text := (folder / "report.json").read_text(encoding="utf-8")):
            sys.exit(f"{checkout} gives no report of {label(name, bug)}:\n{result.output}")
        if not (violations := json.loads(text)["violations"]):
            return None
        return TimedReport(result.processor_seconds, violations[0]["steps"], (folder / SAVED).exists())


def summary(reports: Mapping[Path, Sequence[TimedReport | None]]) -> str:
    """Return a row for each version. The medians cover the bugs that all versions have found."""
    shared = [place for place, row in enumerate(zip(*reports.values(), strict=True)) if all(row)]
    rows = [f"| version | found | median s of {len(shared)} | over {LONG_STEPS} steps | no file |", "| --- " * 5 + "|"]
    for checkout, column in reports.items():
        found = [report for report in column if report]
        times_s = [report.seconds for place in shared if (report := column[place])]
        cells = (
            checkout.name,
            f"{len(found)} of {len(column)}",
            f"{median(times_s):.1f}" if times_s else "",
            sum(report.steps > LONG_STEPS for report in found),
            sum(not report.has_file for report in found),
        )
        rows.append(f"| {' | '.join(map(str, cells))} |")
    return "\n".join(rows)


def main() -> None:
    """Print a row for each bug, and the summary."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PROGRAM[/BUG]", help="only these")
    parser.add_argument("--checkout", type=Path, help="another version to compare with")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="search only every Nth bug")
    parser.add_argument("--seconds", type=int, default=30, help="the time limit of each search")
    parser.add_argument("--seed", type=int, default=0)
    given = parser.parse_args()
    try:
        bugs = [(one.folder.name, bug) for one, bug in select(given.names, includes_held_out=True) if bug]
    except ValueError as error:
        parser.error(str(error))
    flags = ["--workers=1", f"--seed={given.seed}", f"--limit=time={given.seconds}"]
    checkouts = [ROOT, given.checkout.resolve()] if given.checkout else [ROOT]
    reports: dict[Path, list[TimedReport | None]] = {checkout: [] for checkout in checkouts}
    for checkout in checkouts:
        time_report(checkout, *bugs[0], [*flags, "--runs=1"])  # The first command compiles raftframe's modules.
    print(f"{machine()}\n\n{'bug':56}{''.join(f'{checkout.name:30}' for checkout in checkouts)}".rstrip())
    for name, bug in bugs[:: given.every]:
        for checkout, column in reports.items():
            column.append(time_report(checkout, name, bug, flags))
        cells = "".join(f"{column[-1] or 'missed'!s:30}" for column in reports.values())
        print(f"{label(name, bug):56}{cells}".rstrip(), flush=True)
    print(f"\n{summary(reports)}")
    sys.exit(any(report and not report.has_file for report in reports[ROOT]))


if __name__ == "__main__":
    main()
