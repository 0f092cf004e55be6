"""Measures what each strategy and heuristic of Raft's random simulation contributes, on seeded bugs.

    python -m benchmarks.raft_strategies
    python -m benchmarks.raft_strategies --events 5000 raft_snapshots/stale_snapshot commits_old_term_by_counting

The time to a first failing run is too noisy to compare two searches. So the search of each bug goes on after a failure,
and counts the failing runs. Each heuristic is switched off in a random half of the runs, independently of the others.
The conformance scenarios are left out, because many were written for these bugs. Budgets count events.

A row compares the failures per event of the runs that have a strategy or a heuristic with those of the runs that lack
it. A bug is `sooner` or `later` if the rates differ by more than chance explains (binomial test, p < 0.05).
`failures` counts the failing runs that have it, and `expected` is that number if it made no difference.

The sample is small, so it shows only large effects, and a heuristic can matter for a bug that these short searches do
not reach. For example, two lease bugs need disturbed elections, and about 2,000 runs each. Before you remove a
heuristic, run `tests/quality/test_found_without_bounds.py` without it. The strategy `aimed faults` first repeats the
beginning of an earlier run, so expect it to find easy bugs later.

* An inserted read is sent while a server is in a rare state.
* A burst is 10 or 100 commands in a row.
* In a disturbed election, servers restart or receive old messages while they vote.
* A rival candidate campaigns in the same term as another server.
* An election by old members uses the configuration of a server that has missed a membership change.
* An early recovery check starts as soon as a leader seems unable to commit.
* The heuristics whose names begin with `plans` add steps to the scenarios of the strategy `sampled plans`.
"""

from __future__ import annotations

import argparse
import json
import math
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, chdir, closing, contextmanager
from importlib import import_module
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import patch

from benchmarks.corpus.catalog import PROGRAMS, CorpusProgram
from benchmarks.planted_bugs import open_arguments
from checker.model.state_space import StateSpace
from checker.raft.mutants import MUTANTS, find_mutant
from checker.raft.simulation import insertions, leader_terms, portfolio, situations
from checker.raft.simulation.leader_terms import LeaderTermStrategy
from checker.raft.simulation.plans import sampling
from checker.search.problem import Predicates
from checker.simulation.sampler import Sampler, Task
from checker.simulation.search import without_bounds
from checker.simulation.variants import SimulationConfig
from checker.traces.replay import Properties

CORPUS = ("raft_membership", "raft_rpc_threads", "raft_snapshots")
ENOUGH_FAILURES = 15
SIGNIFICANT = 0.05


def _nothing(*_arguments: object) -> None:
    return None


def _unchanged(_perturbation: object, step: object) -> list[object]:
    return [step]


def _without_rewrite(name: str) -> Any:
    return patch.object(
        sampling,
        "_REWRITES",
        [(_unchanged if one.__name__ == name else one, needs) for one, needs in sampling._REWRITES],
    )


HEURISTICS: dict[str, Callable[[], Any]] = {
    "inserted reads": lambda: patch.object(situations, "MOST_READS", 0),
    "bursts": lambda: patch.object(insertions.BurstInserter, "after_step", _nothing),
    "requests to deposed leaders": lambda: patch.object(LeaderTermStrategy, "_visit", _nothing),
    "disturbed elections": lambda: patch.object(LeaderTermStrategy, "_disturb", _nothing),
    "rival candidates": lambda: patch.object(LeaderTermStrategy, "_contest", _nothing),
    "elections by old members": lambda: patch.object(leader_terms, "OLD_CONFIGURATION_RATE", 0),
    "early recovery checks": lambda: patch.object(LeaderTermStrategy, "seems_stuck", _nothing),
}
"""Each function returns a context in which that heuristic is off."""
SCOPES = {"inserted reads": "", "bursts": portfolio.FAILOVERS}  # the others belong to the leader terms
PERTURBATIONS = sorted({rewrite.__name__ for rewrite, _ in sampling._REWRITES})


@contextmanager
def _arguments(bug: str) -> Iterator[dict[str, Any]]:
    """Yield the system and the properties of a mutant of the built-in Raft, or of PROGRAM/BUG in the corpus."""
    if "/" not in bug:
        yield open_arguments(find_mutant(bug), is_planted=True)
        return
    program, name = bug.split("/")
    with tempfile.TemporaryDirectory() as temporary:
        folder = CorpusProgram.read(PROGRAMS / program).copy_to(Path(temporary, program), name)
        with chdir(folder), patch.object(sys, "path", [str(folder), *sys.path]):
            raft = import_module("adapter").raft
            yield {"system": raft, "properties": raft.properties, "network": raft.network}
        for file in folder.glob("*.py"):
            sys.modules.pop(file.stem, None)


