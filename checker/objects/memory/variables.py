"""Gives each node its own global variables, class attributes, caches and other places of `places.py`.

Between steps, all places have their first contents. A node's state has only what it has changed: these `Changes` are
written before its step, and taken back after it. Most places never change, so they are compared all at once, by the
addresses of their contents.
"""

from __future__ import annotations

import gc
import sys
import types
from collections.abc import Collection, Hashable, Iterable, Iterator
from itertools import chain
from operator import is_
from typing import Any, Final

from checker.errors import CannotCheckError
from checker.model.introspection import names_used_by
from checker.model.support.own_code import file_of_module, top_level
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.raw_memory import addresses_in
from checker.objects.ground.redirects import note_run_gap
from checker.objects.ground.values import ATOMS
from checker.objects.memory.holders import BASIC, Holder, Items, cache_entries, fill_cache, in_pairs
from checker.objects.memory.paths import identity
from checker.objects.memory.places import ABSENT, PlaceFinder, StatePlace, Way, is_special

Changes = tuple[tuple[int, Items], ...]  # the number of a place, and its contents; of a namespace, names and values
_DICT, _SET = BASIC[dict], BASIC[set]
_EQUAL: Final = (int, str, bytes)  # a holder makes such values anew each time
_OWN_COPY_GAP: Final = (
    "{} each have their own {}, as separate processes do: if it represents something that they share, make it a node "
    "that answers messages"
)


class IgnoredChanges:
    """The changes that tell no states apart. `ignore` always has this attribute."""

    NAME: Final = "IgnoredChanges.changes"

    def __init__(self, changes: Changes) -> None:
        self.changes = changes


