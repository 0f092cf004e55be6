"""A step that depends on more than the state is found, and the reason is named."""

from __future__ import annotations

from types import ModuleType
from typing import Any

import pytest

from checker import Bounds, Full, check, explore
from checker.model import sample
from checker.objects import Node
from tests.unit.checker.objects.toys import Toy, system_of

OUTSIDE: Any = ModuleType("outside")  # as a library: its variables are not put back
OUTSIDE.calls = 0


def reason_of(kind: type[Toy], *, ignore: tuple[str, ...] = (), steps: int = 3) -> str:
    """Return why `deterministic_step` fails for *kind*."""
    report = check(system_of(kind, ignore=ignore), bounds=Bounds({"go": steps}), strategy=Full())
    assert [failure.property for failure in report.violations] == ["deterministic_step"]
    return report.violations[0].reason


class Cached(Toy):
    """Goes round in a circle of two positions, and stops when it has gone often enough."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.position = 0
        self.hits = 0

    def go(self) -> bool | None:
        if self.hits == 3:
            return False
        self.hits += 1
        self.position = 1 - self.position
        return None


def test_an_ignored_attribute_that_matters_is_named() -> None:
    """The state after two steps is the first one again, but only three steps are possible."""
    reason = reason_of(Cached, ignore=("Cached.hits",), steps=4)

    assert "a handles go differently the second time" in reason
    assert "Cached.hits (0, then 2)" in reason or "Cached.hits (1, then 3)" in reason
    assert "take it out of ignore=" in reason


def test_an_ignored_attribute_that_does_not_matter_saves_states() -> None:
    class Counting(Cached):
        def go(self) -> None:
            self.hits += 1
            self.position = 1 - self.position

    every = check(system_of(Counting), bounds=Bounds({"go": 4}), strategy=Full())
    fewer = check(system_of(Counting, ignore=("hits",)), bounds=Bounds({"go": 4}), strategy=Full())

    assert (every.verdict, fewer.verdict) == ("pass", "pass")
    assert (every.distinct_steps, fewer.distinct_steps) == (4, 2)


def test_attributes_that_never_matter_are_named() -> None:
    """Of two statistics that count the same, both are named. The position matters, and is not."""

    class Measured(Cached):
        def __init__(self, node: Node) -> None:
            super().__init__(node)
            self.calls = 0

        def go(self) -> None:
            self.hits += 1
            self.calls += 1
            self.position = 1 - self.position
            self.node.mark(f"at {self.position}")

    measured, cached = system_of(Measured), system_of(Cached)
    check(measured, bounds=Bounds({"go": 4}))
    check(cached, bounds=Bounds({"go": 4}))

    assert measured.advice()[0].startswith("5 states of single nodes would be 2 without Measured.calls, Measured.hits:")
    assert cached.advice() == ()


def test_ignored_attributes_are_not_named_again() -> None:
    class Measured(Cached):
        def __init__(self, node: Node) -> None:
            super().__init__(node)
            self.calls = 0

        def go(self) -> None:
            self.hits += 1
            self.calls += 1

    system = system_of(Measured, ignore=["Cached.hits"])
    check(system, bounds=Bounds({"go": 4}))

    assert system.advice()[0].startswith("5 states of single nodes would be 1 without Measured.calls:")


def test_an_attribute_that_a_property_reads_matters() -> None:
    class Counting(Cached):
        def go(self) -> None:
            self.hits += 1

    system = system_of(Counting)
    check(system, properties=[lambda nodes: nodes["a"].hits < 5], bounds=Bounds({"go": 4}))

    assert system.advice() == ()


class CountsOutside(Toy):
    def go(self) -> None:
        OUTSIDE.calls += 1
        self.calls = OUTSIDE.calls


def test_a_value_from_outside_is_found_in_the_state() -> None:
    reason = reason_of(CountsOutside)

    assert "afterwards CountsOutside.calls (" in reason
    assert "outside of the modules under control" in reason


class CountsLate(Toy):
    """Depends on something outside in its step 53 only."""

    number = 0

    def go(self) -> None:
        self.number += 1
        if self.number == 53:
            OUTSIDE.calls += 1
            self.number += OUTSIDE.calls


def test_the_first_steps_are_all_tested() -> None:
    """Of the steps of immutable values, a search tests a sample from the beginning."""
    (violation,) = check(system_of(CountsLate), bounds=Bounds({"go": 60})).violations

    assert (violation.property, len(violation.schedule)) == ("deterministic_step", 53)


def test_of_later_steps_a_sample_is_tested(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(explore, "TESTED_HISTORIES", 10)
    system, bounds = system_of(CountsLate), Bounds({"go": 60})
    sampled, tested = (check(system, bounds=bounds, strategy=Full(), test_every_step=every) for every in (False, True))

    assert (sampled.verdict, sampled.tested_every_step) == ("pass", False)
    assert (tested.verdict, tested.tested_every_step) == ("fail", True)


def test_each_difference_in_ignored_attributes_is_tested(monkeypatch: pytest.MonkeyPatch) -> None:
    """The sample has no step of any other kind."""
    monkeypatch.setattr(explore, "TESTED_HISTORIES", 0)
    monkeypatch.setattr(sample, "FIRST", 0)
    monkeypatch.setattr(sample, "EVERY", 1 << 40)

    assert "Cached.hits" in reason_of(Cached, ignore=("Cached.hits",), steps=4)


class AsksAnyPeer(Toy):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.own = {1, 2}
        self.peers = {0, 8}  # both belong in the first place of the table, so the order is that of insertion

    def go(self) -> None:
        self.asked = next(iter(self.peers))


def test_a_set_whose_order_matters_is_named() -> None:
    reason = reason_of(AsksAnyPeer)

    assert "afterwards AsksAnyPeer.asked (0, then 8)" in reason
    assert "likely cause: the order of the set AsksAnyPeer.peers" in reason


def test_a_dict_that_is_filled_from_a_set_is_fine() -> None:
    class Voting(AsksAnyPeer):
        def go(self) -> None:
            self.votes = dict.fromkeys(self.peers, False)

    assert check(system_of(Voting), bounds=Bounds({"go": 2})).verdict == "pass"


def test_the_order_of_messages_to_different_nodes_does_not_matter() -> None:
    class Telling(AsksAnyPeer):
        def __init__(self, node: Node) -> None:
            super().__init__(node)
            self.names = {0: "a", 8: "b"}

        def go(self) -> None:
            for peer in self.peers:
                self.node.send(self.names[peer], "hello")

        def on_message(self, sender: str, message: str) -> None:
            pass

    assert check(system_of(Telling, "a", "b"), bounds=Bounds({"go": 1})).verdict == "pass"


class SendsFirst(Toy):
    """Sends much, and the first member of a set."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.members = {0, 8}

    def go(self) -> None:
        self.node.send("a", {"first": next(iter(self.members)), "rest": list(range(1000))})

    def on_message(self, sender: str, message: Any) -> None:
        """Ignore it."""


def test_the_reason_names_the_part_of_a_message_that_differs() -> None:
    reason = reason_of(SendsFirst)

    assert "differently the second time: sends[0].message['first'] = 0, then 8; " in reason
    assert "the order of the set SendsFirst.members" in reason
    assert len(reason) < 300
