"""`rebuild` makes the copies that pickle would make, and leaves all other values to pickle."""

from __future__ import annotations

import pickle
from dataclasses import dataclass
from enum import Enum
from typing import Any, NamedTuple

import attrs
import pytest
from attrs import frozen
from hypothesis import given
from hypothesis import strategies as st

from checker.model.determinism.copies import rebuild
from checker.model.system import Deliver, Local


class Colour(Enum):
    RED = 1


@frozen
class Pair:
    left: object
    right: object = attrs.field(eq=False)


@frozen(cache_hash=True)
class Hashed(Pair):
    more: object = None


atoms = st.none() | st.booleans() | st.integers() | st.text(max_size=3) | st.just(Colour.RED)
plain = st.recursive(
    atoms,
    lambda parts: (
        st.lists(parts, max_size=3).map(tuple)
        | st.builds(Pair, parts, parts)
        | parts.map(lambda part: Hashed(part, None, (part,)))
    ),
)


def parts_of(value: Any) -> list[object]:
    """Return *value* and all its parts, in a fixed order."""
    inner = attrs.astuple(value, recurse=False) if attrs.has(type(value)) else value if type(value) is tuple else ()
    return [value, *(part for one in inner for part in parts_of(one))]


def shape_of(copied: object, original: object) -> list[object]:
    """Return each part of a copy, with its type and whether it is the original's. Say which objects are the same."""
    parts, first = parts_of(copied), dict[int, int]()
    return [
        (type(part), part, part is old, type(part) is int or first.setdefault(id(part), place))
        for place, (part, old) in enumerate(zip(parts, parts_of(original), strict=True))
    ]


@given(plain)
def test_a_rebuilt_value_is_what_pickle_makes(value: Any) -> None:
    event = Deliver("somebody", value)

    copies = rebuild((value, event))

    assert copies is not None
    for copied, original in zip(copies, (value, event), strict=True):
        assert shape_of(copied, original) == shape_of(pickle.loads(pickle.dumps(original)), original)
        assert hash(copied) == hash(original)


@frozen
class Forgetful:
    note: int

    def __reduce__(self) -> tuple[object, ...]:
        return Forgetful, (0,)


@frozen(getstate_setstate=False)
class OwnState:
    note: int

    def __getstate__(self) -> int:
        return 0


@frozen(slots=False)
class WithDict:
    note: int


@frozen
class Unset:
    note: int = attrs.field(init=False)


@dataclass(frozen=True, slots=True)
class Data:
    note: int


class Named(NamedTuple):
    note: int


@pytest.mark.parametrize(
    "part", [frozenset({1, 2}), 0.5, Forgetful(1), OwnState(1), WithDict(1), Unset(), Data(1), Named(1)]
)
def test_other_values_are_left_to_pickle(part: Any) -> None:
    assert rebuild((Pair(1, (part,)), Local("tick"))) is None
    assert rebuild((1, Deliver("a", part))) is None
