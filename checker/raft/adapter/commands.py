"""Compares the commands in the logs of an adapted Raft, and reads their numbers."""

from __future__ import annotations

import re
from typing import Any

from checker.model.describing.pickled import show_decoded
from checker.objects.ground.values import FrozenDict, FrozenList
from raftframe import Log


class _Sequence(tuple[Any, ...]):
    """A tuple that equals the list of the same items. It has the hash of that `FrozenList` too."""

    FROZEN_COPY_OF = tuple
    IS_IMMUTABLE = True
    __slots__ = ()

    def __eq__(self, other: object) -> bool:
        return tuple.__eq__(self, tuple(other) if isinstance(other, list) else other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = tuple.__hash__


def equal_after_json(command: Any) -> Any:
    """Return the frozen *command* with tuples that equal lists, since JSON returns a list for a tuple."""
    if isinstance(command, tuple):
        return _Sequence(map(equal_after_json, command))
    if type(command) is FrozenList:
        return FrozenList(map(equal_after_json, command))
    if type(command) is FrozenDict:
        return FrozenDict({name: equal_after_json(value) for name, value in command.items()})
    return command


def number_pattern(first: object, second: object) -> str:
    """Return a regular expression that finds the number in a command, given the commands 0 and 1.

    Return "" unless their texts differ in nothing but that number.
    """
    zero, one = (re.split(r"(\d+)", show_decoded(command)) for command in (first, second))
    pairs = [*zip(zero, one, strict=False)]
    if len(zero) != len(one) or {pair for pair in pairs if pair[0] != pair[1]} != {("0", "1")}:
        return ""
    parts = [re.escape(part) if part == other else "(?P=number)" for part, other in pairs]
    parts[parts.index("(?P=number)")] = r"(?P<number>\d+)"
    return "".join(parts)


def numbers_in(command: object, pattern: str) -> tuple[int, ...] | None:
    """Return the number that *pattern* finds in *command*, none for a no-op, or None for an entry of another form."""
    text = show_decoded(command)
    if found := re.fullmatch(pattern, text):
        return (int(found["number"]),)
    return None if re.search(r"\d", text) else ()


def describe_difference(first: Log, second: Log, first_place: str, second_place: str) -> str:
    """Return both values of the first entry in which two logs differ, or "" if they agree wherever both have one."""
    for index in range(max(first.base_index, second.base_index) + 1, min(first.last_index, second.last_index) + 1):
        if first.at(index) != second.at(index):
            here, there = (
                f"{show_decoded(log.at(index).command)} of term {log.at(index).term}" for log in (first, second)
            )
            return f"index {index} is {here} {first_place}, and {there} {second_place}"
    return ""
