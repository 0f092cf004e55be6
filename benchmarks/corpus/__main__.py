"""Searches the programs of the corpus, with each of their bugs and without. README.md explains the output.

    python -m benchmarks.corpus [--seconds 10] [--seeds 3] [--held-out] [--bugs-only] [PROGRAM[/BUG] ...]
    python -m benchmarks.corpus --verify

The exit code is 1 after a false alarm, an error, or a scenario that `--verify` rejects. A miss is only counted.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from attrs import evolve

from benchmarks.corpus.catalog import NAMES, PROGRAMS, CorpusProgram
from benchmarks.corpus.profiler import FAULTS, PARTS, PHASES, RECOVERY, START_UP
from benchmarks.corpus.trials import SAVED, SearchTrial, scenario_problem, search
from benchmarks.running import machine

CORRECT: Final = "correct"
Versions = Sequence[tuple[CorpusProgram, str | None]]


def label(program: str, bug: str | None) -> str:
    """Return the name by which the command line selects a version of a program."""
    return f"{program}/{bug or CORRECT}"


def select(names: Sequence[str], *, includes_held_out: bool) -> Versions:
    """Return the versions that *names* select, or all. Raise ValueError for a name that selects none."""
    programs = [CorpusProgram.read(PROGRAMS / name) for name in NAMES]
    versions = [(one, bug) for one in programs if includes_held_out or not one.held_out for bug in (None, *one.bugs)]
    known = [{one.folder.name, label(one.folder.name, bug)} for one, bug in versions]
    if unknown := set(names).difference(*known):
        raise ValueError(f"there is no {min(unknown)} in {PROGRAMS}, or it needs --held-out")
    return [version for version, own in zip(versions, known, strict=True) if not names or own.intersection(names)]


def verify(versions: Versions, scratch: Path) -> bool:
    """Print a row for the scenario of each bug. Return True if all are right."""
    problems = []
    for program, bug in versions:
        if bug is not None:
            name = label(program.folder.name, bug)
            problems.append(scenario_problem(program, bug, program.folder / f"{bug}.scenario", scratch / name))
            print(f"{name:48}{problems[-1] or 'ok'}", flush=True)
    return not any(problems)


def measure(program: CorpusProgram, bug: str | None, scratch: Path, seed: int, limit_s: float) -> SearchTrial:
    """Search one version, confirm a find by its saved scenario, and print the row."""
    name = label(program.folder.name, bug)
    folder = scratch / name / str(seed)
    trial = search(program, bug, folder / "search", seed=seed, limit_s=limit_s)
    if (
        bug
        and trial.result == "found"
        and (problem := scenario_problem(program, bug, folder / "search" / SAVED, folder))
    ):
        trial = evolve(trial, result="unconfirmed", remark=f"{trial.remark}; its scenario {problem}")
    figures = f"{trial.search_end_s:10.1f}{trial.total_s:9.1f}{trial.runs:7}"
    print(f"{name:48}{seed:4} {trial.result:12}{figures}  {trial.remark}".rstrip(), flush=True)
    return trial


def summary(trials: Sequence[SearchTrial]) -> str:
    """Return a row for each program, and the totals."""
    columns = ("found", "first run s", "runs/s", "steps/event", "fault events", *PHASES, *PARTS)
    rows = [f"{'program':20}" + "".join(f"{column:>{_width(column)}}" for column in columns)]
    for name in dict.fromkeys(trial.program for trial in trials):
        cells = _cells([trial for trial in trials if trial.program == name])
        rows.append(f"{name:20}" + "".join(f"{a:>{_width(b)}}" for a, b in zip(cells, columns, strict=True)))
    results, with_bug = Counter(trial.result for trial in trials), sum(trial.bug is not None for trial in trials)
    rows += [
        f"\nfound in {results['found']} of {with_bug} searches with a bug; unconfirmed: {results['unconfirmed']}",
        f"false alarms in {results['alarm']} of {len(trials) - with_bug} without; errors: {results['error']}",
    ]
    return "\n".join(rows)


def _width(column: str) -> int:
    return max(7, len(column) + 2)


def _cells(trials: Sequence[SearchTrial]) -> list[str]:
    """Take the rates from the correct program alone, because an early find would leave little but start-up."""
    correct = [trial for trial in trials if trial.bug is None]
    events = sum((trial.events for trial in correct), Counter[str]())
    steps = sum((trial.steps for trial in correct), Counter[str]())
    seconds = {name: sum(trial.seconds.get(name, 0) for trial in trials) for name in (*PHASES, *PARTS)}
    return [
        f"{sum(trial.result == 'found' for trial in trials)}/{len(trials) - len(correct)}",
        _ratio(seconds[START_UP], len(trials), ".1f"),
        _ratio(sum(trial.runs for trial in correct), sum(trial.search_end_s for trial in correct), ".1f"),
        _ratio(steps[FAULTS] + steps[RECOVERY], events[FAULTS] + events[RECOVERY], ".1f"),
        _ratio(events[FAULTS], events[FAULTS] + events[RECOVERY], ".0%"),
        *(_ratio(part, sum(trial.total_s for trial in trials), ".0%") for part in seconds.values()),
    ]


def _ratio(part: float, whole: float, form: str) -> str:
    return format(part / whole, form) if whole else "-"


def main() -> None:
    """Measure or verify the selected programs."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PROGRAM[/BUG]", help=f"only these; BUG may be `{CORRECT}`")
    parser.add_argument("--seconds", type=float, default=10, help="CPU time of each search, with start-up")
    parser.add_argument("--seeds", type=int, default=3, help="search with so many seeds, from 0")
    parser.add_argument("--held-out", action="store_true", help="search the programs that are held out too")
    parser.add_argument("--bugs-only", action="store_true", help="leave out the correct programs")
    parser.add_argument("--verify", action="store_true", help="run each bug's own scenario, and search nothing")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep all files in this new folder")
    given = parser.parse_args()
    if given.keep and given.keep.exists():
        parser.error(f"{given.keep} exists; give --keep a new folder")
    try:
        versions = select(given.names, includes_held_out=given.held_out or given.verify)
    except ValueError as error:
        parser.error(str(error))
    versions = [(one, bug) for one, bug in versions if bug or not given.bugs_only]
    with tempfile.TemporaryDirectory() as temporary:
        scratch = Path(given.keep or temporary).resolve()
        if given.verify:
            sys.exit(not verify(versions, scratch))
        # The first search after a change compiles raftframe's modules, which would count as start-up.
        search(versions[0][0], None, scratch / "warm-up", seed=0, runs=1)
        print(f"{machine()}\n\n{'version':48}seed {'result':12}{'searched s':>10}{'total s':>9}{'runs':>7}")
        trials = [
            measure(*version, scratch, seed, given.seconds) for version in versions for seed in range(given.seeds)
        ]
    print(f"\n{summary(trials)}")
    sys.exit(any(trial.result in ("alarm", "error") for trial in trials))


if __name__ == "__main__":
    main()
