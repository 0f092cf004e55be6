"""Makes the words of a snapshot's key that tell the values of one object apart."""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from typing import Any, Final, TypeAlias

from attrs import define

from checker.objects.ground.clock import INSTANTS, Instant
from checker.objects.ground.sources import first_copy, is_copy

Pick: TypeAlias = Callable[[Any], tuple[Any, ...]]  # returns some items of a dict or tuple
_EXACT: Final = frozenset({int, str, bytes, bool, type(None)})  # two equal values of one of these types are the same


class Marker:
    """A word of a key that is equal to itself only."""

    __slots__ = ("name",)

    def __init__(self, name: str) -> None:
        self.name = name

    def __repr__(self) -> str:
        return self.name


class AttributeLayout(Marker):
    """A word of a key for a class and the names of an object's attributes. `order` lists the names that follow."""

    __slots__ = ("order", "pick", "places")

    def __init__(self, kind: type, order: tuple[str, ...]) -> None:
        super().__init__(f"{kind.__qualname__}({', '.join(order)})")
        self.order = order
        self.pick = pick_items(order)  # takes the values out of a dict of attributes
        self.places = {name: place for place, name in enumerate(order)}


class ValuesWord(Marker):
    """A word of a key for several values. `edits` has the words that result if some simple attributes change."""

    __slots__ = ("edits", "layout", "split", "values")

    def __init__(self, number: int, layout: Any, split: ValueSplit, values: tuple[Any, ...]) -> None:
        super().__init__(f"{getattr(layout, 'name', layout)}#{number}")
        self.layout, self.split, self.values = layout, split, values
        self.edits: dict[tuple[Any, ...], Marker] = {}  # by the names and new values


@define(eq=False, repr=False)
class KeyPart:
    """The part of a key for several values.

    `word` stands for their names, their types, and all simple values. `moments` has the instants, and `parts` whatever
    else has to be visited.
    """

    word: Marker
    moments: Sequence[Instant]
    parts: Sequence[Any]
    addressed: list[tuple[int, Any]] | None = None  # (identity, part); the first walk fills it

    def distances(self, now: float) -> tuple[float, ...]:
        """Return how many seconds the moments are away from *now*."""
        return tuple([_round_to_microseconds(float(moment) - now) for moment in self.moments])

    def is_like(self, other: KeyPart) -> bool:
        """Check whether both parts of a key are equal, apart from their words and moments."""
        if (not self.moments) != (not other.moments):
            return False
        parts = self.parts
        return parts is other.parts or (len(parts) == len(other.parts) and all(map(operator.is_, parts, other.parts)))


class KeyPartMaker:
    """Makes the parts of a key. Equal values get the same word."""

    def __init__(self) -> None:
        self._words: dict[tuple[Any, ...], Marker] = {}
        self._splits: dict[tuple[type, ...], ValueSplit] = {}  # by the types of the values

    def make(self, layout: Any, values: Sequence[Any]) -> KeyPart:
        """Return the part of a key for *values*.

        Of one type, equal values are the same value, except for floats: 0.0 == -0.0, and nan != nan.
        """
        types = tuple(map(type, values))
        split = self._splits.get(types)
        if split is None:
            types = tuple(map(first_copy, types))
            split = self._splits.get(types) or self._splits.setdefault(types, ValueSplit(types))
        return self._make(layout, split, values)

    def edit(self, part: KeyPart, attributes: dict[str, Any], edited: Iterable[str]) -> KeyPart:
        """Return *part* with the new values of the *edited* attributes. The result equals that of `make`."""
        word = part.word
        assert type(word) is ValuesWord, "`make` has made it"
        layout, split, is_simple = word.layout, word.split, True
        edits: tuple[Any, ...] = ()
        for name in edited:
            if name in layout.places:
                value = attributes[name]
                if type(value) is not split.types[layout.places[name]]:
                    return self.make(layout, layout.pick(attributes))
                is_simple = is_simple and type(value) in _EXACT
                edits += name, value
        if not edits:
            return part
        if not is_simple:
            return self._make(layout, split, layout.pick(attributes))
        if edits not in word.edits:
            word.edits[edits] = self._make(layout, split, layout.pick(attributes)).word
        return KeyPart(word.edits[edits], part.moments, part.parts)

    def _make(self, layout: Any, split: ValueSplit, values: Sequence[Any]) -> KeyPart:
        parts = split.pick_parts(values)
        contents: tuple[Any, ...] = (layout, split, split.pick_simple(values))
        if split.has_floats:
            contents += tuple(map(repr, split.pick_floats(values)))
        if split.may_be_constant:
            possible = split.pick_constants(values)
            constants = tuple(map(_constant, possible))
            contents += constants
            if None in constants:
                parts += tuple([part for part, constant in zip(possible, constants, strict=True) if constant is None])
        word = self._words.get(contents)
        if word is None:
            word = self._words[contents] = ValuesWord(len(self._words), layout, split, contents)
        return KeyPart(word, split.pick_moments(values), parts)


