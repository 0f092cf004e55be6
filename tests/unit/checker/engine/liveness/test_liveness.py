"""Temporal properties of small systems: what holds on every fair run, and the runs that are found where it does not."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest
from attrs import evolve, frozen

from checker import (
    AlwaysEventually,
    Bounds,
    Deliver,
    Event,
    EventKind,
    Eventually,
    EventuallyAlways,
    LeadsTo,
    Local,
    Reduced,
    Report,
    Send,
    Step,
    WhenQuiet,
    check,
    check_schedule,
)
from checker.engine.liveness.endless_run import EndlessRun
from checker.errors import UsageError
from checker.explore import Limits, RandomWalks
from checker.traces.json_format import from_json, to_json
from checker.traces.schedule import Schedule


@frozen
class Caller:
    """`ann` calls `bob` until he answers. With *forgetful*, bob answers the second call only."""

    forgetful: bool = False
    actors = ("ann", "bob")
    local_kinds = (EventKind("call"), EventKind("crash", "crashes"))

    def initial(self, actor: str) -> str:
        return "idle"

    def step(self, actor: str, state: str, event: Event) -> Step | None:
        match event:
            case Local("crash"):
                return None if state == "down" else Step("down")
            case Local("call"):
                return Step("calling", (Send("bob", "call"),)) if (actor, state) == ("ann", "idle") else None
            case Deliver(source, "call") if state != "down":
                heard = self.forgetful and state == "idle"
                return Step("heard") if heard else Step("idle", (Send(source, "answer"),))
            case Deliver(_, "answer") if state != "down":
                return Step("idle")
        return Step(state)


def is_calling(states: Mapping[str, Any]) -> bool:
    return states["ann"] == "calling"


def is_idle(states: Mapping[str, Any]) -> bool:
    return states["ann"] == "idle"


def is_down(states: Mapping[str, Any]) -> bool:
    return states["ann"] == "down"


def is_up(states: Mapping[str, Any]) -> bool:
    return not is_down(states)


def _events(report: Report) -> list[str]:
    return [*report.violations[0].trace.schedule]


@pytest.mark.parametrize(
    "held",
    [Eventually(is_calling), AlwaysEventually(is_calling), AlwaysEventually(is_idle), LeadsTo(is_calling, is_idle)],
)
def test_an_actor_that_can_act_does_and_messages_arrive(held: Any) -> None:
    report = check(Caller(), properties=[held])

    assert (report.verdict, report.not_covered) == ("pass", ())


def test_a_loop_is_found() -> None:
    """The run is the shortest: one call and its answer, over and over."""
    report = check(Caller(), properties=[EventuallyAlways(is_idle)])

    assert report.verdict == "fail"
    assert _events(report) == ["call ann", "deliver call ann -> bob", "deliver answer bob -> ann"]
    assert report.violations[0].trace.loop == 0
    assert "steps 1 to 3 repeat forever" in str(report)


def test_a_run_that_stops_never_gets_an_answer() -> None:
    """A crash may happen, and a message that nobody answers ends the run."""
    report = check(Caller(), properties=[LeadsTo(is_calling, is_idle)], bounds=Bounds({"crashes": 1}))

    assert _events(report) == ["call ann", "crash bob", "deliver call ann -> bob"]
    assert "nothing changes any more" in str(report)


def test_the_trace_of_a_loop_survives_its_file() -> None:
    trace = check(Caller(), properties=[EventuallyAlways(is_idle)]).violations[0].trace

    assert from_json(to_json(trace)) == trace


def test_without_fairness_nothing_needs_to_happen() -> None:
    report = check(Caller(), properties=[Eventually(is_calling)], fairness={"call": "none"})

    assert _events(report) == []
    assert "call could happen, but need not" in report.violations[0].reason


@pytest.mark.parametrize(("forgetful", "verdict"), [(False, "pass"), (True, "fail")])
def test_quiet_states_are_those_where_nothing_must_happen(forgetful: bool, verdict: str) -> None:
    report = check(Caller(forgetful), properties=[WhenQuiet(is_idle, ignore=["call"])])

    assert report.verdict == verdict


@pytest.mark.parametrize("result", ["ann waits", None])
def test_a_result_of_an_invariant_is_refused_as_a_condition(result: str | None) -> None:
    """An invariant returns a reason if it fails. Taken as true, it would hold when it does not."""
    with pytest.raises(UsageError, match=f"a condition returns True or False, not {result!r}"):
        check(Caller(), properties=[WhenQuiet(lambda _states: result)])


@frozen
class Counter:
    """Counts for ever."""

    budget: str | None = None
    actors = ("one",)

    @property
    def local_kinds(self) -> tuple[EventKind, ...]:
        return (EventKind("count", self.budget),)

    def initial(self, actor: str) -> int:
        return 0

    def step(self, actor: str, state: int, event: Event) -> Step:
        return Step(state + 1)


def is_zero(states: Mapping[str, int]) -> bool:
    return states["one"] == 0


def test_a_run_that_ends_for_want_of_budget_says_so() -> None:
    """The count must go on, so the reason for the violation lies in the bounds."""
    bounds = Bounds({"counts": 3})
    report = check(Counter("counts"), properties=[EventuallyAlways(is_zero)], bounds=bounds, fairness={"count": "weak"})

    assert report.violations[0].reason.endswith("; count cannot happen any more: the budget is spent")


def test_a_constraint_that_cuts_runs_is_no_silent_pass() -> None:
    """The counter leaves the constraint on its only fair run. So nothing is wrong within it, and the report warns."""
    report = check(Counter(), properties=[EventuallyAlways(is_zero)], state_constraint=lambda _actor, state: state < 5)

    assert report.verdict == "pass"
    assert "takes events away in 1 state" in str(report)


def test_budgets_that_end_every_run_are_no_silent_pass() -> None:
    report = check(Counter("counts"), properties=[AlwaysEventually(lambda _: True)], bounds=Bounds({"counts": 3}))

    assert report.verdict == "pass"
    assert "every run ends" in str(report)


def test_a_limit_is_no_silent_pass() -> None:
    report = check(Counter(), properties=[AlwaysEventually(is_zero)], limits=Limits(depth=4))

    assert report.verdict == "unknown"


@pytest.mark.parametrize("strategy", [Reduced(("symmetry",)), RandomWalks(count=3)])
def test_searches_that_miss_transitions_are_refused(strategy: Any) -> None:
    with pytest.raises(UsageError, match="needs every transition"):
        check(Caller(), properties=[Eventually(is_calling)], strategy=strategy)


def test_fairness_of_an_unknown_event_is_refused() -> None:
    with pytest.raises(UsageError, match="did you mean 'call'"):
        check(Caller(), properties=[Eventually(is_calling)], fairness={"cal": "weak"})


# --- as a test for pytest ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("given", "options"),
    [
        (EventuallyAlways(is_idle), {}),
        (AlwaysEventually(is_idle), {"bounds": Bounds({"crashes": 1})}),
        (LeadsTo(is_calling, is_idle), {"bounds": Bounds({"crashes": 2})}),
        (Eventually(is_calling), {"fairness": {"call": "none"}}),
        (WhenQuiet(is_idle), {"bounds": Bounds({"crashes": 1})}),
        (WhenQuiet(is_calling, ignore=["call"]), {}),
    ],
)
def test_the_run_of_a_report_violates_the_property_by_the_plain_definition(given: Any, options: Any) -> None:
    """Under the fairness and the bounds of the search. The plain definition decides whether a test fails."""
    (failure,) = check(Caller(), properties=[given], **options).violations
    schedule = evolve(Schedule.parse(Caller(), "\n".join(failure.trace.schedule)), loop=failure.trace.loop)

    bounds = options.get("bounds", Bounds()).budgets
    run = EndlessRun.replay(given, schedule, bounds=bounds, fairness=options.get("fairness", {}))

    assert run is not None and run.is_violation()


CALL = "call ann\ndeliver call ann -> bob\n"


@pytest.mark.parametrize(
    ("given", "lines"),
    [
        (AlwaysEventually(is_calling), CALL),  # the answer must arrive
        (AlwaysEventually(is_calling), f"{CALL}deliver answer bob -> ann"),  # ann must call again
        (AlwaysEventually(is_down), f"call ann\nrepeat forever\n{CALL[9:]}deliver answer bob -> ann"),  # no loop
        (EventuallyAlways(is_up), f"repeat forever\n{CALL}deliver answer bob -> ann"),
    ],
)
def test_a_run_that_is_not_fair_or_satisfies_the_property_is_no_violation(given: Any, lines: str) -> None:
    run = EndlessRun.replay(given, Schedule.parse(Caller(), lines))

    assert run is not None and not run.is_violation()


def test_a_schedule_fails_until_no_run_violates_the_property() -> None:
    """Bob hears the first call, and never answers it. If he forgets nothing, every run is searched."""
    given, lines = LeadsTo(is_calling, is_idle), CALL

    with pytest.raises(AssertionError, match="is_idle never does from then on"):
        check_schedule(Caller(forgetful=True), lines, properties=[given])
    with pytest.raises(AssertionError, match=r"(?s)The saved run passes now, but this one fails.*crash"):
        check_schedule(Caller(), lines, properties=[given], bounds={"crashes": 1})
    check_schedule(Caller(), lines, properties=[given])


@frozen
class Retry:
    """An attempt may fail every time, and leaves no trace then. With *ticks*, another event goes on beside it."""

    ticks: bool
    actors = ("a",)
    local_kinds = (EventKind("try"), EventKind("tick"))

    def initial(self, actor: str) -> tuple[bool, int]:
        return False, 0

    def step(self, actor: str, state: tuple[bool, int], event: Event) -> Any:
        done, clock = state
        if event == Local("tick"):
            return Step((done, 1 - clock)) if self.ticks else None
        return None if done else (Step(state, choice="fails"), Step((True, clock), choice="works"))


@pytest.mark.parametrize("ticks", [False, True])
@pytest.mark.parametrize("strength", ["weak", "strong"])
def test_an_outcome_that_changes_nothing_can_be_chosen_for_ever(ticks: bool, strength: Any) -> None:
    done, fairness = Eventually(lambda states: states["a"][0]), {"try": strength}

    trace = check(Retry(ticks), properties=[done], fairness=fairness).violations[0].trace

    assert "try a (fails)" in trace.schedule[trace.loop :]
    schedule = evolve(Schedule.parse(Retry(ticks), "\n".join(trace.schedule)), loop=trace.loop)
    assert EndlessRun.replay(done, schedule, fairness=fairness).is_violation()


@frozen
class Copy:
    """`a` writes, and sends *message* once, which makes `b` follow."""

    message: object = "copy"
    actors = ("a", "b")
    local_kinds = (EventKind("write"),)

    def initial(self, actor: str) -> int:
        return 0

    def step(self, actor: str, state: int, event: Event) -> Step | None:
        if isinstance(event, Deliver):
            return Step(1)
        return Step(1, (Send("b", self.message),)) if actor == "a" and not state else None


ARRIVES = Eventually(lambda states: states["b"] == 1)
AGREE = WhenQuiet(lambda states: states["a"] == states["b"])


@pytest.mark.parametrize("given", [ARRIVES, AGREE])
def test_a_message_may_never_arrive_on_ever_sent_unless_it_has_fairness(given: Any) -> None:
    lost = check(Copy(), properties=[given], network="ever-sent")
    fair = check(Copy(), properties=[given], network="ever-sent", fairness={"deliver": "weak"})

    assert (lost.verdict, fair.verdict) == ("fail", "pass")
    assert "may never arrive" in lost.violations[0].reason


def test_a_message_in_flight_keeps_a_state_from_being_quiet_under_any_fairness() -> None:
    assert check(Copy(), properties=[AGREE], fairness={"deliver": "none"}).verdict == "pass"


@pytest.mark.parametrize(("message", "name"), [("copy", "copy"), (("copy", 1), "copy"), ("copy", "str")])
def test_fairness_names_a_message_by_its_class_or_as_traces_do(message: object, name: str) -> None:
    assert check(Copy(message), properties=[ARRIVES], fairness={f"deliver {name}": "none"}).verdict == "fail"


def test_fairness_for_a_message_that_is_never_sent_is_refused() -> None:
    with pytest.raises(UsageError, match="no such message is sent; did you mean 'deliver copy'"):
        check(Copy(), properties=[ARRIVES], fairness={"deliver Copy": "none"})


def is_never(_states: Mapping[str, Any]) -> bool:
    return False


@pytest.mark.parametrize(
    ("given", "warning"), [(WhenQuiet(is_never), "no state is quiet"), (LeadsTo(is_never, is_never), "never holds")]
)
def test_a_temporal_property_that_is_never_at_risk_is_unknown(given: Any, warning: str) -> None:
    report = check(Retry(ticks=True), properties=[given])

    assert report.verdict == "unknown"
    assert [warning in line for line in report.vacuous] == [True]
