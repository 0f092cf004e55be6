"""Lets `id` return numbers that follow from a node's events, so that a replay with new objects gets the same ones.

An object gets its number when the node first asks for it. No number is given twice, since snapshots and the garbage
collector change when objects die. Each package counts the objects of each class separately, so a library that fills a
cache in only one run shifts no other numbers.
"""

from __future__ import annotations

import copy
import enum
import gc
import itertools
import linecache
import re
import sys
import types
import weakref
import zlib
from collections.abc import Container, Iterable, Iterator
from functools import cache
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.introspection import frames_from
from checker.model.support.own_code import top_level
from checker.objects.ground import raw_memory
from checker.objects.ground.libraries import CARRIERS, is_service_module
from checker.objects.ground.redirects import RUNNING, outside, redirect
from checker.objects.ground.sources import source_named
from checker.objects.memory import awaitables
from checker.objects.memory.key_parts import AttributeLayout, ValuesWord
from checker.objects.memory.paths import identity
from checker.objects.memory.snapshots import Snapshotter

ID_GAP: Final = untried(
    "id() gave objects one order, and never the number of a dead object: if that can matter, use a counter", Remedy.CODE
)
_SERIES_BITS: Final = 26  # The bits above these name the series of a number.
_FIRST_SERIES: Final = 0x6000_0000_0000 >> _SERIES_BITS
_SPELLING: Final = re.compile(r"(?=(1\d{14})|(6[\da-fA-F]{11}))")
_REAL_ID: Final = id if raw_memory.MISMATCH else raw_memory.copy_builtin(id)


class Identities:
    """The numbers of one node's objects. The *statics* keep their addresses, which an import may have stored."""

    def __init__(self, statics: Container[int] = ()) -> None:
        self.statics = statics
        self.is_open = True  # A property or a report that reads the node must not use up numbers.
        self.counts: dict[int, int] = {}  # by series
        # By identity: the number, and either a weak reference or the object. That detects or prevents a reused address.
        self.entries: dict[int, tuple[int, weakref.ref[Any] | None, Any]] = {}

    def copy(self) -> Identities:
        """Return the same numbers, for another branch of the search."""
        other = Identities(self.statics)
        other.counts, other.entries = self.counts.copy(), self.entries.copy()
        return other

    def find(self, thing: object) -> int | None:
        """Return the number of *thing*, if it has one."""
        number, reference, _ = self.entries.get(identity(thing), (None, None, None))
        return number if reference is None or reference() is thing or gc.is_finalized(thing) else None

    def add(self, thing: object, package: str) -> int:
        """Return a new number. Half of the series count down, so nodes need not agree on the order of objects."""
        salt = zlib.crc32(repr((RUNNING.node.name, package, type(thing).__name__)).encode()) >> 14
        series = _FIRST_SERIES + salt
        count = self.counts[series] = self.counts.get(series, 0) + 1
        number = (series << _SERIES_BITS) + (1 << _SERIES_BITS - 1) + 16 * (salt + (count if salt % 2 else -count))
        is_weak = type(thing).__weakrefoffset__
        self.entries[identity(thing)] = (number, weakref.ref(thing), None) if is_weak else (number, None, thing)
        if count > 1 and package not in CARRIERS:
            RUNNING.node.gaps.add(ID_GAP)
        return number

    def forget_dead(self) -> None:
        """Drop the objects that nothing else refers to. Call this within a step, since finalizers may run."""
        for address in list(self.entries):
            entry = self.entries[address]
            if sys.getrefcount(entry[2]) == 2 if entry[1] is None else entry[1]() is None:
                del self.entries[address]

    def named_in(self, words: Iterable[Any]) -> Iterator[int]:
        """Yield the numbers that the *words* of a key contain, also as decimal or hexadecimal text."""
        for word in words:
            kind = type(word)
            if kind is int and word >> _SERIES_BITS in self.counts:
                yield word
            elif kind is tuple or kind is ValuesWord:
                yield from self.named_in(word if kind is tuple else word.values)
            elif (kind is str or kind is bytes) and len(word) >= 12:
                yield from self.named_in(
                    int(ten or f"0x{sixteen}", 0) for ten, sixteen in _SPELLING.findall(repr(word))
                )


