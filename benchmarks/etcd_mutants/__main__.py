"""Counts the mutants of etcd's raft that the portable suite, the search and the library's own tests kill. It needs Go.

    python -m benchmarks.etcd_mutants
    python -m benchmarks.etcd_mutants --skip 100 --keep build/mutants
    python -m benchmarks.etcd_mutants 'raft.go:787:3-16 statement dropped' --search-all

Rules make the mutants: a comparison flipped, its bound moved (< for <=), one added to or taken from an index or a term,
one condition of several dropped, a statement dropped. A check kills a mutant if it fails with it, and passes without.
The suite and the search run examples/etcd_raft, with the library's own stale read mended.

`labels.txt` can declare a mutant harmless. One without a label counts as harmful. The search takes only the harmful
ones that the suite has left.

Some conformance scenarios were written to kill the first mutants, so their score is biased. For a fair score, take
later mutants with `--skip`, and label the harmless ones among them.
"""

from __future__ import annotations

import argparse
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from attrs import frozen

from benchmarks.etcd_mutants.checks import CheckResult, CheckRunner, library_checks, search_checks, suite_checks
from benchmarks.etcd_mutants.mutants import HERE, Mutation, draw, prepare
from checker import UsageError, build_program
from checker.errors import did_you_mean


@frozen
class MutantRow:
    """The failure with which each method has killed a mutant, or None. It lacks a method that was not tried."""

    mutant: Mutation
    kills: Mapping[str, CheckResult | None]

    @property
    def survives(self) -> bool:
        """True if neither the suite nor the search kills the mutant."""
        return not self.kills["suite"] and not self.kills.get("search")


def read_labels(text: str) -> dict[str, str]:
    """Return `harmful` or `harmless` for the name of each mutant in the *text* of `labels.txt`."""
    rows = (line.split(" | ") for line in text.splitlines() if line and not line.startswith("#"))
    return {name: label for name, label, _reason in rows}


def summary(rows: Sequence[MutantRow], labels: Mapping[str, str]) -> Iterator[str]:
    """Yield the lines with the counts. A mutant without a label counts as harmful."""
    for method, title in ("suite", "the suite"), ("search", "the search"), ("tests", "the library's tests"):
        tried = [row.kills[method] for row in rows if method in row.kills]
        which = " harmful ones that the suite has left" if len(tried) < len(rows) else ""
        yield f"killed by {title}: {sum(map(bool, tried))} of {len(tried)}{which}"
    left = Counter(labels.get(row.mutant.name, "without a label") for row in rows if row.survives)
    killed = len(rows) - left.total()
    yield f"killed by the suite or the search: {killed} of {len(rows)}"
    yield f"survivors (model-labelled): {', '.join(f'{n} {label}' for label, n in sorted(left.items())) or 'none'}"
    harmful = [row for row in rows if labels.get(row.mutant.name) != "harmless"]
    found, by_tests = sum(not row.survives for row in harmful), sum(bool(row.kills["tests"]) for row in harmful)
    yield f"without the harmless ones: suite and search kill {found} of {len(harmful)}, the library's tests {by_tests}"


def _print_row(row: MutantRow, label: str, files: int) -> None:
    code = " ".join(row.mutant.code.split())[:70]
    print(f"{'SURVIVES' if row.survives else 'killed':8} {row.mutant.name} in {row.mutant.function}: {code}")
    kills = [f"{kill.check.partition('@')[0]} ({kill.failure[:70]})" for kill in row.kills.values() if kill]
    notes = [label, f"{files} files reach it" if row.survives else ""]
    print(f"{'':8} {'; '.join(filter(None, [*notes, *kills]))}")


def _chosen(mutants: Sequence[Mutation], given: argparse.Namespace) -> list[Mutation]:
    known = [one.name for one in mutants]
    for name in {*given.names} - {*known}:
        raise UsageError(f"no mutant is called {name!r}; {did_you_mean(name, known)}")
    named = [one for one in mutants if one.name in given.names]
    return named or draw(mutants, seed=given.seed, skip=given.skip, count=given.count)


def _measure(folder: Path, given: argparse.Namespace) -> None:
    mutants, module = prepare(folder), f"{folder}/example/adapter.py"
    chosen, labels = _chosen(mutants, given), read_labels((HERE / "labels.txt").read_text())
    program = build_program(folder / "example")  # its name changes with its contents
    runner = CheckRunner(folder / f"{program.name}.jsonl", given.workers)
    suite, search, tests = suite_checks(module), search_checks(f"{module}:raft", given.runs), library_checks(folder)
    print(
        f"{len(chosen)} of {len(mutants)} mutants, {len(suite)} runs of files, a search of {given.runs} runs",
        flush=True,
    )
    for result in runner.baseline([*suite, *search, *tests]):
        if result.failure:
            print(f"left out, because it fails without a mutant: {result.check} ({result.failure})")
    numbers = [one.number for one in chosen]
    kills = {"suite": runner.kills(numbers, suite)}
    left = [one.number for one in chosen if not kills["suite"][one.number] and labels.get(one.name) != "harmless"]
    kills["search"] = runner.kills(numbers if given.search_all else left, search)
    kills["tests"] = runner.kills(numbers, tests)
    rows = [MutantRow(one, {name: of[one.number] for name, of in kills.items() if one.number in of}) for one in chosen]
    for row in rows:
        _print_row(row, labels.get(row.mutant.name, ""), len(runner.reaching(row.mutant.number, suite)))
    print("\n".join(summary(rows, labels)))


def main() -> None:
    """Print two lines for each mutant, and the counts."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="MUTANT", help="these mutants instead of a draw")
    parser.add_argument("--seed", type=int, default=0, help="decides the order in which mutants are drawn")
    parser.add_argument("--skip", type=int, default=0, help="leave out so many mutants of that order")
    parser.add_argument("--count", type=int, default=100, help="number of mutants (default: 100)")
    parser.add_argument("--runs", type=int, default=150, help="random runs of each search (default: 150)")
    parser.add_argument("--search-all", action="store_true", help="also search harmless and killed mutants")
    parser.add_argument("--workers", type=int, default=1, help="number of processes (default: 1)")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep results here, and go on from those it has")
    given = parser.parse_args()
    if min(given.skip, given.runs) < 0 or min(given.count, given.workers) < 1:
        parser.error("--skip and --runs are at least 0, and --count and --workers at least 1")
    with tempfile.TemporaryDirectory() as temporary:
        try:
            _measure((given.keep or Path(temporary)).resolve(), given)
        except UsageError as error:
            parser.exit(2, f"{error}\n")


if __name__ == "__main__":
    main()
