"""Measures the reductions of a default search, for the tables of docs/reductions.md.

python -m benchmarks.reductions --each       each reduction on top of the previous ones
python -m benchmarks.reductions --five       five servers, with all reductions
python -m benchmarks.reductions --mutants    each planted bug, with all reductions and with none
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from attrs import frozen

from benchmarks.spaces import table
from checker.explore import NO_LIMITS, Limits, Reduced, Report, check
from checker.model.properties import Property
from checker.model.system import Bounds, System
from checker.raft.mutants import MUTANTS, Mutant
from checker.raft.properties import RAFT_PROPERTIES
from checker.raft.spaces import Space
from checker.reductions.choice import REDUCTIONS
from examples.raft_core import election_safety, raft_core
from raftframe import Options

PLAIN = Options(noop=False, announce_commit=False)
RUNS = 3


@frozen
class Case:
    """A state space and the properties to check in it."""

    name: str
    system: System
    properties: Sequence[Property]
    bounds: Mapping[str, int]
    network: str = "unordered"

    def check(self, reduce: Sequence[str] | None = None, limits: Limits = NO_LIMITS) -> Report:
        """Search the space with the reductions *reduce*; None stands for all."""
        return check(
            self.system,
            properties=self.properties,
            bounds=Bounds(self.bounds),
            network=self.network,
            limits=limits,
            strategy=Reduced(reduce),
        )


def core(servers: int = 3, network: str = "unordered", **bounds: int) -> Case:
    """Return a space of `examples/raft_core.py`."""
    name = _name("raft_core", servers, network, bounds)
    return Case(name, raft_core(servers), (election_safety,), bounds, network)


def raft(options: Options = PLAIN, *, servers: int = 3, **bounds: int) -> Case:
    """Return a space of raftframe's Raft with its default properties."""
    name = _name("Raft" if options.noop else "Raft, no no-op", servers, "unordered", bounds)
    return Case(name, Space(bounds=bounds, options=options, servers=servers).cluster(), RAFT_PROPERTIES, bounds)


def _name(system: str, servers: int, network: str, bounds: Mapping[str, int]) -> str:
    words = [system, *(f"{count} {name}" for name, count in bounds.items())]
    words += [f"{servers} servers"] if servers != 3 else []
    words += [network] if network != "unordered" else []
    return ", ".join(words)


EACH: Sequence[tuple[Callable[[], Case], int]] = (  # with the smallest number of reductions to use
    (lambda: core(timeouts=2, commands=1), 0),
    (lambda: core(timeouts=2), 0),
    (lambda: core(network="ever-sent", timeouts=2), 0),
    (lambda: raft(Options(), timeouts=2), 0),
    (lambda: raft(timeouts=1, crashes=1, restarts=1, drops=1), 0),
    (lambda: raft(timeouts=2, crashes=1, restarts=1), 3),
    (lambda: raft(Options(), timeouts=2, crashes=1, restarts=1), 3),
    (lambda: raft(Options(), timeouts=2, crashes=2, restarts=2), 3),
)
FIVE: Sequence[Callable[[], Case]] = (
    lambda: core(5, timeouts=2),
    lambda: core(5, timeouts=2, commands=1),
    lambda: core(5, timeouts=3),
)


def each() -> Iterator[tuple[str, ...]]:
    """Yield a row for each space and each number of reductions."""
    yield "space", "reductions", "states", "stand for", "transitions", "search"
    for make, least in EACH:
        for count in range(least, len(REDUCTIONS) + 1):
            case, kinds = make(), REDUCTIONS[:count]
            report = case.check(kinds)
            assert report.verdict == "pass" and not report.not_reduced
            if kinds and kinds[-1] not in report.reduced_by:  # nothing crashes in this space
                continue
            represented = "" if report.states_represented is None else f"{report.states_represented:,}"
            counts = f"{report.states:,}", represented, f"{report.transitions:,}"
            yield case.name, ", ".join(kinds) or "none", *counts, f"{report.seconds:.2f} s"


def five() -> Iterator[tuple[str, ...]]:
    """Yield a row for each space of five servers."""
    yield "space", "states", "transitions", "stand for", "depth", "search", "verdict"
    for make in FIVE:
        case = make()
        report = case.check(REDUCTIONS, Limits(time_s=480, memory_bytes=6 << 30))
        counts = (report.states, report.transitions, report.states_represented or report.states, report.depth)
        yield case.name, *(f"{count:,}" for count in counts), f"{report.seconds:.1f} s", report.verdict


def mutants() -> Iterator[tuple[str, ...]]:
    """Yield a row for each planted bug."""
    yield "planted bug", "states, none", "default", "steps, none", "default", "found in", "none", "default", "ratio"
    for mutant in MUTANTS:
        (full, none_s), (report, default_s) = search_mutant(mutant, ()), search_mutant(mutant, None)
        sizes = full.states, report.states, full.distinct_steps, report.distinct_steps
        space = "reduced" if report.reduced_by else "full"
        times = f"{none_s:.2f} s", f"{default_s:.2f} s", f"{default_s / none_s:.2f}"
        yield mutant.name, *(f"{size:,}" for size in sizes), space, *times


def search_mutant(mutant: Mutant, reduce: Sequence[str] | None) -> tuple[Report, float]:
    """Return the report of the search for *mutant*, and the median of its processor times."""
    times = []
    for _ in range(RUNS):
        system = mutant.system()
        properties, initial = mutant.properties_of(system), mutant.start(system)
        begin_s = time.process_time()
        report = check(
            system,
            properties=properties,
            bounds=mutant.bound,
            network=mutant.network,
            initial=initial,
            goal=mutant.goal,
            strategy=Reduced(reduce),
        )
        times.append(time.process_time() - begin_s)
    return report, statistics.median(times)


def main() -> None:
    """Print the requested table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    choice = parser.add_mutually_exclusive_group(required=True)
    for rows in (each, five, mutants):
        choice.add_argument(f"--{rows.__name__}", dest="rows", action="store_const", const=rows)
    header, *rows = parser.parse_args().rows()
    print(table(header, rows))


if __name__ == "__main__":
    main()
