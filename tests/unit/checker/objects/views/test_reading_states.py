"""Properties read states as if they were the objects, and cannot change them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from typing import Any

import pytest

from checker import Bounds, Invariant, check
from checker.explore import Report
from checker.objects import Node, ObjectSystem
from checker.objects.steps.state import record_of
from checker.objects.views.attributes import UNKNOWN, attribute_in, class_in
from checker.objects.views.frozen_copies import copy_data
from checker.traces.replay import replay
from tests.unit.checker.objects.scribbler import random_system
from tests.unit.checker.objects.toys import Toy, system_of


@dataclass
class Entry:
    """A line of a log, which could be changed."""

    term: int
    words: list[str]


class Log:
    """A container of a user's own."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []

    def __len__(self) -> int:
        return len(self.entries)

    def __getitem__(self, place: int) -> Entry:
        return self.entries[place]

    def __iter__(self) -> Iterator[Entry]:
        return iter(self.entries)


class Writer(Toy):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.log = Log()
        self.words: list[Any] = []
        self.calls = 0

    def go(self) -> None:
        self.log.entries.append(Entry(len(self.log), ["hello"]))
        self.words.append({"hello": {1}})

    @property
    def last(self) -> Entry | None:
        return self.log[-1] if len(self.log) else None

    def count(self, factor: int) -> int:
        self.calls += 1
        return len(self.log) * factor


def run_twice() -> tuple[ObjectSystem, Any, Any]:
    """Return a system, and the states of its node after one and after two steps."""
    system = system_of(Writer)
    reached = check(system, goal=lambda nodes: len(nodes["a"].log) == 2, bounds=Bounds({"go": 2})).reached
    assert reached is not None
    states = replay(system, reached.schedule).states
    return system, states[1].states[0], states[2].states[0]


def test_a_state_has_the_attributes_properties_and_methods_of_the_object() -> None:
    _, _, state = run_twice()

    assert isinstance(state, Writer)
    assert state.words == [{"hello": {1}}] * 2
    assert state.log.entries == [Entry(0, ["hello"]), Entry(1, ["hello"])]
    assert [entry.term for entry in state.log] == [0, 1]
    assert (state.last, state.log[0].words) == (Entry(1, ["hello"]), ["hello"])
    assert state.count(10) == 20


def test_a_value_that_was_read_does_not_change() -> None:
    _, one, two = run_twice()
    kept = one.words, one.log.entries

    assert (len(two.words), len(two.log.entries)) == (2, 2)
    assert (len(kept[0]), len(kept[1])) == (1, 1)
    assert two.log[0] == one.log[0] != two.log[1]


def test_reading_changes_nothing() -> None:
    _, _, state = run_twice()
    state.count(1)

    assert state.calls == 0
    with pytest.raises(TypeError, match="this list is a frozen copy"):
        state.words.append(1)
    with pytest.raises(TypeError, match="this dict is a frozen copy"):
        state.words[0]["hello"] = 1
    with pytest.raises(AttributeError, match="a property cannot change 'entries'"):
        state.log.entries = []


def test_views_may_be_attributes_of_any_kind() -> None:
    def at_most(limit: int) -> Report:
        def check_length(views: Mapping[Any, Any], _history: object) -> str | None:
            return None if len(views["a"]) <= limit else "too long"

        words = Invariant("words", check=check_length, view=lambda _actor, state: state.words)
        entries = Invariant("entries", check=check_length, view=lambda _actor, state: tuple(state.log))
        return check(system_of(Writer), properties=[words, entries], bounds=Bounds({"go": 2}))

    assert at_most(2).verdict == "pass"
    assert {failure.reason for failure in at_most(1).violations} == {"too long"}


class Priced(Toy):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.prices = {datetime(2026, 1, 1, tzinfo=UTC): Decimal("1.10")}

    def go(self) -> None:
        self.prices.clear()


def test_dates_and_decimals_are_read_as_they_are() -> None:
    report = check(
        system_of(Priced),
        properties=[lambda nodes: set(nodes["a"].prices.values()) <= {Decimal("1.10")}],
        bounds=Bounds({"go": 1}),
    )

    assert report.verdict == "pass", report


@pytest.mark.parametrize("seed", range(4))
def test_a_snapshot_shows_the_values_of_the_object(seed: int) -> None:
    system, found = random_system(seed), 0
    check(system, bounds=Bounds({"go": 2, "tell": 1}))
    for state in system.states("a"):
        snapshot = record_of(state).histories[0].snapshot
        assert class_in(snapshot) is system.read(state, type)
        for name in system.read(state, lambda thing: [*vars(thing)]):
            value = system.read(state, partial(_attribute, name))
            read = attribute_in(snapshot, name)
            if read is not UNKNOWN:
                found += 1
                assert (repr(read), type(read)) == (repr(value), type(value))

    assert found > 20


def _attribute(name: str, thing: Any) -> Any:
    return copy_data(getattr(thing, name), type)
