"""Limits cut a search, and hide nothing that lies within them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from checker.engine.reductions.search import ReducedSearch
from checker.errors import UsageError
from checker.explore import ExactStates, Full, Limits, Reduced, Report, check
from checker.model.properties import Invariant
from checker.model.state_space import make_state
from checker.model.system import ActorId, Bounds, Deliver, Event, EventKind, Local, Send, State, Step
from checker.search import confirm
from checker.traces.replay import Execution
from examples.raft_core import Server, raft_core
from tests.unit.checker.toys import Counters


class Shop:
    """A message `confirm` does nothing until the client has chosen twice and ordered; a clock ticks on."""

    actors = ("client", "shop", "clock")
    local_kinds = tuple(EventKind(name, budget=name) for name in ("confirm", "choose", "order", "tick"))

    def initial(self, actor: ActorId) -> State:
        """Nothing was chosen."""
        return "empty" if actor == "shop" else 0

    def step(self, actor: ActorId, state: Any, event: Event) -> Step | None:
        """See the class."""
        match actor, event:
            case "client", Local("choose"):
                return Step(state + 1)
            case "client", Local("confirm") if state == 0:
                return Step(state, (Send("shop", "confirm"),))
            case "client", Local("order") if state == 2:
                return Step(state, (Send("shop", "order"),))
            case "clock", Local("tick"):
                return Step(state + 1)
            case "shop", Deliver(_, "order"):
                return Step("ordered")
            case "shop", Deliver(_, "confirm"):
                return Step("confirmed" if state == "ordered" else state)
        return None


def never_confirmed(actors: Mapping[ActorId, State]) -> str | None:
    """Broken after 6 events."""
    return "the order is confirmed" if actors["shop"] == "confirmed" else None


def shopping(ticks: int = 20, **options: Any) -> Report:
    """Explore the shop. Its clock makes the space deep."""
    bounds = Bounds({"confirm": 1, "choose": 2, "order": 1, "tick": ticks})
    return check(Shop(), properties=[never_confirmed], bounds=bounds, **options)


@pytest.mark.parametrize("reduce", [None, (), ("dead",), ("covered",), ("dead", "covered")])
def test_a_violation_within_the_limit_on_depth_is_found(reduce: tuple[str, ...] | None) -> None:
    """The message `confirm` does nothing when it is sent, and matters later. The limit must not hide that."""
    reports = [shopping(limits=Limits(depth=depth), strategy=Reduced(reduce)) for depth in (5, 6, 10)]

    assert [report.verdict for report in reports] == ["unknown", "fail", "fail"]
    assert [len(report.violations[0].schedule) for report in reports[1:]] == [6, 6]


def test_a_run_that_was_found_is_not_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    """If claims do not hold and there is no time to search again, what was found is reported: it happened."""
    checked: list[ReducedSearch] = []

    def does_not_hold(search: ReducedSearch) -> bool:
        hold(search)
        checked.append(search)
        return False

    hold = ReducedSearch._do_claims_hold
    monkeypatch.setattr(ReducedSearch, "_do_claims_hold", does_not_hold)

    report = shopping(strategy=Reduced(("covered",)), stop=lambda: bool(checked))

    assert (report.verdict, report.limits_hit, report.shortest) == ("fail", ("interrupted",), False)
    assert len(report.violations[0].schedule) == 6


@pytest.mark.parametrize("options", [{"bounds": Bounds()}, {"bounds": Bounds({"drops": 3})}, {"strategy": Full()}])
def test_bounds_without_any_event_are_refused(options: dict[str, Any]) -> None:
    """One state is no search. The error names the events, and what to write."""
    with pytest.raises(UsageError, match=r'no budget for confirm, .* tick; .* bounds=Bounds\({"confirm": 2}\)'):
        check(Shop(), properties=[never_confirmed], **options)


def test_messages_under_way_are_events() -> None:
    """A search that begins with a message needs no budget."""
    begun = make_state(Shop(), in_flight=[("client", "shop", "order")])

    assert check(Shop(), properties=[never_confirmed], initial=begun, strategy=Full()).states == 2


DISPLAY = {
    ("off", "relayed"): "on",
    ("on", "measured"): "one of each",
    ("on", "relayed"): "two relayed",
    ("one of each", "measured"): "done",
    ("two relayed", "measured"): "done",
}


class Sensor:
    """The sensor sends its value twice to the display, and twice to a relay that forwards it to the display."""

    actors = ("sensor", "relay", "display", "clock")
    local_kinds = (EventKind("measure", budget="measurements"), EventKind("tick", budget="ticks"))

    def initial(self, actor: ActorId) -> State:
        """Nothing was measured."""
        return "off" if actor == "display" else 0

    def step(self, actor: ActorId, state: Any, event: Event) -> Step | None:
        """See the class."""
        match actor, event:
            case "sensor", Local("measure"):
                return Step(state, (Send("relay", "measured"), Send("display", "measured")) * 2)
            case "relay", Deliver():
                return Step(state + 1, (Send("display", "relayed"),))
            case "display", Deliver(_, message):
                return Step(DISPLAY.get((state, str(message)), state))
            case "clock", Local("tick"):
                return Step(state + 1)
        return None


def test_the_second_search_finds_the_shortest_run() -> None:
    """The first run has 6 events. The second search goes no deeper than that, and finds one of 5."""
    done = Invariant(
        "never_done",
        lambda views, _history: "the display is done" if any(views.values()) else None,
        view=lambda _actor, state: state == "done",
    )
    bounds = Bounds({"measurements": 1, "ticks": 20})
    reports = [check(Sensor(), properties=[done], bounds=bounds, strategy=Reduced(reduce)) for reduce in (None, ())]

    assert [(len(report.violations[0].schedule), report.shortest) for report in reports] == [(5, True), (5, True)]


@pytest.mark.parametrize("options", [{}, {"strategy": Full()}, {"strategy": Full(ExactStates())}])
def test_a_depth_of_n_has_the_runs_of_n_events(options: dict[str, Any]) -> None:
    """The third count is the third event."""

    def never_three(counts: Mapping[ActorId, State]) -> str | None:
        return "three" if counts["a"] == 3 else None

    asked: dict[str, Any] = {"properties": [never_three], "bounds": Bounds({"goes": 6}), **options}
    reports = [check(Counters(), limits=Limits(depth=depth), **asked) for depth in (2, 3)]

    assert [report.verdict for report in reports] == ["unknown", "fail"]
    assert len(reports[1].violations[0].schedule) == 3


def test_runs_are_shortened_while_there_is_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Ending the search also ends the shortening of its runs, and returns the runs as they are."""
    replays: list[int] = []
    replay = confirm.replay_in_space

    def counted(*given: Any, **more: Any) -> Execution:
        run = replay(*given, **more)
        replays.append(len(run.schedule))
        return run

    monkeypatch.setattr(confirm, "replay_in_space", counted)
    whole, long_enough = shopping(strategy=Reduced("confluent")), len(replays)
    replays.clear()
    ended = shopping(strategy=Reduced("confluent"), stop=lambda: len(replays) >= 3)

    assert long_enough > 6 and len(replays) <= 5
    assert (ended.verdict, ended.limits_hit) == ("fail", ())
    assert len(whole.violations[0].schedule) == 6 <= len(ended.violations[0].schedule)


@pytest.mark.parametrize("strategy", [Full(), Reduced()])
def test_a_cut_search_says_how_long_the_runs_are_that_were_all_searched(strategy: Full | Reduced) -> None:
    """So it never claims the length of the shortest violation, which it would have found."""

    def nobody_leads(servers: Mapping[str, Server]) -> bool:
        return not any(server.role == "leader" for server in servers.values())

    def cut_at(states: int) -> Report:
        bounds = Bounds({"timeouts": 2, "commands": 1})
        limits = Limits(states=states)
        return check(raft_core(), properties=[nobody_leads], bounds=bounds, limits=limits, strategy=strategy)

    reports = [cut_at(states) for states in (2, 8, 20, 60, 200)]

    searched = [report.searched_events for report in reports if report.verdict == "unknown"]
    assert searched == sorted(searched) and 1 in searched and max(searched) < 3
    assert "every run of 1 event was searched" in "".join(report.summary() for report in reports)
    assert reports[-1].verdict == "fail" and len(reports[-1].violations[0].schedule) == 3