class Variables:
    """The places of one system."""

    def __init__(self, finder: PlaceFinder) -> None:
        self.finder = finder
        self._hot: dict[int, StatePlace] = {}  # the places that are compared one by one
        self._dirty: list[tuple[StatePlace, Items | None]] | None = []  # the differences of places, if they are known
        self._sorted = -1  # how many places there were when the groups were made
        self._containers: list[Any] = []  # whose contents the garbage collector lists
        self._views: list[Any] = []
        self._sized: list[Any] = []
        self._first: list[Any] = []
        self._signature: object = None
        self._extra: dict[tuple[int, Holder], StatePlace] = {}
        self.was_reconfigured = False  # other code has replaced a function or a constant

    def watch(self, thing: Any, text: str, holder: Holder) -> None:
        """Make a place of *thing*, which a step is about to change."""
        if (identity(thing), holder) not in self._extra:
            place = self._extra[identity(thing), holder] = self.finder.watch(thing, Way(text), holder)
            self._hot[place.number] = place

    def is_untouched(self) -> bool:
        """Check whether all places surely have their first contents. `adopt`, `read` and `reset` then find nothing."""
        if self._hot or self.finder.caches or self._sorted != len(self.finder.places):
            return False
        signature = self._measure()[1] if self._views else addresses_in(gc.get_referents(*self._containers))
        self._dirty = [] if signature == self._signature else None
        return self._dirty is not None

    def are_only_output(self, changes: Changes) -> bool:
        """Check whether all *changes* are settings of loggers, as nearly every program has some."""
        holders = (self.finder.places[number].holder if number >= 0 else None for number, _ in changes)
        return all(holder is not None and holder.is_only_output for holder in holders)

    def adopt(self) -> None:
        """Take what other code has changed since the last step as the first contents."""
        suspects = self._suspects()
        if not suspects and not self.finder.caches:  # as before most steps of most programs
            return
        for place in suspects:
            if self._difference(place) is not None:
                self.was_reconfigured |= place.holder is None and _has_new_code(place)
                place.first = dict(place.thing) if place.holder is None else place.holder.read(place.thing)
                self.finder.visit_contents(place)
                self._sorted = -1
        if self._sorted != len(self.finder.places):
            self._group()
        for _, cache in self.finder.caches:
            cache.cache_clear()

    def write(self, changes: Changes) -> None:
        """Bring back *changes*, when all places have their first contents."""
        for number, items in changes:
            if number >= 0:
                _write(self.finder.places[number], items)
            elif not self.finder.caches[-1 - number][0].is_ignored:
                fill_cache(self.finder.caches[-1 - number][1], items)
        self._dirty = None

    def read(self) -> tuple[Changes, Changes]:
        """Return the changes that tell states apart, and the ignored ones.

        Raise CannotCheckError if something has changed that cannot be put back.
        """
        self._dirty, suspects = [], self._suspects()
        if not suspects and not self.finder.caches:
            return (), ()
        found: tuple[list[Any], list[Any]] = [], []
        for place in suspects:
            items = self._difference(place)
            if items is not None:
                self._note(place, items, found)
        for number, (way, cache) in enumerate(self.finder.caches):
            if cache.cache_info().currsize:
                found[way.is_ignored].append((-1 - number, cache_entries(cache)))
        if self._sorted != len(self.finder.places):
            self._group()
        return tuple(found[0]), tuple(found[1])

    def reset(self, *, keeps_shared: bool = False) -> None:
        """Bring back the first contents. What was handed to `make` is outside of the process, and can be kept."""
        dirty = self._dirty
        if dirty is None:
            dirty = [(place, self._difference(place)) for place in self._suspects()]
        for place, items in dirty:
            if items is None or (keeps_shared and place.way.is_shared):
                continue
            if place.holder is None:
                for name in items[::2]:
                    _assign(place, name, place.first.get(name, ABSENT))
            else:
                _write(place, place.first)
        for _, cache in self.finder.caches:
            cache.cache_clear()
        self._dirty = None

    def forget_reading(self) -> None:
        """Say that code has run since `read`."""
        self._dirty = None

    def _note(self, place: StatePlace, items: Items, found: tuple[list[Any], list[Any]]) -> None:
        assert self._dirty is not None, "`read` has begun"
        self._dirty.append((place, items))
        if place.number not in self._hot:
            self._hot[place.number], self._sorted = place, -1
        if place.holder is not None and place.holder.write is None:
            if not place.way.is_ignored:
                raise CannotCheckError(
                    f"a step changes {place.way.text}, a {type(place.thing).__name__} that was created before the "
                    "search and cannot be restored: create it in make= or in the object's __init__"
                )
        elif place.holder is None and not place.way.is_ignored:
            parts: tuple[list[Any], list[Any]] = [], []
            for name, value in in_pairs(items):
                parts[self.finder.is_ignored(place.way, name)].extend((name, value))
            for changes, part in zip(found, parts, strict=True):
                changes += [(place.number, tuple(part))] if part else []
        else:
            found[place.way.is_ignored].append((place.number, (frozenset(items),) if place.holder is _SET else items))

    # --- comparing ----------------------------------------------------------------------------------------------------

    def _suspects(self) -> Collection[StatePlace]:
        """Return the places that may have changed, in order."""
        if self._sorted == len(self.finder.places) and self._measure()[1] == self._signature:
            return self._hot.values()
        self._sorted = -1
        return list(self.finder.places)

    def _measure(self) -> tuple[list[Any], object]:
        contents = gc.get_referents(*self._containers)
        if not self._views:
            return contents, addresses_in(contents)
        contents += chain.from_iterable(self._views)
        return contents, (addresses_in(contents), [*map(len, self._sized)])

    def _group(self) -> None:
        """Sort the places by the fastest way to compare them. Those that are not hot have their first contents."""
        self._containers, self._views, self._sized = [], [], []
        for place in self.finder.places:
            kind = type(place.thing)
            if place.number in self._hot:
                continue
            if kind is types.CellType or (place.holder is None and isinstance(place.owner, _CODE)):
                self._containers.append(place.thing)
            elif kind is dict:
                self._views += (place.thing, place.thing.values())
                self._sized.append(place.thing)
            elif kind in (list, set):
                self._views.append(place.thing)
                self._sized.append(place.thing)
            else:
                self._hot[place.number] = place
        self._hot = dict(sorted(self._hot.items()))
        self._first, self._signature = self._measure()  # the contents stay alive, so no other object gets their address
        self._sorted = len(self.finder.places)

    def _difference(self, place: StatePlace) -> Items | None:
        """Return the contents of *place*, or the variables that differ in a namespace. Return None if nothing does."""
        first = place.first
        if place.holder is not None:
            items = place.holder.read(place.thing)
            if place.holder is _SET and set(map(identity, items)) == set(map(identity, first)):
                return None
            return None if is_same(items, first) else items
        space = place.thing
        if len(space) == len(first) and all(map(is_, space.values(), first.values())) and [*space] == [*first]:
            return None
        changed = [name for name, value in space.copy().items() if first.get(name, ABSENT) is not value]
        pairs: list[Any] = []
        for name in sorted({*changed, *(first.keys() - space.keys())}, key=str):
            value = space.get(name, ABSENT)
            is_pythons = is_special(name) or (issubclass(type(value), types.ModuleType) and name not in first)
            if is_pythons or self.finder.belongs_to_other_thread(place, name):
                first.pop(name) if value is ABSENT else first.update({name: value})
            elif not is_same((value,), (first.get(name, ABSENT),)):
                pairs += (name, value)
        return tuple(pairs) or None


