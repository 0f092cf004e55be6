"""Decides whether a mutant is a *killer* of a file of the conformance suite. It is one if all of these hold:

1. The file fails on the mutant, and only after its setup (see `is_after_setup`).
2. The file passes on the same Raft without the bug, with all of its premises.
3. The mutant passes at least half of `SAMPLE`. A Raft that elects nobody fails every file, and shows nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, Final

from attrs import evolve, frozen

from benchmarks.killers.mutants import ALL_MUTANTS
from checker import RaftAdapter
from checker.raft.adapter.builtin import adapt
from checker.raft.adapter.rules import RULES
from checker.raft.features import FEATURES
from checker.raft.mutants.async_storage import LeadsOnAfterAFailedWrite
from raftframe import Options
from raftframe.events import WriteFailed
from raftframe.states.pending_step import PendingStep
from scenarios.language import tree
from scenarios.language.loaded import Instance
from scenarios.language.loader import load
from scenarios.raft.adapter.portable import FOLDER, TOPICS
from scenarios.raft.adapter.vocabulary import NAMED_RAFT
from scenarios.raft.tree import Elect
from scenarios.runner import run_file
from scenarios.runner.results import EXPECTATIONS, Failure, InstanceResult
from scenarios.runner.user_code import load_name

RECORD: Final = Path(__file__).with_name("killers.txt")
FILES: Final = [f"{topic}/{path.stem}" for topic in TOPICS for path in sorted((FOLDER / topic).glob("*.scenario"))]
SAMPLE: Final = (
    *("elections/first_election", "elections/election_raises_the_term", "elections/missing_entry_loses"),
    *("replication/one_entry", "replication/follower_catches_up", "replication/conflicting_entry_is_replaced"),
    *("commit/majority_commits", "clients/answer_after_the_commit"),
)
"""Basic files, which every Raft runs."""
OPTION_OF_NEED: Final = {
    **{name: feature.option for name, feature in FEATURES.items() if feature.option},
    "slow_disks": "async_storage",
    "disk_faults": "async_storage",
    "crash_points": "async_storage",
    "slow_apply": "async_storage",
    "forgetting": "check_quorum",
}

under_test: RaftAdapter | None = None  # The runner imports a system by its name.


@frozen
class Killer:
    """A mutant of the built-in Raft, with *options* such as `noop=0` beside those that the file requires.

    For another Raft, *mutant* is `MODULE:NAME` of a pair of adapters: without the bug, and with it.
    """

    mutant: str
    options: tuple[str, ...] = ()

    def __str__(self) -> str:
        return " ".join((self.mutant, *self.options))

    def adapter(self, file: str, *, has_bug: bool = True) -> RaftAdapter:
        """Return the Raft on which *file* runs."""
        if ":" in self.mutant:
            pair: Sequence[RaftAdapter] = load_name(self.mutant, "a pair of adapters")
            return pair[has_bug]
        mutant, needs = ALL_MUTANTS[self.mutant], instance_of(file).needs
        changes: dict[str, Any] = {"noop": True, "announce_commit": True}
        changes |= {OPTION_OF_NEED[need]: True for need in needs if need in OPTION_OF_NEED}
        changes |= {name: int(value) for name, value in (option.split("=") for option in self.options)}
        correct = _StepsDownOnAFailedWrite if "disk_faults" in needs else None
        rules: Any = mutant.rules if has_bug else correct
        return _built_in(evolve(mutant.options, **changes), rules)


class _StepsDownOnAFailedWrite(LeadsOnAfterAFailedWrite):
    """A correct way to survive a failed write. The standard rule ends the process instead."""

    def on_write_failed(self, step: PendingStep, event: WriteFailed) -> PendingStep:
        return self.states.step_down_without_quorum(super().on_write_failed(step, event))


class NoKillError(Exception):
    """The mutant is no killer of the file. The message says why."""


def read_record() -> dict[str, Killer]:
    """Return the recorded killer of each file."""
    rows = (line.partition("#")[0].split() for line in RECORD.read_text(encoding="utf-8").splitlines())
    return {row[0]: Killer(row[1], tuple(row[2:])) for row in rows if row}


def own_failure(file: str, killer: Killer) -> Failure:
    """Return the failure of *file* after its setup. This takes one run. Raise NoKillError if there is none."""
    result, statements = _run(file, killer.adapter(file)), instance_of(file).statements
    # A rule of figure 2 may report the bug before it does harm, such as a vote that is not on disk. The run goes on.
    failures = [found for found in result.failures if found.check not in RULES or is_after_setup(found, statements)]
    if not failures:
        raise NoKillError(result.reason or "no check fails after the setup")
    first = min(failures, key=lambda failure: (failure.line, failure.check in EXPECTATIONS))
    if not is_after_setup(first, statements):
        raise NoKillError(f"{first.check} fails in the setup, in line {first.line}")
    return first


def check_controls(file: str, killer: Killer) -> None:
    """Raise NoKillError unless *file* passes without the bug, and the mutant passes half of the sample."""
    control = _run(file, killer.adapter(file, has_bug=False))
    if control.verdict != "pass":
        raise NoKillError(f"without the bug, the verdict is {control.verdict} {control.reason}".rstrip())
    if not _passes_half_of_the_sample(killer):
        raise NoKillError("the mutant fails most of the basic files too")


def is_after_setup(failure: Failure, statements: Sequence[tree.Statement]) -> bool:
    """Check whether *failure* comes at or after the first premise or assertion among *statements*.

    The action just before that line counts too, if it violates a safety property or if no action follows. For
    example, a late vote elects a second leader before `premise received(...)` is evaluated, and `elect s1` fails
    before the closing `expect s1 is leader`.
    """
    checks = [statement.span.line for statement in statements if _is_check(statement)]
    actions = [statement.span.line for statement in statements if not _is_check(statement)]
    first_check = min(checks, default=statements[-1].span.line + 1)
    if failure.check in RULES or (failure.check in EXPECTATIONS and any(line > first_check for line in actions)):
        return failure.line >= first_check
    return failure.line >= max((line for line in actions if line < first_check), default=first_check)


def _is_check(statement: tree.Statement) -> bool:
    is_refusal = isinstance(statement, Elect) and statement.refused
    return is_refusal or isinstance(statement, tree.Premise | tree.Expect | tree.Eventually | tree.Always | tree.Never)


@cache
def instance_of(file: str) -> Instance:
    """Return *file* as an adapter reads it. On the built-in Raft, its lines would need further options."""
    path = FOLDER / f"{file}.scenario"
    return load(path, vocabulary_of=lambda _path, _header: NAMED_RAFT).instances[0]


@cache
def _passes_half_of_the_sample(killer: Killer) -> bool:
    passed = 0
    for file in SAMPLE:
        passed += _run(file, killer.adapter(file)).verdict == "pass"
        if 2 * passed >= len(SAMPLE):
            return True
    return False


@lru_cache(maxsize=32)
def _built_in(options: Options, rules: type | None) -> RaftAdapter:
    return adapt(options, mixin=rules)


def _run(file: str, adapter: RaftAdapter) -> InstanceResult:
    globals()["under_test"] = adapter
    (result,) = run_file(FOLDER / f"{file}.scenario", system=f"{__name__}:under_test").instances
    return result
