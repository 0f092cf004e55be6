"""Shows what each strategy of random simulation contributes on the bugs of the corpus, except for the Rafts.

    python -m benchmarks.corpus.strategies [--seconds 8] [--seed 0] [--without RULE] [PROGRAM[/BUG] ...]

Each search goes on after a failing run, and shrinks nothing. A run does not depend on the earlier ones, so one search
shows what would be lost without each strategy. `--without` switches off a rule that all strategies share.
The search then ends at its first failing run, whose time is to be compared with that of a search with the rule.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import redirect_stdout, suppress
from multiprocessing import get_context
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, Final
from unittest.mock import patch

from attrs import Factory, define

from benchmarks.corpus.__main__ import label, select
from benchmarks.corpus.catalog import CorpusProgram
from benchmarks.running import machine

EARLY_S: Final = 2
RULES: Final = {
    "elapsing": ("checker.simulation.strategy.ELAPSE_RATE", 0.0),
    "short-runs": ("checker.simulation.guide.Guide.begins_with_short_runs", False),
    "quick-recovery": ("checker.workloads.guide.ServiceGuide.recovers_quickly", lambda *_: False),
}


@define
class StrategyCounts:
    """The failing runs and the CPU seconds of each strategy in one search, and the time of the first failure."""

    failures: Counter[str] = Factory(Counter)
    seconds: dict[str, float] = Factory(dict)
    first_s: float | None = None


def count_failures(program: CorpusProgram, bug: str, seed: int, limit_s: float, rule: str | None) -> StrategyCounts:
    """Search *program* with *bug*. Call this in a new process, since it imports the program and patches classes."""
    clocks = resolve_name("checker.engine.search_clock")
    clocks.REAL_CLOCK = clocks.SearchClock.of(time.process_time)  # Other modules copy the name when they are imported.
    sampler_class, counts = resolve_name("checker.simulation.sampler:Sampler"), StrategyCounts()
    take_run = sampler_class._take_run

    def counted_run(sampler: Any, slot: int) -> Any:
        begin_s, before = time.process_time(), Counter(sampler._own.strategy_runs)
        has_run = take_run(sampler, slot)
        (strategy,), now_s = sampler._own.strategy_runs - before, time.process_time()
        counts.seconds[strategy] = counts.seconds.get(strategy, 0) + now_s - begin_s
        if now_s > limit_s or (rule and counts.first_s):
            sampler.end()
        elif sampler._pending:
            counts.failures[strategy] += 1
            counts.first_s = counts.first_s or now_s
        sampler._pending.clear()
        return has_run

    patch.object(sampler_class, "_take_run", counted_run).start()
    patch.object(sampler_class, "_can_afford", lambda *_: False).start()  # An audit would repeat a failing run.
    if rule is not None:
        patch(*RULES[rule]).start()
    os.environ["RAFTFRAME_PROGRESS"] = "off"
    sys.argv = ["raftframe", "check", *program.check, f"--seed={seed}", "--workers=1", "--runs=1000000"]
    with tempfile.TemporaryDirectory() as folder, Path(os.devnull).open("w") as nowhere:
        os.chdir(program.copy_to(Path(folder, "program"), bug))
        with redirect_stdout(nowhere), suppress(SystemExit):
            resolve_name("raftframe_entry:main")()
    return counts


def summary(searches: list[StrategyCounts]) -> str:
    """Return a row for each strategy, and the total."""
    rows = [f"{'strategy':20}{'CPU s':>8}{'failing runs':>14}{'bugs':>6}{'only by it':>12}"]
    for name in sorted({name for one in searches for name in one.seconds}):
        finds = [one.failures for one in searches if one.failures[name]]
        rows.append(
            f"{name:20}{sum(one.seconds.get(name, 0) for one in searches):8.0f}"
            f"{sum(one[name] for one in finds):14}{len(finds):6}{sum(len(one) == 1 for one in finds):12}"
        )
    times_s = [one.first_s for one in searches if one.first_s]
    early = f"{sum(time_s <= EARLY_S for time_s in times_s)} of them within {EARLY_S} s"
    return "\n".join((*rows, f"\nfound {len(times_s)} of {len(searches)} bugs, {early}"))


def main() -> None:
    """Search the selected bugs, and print a row for each."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PROGRAM[/BUG]", help="only these")
    parser.add_argument("--seconds", type=float, default=8, help="CPU time of each search, with start-up")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--without", choices=RULES, help="switch this rule off")
    given, searches = parser.parse_args(), []
    try:
        versions = select(given.names, includes_held_out=False)
    except ValueError as error:
        parser.error(str(error))
    print(f"{machine()}\n\n{'bug':48}{'first s':>8}  failing runs")
    with ProcessPoolExecutor(1, get_context("spawn"), max_tasks_per_child=1) as pool:
        for program, bug in versions:
            if bug is not None and "raft" not in program.tags:
                counts = pool.submit(count_failures, program, bug, given.seed, given.seconds, given.without).result()
                searches.append(counts)
                first = f"{counts.first_s:.1f}" if counts.first_s else "-"
                shown = ", ".join(f"{name} {count}" for name, count in counts.failures.most_common())
                print(f"{label(program.folder.name, bug):48}{first:>8}  {shown}".rstrip(), flush=True)
    print(f"\n{summary(searches)}")


if __name__ == "__main__":
    main()