class NumberedObjects(Snapshotter):
    """Finds out which objects of a state have numbers. `found` has each number with the place of its object."""

    def key_of(self, root: Any, ids: Identities, sent: Iterable[int] = ()) -> tuple[frozenset[int], tuple[Any, ...]]:
        """Return the numbers that are kept in *root* or were *sent*, and the places of its objects in their order.

        A number that is not kept counts only by its series, or code that logs ids would never repeat a state.
        """
        self._ids, self.found = ids, list[tuple[int, int]]()
        kept = frozenset((*sent, *ids.named_in(self.take(root).key)))
        self.release()
        return kept, tuple((place, one if one in kept else one >> _SERIES_BITS) for one, place in sorted(self.found))

    def _is_known(self, thing: Any) -> bool:
        is_known = super()._is_known(thing)
        if not is_known and not self._is_hidden and (number := self._ids.find(thing)):
            self.found.append((number, len(self._out)))
        return is_known

    def _text_of(self, member: Any) -> str:
        return f"{super()._text_of(member)} {self._ids.find(member)}"

    def _frozen(self, layout: AttributeLayout, thing: Any) -> None:
        if not (self._ids.find(thing) and self._is_known(thing)):
            self._constants.clear()
            super()._frozen(layout, thing)

    def _function(self, thing: types.FunctionType) -> None:
        if not (self._ids.find(thing) and self._is_known(thing)):
            super()._function(thing)


def install() -> None:
    """Redirect `id`."""
    vars(copy)["id"] = _known_id  # Its callers make keys for the memo of `deepcopy` too.
    for module in (raw_memory, awaitables):  # Each snapshot calls it there, and a redirected call is slow.
        vars(module)["id"] = _REAL_ID
    redirect(id, _id)


def _known_id(thing: object) -> int:
    return (RUNNING.is_here and RUNNING.node.ids.entries and RUNNING.node.ids.find(thing)) or _REAL_ID(thing)


def _id(thing: object, /) -> int:
    caller, ids = sys._getframe(2), RUNNING.node.ids
    if "WRAPS_BUILTINS" in caller.f_globals:
        caller = caller.f_back or caller
    package = _numbering_package(caller.f_globals.get("__name__"), caller.f_code.co_filename)
    # Snapshots refill sets and dicts outside of steps, where a hash must be the same.
    if not package or _is_hashing(caller, thing):
        return _REAL_ID(thing)
    is_real = not ids.is_open or identity(thing) in ids.statics or _is_made_by_import(thing)
    return ids.find(thing) or (_REAL_ID(thing) if is_real else ids.add(thing, package))


def _is_hashing(caller: types.FrameType, thing: object) -> bool:
    own = getattr(type(thing).__hash__, "__code__", None)
    codes = (frame.f_code for frame in itertools.islice(frames_from(caller), 3))
    return any(code.co_name == "__hash__" or code is own for code in codes)


@cache
def _numbering_package(module: str | None, file: str) -> str | None:
    """Return the package of a module, or None if it needs addresses: with ctypes, a number would crash the process."""
    package = top_level(module).replace("__mp_main__", "__main__")
    if not is_service_module(module) and package not in CARRIERS:
        return None
    with outside():
        return None if re.search(raw_memory.ADDRESS_READERS, "".join(linecache.getlines(file))) else package


def _is_made_by_import(thing: Any) -> bool:
    kind = type(thing)
    if issubclass(kind, type | types.FunctionType | enum.Enum):
        return "<locals>" not in getattr(thing, "__qualname__", "") and source_named(thing.__module__) is None
    return kind in (types.ModuleType, types.CodeType, types.FrameType, types.NoneType)
