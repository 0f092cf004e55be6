"""Keeps the contents of objects, puts them back in place, and finds out which of them have changed."""

from __future__ import annotations

import operator
from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import compress
from typing import Any, Final, TypeAlias

from attrs import Factory, define

from checker.objects.memory.holders import write_dict
from checker.objects.memory.key_parts import KeyPart
from checker.objects.memory.paths import identity, slot_values
from checker.objects.memory.restoring import (
    depth_of,
    put_bytes,
    put_cell,
    put_deque,
    put_factory,
    put_lock,
    put_rlock,
    put_set,
    put_slots,
)

OtherContents: TypeAlias = tuple[Callable[[Any, Any], None], Any, Any]  # the function that puts them back, object, copy


class SavedContents:
    """The contents of a list, a dict, a set of texts, or of the attributes of an object.

    `thing` is the collection, and `copied` a copy. `kind` is its class, or that of the object. `visible` is for the
    key, and `ignored` for the hidden key. Only dicts and objects have `names` and `values`.
    """

    __slots__ = ("address", "copied", "ignored", "kind", "names", "size", "thing", "values", "visible")

    def __init__(
        self,
        thing: Any,
        copied: Any,
        kind: type,
        visible: KeyPart,
        ignored: KeyPart | None = None,
        names: list[Any] | None = None,
    ) -> None:
        self.thing, self.copied, self.kind, self.visible, self.ignored = thing, copied, kind, visible, ignored
        self.address, self.size = identity(thing), len(copied)
        if kind is not list and kind is not set:
            self.names, self.values = names or [*copied], [*copied.values()]

    def is_like(self, other: SavedContents) -> bool:
        """Check whether both refer to the same objects, apart from simple values and moments."""
        if self.ignored is None or other.ignored is None:
            return self.ignored is other.ignored and self.visible.is_like(other.visible)
        return self.visible.is_like(other.visible) and self.ignored.is_like(other.ignored)

    def replaced_parts(self, other: SavedContents) -> list[tuple[Any, Any]]:
        """Return each visible part of *other* that another object has replaced, with that object.

        Return nothing if these are not the only differences for `is_like`.
        """
        old, new = other.visible, self.visible
        if len(old.parts) != len(new.parts) or bool(old.moments) != bool(new.moments):
            return []
        if self.ignored is not other.ignored and (
            self.ignored is None or other.ignored is None or not self.ignored.is_like(other.ignored)
        ):
            return []
        return [(one, now) for one, now in zip(old.parts, new.parts, strict=True) if one is not now]

    @property
    def is_leaf(self) -> bool:
        """Check whether the contents refer to no other mutable object."""
        return not self.visible.parts and (self.ignored is None or not self.ignored.parts)


class PresentContents:
    """The contents that are in place at present, as far as that is known. So they need not be put back.

    Objects of several nodes, and of several systems, can refer to the same thing. So there is one of this for the
    process. While code of the user runs, `known` is None: nothing is known.
    """

    __slots__ = ("_is_nested", "known")

    def __init__(self) -> None:
        self.known: dict[int, SavedContents] | None = {}  # by the address of the thing
        self._is_nested = False

    def forget(self) -> None:
        """Know nothing of what is in place, between two steps."""
        if self.known is not None:
            self.known = {}

    def begin_step(self) -> dict[int, SavedContents] | None:
        """Return what is known, for `end_step`, and forget it."""
        known, self.known = self.known, None
        self._is_nested = self._is_nested or known is None
        return known

    def end_step(self, known: dict[int, SavedContents] | None, changed: Iterable[SavedContents] | None) -> None:
        """Know again what `begin_step` has returned, except for what the step has *changed*. None says that it may have
        changed anything.
        """
        if known is None:  # this step has run within another one, which has to forget everything
            return
        if changed is None or self._is_nested or len(known) > MAX_PRESENT:
            known, self._is_nested = {}, False
        for saved in changed or ():
            if saved.kind is not set:
                known[saved.address] = saved
        self.known = known


