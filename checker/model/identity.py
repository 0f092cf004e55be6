"""Numbers values, so that the search never merges states that a step could tell apart.

`==` is not exact enough for that. In Python `1 == True == 1.0`, a `StrEnum` equals its text, and a class may exclude
fields from its comparison. Hashing is not fast enough either: a step changes a few parts of a state, but the hash of
the new state visits all parts again.

So the number of a value follows from the numbers of its parts (*hash consing*). A part that was met before is
recognised by its address. This needs the part to be immutable and to stay in memory, so the interner keeps it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Hashable, Iterable, Mapping
from enum import Enum
from math import copysign
from operator import attrgetter
from types import FunctionType
from typing import Any, Final, NamedTuple, TypeAlias

import attrs

from checker.model.support.own_code import package_of

MUTABLE: Final = 1  # bit of a number: a step could change the value in place
UNHASHABLE: Final = 2  # bit of a number: the value, or a part that `==` compares, cannot be hashed
_BITS: Final = 2
MOST_RECENT: Final = 32  # values that are kept only because their number may be asked for again
ADDED_FIELD: Final = "raftframe.added_field"
"""Metadata key for the last field of a class. While that field is None, a value keeps the number that it had before
the field was added. So the checkpoints of an earlier release can be resumed."""

Key: TypeAlias = tuple[Any, ...]
Parts: TypeAlias = Callable[[Any], tuple[Any, ...]]


class Interner:
    """Gives two values the same number only if they are equal, and of equal types, in every part.

    The low bits of a number are `MUTABLE` and `UNHASHABLE`.
    """

    across_processes = False  # see `is_same`

    def __init__(self) -> None:
        self._numbers: dict[Key, int] = {}
        self._layouts: dict[tuple[type, ...], tuple[int, tuple[int, ...]]] = {}
        """For the types of a value and of its parts: a number, and the places of the parts that have parts themselves.
        Distinct combinations are few, so one look-up replaces a loop over all parts."""
        self._by_address: dict[int, int] = {}
        self._kept: list[object] = []  # the values whose addresses are known, so that no other value gets one of them
        self._recent: dict[int, tuple[int, object]] = {}
        """By address: the number of a value that equals one met before, and the value. It is asked for again soon."""

    @property
    def count(self) -> int:
        """Return how many distinct values and parts have a number."""
        return len(self._numbers)

    def number(self, value: object) -> int:
        """Return the number of *value*. Raise TypeError if it cannot be hashed, and whatever its own methods raise."""
        address = id(value)
        number = self._by_address.get(address)
        if number is not None:
            return number
        recent = self._recent.get(address)
        if recent is not None:
            return recent[0]
        number = self.number_of_part(value)
        if number & UNHASHABLE:
            hash(value)  # this raises, and names the type
        if not number & MUTABLE:
            if len(self._recent) >= MOST_RECENT:
                self._recent.clear()
            self._recent[address] = number, value
        return number

    def number_of_part(self, value: Any) -> int:
        """Return the number of *value*, even if it cannot be hashed."""
        kind = type(value)
        bits, split, make_key = _KINDS.get(kind) or _learn(kind)
        if split is None:
            assert make_key is not None
            key, more = make_key(self, value)
            return self._numbers.get((kind, *key)) or self._add((kind, *key), bits | more, value)
        parts = split(value)
        kinds = (kind, *map(type, parts))
        layout, inner = self._layouts.get(kinds) or self._add_layout(kinds)
        if not inner:  # as in most messages
            key = (layout, *parts)
            return self._numbers.get(key) or self._add(key, bits, value)
        numbered = [layout, *parts]
        by_address, part, number = self._by_address, None, 0
        for place in inner:
            if numbered[place] is not part:  # neighbours are often the same, such as empty tuples
                part = numbered[place]
                number = by_address.get(id(part)) or self.number_of_part(part)
            numbered[place] = number
        key = tuple(numbered)
        known = self._numbers.get(key)
        if known is not None:
            return known
        bits |= _bits_of([numbered[place] for place in inner])
        if not bits:
            for place in inner:
                self._note_address(parts[place - 1], numbered[place])
        return self._add(key, bits, value)

    def _note_address(self, part: object, number: int | None = None) -> None:
        """Note the address of a *part* of a kept value, and those of its own parts. They live as long as the value."""
        kind = type(part)
        if id(part) in self._by_address or kind in _STAND_INS:
            return
        split = _KINDS[kind].split
        for inner in () if split is None else split(part):
            if not _is_atomic(type(inner)):
                self._note_address(inner)
        self._by_address[id(part)] = number or self.number_of_part(part)

    def _add_layout(self, kinds: tuple[type, ...]) -> tuple[int, tuple[int, ...]]:
        inner = tuple([place for place, kind in enumerate(kinds) if place and not _is_atomic(kind)])
        self._layouts[kinds] = len(self._layouts), inner
        return self._layouts[kinds]

    def _add(self, key: Key, bits: int, value: object) -> int:
        number = self._numbers[key] = (len(self._numbers) + 1) << _BITS | bits
        if not bits:
            self._by_address[id(value)] = number
            self._kept.append(value)
        return number

    def __getstate__(self) -> dict[str, Any]:
        """Leave out the addresses, which mean nothing in another process."""
        return {**vars(self), "_by_address": {}, "_kept": [], "_recent": {}}


def is_same(one: object, other: object, *, across_processes: bool = False) -> bool:
    """Check whether two values are the same in every part. Raise what their methods raise.

    With *across_processes*, only `==` compares the objects of a class that sets HAS_EXACT_EQUALITY. Their pickles may
    differ between processes.
    """
    interner = Interner()
    interner.across_processes = across_processes
    return interner.number_of_part(one) == interner.number_of_part(other)


# --- what is known of each type ---------------------------------------------------------------------------------------


class _Kind(NamedTuple):
    """Describes the numbering of one type's values: by the numbers of their parts, or by a key of their own.

    `bits` are set in the numbers of all of them.
    """

    bits: int
    split: Parts | None = None
    make_key: Callable[[Interner, Any], tuple[Key, int]] | None = None


class _Ignored(NamedTuple):
    """Stands for a part that `==` does not compare. It need not be hashable."""

    value: object


class _Replaced(NamedTuple):
    """Stands for a part in whose place `==` compares a key."""

    value: object
    key: object


class _Guarded(NamedTuple):
    """Stands for the data of an application inside a value of Raft, by its key.

    It counts as immutable, also if it is a dict: the protocol copies it before the application may change it. Otherwise
    every step of every server would be copied and run twice.
    """

    key: object


_STAND_INS: Final = frozenset({_Ignored, _Replaced, _Guarded})


_ATOMIC: Final[set[type]] = {str, bytes, int, bool, type(None)}  # they are equal if `==` says so; enums join them
_TEXTS: Final = frozenset({str, bytes})
_IMMUTABLE: Final = frozenset({complex, range})  # of the types that are compared as a whole


def _is_atomic(kind: type) -> bool:
    """Check whether `==` is exact for values of *kind*. Learn about it first, if it is new."""
    if kind not in _KINDS:
        _learn(kind)
    return kind in _ATOMIC


def _learn(kind: type) -> _Kind:
    """Remember how values of *kind* are numbered."""
    if issubclass(kind, Enum | type | FunctionType):
        _ATOMIC.add(kind)
    known = _KINDS[kind] = _kind_of(kind)
    return known


def _kind_of(kind: Any) -> _Kind:
    """Describe a type. Classes that look mutable, but have objects that never change, set IS_IMMUTABLE."""
    bits = UNHASHABLE if kind.__hash__ is None else 0
    mutable = 0 if getattr(kind, "IS_IMMUTABLE", False) else MUTABLE
    if kind in _ATOMIC:
        return _Kind(bits, make_key=lambda _interner, value: ((value,), 0))
    if issubclass(kind, tuple | list):
        is_fixed = issubclass(kind, tuple) and kind.__dictoffset__ == 0
        return _Kind(bits if is_fixed else bits | mutable, split=tuple)
    if issubclass(kind, frozenset | set):
        return _Kind(bits if kind is frozenset else bits | mutable, make_key=_key_of_set)
    if issubclass(kind, Mapping):
        return _Kind(bits | mutable, make_key=_key_of_mapping)
    if isinstance(kind.__eq__, FunctionType) and _compares_fields(kind):
        return _kind_of_fields(kind, bits)
    if not isinstance(kind.__eq__, FunctionType) and not bits:  # that of `object`, or of a class not written in Python
        return _Kind(0 if kind in _IMMUTABLE else mutable, make_key=lambda _interner, value: ((value,), 0))
    return _Kind(bits | mutable, make_key=_key_of_object)


def _key_of_float(_interner: Interner, value: float) -> tuple[Key, int]:
    return (value, copysign(1, value)), 0  # 0.0 == -0.0


def _key_of_ignored(interner: Interner, ignored: _Ignored) -> tuple[Key, int]:
    number = interner.number_of_part(ignored.value)
    return (number,), number & MUTABLE


def _key_of_replaced(interner: Interner, replaced: _Replaced) -> tuple[Key, int]:
    number = interner.number_of_part(replaced.key)
    return (number,), number & UNHASHABLE | interner.number_of_part(replaced.value) & MUTABLE


def _key_of_guarded(interner: Interner, guarded: _Guarded) -> tuple[Key, int]:
    number = interner.number_of_part(guarded.key)
    return (number,), _bits_of([number])


def _key_of_set(interner: Interner, things: frozenset[Any] | set[Any]) -> tuple[Key, int]:
    if _TEXTS.issuperset(map(type, things)):
        return (frozenset(things),), 0
    numbers = frozenset(map(interner.number_of_part, things))
    return (numbers, None), _bits_of(numbers)


def _key_of_mapping(interner: Interner, things: Mapping[Any, Any]) -> tuple[Key, int]:
    number = interner.number_of_part
    pairs = [(number(name), number(value)) for name, value in things.items()]
    mutable = _bits_of({number for pair in pairs for number in pair}) & MUTABLE
    if isinstance(things, dict):  # a step may go by its order
        return tuple(pairs), mutable
    return (_whole(things), frozenset(pairs)), mutable


def _key_of_object(interner: Interner, thing: object) -> tuple[Key, int]:
    """Return what `==` of *thing* compares, and what pickle would save of it.

    So a class can exclude values from its state by `__getstate__`.
    """
    if interner.across_processes and hasattr(type(thing), "HAS_EXACT_EQUALITY"):
        return (thing,), 0
    made: Any = thing.__reduce_ex__(4)
    if not isinstance(made, str):
        _, arguments, state, items, pairs = (*made, None, None, None)[:5]
        made = arguments, state, list(items or ()), list(pairs or ())
    return (_whole(thing), interner.number_of_part(made)), 0


def _whole(thing: object) -> Hashable:
    """Return *thing* itself as a key, or None if it cannot be hashed."""
    try:
        hash(thing)
    except TypeError:
        return None
    return thing


def _bits_of(numbers: Iterable[int]) -> int:
    bits = 0
    for number in numbers:
        bits |= number & (MUTABLE | UNHASHABLE)
    return bits


def _compares_fields(kind: Any) -> bool:
    """Check whether attrs or dataclasses generated `__eq__` of a class."""
    file = kind.__eq__.__code__.co_filename
    return (attrs.has(kind) or dataclasses.is_dataclass(kind)) and (file == "<string>" or file.startswith("<attrs"))


def _kind_of_fields(kind: Any, bits: int) -> _Kind:
    """Describe a class whose objects are equal if their fields are. Wrap the fields that `==` ignores."""
    fields: Any = attrs.fields(kind) if attrs.has(kind) else dataclasses.fields(kind)
    compared = [field for field in fields if (field.eq if attrs.has(kind) else field.compare)]
    others = [field.name for field in fields if field not in compared]
    keys = [(place, field.eq_key) for place, field in enumerate(compared) if getattr(field, "eq_key", None)]
    read = fields_reader([field.name for field in compared])
    if compared and ADDED_FIELD in compared[-1].metadata and not keys:
        read = _without_last_none(read)
    bits |= 0 if _is_frozen(kind) else MUTABLE
    if not keys and not others:
        return _Kind(bits, split=read)
    is_guarded = package_of(kind.__module__) == "raftframe"

    def split(thing: Any) -> tuple[Any, ...]:
        values = list(read(thing))
        for place, key_of in keys:
            value = values[place]
            key = key_of(value)
            if key is not value:
                values[place] = _Guarded(key) if is_guarded else _Replaced(value, key)
        if others:
            values += [_Ignored(getattr(thing, name)) for name in others]
        return tuple(values)

    return _Kind(bits, split=split)


def _is_frozen(kind: type) -> bool:
    """Check whether a class made by attrs or dataclasses forbids to change its objects."""
    try:
        setattr(object.__new__(kind), "", None)
    except (attrs.exceptions.FrozenError, dataclasses.FrozenInstanceError):
        return True
    except Exception:
        return False
    return False


def fields_reader(names: list[str]) -> Parts:
    """Return a function that reads the attributes *names* of an object, in order."""
    if len(names) > 1:
        return attrgetter(*names)
    return lambda thing: tuple([getattr(thing, name) for name in names])


def _without_last_none(read: Parts) -> Parts:
    def split(thing: Any) -> tuple[Any, ...]:
        parts = read(thing)
        return parts[:-1] if parts[-1] is None else parts

    return split


_KINDS: Final[dict[type, _Kind]] = {
    float: _Kind(0, make_key=_key_of_float),
    _Ignored: _Kind(0, make_key=_key_of_ignored),
    _Guarded: _Kind(0, make_key=_key_of_guarded),
    _Replaced: _Kind(0, make_key=_key_of_replaced),
}
