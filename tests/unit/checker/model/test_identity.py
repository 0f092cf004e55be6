"""The numbers of values: equal for values that are the same in every part, and for no others."""

from __future__ import annotations

import dataclasses
import pickle
import subprocess
import sys
from http import HTTPStatus
from typing import Any

import pytest
from attrs import define, field, frozen

from checker.model.identity import ADDED_FIELD, MUTABLE, Interner, is_same
from checker.objects.ground.values import FrozenDict


@frozen
class Point:
    x: object
    y: object = 0


@frozen
class Noted:
    value: int
    notes: list[int] = field(eq=False, factory=list)


@dataclasses.dataclass(frozen=True)
class Frozen:
    x: object


@define
class Open:
    x: int


@define(unsafe_hash=True)
class Changing:
    x: int


class Loud(str):
    """Equal to its text."""


def test_equal_values_have_one_number() -> None:
    interner = Interner()

    assert interner.number(Point((1, "a"))) == interner.number(Point((1, "a")))
    assert interner.number(frozenset({1, 2})) == interner.number(frozenset({2, 1}))


def test_a_value_that_can_change_is_numbered_anew() -> None:
    interner, changing = Interner(), Changing(1)
    before = interner.number(Changing(1)), interner.number(changing)

    changing.x = 2

    assert before[0] == before[1] != interner.number(changing)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (1, True),
        (1, 1.0),
        (0.0, -0.0),
        ((1,), (True,)),
        ("a", Loud("a")),
        (Point(1), Frozen(1)),
        (Point(1), Point(True)),
    ],
)
def test_values_of_other_types_have_others(one: object, other: object) -> None:
    assert not is_same(one, other)


@pytest.mark.parametrize("value", [1, "a", (1, (2,)), Point(frozenset({"a"})), Frozen((1,)), None, FrozenDict({1: 2})])
def test_immutable_values_are_known_as_such(value: object) -> None:
    assert not Interner().number_of_part(value) & MUTABLE


@pytest.mark.parametrize(
    "value", [[1], {1: 2}, {1}, Open(1), Point([1]), Frozen(Open(1)), Noted(1), (1, Open(1)), FrozenDict({1: [2]})]
)
def test_a_mutable_part_makes_a_value_mutable(value: object) -> None:
    assert Interner().number_of_part(value) & MUTABLE


def test_a_value_that_changed_has_another_number() -> None:
    interner, shelf = Interner(), [1]
    before = interner.number_of_part((0, shelf))

    shelf.append(2)

    assert interner.number_of_part((0, shelf)) != before


def test_the_number_of_a_value_does_not_pass_to_another_one_at_its_address() -> None:
    """Values are made and dropped, so Python uses their addresses again."""
    interner = Interner()
    numbers = [interner.number(Point((number, "part"))) for number in range(1000)]

    assert len(set(numbers)) == 1000
    assert [interner.number(Point((number, "part"))) for number in range(1000)] == numbers


def test_the_numbers_of_inner_parts_do_not_depend_on_their_addresses() -> None:
    """Each new value has a copy of a known part. The interner notes the addresses in it, at any depth."""
    interner = Interner()
    known = [interner.number(Point(number)) for number in range(3)]
    inner = [Point(number % 3) for number in range(300)]
    for place, point in enumerate(inner):
        interner.number((place, Frozen((point, Point((place % 2, 0.5))))))

    assert [interner.number(point) for point in inner] == known * 100


def test_an_unhashable_part_is_named() -> None:
    with pytest.raises(TypeError, match="list"):
        Interner().number((1, Point([1])))


def test_fields_that_are_not_compared_need_no_hash() -> None:
    assert Interner().number(Noted(1)) and not is_same(Noted(1), Noted(1, [2]))


def test_numbers_stay_the_same_in_another_process() -> None:
    interner, value = Interner(), Point((1, "a"))
    number = interner.number(value)
    copied: Any = pickle.loads(pickle.dumps(interner))

    assert copied.number(Point((1, "a"))) == number
    assert copied.number(Point((2, "a"))) != number


def test_another_process_need_not_know_the_types_of_inner_parts() -> None:
    """A resumed search has the layouts of its checkpoint, but has not learnt their types."""
    interner, part = Interner(), (HTTPStatus.OK,)
    interner.number(part)
    program = "import pickle, sys; interner, part = pickle.load(sys.stdin.buffer); print(interner.number((1, part)))"

    printed = subprocess.check_output([sys.executable, "-c", program], input=pickle.dumps((interner, part)))

    assert int(printed) == interner.number((1, part))


def test_an_added_field_tells_values_apart():
    @frozen
    class Extended:
        old: object
        new: object = field(default=None, metadata={ADDED_FIELD: True})

    values = [Extended(1), Extended(None, 1), Extended(1, ()), Extended(1, ("read",))]

    assert len(set(map(Interner().number, values))) == len(values)
