"""The events and marks that a reduced search reports can happen: the full search of the same random system has them."""

from __future__ import annotations

import zlib
from typing import Any

import pytest
from attrs import evolve, frozen

from checker.explore import Full, Limits, Reduced, check
from checker.model.system import ActorId, Event, EventKind, State, Step, Steps, System, as_result, as_steps

from .limited_systems import EACH, draw


@frozen
class Marked:
    """Does what *system* does. Each of its steps makes one of many marks."""

    system: System

    @property
    def actors(self) -> tuple[ActorId, ...]:
        """The actors of the system."""
        return self.system.actors

    @property
    def local_kinds(self) -> tuple[EventKind, ...]:
        """Its local events."""
        return self.system.local_kinds

    def initial(self, actor: ActorId) -> State:
        """Its initial states."""
        return self.system.initial(actor)

    def step(self, actor: ActorId, state: State, event: Event) -> Step | Steps | None:
        """Its step, with a mark."""
        steps = as_steps(self.system.step(actor, state, event))
        mark = f"mark {zlib.crc32(repr((actor, state, event)).encode()) % 30}"
        return as_result(tuple(evolve(step, marks=(mark,)) for step in steps))


@pytest.mark.parametrize(
    ("first", "end"),
    [(0, 9), (9, 18), (18, 300)],
)
def test_a_reduced_search_reports_only_real_marks_and_events(first: int, end: int) -> None:
    """No mark is made up, and events and what never happened are those of the full search."""
    complete = 0
    for seed in range(first, end):
        asked: dict[str, Any] = draw(seed)
        asked |= {"system": Marked(asked["system"]), "properties": (), "stop_at_first": False}
        full = check(**asked, limits=Limits(states=20_000), strategy=Full())
        if not full.complete:
            continue
        complete += 1
        for kinds in EACH:
            reduced = check(**asked, strategy=Reduced(kinds))

            assert reduced.marks.keys() <= full.marks.keys(), (seed, kinds)
            assert reduced.events.keys() == full.events.keys(), (seed, kinds)
            assert reduced.never_enabled == full.never_enabled, (seed, kinds)

    assert complete > (end - first) / 2
