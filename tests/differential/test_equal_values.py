"""States and messages that `==` takes for one another are told apart: the space is that of the same system with states
and messages that differ.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Hashable, Mapping
from enum import StrEnum
from typing import Any, Final

import pytest
from attrs import evolve, field, frozen

from checker.engine.tables.tables import Tables
from checker.explore import Limits, Reduced, check
from checker.model.identity import Interner
from checker.model.system import ActorId, Deliver, Event, EventKind, Send, State, Step, Steps, as_result, as_steps

from .random_systems import RandomSystem, draw_rules


@frozen
class Tries:
    """Leaves a field out of its comparison."""

    tries: int = field(eq=False)


@dataclasses.dataclass(frozen=True)
class Notes:
    """The same by dataclasses, with a value that cannot be hashed."""

    notes: list[int] = dataclasses.field(compare=False)


class Name:
    """Compares as a user has written it."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Name) and self.text.lower() == other.text.lower()

    def __hash__(self) -> int:
        return hash(self.text.lower())

    def __repr__(self) -> str:
        return self.text


class Word(StrEnum):
    """Equal to its text."""

    A = "a"


ALIKE: Final[Mapping[str, tuple[Hashable, ...]]] = {
    "numbers": (0, False, 0.0, -0.0),
    "nested": ((("x", 1), None), (("x", True), None), (("x", 1.0), None), (("x", 1 + 0j), None)),
    "sets": (frozenset({1, "a"}), frozenset({True, "a"}), frozenset({1.0, "a"}), frozenset({1, Word.A})),
    "fields": tuple(map(Tries, range(4))),
    "lists": tuple(Notes([number]) for number in range(4)),
    "names": tuple(map(Name, ("ab", "Ab", "aB", "AB"))),
}


@frozen
class Disguised:
    """*plain* with states and messages that are equal in pairs of two."""

    plain: RandomSystem
    faces: tuple[Hashable, ...]

    @property
    def actors(self) -> tuple[ActorId, ...]:
        """As there."""
        return self.plain.actors

    @property
    def local_kinds(self) -> tuple[EventKind, ...]:
        """As there."""
        return self.plain.local_kinds

    def initial(self, actor: ActorId) -> State:
        """As there."""
        return self.faces[0]

    def step(self, actor: ActorId, state: State, event: Event) -> Step | Steps | None:
        """As there."""
        if isinstance(event, Deliver):
            event = Deliver(event.source, self.number(event.message))
        steps = as_steps(self.plain.step(actor, self.number(state), event))
        return as_result(tuple(map(self.disguised, steps)))

    def disguised(self, step: Step) -> Step:
        """A step with a face for each number."""
        sends = tuple(Send(send.target, self.faces[int(str(send.message))]) for send in step.sends)
        return evolve(step, state=self.faces[int(str(step.state))], sends=sends)

    def number(self, face: Any) -> int:
        """Return what a face stands for."""
        return list(map(_text, self.faces)).index(_text(face))


def _text(face: Any) -> str:
    return repr(sorted(map(repr, face)) if isinstance(face, frozenset) else face)


@pytest.mark.parametrize(("first", "end"), [(0, 3), (3, 12)])
@pytest.mark.parametrize("kind", ALIKE)
def test_the_space_is_that_of_values_that_differ(kind: str, first: int, end: int) -> None:
    """Whatever is searched, in full or reduced."""
    faces = ALIKE[kind]
    assert len(set(faces)) == 1, "they are equal"
    for seed in range(first, end):
        rules, _ = draw_rules(seed)
        assert isinstance(rules.system, RandomSystem)
        for reduce in ((), None):
            space = {
                "bounds": rules.bounds,
                "network": rules.network,
                "blocked": rules.blocked,
                "strategy": Reduced(reduce),
            }

            plain = check(rules.system, limits=Limits(states=3000), **space)
            disguised = check(Disguised(rules.system, faces), limits=Limits(states=3000), **space)

            counts = [(report.verdict, report.states, report.transitions) for report in (plain, disguised)]
            assert counts[0] == counts[1], f"seed {seed}, reduce {reduce}"


def test_equal_values_of_the_same_types_are_one() -> None:
    """A set may have been filled in another order, and two parts may be one object."""
    shared = (1, 2)
    pairs: list[tuple[Hashable, Hashable]] = [
        (frozenset([0, 8]), frozenset([8, 0])),
        ((shared, shared), ((1, 2), tuple(range(1, 3)))),
        (Tries(1), Tries(1)),
        (Notes([1]), Notes([1])),
    ]

    interner = Interner()
    for one, other in pairs:
        assert interner.number(one) == interner.number(other)


def test_views_are_told_apart() -> None:
    """An invariant is asked for each."""
    rules, _ = draw_rules(0)
    tables = Tables(rules, [lambda _actor, state: state == 1 if state else 0])
    for state in range(3):
        tables.state_id(0, state)

    assert list(map(repr, tables.view_values[0])) == ["0", "True", "False"]
