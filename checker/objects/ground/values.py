"""Immutable copies of lists, dicts and sets: what properties read, and what messages are made of while they travel.

A frozen copy equals the original, `FrozenList([1, 2]) == [1, 2]`, and can be hashed. Whoever tries to change it gets a
TypeError. `thaw` makes an ordinary, mutable copy again.
"""

from __future__ import annotations

from collections.abc import Callable
from math import isnan
from typing import Any, Final, NoReturn

ATOMS: Final = frozenset({int, str, bytes, bool, float, type(None), complex, type(Ellipsis), range})
_SELF_EQUAL: Final = ATOMS - {float}


def _refuse(self: Any, *_given: Any, **_named: Any) -> NoReturn:
    raise TypeError(f"this {type(self).__bases__[0].__name__} is a frozen copy; copy it before you change it")


class FrozenList(list[Any]):
    """A list that cannot be changed. It computes its hash once."""

    FROZEN_COPY_OF = list
    IS_IMMUTABLE = True
    __slots__ = ("_hash",)

    append = clear = extend = insert = pop = remove = reverse = sort = _refuse
    __delitem__ = __iadd__ = __imul__ = __setitem__ = _refuse

    def __hash__(self) -> int:  # type: ignore[override]  # a mutable one has no hash
        try:
            return self._hash
        except AttributeError:
            self._hash: int = hash(tuple(self))
            return self._hash

    def __reduce_ex__(self, _protocol: Any) -> tuple[Any, ...]:
        return FrozenList, (list(self),)


class FrozenDict(dict[Any, Any]):
    """A dict that cannot be changed. It computes its hash once."""

    FROZEN_COPY_OF = dict
    IS_IMMUTABLE = True
    __slots__ = ("_hash",)

    clear = pop = popitem = setdefault = update = _refuse
    __delitem__ = __ior__ = __setitem__ = _refuse

    def __hash__(self) -> int:  # type: ignore[override]  # a mutable one has no hash
        try:
            return self._hash
        except AttributeError:
            self._hash: int = hash(frozenset(self.items()))
            return self._hash

    def __reduce_ex__(self, _protocol: Any) -> tuple[Any, ...]:
        return FrozenDict, (dict(self),)


class FrozenSet(frozenset[Any]):
    """A set that cannot be changed."""

    FROZEN_COPY_OF = set
    IS_IMMUTABLE = True
    __slots__ = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return FrozenSet, (tuple(self),)


def freeze(thing: Any, other: Callable[[Any], Any]) -> Any:
    """Return an immutable copy of *thing*. Parts that are no collections of Python become `other(part)`.

    So does a NaN, which would differ from its own copy.
    """
    kind = type(thing)
    if kind in _SELF_EQUAL or (kind is float and not isnan(thing)):
        return thing
    if kind is tuple:
        return tuple([freeze(one, other) for one in thing])
    if kind is list:
        return FrozenList([one if type(one) in _SELF_EQUAL else freeze(one, other) for one in thing] if thing else ())
    if kind is dict:
        if not ATOMS.issuperset(map(type, thing)):
            return FrozenDict({freeze(name, other): freeze(value, other) for name, value in thing.items()})
        return FrozenDict(
            {name: one if type(one) in _SELF_EQUAL else freeze(one, other) for name, one in thing.items()}
        )
    if kind is set or kind is frozenset:
        return (FrozenSet if kind is set else frozenset)([freeze(one, other) for one in thing])
    return other(thing)


def thaw(thing: Any) -> Any:
    """Return a mutable copy of *thing*, which `freeze` made. Other objects have a method `thaw`, or are constants."""
    kind = type(thing)
    if kind is FrozenDict:
        return {name: one if type(one) in ATOMS else thaw(one) for name, one in thing.items()}
    if kind is FrozenList:
        return [one if type(one) in ATOMS else thaw(one) for one in thing]
    if kind is tuple:
        return tuple([thaw(one) for one in thing])
    if kind is FrozenSet:
        return {thaw(one) for one in thing}
    return thing if kind in ATOMS or not hasattr(thing, "thaw") else thing.thaw()
