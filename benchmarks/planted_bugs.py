"""Measures how many of the planted bugs a default search finds in a cluster that has just started.

    python -m benchmarks.planted_bugs
    python -m benchmarks.planted_bugs commits_old_term_by_counting --seconds 60

Each planted bug comes with a state that shows it after a few steps. Here the search begins at a fresh cluster instead,
so its bounds also allow the history of that state. Bugs that break no property, but prevent something, are left out.

The first call after an installation compiles the kernels, which costs the first bugs some of their time.
"""

from __future__ import annotations

import argparse
import time
from collections import Counter
from collections.abc import Iterator

from attrs import evolve

from checker.explore import Report, check
from checker.model.state_space import LocalEvent
from checker.raft.mutants import MUTANTS, Mutant, find_mutant

SECONDS = 30.0
LINE = "{:<38} {:<17} {:<19} {:>6} {:>9}  {}"


def from_the_beginning(mutant: Mutant) -> Mutant:
    """Return *mutant* with a fresh cluster, and bounds that suffice for its first state and for what follows."""
    requests = (*mutant.prelude_requests, *mutant.requests)
    fresh = evolve(
        mutant,
        requests=requests,
        prelude_requests=(),
        prelude=(),
        initial_logs={},
        initial_term=0,
        initial_terms={},
    )
    return evolve(fresh, bounds=dict(Counter(mutant.bounds) + _spent_on_logs(mutant) + _spent_by_prelude(mutant)))


def _spent_on_logs(mutant: Mutant) -> Counter[str]:
    """Return what the first logs and terms cost: an election for each term, and a command for each distinct entry."""
    logs = mutant.initial_logs.values()
    entries = {log[:length] for log in logs for length in range(1, len(log) + 1)}
    elections = max([mutant.initial_term, *mutant.initial_terms.values(), *(term for log in logs for term in log)])
    spent = Counter(timeouts=elections, commands=len(entries))
    if mutant.options.async_storage:  # a majority stores each vote, and each server its entries
        spent["stores"] = elections * (mutant.servers // 2 + 1) + sum(map(len, logs))
    return spent


def _spent_by_prelude(mutant: Mutant) -> Counter[str]:
    """Return how often the prelude spends each budget."""
    if not mutant.prelude:
        return Counter()
    system = mutant.system()
    kinds = evolve(mutant, requests=(*mutant.prelude_requests, *mutant.requests)).system().local_kinds
    budgets = {kind.name: kind.budget for kind in kinds}
    events = (action for action in mutant.prelude_events(system) if isinstance(action, LocalEvent))
    return Counter(budget for event in events if (budget := budgets[event.kind]) is not None)


def search(mutant: Mutant, seconds: float) -> tuple[Report, float]:
    """Search for *mutant* until *seconds* of processor time have passed. Return the report and the time."""
    system = mutant.system()
    begin_s = time.process_time()
    report = check(
        system,
        properties=mutant.properties_of(system),
        bounds=mutant.bound,
        network=mutant.network,
        stop=lambda: time.process_time() - begin_s > seconds,
    )
    return report, time.process_time() - begin_s


def method(report: Report) -> str:
    """Return the name of the search that gave the answer."""
    return report.decided_by or ("reduced search" if report.reduced_by else "full search")


def rows(mutants: list[Mutant], seconds: float) -> Iterator[tuple[str, ...]]:
    """Yield a row for each planted bug, with the number of events in the run that shows it."""
    for mutant in mutants:
        fresh = from_the_beginning(mutant)
        report, took_s = search(fresh, seconds)
        bounds = " ".join(f"{name}={amount}" for name, amount in fresh.bounds.items())
        if report.violations:
            answer = "found", method(report), str(len(report.violations[0].schedule))
        else:
            answer = "not found" if report.verdict == "unknown" else "not in this space", "", ""
        yield mutant.name, *answer, f"{took_s:.1f} s", bounds


def main() -> None:
    """Print a row for each planted bug, and how many were found."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="BUG", help="only these planted bugs")
    parser.add_argument("--seconds", type=float, default=SECONDS, help="processor time for each bug (default: 30)")
    arguments = parser.parse_args()
    mutants = list(map(find_mutant, arguments.names)) or [mutant for mutant in MUTANTS if mutant.goal is None]
    found = 0
    print(LINE.format("planted bug", "", "method", "events", "processor", "bounds"))
    for row in rows(mutants, arguments.seconds):
        found += row[1] == "found"
        print(LINE.format(*row), flush=True)  # at once, because all bugs take half an hour
    print(f"{found} of {len(mutants)} found")


if __name__ == "__main__":
    main()
