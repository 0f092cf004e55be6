"""Snapshots miss nothing: for each kind of object, a mutant that forgets it is found."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Any

import attrs
import pytest
from werkzeug.local import LocalProxy

from checker import Bounds, Full, check
from checker.objects import Node, ObjectSystem
from checker.objects.ground.redirects import RUNNING
from checker.objects.memory import foreign, paths, snapshots
from checker.objects.memory.snapshots import Snapshotter
from tests.unit.checker.objects.toys import Hoarder, Sharing, Slotted, system_of


def every_part_tells_the_same(nodes: Mapping[Any, Any]) -> bool:
    return all(len(set(node.counts())) == 1 for node in nodes.values())


def is_right() -> bool:
    """Check whether the parts of an object are put back together, and each state is reached once."""
    system, bounds = system_of(Hoarder, "a", "b"), Bounds({"go": 4})
    report = check(system, properties=[every_part_tells_the_same], bounds=bounds, strategy=Full())
    return (report.verdict, report.states) == ("pass", 15) and all(
        len(set(system.read(state, Hoarder.counts))) == 1 for state in system.states("a")
    )


def test_every_part_of_an_object_is_put_back() -> None:
    assert is_right()


@pytest.mark.parametrize(
    "name",
    ["_list", "_dict", "_deque", "_set", "_bytearray", "_slotted", "_object", "_method", "_cell", "_function", "_lock"],
)
def test_a_kind_of_object_that_is_not_visited_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Snapshotter, name, lambda *_given: None)

    assert not is_right()


@pytest.mark.parametrize("name", ["put_deque", "put_set", "put_bytes", "put_slots", "put_cell", "put_lock"])
def test_contents_that_are_not_put_back_are_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(foreign if name == "put_lock" else snapshots, name, lambda *_given: None)

    assert not is_right()


class Waiting:
    """Becomes another class, and so has another state, as the state pattern does."""

    def __init__(self, _name: str, _node: Node) -> None:
        self.late, self.runs = Slotted.__new__(Slotted), 0  # the slots are empty

    def go(self) -> None:
        self.runs = 1
        self.late.value = 1
        self.__class__ = Running  # type: ignore[assignment]  # mypy wants the declared class


class Running(Waiting):
    def go(self) -> None:
        self.__dict__ = {**self.__dict__, "runs": 2}
        del self.late.value
        self.__class__ = Waiting  # type: ignore[assignment]  # mypy wants the declared class


def test_classes_and_late_attributes_are_put_back() -> None:
    system = ObjectSystem(("a", "b"), make=Waiting, events={"go": lambda thing: thing.go()})

    report = check(system, bounds=Bounds({"go": 4}), strategy=Full())

    assert (report.verdict, report.distinct_steps) == ("pass", 6), report.violations


def test_two_equal_lists_are_not_one_list() -> None:
    """A state says which parts of an object are the same object, because a change of one is a change of the other."""

    def changed(nodes: Mapping[Any, Any]) -> bool:
        return bool(nodes["a"].change() == 1)

    report = check(system_of(Sharing), bounds=Bounds({"go": 3}), sometimes=[changed], strategy=Full())

    assert (report.verdict, report.distinct_steps) == ("pass", 2)
    assert not report.unmet_sometimes


def test_sharing_that_is_not_told_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Snapshotter, "_is_known", lambda *_given: False)

    assert check(system_of(Sharing), bounds=Bounds({"go": 3}), strategy=Full()).distinct_steps != 2


def test_equal_values_of_different_types_are_different_states() -> None:
    keys = {Snapshotter().take([value]).key for value in (1, True, 1.0, "1", b"1", (1,), [1], {1}, {1: 1}, 1j)}

    assert len(keys) == 10
    assert Snapshotter().take([0.0]).key != Snapshotter().take([-0.0]).key


def test_floats_are_told_apart_by_all_that_they_are() -> None:
    thing = Hoarder.__new__(Hoarder)
    snapshotter, keys = Snapshotter(), []
    for value in (0.0, -0.0, float("nan"), float("nan"), 1.0, 1, True):
        thing.queue = value
        keys.append(snapshotter.take(thing).key)

    assert len(set(keys)) == 6
    assert keys[2] == keys[3]


def test_a_set_that_changes_its_only_member_changes_the_state() -> None:
    members: set[object] = {"a"}
    snapshotter = Snapshotter()
    before = snapshotter.take(members)
    for other in ("b", 1, True, 1.0):
        members.clear()
        members.add(other)
        assert snapshotter.take(members).key not in (before.key, snapshotter.take({"a", other}).key)
    before.put_back()

    assert members == {"a"}


def test_members_of_a_set_are_told_apart_by_what_else_refers_to_them() -> None:
    """The order in which a set yields them depends on their addresses, and must not matter."""

    def key() -> tuple[Any, ...]:
        items = [Slotted() for _ in range(8)]
        return Snapshotter().take({"all": set(items), "also": set(items[:4]), "first": items[0]}).key

    assert len({repr(key()) for _ in range(50)}) == 1


def test_a_frozen_object_may_lack_a_field() -> None:
    @attrs.frozen
    class Late:
        value: int = attrs.field(init=False)

    late, snapshotter = Late(), Snapshotter()
    before = snapshotter.take([late])
    object.__setattr__(late, "value", 1)

    assert snapshotter.take([late]).key != before.key
    before.put_back()
    assert snapshotter.take([late]).key == before.key


def test_a_redirected_method_does_not_lead_into_the_checker(monkeypatch: pytest.MonkeyPatch) -> None:
    system_of(Hoarder).initial("a")  # redirects the generators
    held, snapshotter = [random.Random(7).random], Snapshotter()
    monkeypatch.setattr(RUNNING, "node", [1], raising=False)
    before = snapshotter.take(held).key
    RUNNING.node.append(2)

    assert snapshotter.take(held).key == before


def no_target():
    raise RuntimeError("no request is being handled")


class LazySlot:
    __slots__ = ("target",)

    def __getattr__(self, _name):
        no_target()


@pytest.mark.parametrize("make", [lambda: LocalProxy(no_target), LazySlot])
def test_a_proxy_is_saved_without_a_look_at_its_target(make):
    root, snapshotter = {"proxy": make(), "count": 0}, Snapshotter()
    first = snapshotter.take(root)
    root["count"] = 1

    second = snapshotter.take(root, before=first)
    first.put_back()

    assert second.key != first.key
    assert paths.contents(root)["dict['count']"] == "0"