class ValueSplit:
    """Splits values of known types.

    Simple ones can be compared. Classes and tuples may be constants. All others have to be visited.
    """

    __slots__ = (
        "has_floats",
        "may_be_constant",
        "pick_constants",
        "pick_floats",
        "pick_moments",
        "pick_parts",
        "pick_simple",
        "types",
    )

    def __init__(self, types: Sequence[type]) -> None:
        self.types = types
        groups: tuple[list[int], ...] = [], [], [], [], []
        simple, floats, moments, constants, parts = groups
        for place, kind in enumerate(types):
            if kind in _EXACT:
                simple.append(place)
            elif kind is float:
                floats.append(place)
            elif kind in INSTANTS:
                moments.append(place)
            elif kind is tuple or issubclass(kind, type):
                constants.append(place)
            else:
                parts.append(place)
        picks = map(pick_items, groups)
        self.pick_simple, self.pick_floats, self.pick_moments, self.pick_constants, self.pick_parts = picks
        self.has_floats, self.may_be_constant = bool(floats), bool(constants)


def are_alike(one: Any, other: Any) -> bool:
    """Check whether two keys, or two of their words, are equal if a class counts by its name alone.

    A class that a step defines is a new object in each run. Two of one name can differ in what their methods have
    captured, so this must not decide whether two states are the same.
    """
    if one is other:
        return True
    if isinstance(one, type) and isinstance(other, type):
        return name_of_class(one) == name_of_class(other)
    if type(one) is not type(other):
        return bool(one == other)
    if type(one) is tuple:
        return len(one) == len(other) and all(map(are_alike, one, other))
    if type(one) is ValuesWord:
        return are_alike(one.values, other.values)
    if type(one) is ValueSplit:
        return are_alike(one.types, other.types)
    return bool(one.name == other.name if type(one) is AttributeLayout else one == other)


def name_of_class(kind: type) -> tuple[str, str]:
    """Return the module and the qualified name of a class."""
    return kind.__module__, kind.__qualname__


def pick_items(names: Sequence[Any]) -> Pick:
    """Return a function that returns the items of a dict or tuple at *names*."""
    if not names:
        return lambda _thing: ()
    pick = operator.itemgetter(*names)
    return pick if len(names) > 1 else lambda thing: (pick(thing),)


@lru_cache(maxsize=1 << 12)  # `round` goes through decimal digits, and few distances are distinct
def _round_to_microseconds(seconds: float) -> float:
    return round(seconds, 6)


def _constant(thing: Any) -> Any:
    """Return a value that tells a class, or a tuple of simple values and classes, apart. Return None for another."""
    if type(thing) is not tuple:
        return None if is_copy(thing) else thing
    types = tuple(map(type, thing))
    is_constant = _EXACT.issuperset(types) or all(
        type(part) in _EXACT or (issubclass(type(part), type) and not is_copy(part)) for part in thing
    )
    return (types, thing) if is_constant else None
