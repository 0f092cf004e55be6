"""Estimates how many bytes an entry takes when it is sent or stored.

The protocol bounds messages and logs by bytes, and knows no codec. So it adds up the parts of each operation: close to
the size in msgpack (`comms.wire`), never far below it, and the same on every machine. Of texts only the length
is read, so this costs less than encoding, whatever the size of a command. No state holds the result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from operator import attrgetter
from typing import Any, Final, TypeAlias

import attrs

from raftframe.entries import Command, Entry

LEAST_ENTRY_BYTES: Final = 16
"""No entry counts less: term, client and serial take about as much."""
KIB: Final = 1024

_NUMBER_BYTES: Final = 9
_UNKNOWN_BYTES: Final = 64
_Measure: TypeAlias = Callable[[Any], int]  # Any: an application's values are of any type


@attrs.frozen
class OmittedValue:
    """Stands for a value of *size* bytes that is not known, such as an operation in a log of events."""

    size: int


def entry_bytes(entry: Entry) -> int:
    """Return about how many bytes *entry* takes."""
    command = entry.command
    if type(command) is not Command:
        return LEAST_ENTRY_BYTES
    return LEAST_ENTRY_BYTES + value_bytes(command.operation)


def value_bytes(value: object) -> int:
    """Return about how many bytes *value* takes, an operation or a part of one."""
    kind = type(value)
    return (_MEASURES.get(kind) or _measure_of(kind))(value)


def count_within(entries: Sequence[Entry], limit_bytes: int) -> int:
    """Return how many of the first *entries* have at most *limit_bytes* together, and 1 if the first alone has more."""
    room = limit_bytes
    for count, entry in enumerate(entries):
        room -= entry_bytes(entry)
        if room < 0:
            return max(1, count)
    return len(entries)


def _measure_of(kind: type) -> _Measure:
    """Return what measures values of *kind*. Classes are looked into once."""
    measure: _Measure = _of_unknown
    if attrs.has(kind):
        measure = partial(_of_fields, tuple(attrs.fields_dict(kind)))
    _MEASURES[kind] = measure
    return measure


def _of_fields(names: Iterable[str], value: object) -> int:
    return len(type(value).__name__) + _sum_of([getattr(value, name) for name in names])


def _of_text(value: str) -> int:
    return len(value) if value.isascii() else len(value.encode(errors="replace"))


def _of_number(value: int) -> int:
    return _NUMBER_BYTES if -(1 << 63) <= value < 1 << 63 else value.bit_length() // 8


def _of_small(_value: object) -> int:
    return _NUMBER_BYTES


def _of_unknown(_value: object) -> int:
    return _UNKNOWN_BYTES


def _of_mapping(value: dict[object, object]) -> int:
    return _sum_of(value) + _sum_of(value.values())


def _sum_of(values: Iterable[object]) -> int:
    total = 0
    for value in values:
        kind = type(value)
        total += 1 + (_MEASURES.get(kind) or _measure_of(kind))(value)
    return total


_MEASURES: Final[dict[type, _Measure]] = {
    str: _of_text,
    int: _of_number,
    **dict.fromkeys((type(None), bool, float), _of_small),
    **dict.fromkeys((bytes, bytearray), len),
    **dict.fromkeys((tuple, list, set, frozenset), _sum_of),
    dict: _of_mapping,
    OmittedValue: attrgetter("size"),
}
