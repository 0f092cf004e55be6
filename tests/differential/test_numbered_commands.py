"""Commands that are numbered by order of issue need no symmetry: one order stands for all."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest
from attrs import frozen

from checker.explore import Full, Reduced, Report, check
from checker.model.properties import Property
from checker.model.system import ActorId, Bounds, Event, EventKind, Local, State, Step
from examples.raft_core import RaftCore, election_safety, raft_core

NAMES = ("put a", "put b", "put c")


@frozen
class Named(RaftCore):
    """As `raft_core`, but each command is a kind of event of its own, which may come once."""

    local_kinds: tuple[EventKind, ...] = (EventKind("timeout", "timeouts"), *(EventKind(name, name) for name in NAMES))

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """A command has the number of its name."""
        if isinstance(event, Local) and event.kind in NAMES:
            event = Local("command", NAMES.index(event.kind))
        return super().step(actor, state, event)


def nobody_commits_two(states: Mapping[ActorId, Any]) -> str | None:
    """Broken by a run with two commands."""
    return next((f"{actor} has" for actor, state in states.items() if state.commit_index == 2), None)


def search(system: RaftCore, budgets: dict[str, int], properties: list[Property], **options: Any) -> Report:
    """Explore with one timeout."""
    return check(system, properties=properties, bounds=Bounds({"timeouts": 1, **budgets}), **options)


@pytest.mark.parametrize(
    ("commands", "numbered", "named"),
    [
        (2, 4_216, 8_371),
        (3, 97_222, 580_030),
    ],
)
def test_one_order_of_issue_stands_for_all(commands: int, numbered: int, named: int) -> None:
    """R commands that have names of their own have about R! times the states, and the same verdict."""
    reduce = ("dead", "confluent")
    by_number = search(raft_core(), {"commands": commands}, [election_safety], strategy=Reduced(reduce))
    by_name = search(Named(), dict.fromkeys(NAMES[:commands], 1), [election_safety], strategy=Reduced(reduce))

    assert (by_number.verdict, by_name.verdict) == ("pass", "pass")
    assert (by_number.states, by_name.states) == (numbered, named)


def test_numbered_commands_keep_the_length_of_the_shortest_run() -> None:
    """The shortest run with two commands is as long, whichever way they are told apart."""
    by_number = search(raft_core(), {"commands": 2}, [nobody_commits_two], strategy=Full())
    by_name = search(Named(), dict.fromkeys(NAMES[:2], 1), [nobody_commits_two], strategy=Full())

    assert [len(one.violations[0].schedule) for one in (by_number, by_name)] == [9, 9]
