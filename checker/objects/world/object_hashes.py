"""Gives a node's objects hashes that are no addresses, so that a set of them has the same order in each replay.

A thread or a task can stop in the middle of a loop over such a set, so its order shows even if the result is the same.
A node that cannot wait keeps the addresses: there, a step that shows the order is at fault.

A hash must never change, and snapshots refill sets outside of steps. So `_HASHES` has it for the life of its object.
"""

from __future__ import annotations

import gc
import weakref
from collections.abc import Iterable
from functools import partial
from typing import Any, Final

from checker.model.caveats import untried
from checker.objects.ground.redirects import RUNNING, unfrozen
from checker.objects.memory.paths import identity, is_python_class, slots_of

_ORDER_GAP: Final = untried("each set of objects had one order: if that can matter, keep them in a list")
_SERIES: Final = 1 << 40  # in `Identities.counts`; no number of `id` is in it
_STRIDE: Final = -7  # it is 1 modulo 8, so `turn_set` reverses a small set when it enlarges the table
_HASHES: Final[dict[int, tuple[int, weakref.ref[Any]]]] = {}  # by identity


class _NumberedHash:
    """The `__hash__` of the class *kind*. Code that reads it from a class, as a snapshot does, sees no change."""

    IS_TOOL = True  # it is no part of the user's code, whose digest must stay the same

    def __init__(self, kind: Any) -> None:
        self._kind = kind

    def __get__(self, thing: object, owner: Any) -> Any:
        inherited: Any = super(self._kind, owner).__hash__
        if thing is None or inherited is None:
            return inherited
        return partial(_hash if inherited is identity else inherited, thing)


def number_hashes(owners: Iterable[Any]) -> None:
    """Number the future objects of the classes among *owners* that are hashed by address."""
    kinds: set[Any] = {one for one in owners if isinstance(one, type) and one.__weakrefoffset__}
    kinds = {kind for kind in kinds if "__hash__" not in vars(kind)}
    kinds = {kind for kind in kinds if kind.__hash__ is identity and is_python_class(kind, slots_of(kind))}
    if kinds:
        bases = [*kinds]
        for base in bases:
            bases += type.__subclasses__(base)
        family = {*bases}
        with unfrozen():
            for thing in gc.get_objects():
                if type(thing) in family and _known_hash(thing) is None:  # it may be a key already
                    _keep(thing, identity(thing))
        for kind in kinds:
            type.__setattr__(kind, "__hash__", _NumberedHash(kind))


def is_numbered(thing: object) -> bool:
    """Check whether the hash of *thing*, or of the object behind this weak reference, is a node's number."""
    thing = thing() if type(thing) is weakref.ref else thing
    return _known_hash(thing) not in (None, identity(thing))


def _known_hash(thing: object) -> int | None:
    known = _HASHES.get(identity(thing))
    return known[0] if known and known[1]() is thing else None


def _keep(thing: object, value: int) -> int:
    _HASHES[identity(thing)] = value, weakref.ref(thing)
    return value


def _hash(thing: object) -> int:
    known, address = _known_hash(thing), identity(thing)
    if known == address or not RUNNING.is_here or RUNNING.node.memory.runtime is None:
        return known or _keep(thing, address)
    ids = RUNNING.node.ids
    if not ids.is_open or address in ids.statics:  # a property must not use up numbers
        return known or address
    # Another branch of the search may have hashed the same object. A replay of this one counts it all the same.
    if known and ids.find(thing):
        return known
    if not ids.find(thing):
        ids.add(thing, "")  # states then differ by the order of their numbered objects
    count = ids.counts[_SERIES] = ids.counts.get(_SERIES, 0) + 1
    if count > 1:
        RUNNING.node.gaps.add(_ORDER_GAP)
    return known or _keep(thing, _STRIDE * count)
