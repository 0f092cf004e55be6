"""Sends the tables to the owners: only what has changed since the last update."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from checker.engine.distributed.exchange import Changes, Field, Update
from checker.engine.layout import Cells, Lookup
from checker.engine.property_checks import PropertyChecker
from checker.engine.tables.tables import Tables

CHANGED_SHARE = 8  # if less than 1 in 8 elements of an array have changed, only those are sent
NARROW = 1 << 16


def _fields(look: Lookup) -> Iterator[tuple[Field, Any]]:
    """Yield all arrays and numbers of *look*."""
    for name, value in zip(look._fields, look, strict=True):
        if isinstance(value, Cells):
            yield from (((name, part), array) for part, array in zip(value._fields, value, strict=True))
        else:
            yield (name, ""), value


def look_of(arrays: Mapping[Field, Any]) -> Lookup:
    """Return the tables made of *arrays*."""
    fields: dict[str, Any] = {}
    for name in Lookup._fields:
        if (name, "") in arrays:
            fields[name] = arrays[name, ""]
        else:
            fields[name] = Cells(*(arrays[name, part] for part in Cells._fields))
    return Lookup(**fields)


class Broadcast:
    """Remembers what was sent. Each owner has copies of the coordinator's arrays."""

    def __init__(self, tables: Tables, property_checker: PropertyChecker) -> None:
        self._tables, self._property_checker = tables, property_checker
        self._sent: dict[Field, Any] = {}
        self._empty = 0
        self._views: list[int] = []
        self._pruned: list[int] = []

    def update(self) -> Update | None:
        """Return the changes since the last call, or None."""
        arrays = {
            name: changed
            for name, value in _fields(self._tables.lookup)
            if (changed := self._changed(name, value)) is not None
        }
        groups = range(len(self._property_checker.group_shapes()))
        views = tuple(self._tables.view_column(group) for group in groups)
        pruned = self._property_checker.pruned_words()
        empty = tuple(self._tables.empty[self._empty :])
        sizes = [len(view) for view in views], [len(words) for words in pruned]
        if not arrays and not empty and sizes == (self._views, self._pruned):
            return None
        self._empty += len(empty)
        self._views, self._pruned = sizes
        return Update(arrays, views, empty, pruned, self._is_narrow())

    def _changed(self, name: Field, value: Any) -> Any:
        """Return *value*, or only its changed elements, or None if there are none."""
        sent = self._sent.get(name)
        if not isinstance(value, np.ndarray):
            self._sent[name] = value
            return value if sent is None else None
        if sent is None or sent.shape != value.shape:
            self._sent[name] = value.copy()
            return self._sent[name]
        place = np.flatnonzero(sent != value)
        if not len(place):
            return None
        sent[...] = value
        return Changes(place, value.reshape(-1)[place]) if len(place) * CHANGED_SHARE < value.size else sent.copy()

    def _is_narrow(self) -> bool:
        """Return True if all numbers in rows fit into 16 bits."""
        tables = self._tables
        kinds = (tables.states, tables.contents, tables.budgets, tables.monitor_states)
        return all(len(kind) <= NARROW for kind in kinds)
