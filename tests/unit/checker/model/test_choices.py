"""An event may have several outcomes, and may need no budget."""

from __future__ import annotations

from typing import Any

import pytest
from attrs import frozen

from checker.explore import ExactStates, Full, RandomWalks, Reduced, check
from checker.model.state_space import Delivery, LocalEvent
from checker.model.system import ActorId, Bounds, Event, EventKind, Local, State, Step
from checker.traces.replay import ReplayError, replay

from .dispatchers import Dispatcher, bob_has_no_job

JOB = Bounds({"jobs": 2})
STRATEGIES = [Full(), Full(ExactStates()), Reduced(), Reduced(("dead", "covered")), RandomWalks(count=200)]


@pytest.mark.parametrize("strategy", STRATEGIES, ids=repr)
def test_every_choice_is_explored(strategy: Any) -> None:
    """Also that of the second worker; the schedule names it, and so does the trace."""
    report = check(Dispatcher(), properties=[bob_has_no_job], bounds=JOB, strategy=strategy)

    [failure] = report.violations
    assert failure.schedule == (LocalEvent("dispatcher", "job", "bob"), Delivery("dispatcher", "bob", "job"))
    assert [step.name for step in failure.trace.steps] == ["job (bob)", "deliver"]


def test_a_replay_makes_the_same_choice() -> None:
    """And refuses one that is not possible any more."""
    ann, bob = (LocalEvent("dispatcher", "job", name) for name in ("ann", "bob"))

    assert replay(Dispatcher(), [bob, ann]).states[-1].states[0] == ("bob", "ann")
    with pytest.raises(ReplayError):
        replay(Dispatcher(), [bob, bob])


@frozen
class Chooser:
    """Returns what it is given."""

    result: Any
    actors: tuple[str, ...] = ("a",)
    local_kinds: tuple[EventKind, ...] = (EventKind("go", "goes"),)

    def initial(self, actor: ActorId) -> State:
        """0."""
        return 0

    def step(self, actor: ActorId, state: State, event: Event) -> Any:
        """See the class."""
        return self.result


@pytest.mark.parametrize(
    ("result", "complaint"),
    [
        ((), "returned 0 outcomes; return 1 to 256, or None"),
        (tuple(Step(0, choice=str(number)) for number in range(257)), "returned 257 outcomes"),
        ((Step(0), Step(1)), "two outcomes have the same choice"),
        (Step(0, choice=3), "has the choice 3; write a short string"),  # type: ignore[arg-type]
        ((Step(0, choice="a"), 7), "step returned 7, not a Step"),
    ],
)
def test_malformed_outcomes(result: Any, complaint: str) -> None:
    """They are a finding that says what to write."""
    report = check(Chooser(result), bounds=Bounds({"goes": 1}))

    assert complaint in report.violations[0].reason


def test_256_outcomes() -> None:
    """As many as there can be, all of them explored."""
    outcomes = tuple(Step(number, choice=str(number)) for number in range(256))
    report = check(Chooser(outcomes), bounds=Bounds({"goes": 1}), strategy=Full(ExactStates(graph=True)))

    assert report.graph is not None
    assert {report.graph.event(edge).choice for edge in range(256)} == set(map(str, range(256)))  # type: ignore[union-attr]


@frozen
class Alarm:
    """Its timer can fire while it is set: three times. No budget limits that."""

    actors: tuple[str, ...] = ("a", "b")
    local_kinds: tuple[EventKind, ...] = (EventKind("fire"), EventKind("stop", "stops"))

    def initial(self, actor: ActorId) -> State:
        """It is set."""
        return 3

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Count down."""
        assert isinstance(state, int)
        if event == Local("stop"):
            return Step(0)
        return Step(state - 1) if state else None


def test_an_event_without_a_budget() -> None:
    """It happens as long as the system allows it."""
    report = check(Alarm(), strategy=Full(), sometimes=[lambda states: states == {"a": 0, "b": 0}])

    assert (report.verdict, report.states, report.depth) == ("pass", 16, 7)
    assert check(Alarm(), bounds=Bounds({"stops": 1})).verdict == "pass"
    assert replay(Alarm(), [LocalEvent("a", "fire")] * 3).states[-1].states == (0, 3)