_CODE: Final = (types.ModuleType, type, types.FunctionType)


def is_same(one: Items, other: Items) -> bool:
    """Check whether two tuples have the same objects. Plain values and tuples may be equal copies."""
    if len(one) != len(other):
        return False
    if all(map(is_, one, other)):
        return True
    for first, second in zip(one, other, strict=True):
        kind = type(first)
        if first is not second:
            if kind is not type(second):
                return False
            if not (is_same(first, second) if kind is tuple else kind in _EQUAL and first == second):
                return False
    return True


def _write(place: StatePlace, items: Items) -> None:
    if place.holder is not None:
        if place.holder.write is not None:
            is_packed = place.holder is _SET and items is not place.first
            place.holder.write(place.thing, tuple(items[0]) if is_packed else items)
        return
    for name, value in in_pairs(items):
        _assign(place, name, value)


def _assign(place: StatePlace, name: str, value: Any) -> None:
    """Set or delete a variable. A class must hear of it, since Python caches its attributes."""
    if isinstance(place.owner, type):
        type.__delattr__(place.owner, name) if value is ABSENT else type.__setattr__(place.owner, name, value)
    elif value is ABSENT:
        place.thing.pop(name, None)
    else:
        place.thing[name] = value


def _has_new_code(place: StatePlace) -> bool:
    """Check whether a function or a CONSTANT of a module or class was replaced, or a class has got a method."""
    for name, value in place.thing.copy().items():  # another thread may add a variable
        old = place.first.get(name, ABSENT)
        is_code = any(callable(one) or issubclass(type(one), classmethod | property) for one in (old, value))
        is_known = old is not ABSENT or isinstance(place.owner, type)
        if old is not value and is_known and (is_code or (str(name).isupper() and type(value) in ATOMS)):
            return isinstance(place.owner, _CODE)
    return isinstance(place.owner, type) and not place.first.keys() <= place.thing.keys()


class Sharing:
    """Finds objects that several nodes use. In a search each node has a copy of its own, and sees no other's writes.

    That is right for a global variable, as each process has its own. But an object that *make* takes from outside and
    gives to several nodes stands for something that they share.
    """

    def __init__(self, finder: PlaceFinder, actors: Iterable[Hashable], make: object) -> None:
        self._finder, self._given = finder, {*map(identity, _named_data(make))}
        self.held: dict[Hashable, set[int]] = {actor: set() for actor in actors}  # the statics that each refers to

    def check(self, actor: Hashable, before: Changes, after: Changes) -> None:
        """Raise CannotCheckError if an event of *actor* has changed an object that the nodes share."""
        if len(self.held) == 1:
            return
        earlier = dict(before)
        for number, items in after:
            if number < 0 or is_same(items, earlier.get(number, (ABSENT,))):
                continue
            place = self._finder.places[number]
            users = [name for name, held in self.held.items() if not held.isdisjoint(place.way.above)]
            if users == [actor] or actor in place.way.keys or _changes_only(place, items, actor):
                continue
            if place.way.is_shared or (len(users) > 1 and not self._given.isdisjoint(place.way.above)):
                raise CannotCheckError(
                    f"{actor} changes {place.way.text}, an object that the nodes share, but a node sees only its own "
                    f"changes: make it a node of its own that answers messages, or give each node its own object; if "
                    f"no node reads it, name it in ignore="
                )
            if len(users) > 1:
                note_run_gap(_OWN_COPY_GAP.format(" and ".join(map(str, users)), place.way.text))


def _named_data(make: Any) -> Iterator[Any]:
    """Yield the global objects that the function *make* names. That of a library, such as a logger, is no fake."""
    make = getattr(make, "func", make)
    if type(make) is types.FunctionType:
        names = names_used_by(make.__code__)
        found = [value for name, value in make.__globals__.items() if name in names]
        owners = [one for one in found if issubclass(type(one), types.ModuleType | type)]
        for thing in (*found, *(value for one in owners for name, value in vars(one).items() if name in names)):
            package = top_level(type(thing).__module__)
            if package in sys.stdlib_module_names or is_user_file(file_of_module(package) or "<string>"):
                yield thing


def _changes_only(place: StatePlace, items: Items, key: Hashable) -> bool:
    """Check whether *items* differ from the first contents of a dict under *key* only."""
    if place.holder is not _DICT:
        return False
    first, now = dict(in_pairs(place.first)), dict(in_pairs(items))
    return all(first.get(name, ABSENT) is now.get(name, ABSENT) for name in {*first, *now} - {key})
