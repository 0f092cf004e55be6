"""Reads attributes of a node's object from its snapshot. That takes less time than to put the object back."""

from __future__ import annotations

from typing import Any, Final

from checker.objects.ground.values import ATOMS, freeze
from checker.objects.memory.saved_contents import ObjectSnapshot

UNKNOWN: Final = object()


def class_in(snapshot: ObjectSnapshot) -> Any:
    """Return the class of the node's object in *snapshot*, or UNKNOWN if only the object itself can tell."""
    try:
        return _find_object(snapshot)[0]
    except _NoData:
        return UNKNOWN


def attribute_in(snapshot: ObjectSnapshot, name: str) -> Any:
    """Return the attribute *name* of the node's object as an immutable copy.

    Return UNKNOWN for whatever is not plain data in the `__dict__` of the object, such as a property.
    """
    try:
        kind, attributes = _find_object(snapshot)
        if name not in attributes or hasattr(kind, name) or kind.__getattribute__ is not object.__getattribute__:
            return UNKNOWN
        return freeze(_saved_data(snapshot, attributes[name]), _refuse)
    except _NoData:
        return UNKNOWN


class _NoData(Exception):
    """A value has a part that is no atom, list, dict or tuple, or that the snapshot does not have."""


def _refuse(_part: Any) -> Any:
    raise _NoData


def _find_object(snapshot: ObjectSnapshot) -> tuple[Any, dict[str, Any]]:
    """Return the class and the attributes of the node's object."""
    thing, walk = _contents_of(snapshot, snapshot.root)["object"], snapshot.walk
    for owner, kind, space in walk.owners:
        if owner is thing:
            return kind, _contents_of(snapshot, space)
    raise _NoData


def _contents_of(snapshot: ObjectSnapshot, thing: Any) -> Any:
    """Return the copy of a list, a dict, or the `__dict__` of an object."""
    for saved in snapshot.contents:  # none if the snapshot cannot be put back
        if saved.thing is thing:
            return saved.copied
    raise _NoData


def _saved_data(snapshot: ObjectSnapshot, value: Any) -> Any:
    """Return *value* with the contents that it has in *snapshot*."""
    kind = type(value)
    if kind in ATOMS:
        return value
    if kind is tuple:
        return tuple([_saved_data(snapshot, one) for one in value])
    if kind is list:
        return [_saved_data(snapshot, one) for one in _contents_of(snapshot, value)]
    if kind is dict:
        items = _contents_of(snapshot, value).items()
        return {_saved_data(snapshot, name): _saved_data(snapshot, one) for name, one in items}
    raise _NoData
