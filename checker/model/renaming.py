"""Renames actors inside values, for systems in which no other text equals the name of an actor.

Commands need no renaming. They are numbered in the order in which they occur, so no two runs differ only in the names
of their commands.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from enum import Enum
from functools import cache
from types import NoneType
from typing import Any, TypeVar

import attrs

from checker.model.identity import fields_reader

T = TypeVar("T")
Fields = tuple[Callable[[Any], tuple[Any, ...]], list[str] | None]
Renamer = Callable[[Any, "Renaming"], Any]

MOST_REMEMBERED = 2_000  # parts, for each renaming

_RENAMERS: dict[type, Renamer] = {}


class Renaming(dict[Hashable, Hashable]):
    """The new name of each actor. It remembers the attrs values that it has renamed, because states share their parts.

    The values that it is applied to must never change.
    """

    def __init__(self, names: Mapping[Hashable, Hashable]) -> None:
        super().__init__(names)
        self.renamed: dict[int, tuple[Any, Any]] = {}  # by address: the result, and the value


def rename_actors(thing: T, names: Mapping[Hashable, Hashable]) -> T:
    """Return *thing* with the name of every actor replaced by its entry in *names*, at any depth.

    This looks into tuples, frozen sets and attrs classes. A tuple that is sorted and contains names is sorted again
    afterwards. For attrs values, the sort key is the field `server`, or `target` for stored messages. Any other order
    must not depend on names, or else the system is not symmetric; `checker.engine.reductions.symmetry` detects that.
    """
    result: Any = _renamed(thing, names if isinstance(names, Renaming) else Renaming(names))
    return result  # type: ignore[no-any-return]  # of the same type: only names within it changed


def _renamed(thing: Any, names: Renaming) -> Any:
    rename = _RENAMERS.get(type(thing)) or _learn(type(thing))
    return rename(thing, names)


def _learn(kind: type) -> Renamer:
    """Remember the function that renames actors in values of *kind*. Testing the type each time takes longer."""
    if issubclass(kind, int | Enum | NoneType):
        found: Renamer = _unchanged
    elif issubclass(kind, str):
        found = _text
    elif issubclass(kind, frozenset):
        found = _set
    else:
        found = _sequence if issubclass(kind, Sequence) else _remembered
    _RENAMERS[kind] = found
    return found


def _unchanged(thing: Any, _names: Renaming) -> Any:
    return thing


def _text(thing: Any, names: Renaming) -> Any:
    return names.get(thing, thing)


def _set(thing: Any, names: Renaming) -> Any:
    return frozenset([_renamed(one, names) for one in thing])


def _sequence(thing: Any, names: Renaming) -> Any:
    if not thing:
        return thing
    was = tuple(thing)
    now = tuple([_renamed(one, names) for one in was])
    if now == was:
        return thing
    if hasattr(thing, "_fields"):
        return type(thing)(*now)
    return tuple(sorted(now, key=_key)) if _ascends(was) else now


def _remembered(thing: Any, names: Renaming) -> Any:
    known = names.renamed.get(id(thing))
    if known is None or known[1] is not thing:
        if len(names.renamed) >= MOST_REMEMBERED:
            names.renamed.clear()
        known = names.renamed[id(thing)] = _fields(thing, names), thing
    return known[0]


def _fields(thing: Any, names: Renaming) -> Any:
    kind: Any = type(thing)
    read, arguments = _learn_fields(kind)
    before = read(thing)
    after = None
    for place, was in enumerate(before):
        rename = _RENAMERS.get(type(was)) or _learn(type(was))  # as in `_renamed`, without a call for each number
        if rename is not _unchanged:
            now = rename(was, names)
            if now is not was and now != was:
                after = after or list(before)
                after[place] = now
    if after is None:
        return thing
    return kind(*after) if arguments is None else kind(**dict(zip(arguments, after, strict=True)))


@cache
def _learn_fields(kind: Any) -> Fields:
    """Remember how to read the fields of an attrs class, and the names of its arguments, or None if they have an order.
    Other classes have no fields here.
    """
    fields = [field for field in attrs.fields(kind) if field.init] if attrs.has(kind) else []
    read = fields_reader([field.name for field in fields])
    return read, [field.alias for field in fields] if any(field.kw_only for field in fields) else None


def _key(one: Any) -> Any:
    return getattr(one, "server", getattr(one, "target", one))


def _ascends(things: tuple[Any, ...]) -> bool:
    keys = [_key(one) for one in things]
    try:
        return keys == sorted(keys)
    except TypeError:  # there is no order among them
        return False
