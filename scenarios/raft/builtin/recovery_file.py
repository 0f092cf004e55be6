"""Writes a run in which the built-in Raft does not recover as a scenario."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import combinations
from pathlib import Path

from checker.search.report import Counterexample
from raftframe.quorum import majority
from scenarios.raft.builtin.dialect import BuiltInRaft
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.counterexamples.counterexample import replayable_events_of
from scenarios.runner.counterexamples.endless_file import EndlessFile, endless_counterexample
from scenarios.runner.dialect import Handlers


def recovery_file(
    setup: BuiltInRaft,
    found: Counterexample,
    *,
    handlers: Handlers,
    headers: Mapping[str, str],
    place: Path | None,
) -> EndlessFile:
    """Return the file of a run that violates a property of `checker/raft/builtin/recovery.py`.

    Servers that take no step in the loop are gone. The file crashes them before.
    """
    trace = found.trace
    events = replayable_events_of(setup, found.schedule)
    loop = len(replayable_events_of(setup, found.schedule[: trace.loop]))
    acting = {step.actor for step in trace.steps[trace.loop :]}
    left = [name for name in setup.parts.servers if name in acting] or [*setup.parts.servers]
    gone = [ReplayableEvent("crash", name) for name in setup.parts.servers if name not in left]
    return endless_counterexample(
        setup,
        [*events[:loop], *gone, *events[loop:]],
        loop + len(gone),
        found,
        [f"eventually always {_recovered(found.property, left, majority(setup.parts.servers))}"],
        handlers=handlers,
        headers=headers,
        place=place,
    )


def _recovered(name: str, left: Sequence[str], quorum: int) -> str:
    """Return the condition of the property *name*, for the servers that are *left*, in the language of scenarios."""
    if name == "equal_logs":
        return f"logs match {' '.join(left)} and {' '.join(left)}.commit == {left[0]}.last"
    groups = combinations(left, quorum) if name == "majority" else [left]
    names = [" ".join(group) for group in groups]
    agree = [f"{group}.leader == leader and {group}.term == leader.term" for group in names]
    return agree[0] if len(agree) == 1 else " or ".join(f"({one})" for one in agree)