@define(eq=False, repr=False)
class Walk:
    """The objects that a snapshot has met, in order. The next one uses it, as long as all objects refer to the same
    others.

    `places` has the index of each contents' word in the key, and `hidden_places` that of its ignored attributes, behind
    the key. `timed` lists the moments in the key: the number of the contents, the index in the key, and whether they
    are ignored. `owners` has each object with attributes, together with its class and its `__dict__`.
    Contents in `sorted_by`, by identity, have decided the order of a set. `shared` has the identities of
    the objects that were met again.

    `addresses` has the identities of the collections with contents.
    """

    can_repeat: bool = True
    places: list[int] = Factory(list)
    hidden_places: dict[int, int] = Factory(dict)
    timed: list[tuple[int, int, bool]] = Factory(list)
    owners: list[tuple[Any, type, dict[str, Any]]] = Factory(list)
    sorted_by: set[int] = Factory(set)
    shared: list[int] = Factory(list)
    addresses: list[int] = Factory(list)
    sets: list[set[Any]] | None = None  # that can get another order, if somebody has asked

    def copy(self) -> Walk:
        """Return a walk whose objects can be replaced."""
        return Walk(
            self.can_repeat,
            self.places,
            self.hidden_places,
            self.timed,
            self.owners.copy(),
            self.sorted_by,
            self.shared,
            self.addresses.copy(),
        )

    def replace_owner(self, old: Any, new: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        """Put an object of the same class in the place of *old*. Return the attributes of both."""
        number = next(number for number, owner in enumerate(self.owners) if owner[0] is old)
        _, kind, space = self.owners[number]
        self.owners[number] = new, kind, new.__dict__
        return space, new.__dict__

    def has_same_owners(self) -> bool:
        """Check whether no object has another class or another `__dict__` now."""
        for owner, kind, space in self.owners:  # noqa: SIM110  # each step runs this, and `all` is slower
            if type(owner) is not kind or owner.__dict__ is not space:
                return False
        return True

    def put_owners_back(self) -> None:
        """Give all objects the classes and attribute dicts that they had."""
        for owner, kind, space in self.owners:
            if type(owner) is not kind:
                object.__setattr__(owner, "__class__", kind)
            if owner.__dict__ is not space:
                object.__setattr__(owner, "__dict__", space)


@define(eq=False, repr=False)
class ObjectSnapshot:
    """The contents of an object and of everything that it refers to."""

    root: Any
    now: float
    key: tuple[Any, ...]
    hidden: tuple[Any, ...]
    contents: list[SavedContents]
    others: list[OtherContents]
    walk: Walk
    can_put_back: bool = True

    def with_contents(
        self, contents: list[SavedContents], changed: Collection[int], walk: Walk, now: float
    ) -> ObjectSnapshot:
        """Return the snapshot of *contents*, which refer to each other as those of this one do.

        Its key has other words only for moments, and for the contents whose indices are in *changed*.
        """
        size, words = len(self.key), [*self.key, *self.hidden]
        for number in changed:
            saved = contents[number]
            words[walk.places[number]] = saved.visible.word
            if saved.ignored is not None:
                words[walk.hidden_places[number]] = saved.ignored.word
        for number, place, is_ignored in walk.timed:
            if now != self.now or number in changed:
                new, old = contents[number], self.contents[number]
                part, before = (new.ignored, old.ignored) if is_ignored else (new.visible, old.visible)
                assert part is not None and before is not None, "they have moments"
                if now != self.now or part.moments != before.moments:
                    words[place] = part.distances(now)
        hidden = tuple(words[size:])
        del words[size:]
        return ObjectSnapshot(self.root, now, tuple(words), hidden, contents, self.others, walk)

    def put_back(self) -> None:
        """Write the contents back into the objects that they were taken from."""
        if self.walk.owners:
            self.walk.put_owners_back()
        known = {} if PRESENT.known is None else PRESENT.known
        for saved in self.contents:
            if not (saved.size or saved.thing) or known.get(saved.address) is saved:
                continue
            target, kind = saved.thing, saved.kind
            if kind is list:
                _assign_slice(target, _WHOLE, saved.copied)
            elif type(target) is dict:
                target.clear()
                target.update(saved.copied)
            elif kind is set:
                put_set(target, saved.copied)
            else:
                write_dict(target, saved.copied.items())
            if kind is not set:  # the order of a set may change although its contents do not
                known[saved.address] = saved
        for put, thing, held in self.others:
            put(thing, held)

    def changed(self) -> dict[int, list[str] | None]:
        """Return the indices of the `contents` that are no longer the same. Values are compared by identity.

        An index maps to the attributes with new values, if its object is large and has the same attributes as before.
        Other indices map to None.
        """
        is_same, number = operator.is_, -1
        found: dict[int, list[str] | None] = {}
        for saved in self.contents:
            number += 1
            if not (saved.size or saved.thing):
                continue
            thing, size = saved.thing, saved.size
            if len(thing) != size:
                same = False
            elif (kind := saved.kind) is list:
                same = all(map(is_same, thing, saved.copied))
            elif kind is set:
                same = saved.copied == thing
            elif size < MANY_ATTRIBUTES or kind is dict:
                same = _is_same_dict(thing, saved.names, saved.values)
            else:
                same = [*thing] == saved.names  # texts are the same if they are equal
                if same and (edited := [*compress(saved.names, map(operator.is_not, thing.values(), saved.values))]):
                    found[number] = edited
            if not same:
                found[number] = None
        return found

    def has_same_others(self) -> bool:
        """Check whether all that is not in `contents` is still the same."""
        for put, thing, held in self.others:
            check = _CHECKS.get(put)
            if check is None or not check(thing, held):
                return False
        return True

    @property
    def sets(self) -> list[set[Any]]:
        """Return all sets that `put_back` fills."""
        if self.walk.sets is None:
            texts = [saved.thing for saved in self.contents if saved.kind is set]
            self.walk.sets = [*texts, *(thing for put, thing, _ in self.others if put is put_set)]
        return self.walk.sets


def _is_same_dict(thing: dict[Any, Any], names: list[Any], values: list[Any]) -> bool:
    place = 0
    for name, value in thing.items():
        if value is not values[place] or name is not names[place]:
            return False
        place += 1  # noqa: SIM113  # most dicts are small, so starting another iterator costs more than counting
    return True


def _is_same_sequence(thing: Collection[Any], held: Sequence[Any]) -> bool:
    return len(thing) == len(held) and (not held or all(map(operator.is_, thing, held)))


def _is_same_set(thing: set[Any], held: Sequence[Any]) -> bool:
    return _is_same_sequence(thing, held) or set(map(identity, thing)) == set(map(identity, held))


def _has_same_slots(thing: Any, contents: tuple[tuple[str, ...], dict[str, Any], type]) -> bool:
    slots, held, kind = contents
    present = slot_values(thing, slots)
    for name in slots:
        if present.get(name, _ABSENT) is not held.get(name, _ABSENT):
            return False
    return type(thing) is kind


PRESENT: Final = PresentContents()
MAX_PRESENT: Final = 20_000
MANY_ATTRIBUTES: Final = 8  # with so many, it pays to look only at those that have changed
_ABSENT: Final = object()
_WHOLE: Final = slice(None)
_assign_slice: Final = list.__setitem__  # a method of a subclass would run the user's code
_CHECKS: Final[dict[Any, Callable[[Any, Any], bool]]] = {
    put_bytes: operator.eq,
    put_cell: lambda thing, held: thing.cell_contents is held,
    put_deque: _is_same_sequence,
    put_factory: lambda thing, factory: thing.default_factory is factory,
    put_lock: lambda thing, locked: thing.locked() is locked,
    put_rlock: lambda thing, depth: depth_of(thing) == depth,
    put_set: _is_same_set,
    put_slots: _has_same_slots,
}
