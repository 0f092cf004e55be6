"""A reason names only the parts in which two results of a step differ, and an error leaves no file open."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from typing import Any

import pytest
from attrs import evolve, field, frozen

from checker.explore import check
from checker.model.describing.step_differences import describe_result, explain_differences
from checker.model.system import ActorId, Bounds, Event, EventKind, Local, Send, State, Step, Steps, System
from tests.open_files import open_files

GO = Local("go")


@frozen
class Large:
    """A state whose text fills a page."""

    peers: tuple[tuple[str, int], ...] = tuple((f"peer {number}", number) for number in range(500))
    seen: int = 0


@frozen
class Clock:
    """Remembers how often it was called, in all runs together."""

    calls: Any = field(factory=itertools.count, eq=False)
    actors: tuple[str, ...] = ("a",)
    local_kinds: tuple[EventKind, ...] = (EventKind("go", "goes"),)

    def initial(self, actor: ActorId) -> State:
        return Large()

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        assert isinstance(state, Large)
        return Step(evolve(state, seen=next(self.calls)))


class Unhashable:
    """Cannot be looked up."""

    def __hash__(self) -> int:
        raise ValueError("it has no number yet")


class Unnumbered(Clock):
    """Its initial states cannot be looked up."""

    def initial(self, actor: ActorId) -> State:
        return Unhashable()


def sending(number: int) -> Step:
    return Step(0, (Send("a", {"at": number}),))


def choosing(number: int) -> Steps:
    return Step(0, choice="x"), Step(number, choice="y")


def explain(system: System, one: object, other: object) -> str:
    return explain_differences(describe_result(system, one), describe_result(system, other), "{} here, {} there")


def test_the_reason_names_the_field_that_differs_in_a_large_state() -> None:
    (failure,) = check(Clock(), bounds=Bounds({"goes": 1})).violations

    assert failure.property == "deterministic_step"
    assert failure.reason.startswith("a handles go differently the second time: state.seen = ")
    assert len(failure.reason) < 300


@pytest.mark.parametrize(
    ("one", "other", "text"),
    [
        (Step(Large(seen=1)), Step(Large(seen=2)), "state.seen = 1 here, 2 there"),
        (sending(1), sending(2), "sends[0].message['at'] = 1 here, 2 there"),
        (Step(0), None, "it succeeds here, it is impossible there"),
        (Step(0), "it raises KeyError: 3", "it succeeds here, it raises KeyError: 3 there"),
        (choosing(1), choosing(2), "choice y.state = 1 here, 2 there"),
        (Step(0), Step(0), "both look the same"),
    ],
)
def test_differences_of_results(one: object, other: object, text: str) -> None:
    assert explain(Clock(), one, other) == text


def test_a_property_that_returns_false_shows_short_states() -> None:
    def never(states: Mapping[ActorId, Any]) -> bool:
        return False

    (failure,) = check(Clock(), properties=[never], bounds=Bounds({"goes": 1})).violations

    assert failure.reason.startswith("it returned False for a: Large(peers=((")
    assert len(failure.reason) < 300


def test_an_error_of_the_users_code_leaves_no_file_open() -> None:
    """The exception keeps its frames alive, and with them whatever they have not closed."""
    before = open_files()
    with pytest.raises(Exception, match="number") as caught:
        check(Unnumbered(), bounds=Bounds({"goes": 1}))

    assert open_files() <= before
    assert caught.value is not None
