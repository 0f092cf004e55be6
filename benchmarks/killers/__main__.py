"""Prints, for each file of the conformance suite, a seeded bug on which it fails at its own check.

    python -m benchmarks.killers [TOPIC or FILE ...] [--search] [--fewest-features]

The exit code is 1 if a file has no killer. For such a file, `--search` tries every mutant, and prints each line that
`killers.txt` could have. Record the bug that the file is about, or add it to `benchmarks/killers/mutants`.

`--fewest-features` runs the mutants of those files instead, each on a Raft with only the features that its bug needs.
For a mutant that survives, `--search` tries every file that such a Raft runs. Add one to `needs.txt`, or write one.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress

from benchmarks.killers.mutants import ALL_MUTANTS
from benchmarks.killers.needs import Bug, read_bugs
from benchmarks.killers.verify import FILES, Killer, NoKillError, check_controls, own_failure, read_record


def search(file: str) -> Iterator[Killer]:
    """Yield each mutant that is a killer of *file*. A no-op hides some bugs, so each also runs without one."""
    for name in ALL_MUTANTS:
        for killer in Killer(name), Killer(name, ("noop=0", "announce_commit=0")):
            with suppress(NoKillError):
                own_failure(file, killer)
                check_controls(file, killer)
                yield killer
                break


def report(file: str, killer: Killer | None) -> bool:
    """Print the line of *file*, and return whether *killer* is one."""
    if killer is None:
        print(f"{file:60} NO KILLER: killers.txt has no line for it")
        return False
    try:
        failure = own_failure(file, killer)
        check_controls(file, killer)
    except NoKillError as error:
        print(f"{file:60} NO KILLER: with {killer}, {error}")
        return False
    print(f"{file:60} {killer}: {failure.check} in line {failure.line}", flush=True)
    return True


def report_bug(bug: Bug, *, searches: bool) -> bool:
    """Print the line of *bug*, and return whether the suite detects it with the fewest features."""
    title = f"{bug.mutant:66} with {', '.join(sorted(bug.needs)) or 'no feature'}:"
    try:
        print(title, bug.detecting_file(), flush=True)
    except NoKillError as error:
        print(title, f"SURVIVES: {error}")
        for file in bug.search() if searches else ():
            print(bug.mutant, *sorted(bug.needs), file, flush=True)
        return False
    return True


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark, and return its exit code."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="such as commit or commit/figure_8; the default is the whole suite")
    parser.add_argument("--search", action="store_true", help="try every mutant on the files without a killer")
    parser.add_argument("--fewest-features", action="store_true", help="turn off the features that a bug does not need")
    given = parser.parse_args(arguments)
    files = [] if given.names else FILES
    for name in given.names:
        matches = [file for file in FILES if name in (file, file.partition("/")[0])]
        files += matches or parser.error(f"the suite has no {name!r}; name a topic or a file, such as commit/figure_8")
    record = read_record()
    if given.fewest_features:
        bugs = [bug for bug in read_bugs(record).values() if bug.killers.keys() & files]
        detected = sum(report_bug(bug, searches=given.search) for bug in bugs)
        print(f"{detected} of {len(bugs)} mutants are detected with the fewest features")
        return int(detected < len(bugs))
    missing = [file for file in files if not report(file, record.get(file))]
    print(f"{len(files) - len(missing)} of {len(files)} files fail at their own check")
    for file in missing if given.search else ():
        for killer in search(file):
            print(file, killer, flush=True)
    return int(bool(missing))


if __name__ == "__main__":
    sys.exit(main())
