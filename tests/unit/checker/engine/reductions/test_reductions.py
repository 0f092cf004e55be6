"""Tests the reasons for refusing a reduction, and how the report names them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest
from attrs import frozen

from checker.engine.reductions.choice import REDUCTIONS
from checker.errors import UsageError
from checker.explore import Full, Limits, Reduced, Report, check
from checker.model.system import ActorId, Bounds, Deliver, Event, EventKind, Local, Send, State, Step
from examples.raft_core import Role, election_safety, raft_core


def explore(**options: Any) -> Report:
    """raft_core with one timeout."""
    return check(raft_core(), properties=[election_safety], bounds=Bounds({"timeouts": 1}), **options)


def test_the_full_space_may_be_asked_for() -> None:
    """With nothing to leave out, the counts are those of the full space."""
    report = explore(strategy=Full())

    assert (report.states, report.reduced_by, dict(report.not_reduced)) == (148, (), {})


def test_all_that_is_sound() -> None:
    """By default all is used that may be used for what is asked; where nothing crashes, nothing is fused."""
    report = explore(stop_at_first=False)  # else the full space, which is small, is searched

    assert report.reduced_by == ("dead", "confluent", "symmetry", "covered")


def test_the_default_search_reports_a_shortest_run() -> None:
    """Deliveries that are taken at once make runs longer: by default it is searched again; if asked for, it is said."""

    def nobody_leads(states: Mapping[ActorId, Any]) -> str | None:
        leaders = [actor for actor, server in states.items() if server.role is Role.LEADER]
        return f"{leaders[0]} leads" if leaders else None

    def search(**options: Any) -> Report:
        return check(raft_core(), properties=[nobody_leads], bounds=Bounds({"timeouts": 1}), **options)

    full, default, asked = search(strategy=Full()), search(), search(strategy=Reduced(("dead", "confluent")))

    lengths = [len(report.violations[0].schedule) for report in (full, default, asked)]
    assert lengths[0] == lengths[1] <= lengths[2]
    assert [report.shortest for report in (full, default, asked)] == [True, True, False]


@pytest.mark.parametrize(
    ("options", "refused", "reason"),
    [
        ({"network": "fifo"}, {"covered", "fused"}, "queue"),
        ({"network": "fifo", "limits": Limits(depth=5)}, {"dead", "confluent", "covered", "fused"}, ""),
        ({"limits": Limits(depth=5)}, {"confluent", "fused"}, "max_depth"),
        ({"prune": [lambda _states: False]}, {"symmetry"}, "pruning"),
    ],
)
def test_the_report_says_why_a_reduction_is_refused(options: dict[str, Any], refused: set[str], reason: str) -> None:
    """A reduction that could change what is asked for is not used, and the report says why."""
    report = explore(stop_at_first=False, **options)

    assert set(report.not_reduced) == refused
    assert all(reason in text for text in report.not_reduced.values())
    assert not refused & set(report.reduced_by)


def test_unknown_name() -> None:
    """A name that there is not is a mistake, with the one that was meant."""
    with pytest.raises(UsageError, match="confluent"):
        explore(strategy=Reduced("confluence"))


def test_a_cut_search_says_unknown() -> None:
    """A search that a limit ended has not shown that its claims hold."""
    report = explore(limits=Limits(states=5), strategy=Reduced())

    assert (report.verdict, report.complete, report.limits_hit) == ("unknown", False, ("max_states",))


@frozen
class Relay:
    """`a` wakes `c` and asks `b`, which tells `c`. That alarms `c` if it has crashed since it woke."""

    actors: tuple[str, ...] = ("a", "b", "c")
    local_kinds: tuple[EventKind, ...] = (EventKind("ask", "questions"), EventKind("crash", "crashes"))

    def initial(self, actor: ActorId) -> State:
        """All is quiet."""
        return "quiet"

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """See the class."""
        match event:
            case Deliver("a"):
                return Step("awake") if actor == "c" else Step(state, (Send("c", "news"),))
            case Deliver("b"):
                return Step("alarmed" if state == "crashed" else state)
            case Local("ask") if actor == "a":
                return Step(state, (Send("b", "question"), Send("c", "wake")))
            case Local("crash") if state == "awake":
                return Step("crashed", disconnects=True)
        return None


def test_an_answer_that_is_sent_early_can_be_lost() -> None:
    """A question is not delivered at once if the connection that its answer takes may be lost before."""

    def no_alarm(states: Mapping[ActorId, Any]) -> bool:
        return "alarmed" not in states.values()

    bounds = Bounds({"questions": 1, "crashes": 1})
    report = check(Relay(), properties=[no_alarm], bounds=bounds, network="tcp", strategy=Reduced("confluent"))

    assert (report.verdict, report.reduced_by) == ("fail", ("confluent",))


@frozen
class Late:
    """`a` sends `hello`, and after that it can rouse `b`, which is alarmed if it is awake when `hello` arrives."""

    actors: tuple[str, ...] = ("a", "b")
    local_kinds: tuple[EventKind, ...] = (EventKind("greet", "greetings"), EventKind("rouse", "calls"))

    def initial(self, actor: ActorId) -> State:
        """Everybody sleeps."""
        return "asleep"

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """See the class."""
        if isinstance(event, Deliver):
            return Step("awake") if event.message == "rouse" else Step("alarmed" if state == "awake" else state)
        if actor != "a" or (event.kind == "rouse") != (state == "greeted"):
            return None
        return Step("greeted", (Send("b", "rouse" if event.kind == "rouse" else "hello"),))


@pytest.mark.parametrize("kinds", [("dead",), ("confluent",), ("dead", "confluent")])
def test_a_claim_that_breaks_is_withdrawn(kinds: tuple[str, ...]) -> None:
    """No state in which `hello` matters is known when it is sent. One appears later, so the search starts over."""

    def no_alarm(states: Any) -> str | None:
        return "b is alarmed" if states["b"] == "alarmed" else None

    report = check(Late(), properties=[no_alarm], bounds=Bounds({"greetings": 1, "calls": 1}), strategy=Reduced(kinds))

    assert (report.verdict, len(report.violations[0].schedule)) == ("fail", 4)


class Commit:
    """A coordinator that waits for three acknowledgements, and has two participants: it never commits."""

    actors = ("coordinator", "p1", "p2")
    local_kinds = (EventKind("begin", budget="begins"), EventKind("publish", budget="publications"))

    def initial(self, actor: ActorId) -> State:
        """Nothing has begun."""
        return "idle" if actor == "coordinator" else "working"

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """See the class."""
        if actor != "coordinator":
            return Step("prepared", (Send("coordinator", "yes"),)) if isinstance(event, Deliver) else None
        match state, event:
            case "idle", Local("begin"):
                return Step(0, (Send("p1", "prepare"), Send("p2", "prepare")))
            case "committed", Local("publish"):
                return Step("published", marks=("published",))
            case int(count), Deliver():
                return Step(count + 1) if count < 2 else Step("committed", marks=("committed",))
            case _, Deliver():
                return Step(state)
        return None


@pytest.mark.parametrize("reduce", [None, (), ("dead",), ("confluent",), ("covered",), ("fused",)])
def test_only_what_can_happen_is_counted(reduce: tuple[str, ...] | None) -> None:
    """A claim asks what a third acknowledgement would do. Its mark, and what it allows, do not count."""
    report = check(Commit(), bounds=Bounds({"begins": 1, "publications": 1}), strategy=Reduced(reduce))

    assert (report.marks, report.never_enabled) == ({}, ("publish",))
    assert report.events.keys() == {"begin", "publish", "deliver str"}
    assert not report.marks["committed"]


@frozen
class Forgetful:
    """Remembers nothing of what it is asked, but for the question with number 1."""

    actors: tuple[str, ...] = ("a", "b")
    local_kinds: tuple[EventKind, ...] = (EventKind("ask", "questions", numbered=True), EventKind("nod", "nods"))

    def initial(self, actor: ActorId) -> State:
        """Nothing happened."""
        return "idle"

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """See the class."""
        assert not isinstance(event, Deliver)
        return Step("knows" if event.kind == "ask" and event.number == 1 else state)


def nobody_knows(states: Any) -> str | None:
    """Broken by the second question."""
    return "somebody knows" if "knows" in states.values() else None


def test_a_state_in_which_other_numbers_come_is_not_covered() -> None:
    """More questions left are other questions: the state after the first, which looks as before it, is kept."""
    report = check(
        Forgetful(),
        properties=[nobody_knows],
        bounds=Bounds({"questions": 2, "nods": 1}),
        strategy=Reduced("covered"),
    )

    assert (report.verdict, len(report.violations[0].schedule)) == ("fail", 2)


def test_more_of_a_budget_covers_less_of_it() -> None:
    """A nod changes nothing but what is left of the nods, so nothing is left to be kept."""
    full, covered = (
        check(Forgetful(), bounds=Bounds({"nods": 3}), strategy=Reduced(kinds)) for kinds in ((), ("covered",))
    )

    assert (full.states, covered.states) == (4, 1)


@pytest.mark.parametrize("network", ["unordered", "ever-sent"])
def test_a_loss_is_covered_by_what_never_arrives(network: str) -> None:
    """With and without drops the same states are kept."""
    drops = {"drops": 2} if network == "unordered" else {}
    lossless, lossy = (
        check(raft_core(), bounds=Bounds({"timeouts": 1, **more}), network=network, strategy=Reduced("covered"))
        for more in ({}, drops)
    )

    assert (lossy.verdict, lossy.states) == ("pass", lossless.states)


def test_subsumption_leaves_a_third_of_the_states() -> None:
    """Of 3,378,034 states a thousand are kept, a third of what is left without this reduction."""
    report = check(
        raft_core(),
        properties=[election_safety],
        bounds=Bounds({"timeouts": 2, "commands": 1}),
        strategy=Reduced(REDUCTIONS),  # named, so that no proof takes its place
    )

    assert (report.verdict, report.complete, report.states) == ("pass", True, 976)
