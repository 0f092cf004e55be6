"""Mutable objects are explored as they are."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from checker import AlwaysEventually, Bounds, EventuallyAlways, Full, check
from checker.errors import UsageError
from checker.objects import ObjectSystem
from examples.mutex import mutexes, one_holder

from . import alarm, toys
from .toys import Clocked, Generating, Global, Hoarder, Journal, Numbering, Stamping, Toy, system_of


def test_a_bug_in_a_mutable_class_is_found() -> None:
    report = check(mutexes, properties=[one_holder], bounds=Bounds({"want": 2}))

    (failure,) = report.violations
    assert (failure.property, failure.reason) == ("one_holder", "ann and bob hold the lock")
    assert len(failure.schedule) == 10


@pytest.mark.parametrize("kind", [Hoarder, Generating, Numbering, Journal, Global])
def test_every_part_of_an_object_is_put_back(kind: type[Toy]) -> None:
    """Two nodes take two steps each in every order. Each state is reached once, and both ways into it agree."""
    report = check(system_of(kind, "a", "b"), bounds=Bounds({"go": 4}), strategy=Full())

    assert report.verdict == "pass", report.violations[0].reason
    assert report.states == 15  # pairs of numbers with a sum up to 4


def test_all_parts_of_an_object_are_put_back_together() -> None:
    def parts_agree(nodes: Mapping[Any, Any]) -> bool:
        return all(len(set(node.counts())) == 1 for node in nodes.values())

    report = check(system_of(Hoarder, "a", "b"), properties=[parts_agree], bounds=Bounds({"go": 4}))

    assert report.verdict == "pass", report.violations[0].reason


def test_files_survive_a_restart() -> None:
    def went_three_times(nodes: Mapping[Any, Any]) -> bool:
        return bool(nodes["a"].lines == ["went"] * 3)

    report = check(system_of(Journal), goal=went_three_times, bounds=Bounds({"go": 3, "restarts": 1}))
    lost = check(system_of(Global), goal=lambda nodes: nodes["a"].seen == (0, 0, 0) != 1, bounds=Bounds({"go": 1}))

    assert report.reached is not None
    assert lost.reached is not None


def test_time_passes_only_in_sleep() -> None:
    report = check(system_of(Clocked), bounds=Bounds({"go": 9}), strategy=Full())

    assert report.verdict == "pass"
    assert report.states == 18 * 4  # for each outcome of the three random draws: after 0, 2, 4 and 6 seconds


def test_global_variables_belong_to_a_node_and_are_as_before_afterwards() -> None:
    def is_alone(nodes: Mapping[Any, Any]) -> bool:
        return all(len(set(node.seen)) == 1 for node in nodes.values()) and nodes["a"].seen[0] <= 2

    report = check(system_of(Global, "a", "b"), properties=[is_alone], bounds=Bounds({"go": 2}))

    assert report.verdict == "pass"
    assert (toys.total, toys.HANDLED, Global.calls) == (0, [], 0)


def test_a_count_of_a_class_belongs_to_a_node_and_is_as_before_afterwards() -> None:
    def is_alone(nodes: Mapping[Any, Any]) -> bool:
        return all(node.last in ((0, 0), (0, 1), (1, 2)) for node in nodes.values())

    report = check(system_of(Numbering, "a", "b"), properties=[is_alone], bounds=Bounds({"go": 2}))

    assert report.verdict == "pass", report.violations[0].reason
    assert repr(Numbering.ids) == "count(1)"


def test_the_clock_is_found_where_code_has_kept_it() -> None:
    def clocks_agree(nodes: Mapping[Any, Any]) -> bool:
        return len(set(nodes["a"].now)) == 1

    report = check(system_of(Stamping), properties=[clocks_agree], bounds=Bounds({"go": 9}), strategy=Full())

    assert report.verdict == "pass", report.violations[0].reason
    assert report.states == 3  # after 0, 3 and 6 seconds


SYSTEMS: dict[str, Any] = {}
"""A global variable beside the class that is checked, as in many test modules."""


class Colleague:
    """Passes a lock on, and keeps it."""

    def __init__(self, name: str, node: Any) -> None:
        self.node, self.holds_lock = node, name == "ann"

    def pass_on(self) -> bool:
        if self.holds_lock:
            self.node.send("bob", "lock")
        return self.holds_lock

    def on_message(self, _sender: str, _message: str) -> None:
        self.holds_lock = True


def test_the_function_for_messages_may_be_the_third_argument() -> None:
    system = ObjectSystem(("ann", "bob"), Colleague, Colleague.on_message, events={"pass on": Colleague.pass_on})

    assert check(system, bounds=Bounds({"pass on": 1})).states == 3


@pytest.mark.parametrize(
    ("arguments", "hint"),
    [
        ({"names": "ann"}, r"names is 'ann'; write a list"),
        ({"events": ["pass_on"]}, r"events is \['pass_on'\]; write a dict"),
        ({"control": "shop"}, r"control is 'shop'; write a list"),
        ({"ignore": "hits"}, r"ignore is 'hits'; write a list"),
        ({"events": {"pass on": Colleague.pass_on}, "unbounded": ["pass in"]}, "did you mean 'pass on'"),
        ({"events": {"put": lambda thing, number: thing}, "unbounded": ["put"]}, "which only a budget counts"),
    ],
)
def test_wrong_arguments_are_refused_with_the_way_out(arguments: dict[str, Any], hint: str) -> None:
    with pytest.raises(UsageError, match=hint):
        ObjectSystem(**{"names": ("ann",), "make": Colleague, **arguments})


class Twin(Colleague):
    """Hands the lock to the other one."""

    def pass_on(self) -> bool:
        is_possible, self.holds_lock = self.holds_lock, False
        if is_possible:
            self.node.send("bob" if self.node.name == "ann" else "ann", "lock")
        return is_possible


def test_unbounded_events_repeat_for_ever() -> None:
    """The lock returns to ann again and again, and no loop is left out."""
    system = ObjectSystem(
        ("ann", "bob"), Twin, Twin.on_message, events={"pass on": Twin.pass_on}, unbounded=["pass on"]
    )

    def ann_holds_it(nodes: Mapping[Any, Any]) -> bool:
        return bool(nodes["ann"].holds_lock)

    returns = check(system, properties=[AlwaysEventually(ann_holds_it)])
    stays = check(system, properties=[EventuallyAlways(ann_holds_it)])

    assert (returns.verdict, returns.states, returns.not_covered) == ("pass", 4, ())
    assert stays.violations[0].trace.loop == 0


def test_a_global_variable_may_hold_the_system_and_its_reports() -> None:
    SYSTEMS["lock"] = system = ObjectSystem(
        ("ann", "bob"), Colleague, on_message=Colleague.on_message, events={"pass on": Colleague.pass_on}
    )

    def one_lock(nodes: Mapping[Any, Any]) -> bool:
        return sum(node.holds_lock for node in nodes.values()) == 1

    for _ in range(2):
        SYSTEMS["report"] = report = check(system, properties=[one_lock], bounds=Bounds({"pass on": 1}))
        assert report.verdict == "fail"


def _alarms() -> ObjectSystem:
    """Return a system with one alarm, which `stop` stops."""
    return ObjectSystem(
        ("a",), lambda _name, _node: alarm.Alarm(), events={"stop": alarm.Alarm.stop}, control=[alarm.__name__]
    )


def test_a_trace_shows_whether_a_threading_timer_will_fire() -> None:
    report = check(_alarms(), properties=[lambda nodes: not nodes["a"].is_stopped], bounds=Bounds({"stop": 1}))

    assert "timer: Timer(5 s) -> Timer(off)" in str(report)


def test_threading_timers_fire_when_the_search_lets_them() -> None:
    def is_rung(nodes: Mapping[Any, Any]) -> bool:
        return bool(nodes["a"].rung == 2)

    report = check(_alarms(), sometimes=[is_rung], bounds=Bounds({"stop": 1, "preemptions": 0}), strategy=Full())

    assert report.verdict == "pass", report.violations
    assert report.unmet_sometimes == ()
    assert report.states == 6  # rung 0, 1 or 2 times; stopped or not
