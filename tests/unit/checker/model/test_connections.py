"""On the network `tcp`, connections are lost as a whole, and both ends are told."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from attrs import frozen

from checker.explore import Full, check
from checker.model.state_space import Delivery, Disconnect, LocalEvent
from checker.model.system import ActorId, Bounds, Disconnected, Event, State, Step
from checker.traces.replay import replay

from .talkers import Talkers

SAY_A, SAY_B = LocalEvent("a", "say"), LocalEvent("b", "say")
LOSE = Disconnect("a", "b")
TELL_A, TELL_B = Delivery("b", "a", Disconnected("b")), Delivery("a", "b", Disconnected("a"))


def heard(*events: Any) -> list[Any]:
    """Return the messages that each talker has heard after *events*."""
    run = replay(Talkers(), events, network="tcp")
    return [state[1] for state in run.states[-1].states]  # type: ignore[index]


def test_messages_arrive_in_order_or_not_at_all() -> None:
    """A lost connection takes what is under way in both directions. What is sent after the news arrives."""
    lost = [SAY_A, SAY_A, SAY_B, LOSE, TELL_A, SAY_A, TELL_B, Delivery("a", "b", 3)]

    assert heard(SAY_A, SAY_A, Delivery("a", "b", 1), Delivery("a", "b", 2)) == [(), (1, 2)]
    assert heard(*lost) == [("lost",), ("lost", 3)]


def test_a_message_sent_before_the_notice_of_a_disconnect_is_lost() -> None:
    """It went to the old connection."""
    assert heard(LOSE, SAY_A, TELL_A, SAY_A, TELL_B, Delivery("a", "b", 2)) == [("lost",), ("lost", 2)]


def test_a_crash_loses_connections() -> None:
    """The others are told; who crashed does not remember them."""
    assert heard(SAY_A, SAY_B, LocalEvent("b", "crash"), SAY_A, TELL_A, SAY_A, Delivery("a", "b", 3)) == [
        ("lost",),
        ("crashed", 3),
    ]


def test_a_lost_connection_in_a_trace() -> None:
    """The search finds the shortest run in which a word is lost, and its trace shows which."""

    def no_gaps(states: Mapping[ActorId, Any]) -> bool:
        return 2 not in states["b"][1] or 1 in states["b"][1]

    bounds = Bounds({"words": 2, "disconnects": 1})
    report = check(Talkers(), properties=[no_gaps], bounds=bounds, network="tcp", strategy=Full())

    [failure] = report.violations
    assert len(failure.schedule) == 6
    assert sum(len(step.lost) for step in failure.trace.steps) == 1
    assert check(Talkers(), properties=[no_gaps], bounds=Bounds({"words": 2}), network="tcp").verdict == "pass"


@frozen
class Deaf(Talkers):
    """Does not know that connections can be lost."""

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """See the class."""
        return None if isinstance(event, Disconnected) else super().step(actor, state, event)


def test_a_system_may_ignore_the_news() -> None:
    """It is told all the same, and can send again."""
    run = replay(Deaf(), [LOSE, TELL_A, SAY_A, TELL_B, Delivery("a", "b", 1)], network="tcp")

    assert run.states[-1].states[1] == (0, (1,))
