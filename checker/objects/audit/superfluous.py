"""Finds attributes that multiply states without ever mattering, such as statistics.

The method: leave an attribute out, so that states which differ only there fall into one group. The attribute did not
matter if, in every group, each event that was tried in several states had the same reaction, and led to one group
again. Of several such attributes, each is left out in turn, as long as this holds for all of them together. An
attribute that a property has read is never left out.

This says nothing about steps that the search has not taken. If the user ignores the attribute, `ObjectSystem` compares
two histories of each state, and so finds out if it matters after all.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final

from checker.objects.ground.choices import NodeEvent
from checker.objects.memory.key_parts import KeyPart, Marker
from checker.objects.memory.paths import ignored_names
from checker.objects.memory.saved_contents import SavedContents
from checker.objects.memory.snapshots import Snapshotter
from checker.objects.steps.runner import ObjectRunner
from checker.objects.steps.state import Record, record_of

MAX_RECORDS: Final = 5_000
Parts = dict[str, tuple[Any, ...]]  # of a state's key, by attribute


class AttributeName(Marker):
    """A word of a key: what follows is the value of this attribute."""

    __slots__ = ()


_NO_NAME: Final = AttributeName("")


class AttributeLister(Snapshotter):
    """Takes snapshots whose hidden key has the attributes of all objects one by one, each behind its name.

    Attributes in *left_out* are in no key.
    """

    def __init__(self, left_out: Iterable[str]) -> None:
        super().__init__()
        self._left_out = frozenset(left_out)
        self._names: dict[tuple[type, str], AttributeName] = {}
        self._kinds: dict[type, Marker] = {}
        self._handlers[AttributeName] = lambda name: self._out.append(name)

    def _look_at(self, kind: type, attributes: dict[str, Any]) -> SavedContents:
        copied = attributes.copy()
        listed: list[Any] = []
        for name in sorted(copied.keys() - ignored_names(kind, self._left_out)):
            listed += (self._names.setdefault((kind, name), AttributeName(f"{kind.__name__}.{name}")), copied[name])
        word = self._kinds.setdefault(kind, Marker(kind.__name__))
        return SavedContents(attributes, copied, kind, KeyPart(word, (), ()), KeyPart(_NO_NAME, (), listed))


def find_superfluous(
    runner: ObjectRunner, records: Sequence[Record], read: Collection[str], ignored: Iterable[str]
) -> tuple[tuple[str, ...], int] | None:
    """Return the attributes that did not matter, and how many states there would be without them; None if none.

    Those in *read* matter to a property, and those in *ignored* are left out already.
    """
    if len(records) > MAX_RECORDS:
        return None
    lister = AttributeLister(ignored)
    parts = [_parts_of(runner.look_at(record.histories[0], lister)) for record in records]
    names = sorted({name for one in parts for name in one} - {""})
    varying = [name for name in names if len({one.get(name) for one in parts}) > 1 and name.split(".")[-1] not in read]
    chosen: list[str] = []
    for name in varying:
        if _is_consistent(records, _groups(records, parts, [*chosen, name])):
            chosen.append(name)
    count = len(set(_groups(records, parts, chosen)))
    for name in tuple(chosen):  # an attribute that follows from others saves nothing
        others = [one for one in chosen if one != name]
        if len(set(_groups(records, parts, others))) == count:
            chosen = others
    return (tuple(chosen), count) if chosen and count < len(records) else None


def _parts_of(snapshot: Any) -> Parts:
    """Return the key of a state by attribute. What belongs to no attribute is under the empty name."""
    found: dict[str, list[Any]] = {"": list(snapshot.key)}
    name = ""
    for word in snapshot.hidden:
        if type(word) is AttributeName:
            name = word.name
            found.setdefault(name, [])
        found[name].append(word)
    return {name: tuple(words) for name, words in found.items()}


def _groups(records: Sequence[Record], parts: Sequence[Parts], without: Iterable[str]) -> list[int]:
    """Return the number of each state's group: those that are equal without some attributes."""
    left_out = frozenset(without)
    numbers: dict[Any, int] = {}
    return [
        numbers.setdefault(
            (record.actor, tuple((name, words) for name, words in one.items() if name not in left_out)), len(numbers)
        )
        for record, one in zip(records, parts, strict=True)
    ]


def _is_consistent(records: Sequence[Record], groups: Sequence[int]) -> bool:
    """Check whether states of one group have the same results, as far as the events were tried."""
    group_of = dict(zip(records, groups, strict=True))
    results: dict[tuple[int, NodeEvent], Any] = {}
    for record, group in zip(records, groups, strict=True):
        for event, outcome in record.outcomes.items():
            after = (group_of[record_of(outcome[0])], outcome[1]) if isinstance(outcome, tuple) else outcome
            result = after, record.options.get(event)
            if results.setdefault((group, event), result) != result:
                return False
    return True
