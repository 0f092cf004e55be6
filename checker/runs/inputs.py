"""Finds the properties whose inputs never change within a run. Such a property was never at risk."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from enum import Enum
from typing import Any, Final

from checker.model.system import ActorId, State

UNCHANGED, CHANGED = 1, 2  # the maximum over all workers counts
_ATOMS: Final = (type(None), int, float, str, bytes, Enum)

FieldReader = Callable[[State], Mapping[str, object]]


class InputWatch:
    """Watches one run, and notes in *record* whether each input of a property has changed.

    The inputs of the user's *invariants* are their views, or the attributes that they read of a live object. For a
    system's own properties, *readers* return the inputs by name. Only properties that are still in doubt cost time.
    """

    def __init__(
        self, record: Counter[tuple[str, str]], invariants: Iterable[str], readers: Mapping[str, FieldReader]
    ) -> None:
        self._record, self._first = record, dict[tuple[str, str, ActorId], object]()
        changed = {name for (name, _), seen in record.items() if seen == CHANGED}
        self.invariants = set(invariants) - changed
        self.readers = {name: read for name, read in readers.items() if name not in changed}

    def see(self, actor: ActorId, *states: State) -> None:
        """Read the inputs of the system's own properties in *states*."""
        for name, read in self.readers.items():
            for field, value in (pair for state in states for pair in read(state).items()):
                self._note(name, field, actor, value)

    @contextmanager
    def reading(self, name: str, views: Mapping[ActorId, Any]) -> Iterator[None]:
        """Note what the invariant *name* reads of the new *views* within this context."""
        live = {
            actor: view._attributes_read() for actor, view in views.items() if hasattr(type(view), "_attributes_read")
        }
        earlier = {actor: dict(attributes) for actor, attributes in live.items()}  # other properties have read these
        for attributes in live.values():
            attributes.clear()
        try:
            yield
            for actor, view in views.items():
                for field, value in live.get(actor, {"": view}).items():
                    if not _is_plain(value) or self._note(name, field, actor, value):
                        self._record[name, field] = CHANGED
                        self.invariants.discard(name)
        finally:
            for actor, attributes in live.items():
                attributes.update(earlier[actor])

    def _note(self, name: str, field: str, actor: ActorId, value: object) -> bool:
        if self._record[name, field] != CHANGED:
            first = self._first.setdefault((name, field, actor), value)
            self._record[name, field] = UNCHANGED if first is value or first == value else CHANGED
        return self._record[name, field] == CHANGED


def unchanged_inputs(record: Counter[tuple[str, str]], name: str) -> tuple[str, ...]:
    """Return the names of the inputs of the property *name* that never changed."""
    return tuple(sorted(field for (one, field), seen in record.items() if one == name and field and seen == UNCHANGED))


def _is_plain(value: Any) -> bool:
    """Check whether *value* is only data. Any other object may hide a change, so it counts as one."""
    if issubclass(type(value), dict):
        return all(map(_is_plain, value.items()))
    if issubclass(type(value), tuple | list | set | frozenset):
        return all(map(_is_plain, value))
    return issubclass(type(value), _ATOMS)
