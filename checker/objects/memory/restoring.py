"""Writes contents back into the objects that they were taken from: one function for each kind of object."""

from __future__ import annotations

import collections
import types
from typing import Any, Final

from checker.objects.ground.loans import C_METHODS, LOCK, RLOCK
from checker.objects.memory.paths import identity, slot_values

# Within a step, the methods of locks may be those of the node's threads, which keep their locks to themselves.
_LOCK: Final[Any] = types.SimpleNamespace(**C_METHODS[LOCK])
_RLOCK: Final[Any] = types.SimpleNamespace(**C_METHODS[RLOCK])
is_locked: Final = _LOCK.locked
_PADDING: Final = [[one + 0.5 for one in range(size)] for size in (5, 20)]
"""Members that make the table of a small set grow to 32 and 128 places."""


def put_bytes(target: bytearray, contents: bytes) -> None:
    """Replace the bytes."""
    bytearray.__setitem__(target, slice(None), contents)


def put_deque(target: collections.deque[Any], contents: list[Any]) -> None:
    """Replace the members."""
    collections.deque.clear(target)  # a method of a subclass would run the user's code
    collections.deque.extend(target, contents)


def put_set(target: set[Any], contents: list[Any]) -> None:
    """Replace the members."""
    set.clear(target)
    set.update(target, contents)


def turn_set(members: set[Any]) -> None:
    """Give a set another order of iteration, as far as it has one.

    The order depends on the hashes, on the order of insertion, and on the size of the set's table. The table grows with
    the set, and does not shrink when members leave.
    """
    if len(members) < 2:
        return
    before = list(members)
    members.clear()
    members.update(reversed(before))
    if len(before) > 8:  # some of them share a place
        return
    order = list(map(identity, before))
    for padding in _PADDING:
        if list(map(identity, members)) != order:
            return
        if members.isdisjoint(padding):
            members.update(padding)
            for one in padding:  # one by one: `difference_update` would make the table smaller
                members.discard(one)


def put_factory(target: collections.defaultdict[Any, Any], factory: Any) -> None:
    """Replace the function that makes missing values."""
    target.default_factory = factory


def put_slots(target: Any, contents: tuple[tuple[str, ...], dict[str, Any], type]) -> None:
    """Set the slots that were set, and delete the others."""
    slots, held, kind = contents
    if type(target) is not kind:
        object.__setattr__(target, "__class__", kind)
    for name in slots:
        if name in held:
            object.__setattr__(target, name, held[name])
        elif slot_values(target, (name,)):
            object.__delattr__(target, name)


def put_cell(target: types.CellType, contents: Any) -> None:
    """Replace the value of a variable that functions share."""
    target.cell_contents = contents


def put_lock(target: Any, locked: bool) -> None:
    """Lock or release a lock."""
    if is_locked(target) and not locked:
        _LOCK.release(target)
    elif locked:
        _LOCK.acquire(target, blocking=False)


def depth_of(lock: Any) -> int:
    """Return how often a lock that its owner may take again was taken. Only its text says so."""
    return int(vars(_RLOCK)["__repr__"](lock).partition("count=")[2].split()[0])


def put_rlock(target: Any, depth: int) -> None:
    """Take or release such a lock, until it was taken *depth* times."""
    present = depth_of(target)
    for _ in range(present - depth if _RLOCK._is_owned(target) else 0):
        _RLOCK.release(target)
    for _ in range(depth - present):
        _RLOCK.acquire(target, blocking=False)


def put_variables(owner: Any, variables: dict[str, Any]) -> None:
    """Give the variables of a module or class their old values."""
    for name, value in variables.items():
        if vars(owner).get(name, variables) is not value:
            setattr(owner, name, value)
