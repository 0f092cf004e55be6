"""Copies values with the order of their sets reversed, to find steps that depend on that order.

The order of a set depends on how it was filled and, if it contains text, on the process: two equal sets may iterate in
different orders. A step that sends to the first member of a set is therefore not a function of its state.
"""

from __future__ import annotations

import io
import pickle
from collections.abc import Iterator
from typing import Any, Final, TypeVar

T = TypeVar("T")

HAS_SETS: Final = b"\x91"  # pickle's instruction that makes a frozen set


class ReversedSet(frozenset[Any]):
    """A frozen set that iterates in the opposite order. It equals the set that it was made from."""

    __slots__ = ()

    def __iter__(self) -> Iterator[Any]:
        return iter(tuple(super().__iter__())[::-1])

    def __repr__(self) -> str:
        return f"frozenset({{{', '.join(map(repr, self))}}})"

    def __reduce__(self) -> tuple[Any, ...]:
        return frozenset, (tuple(self),)


class _Pickler(pickle.Pickler):
    def persistent_id(self, thing: Any) -> tuple[Any, ...] | None:
        return tuple(thing) if type(thing) is frozenset and len(thing) > 1 else None


class _Unpickler(pickle.Unpickler):
    def persistent_load(self, things: Any) -> ReversedSet:
        return ReversedSet(things)


def reverse_sets(thing: T) -> T:
    """Return a copy of *thing* in which every frozen set iterates in the opposite order. Raise what pickle raises."""
    packed = io.BytesIO()
    _Pickler(packed, pickle.HIGHEST_PROTOCOL).dump(thing)
    packed.seek(0)
    copied: T = _Unpickler(packed).load()
    return copied