def _sampler(seed: int, system: Any, properties: Any, network: str = "unordered") -> Sampler:
    checked, bounds = Properties.by_shape(properties), without_bounds(system, network, None, has_temporal=False)
    space = StateSpace(
        system=system, bounds=bounds, network=network, monitors=checked.monitors, step_rules=checked.step_rules
    )
    config = SimulationConfig(space=space, properties=checked, predicates=Predicates.of(None, (), ()))
    return Sampler(Task(config=config), seed)


def measure(bug: str, most_events: int, seed: int) -> list[tuple[list[str], int, bool]]:
    """Return for each run its strategy and heuristics, its events, and whether it has failed."""
    runs: list[tuple[list[str], int, bool]] = []
    random = Random(seed)
    with (
        _arguments(bug) as arguments,
        patch.multiple(portfolio, conformance_plans=tuple, core_plans=lambda _: [], FIRST_RUNS=0),
        patch("checker.simulation.sampler._is_audited", return_value=False),
        closing(_sampler(seed, **arguments)) as sampler,
    ):
        while sampler._counts.moves < most_events and sum(failed for *_, failed in runs) < ENOUGH_FAILURES:
            has = [name for name in (*HEURISTICS, *PERTURBATIONS) if random.random() < 0.5]
            before = Counter(sampler._own.strategy_moves)
            with ExitStack() as switches:
                for name in {*HEURISTICS, *PERTURBATIONS}.difference(has):
                    switches.enter_context(HEURISTICS[name]() if name in HEURISTICS else _without_rewrite(name))
                sampler._take_run(0)
            has_failed = any(not one.rule and not (one.stuck and one.stuck.is_excused) for one in sampler._pending)
            sampler._pending.clear()
            for strategy, events in (sampler._own.strategy_moves - before).items():
                runs.append(([strategy, *has], events, has_failed))
    return runs


def _tail(successes: int, trials: int, rate: float) -> float:
    """Return the probability of at least so many *successes*."""
    return sum(math.comb(trials, k) * rate**k * (1 - rate) ** (trials - k) for k in range(successes, trials + 1))


def _row(name: str, results: dict[str, Sequence[Any]], verbose: bool) -> str:
    """Compare a strategy with all others, and a heuristic within the strategy that it belongs to."""
    scope = (
        portfolio.PLANS if name in PERTURBATIONS else SCOPES.get(name, portfolio.TERMS) if name in HEURISTICS else ""
    )
    sooner, later, found, expected = [], [], 0, 0.0
    for bug, every in results.items():
        runs = [run for run in every if not scope or scope in run[0]]
        share = sum(events for has, events, _ in runs if name in has) / max(1, sum(events for _, events, _ in runs))
        failures, own = sum(failed for *_, failed in runs), sum(failed for has, _, failed in runs if name in has)
        sooner += [bug] * (_tail(own, failures, share) < SIGNIFICANT)
        later += [bug] * (_tail(failures - own, failures, 1 - share) < SIGNIFICANT)
        found, expected = found + own, expected + share * failures
    return f"| {name} | {len(sooner)} | {len(later)} | {found} | {expected:.0f} |" + f" {sooner}" * verbose


def main() -> None:
    """Print a row for each strategy and heuristic."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("bugs", nargs="*", metavar="BUG", help="only these seeded bugs")
    parser.add_argument("--events", type=int, default=12_000, help="for each bug")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--keep", type=Path, help="a file that keeps the runs; a bug in it is not searched again")
    parser.add_argument("-v", "--verbose", action="store_true", help="name the bugs that are found `sooner`")
    given = parser.parse_args()
    corpus = [f"{name}/{bug}" for name in CORPUS for bug in CorpusProgram.read(PROGRAMS / name).bugs]
    results = json.loads(given.keep.read_text()) if given.keep and given.keep.exists() else {}
    for bug in given.bugs or [*(mutant.name for mutant in MUTANTS if mutant.goal is None), *corpus]:
        if bug not in results:
            results[bug] = measure(bug, given.events, given.seed)
            if given.keep:
                given.keep.write_text(json.dumps(results))
    found = sum(any(failed for *_, failed in runs) for runs in results.values())
    print(f"found {found} of {len(results)}\n")
    print("| strategy or heuristic | sooner | later | failures | expected |", "| --- " * 5 + "|", sep="\n")
    strategies = sorted({has[0] for runs in results.values() for has, _, _ in runs})
    for name in (*strategies, *HEURISTICS, *PERTURBATIONS):
        print(_row(name, results, given.verbose))


if __name__ == "__main__":
    main()
