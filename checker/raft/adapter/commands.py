"""Compares the commands in the logs of an adapted Raft, and reads their numbers."""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import product, takewhile
from typing import Any, Final, NamedTuple

from checker.model.describing.pickled import show_decoded
from checker.objects.ground.values import FrozenDict, FrozenList
from raftframe import Log

_WORD: Final = r"""[^\s,;:=(){}\[\]'"]+"""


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


class NumberPattern(NamedTuple):
    """A regular expression for a command. Its group `number` is greater than the command's number by `offset`."""

    expression: str
    offset: int


def differ_only_in_number(first: object, second: object) -> bool:
    """Check whether the commands 0 and 1 are equal but for one place, which shows their numbers."""
    zero, one = _around(first, 0), _around(second, 1)
    return len(zero) == 1 and zero == one


def number_pattern(samples: Mapping[int, object]) -> NumberPattern | None:
    """Return a pattern that finds the number of each command in *samples*, which begin with 0, or None.

    It is made from the last two. Their other parts may vary, as a random id or a counter does.
    """
    for offset in dict.fromkeys([0, *map(int, re.findall(r"\d{1,20}", _text_of(samples[0])))]):
        for places in product(*(_around(command, number + offset) for number, command in [*samples.items()][-2:])):
            pattern = NumberPattern(r"(?<!\d)(?P<number>\d+)(?!\d)".join(map(_common_form, *places)), offset)
            if all(numbers_in(command, pattern) == (number,) for number, command in samples.items()):
                return pattern
    return None


def _text_of(command: object) -> str:
    """Return the text of *command* without escapes, whose digits would join those of a number."""
    return re.sub(r"\\(x..|[nrt])", " ", show_decoded(command))


def _around(command: object, number: int) -> list[tuple[str, str]]:
    """Return the texts before and after each place at which *command* shows *number*."""
    text = _text_of(command)
    return [(text[: at.start()], text[at.end() :]) for at in re.finditer(rf"(?<!\d)0*{number}(?!\d)", text)]


def _common_form(*texts: str) -> str:
    """Return a pattern for both *texts*. It takes any word for one with a digit, and anything where they differ."""
    one, other = (
        [_WORD if re.search(r"\d", token) else re.escape(token) for token in re.findall(f"{_WORD}|.", text)]
        for text in texts
    )
    if one == other:
        return "".join(one)
    start = _common_start(one, other)
    end = _common_start(one[len(start) :][::-1], other[len(start) :][::-1])
    return "".join([*start, ".*", *reversed(end)])


def _common_start(one: list[str], other: list[str]) -> list[str]:
    return [token for token, _ in takewhile(lambda pair: pair[0] == pair[1], zip(one, other, strict=False))]


def numbers_in(command: object, pattern: NumberPattern) -> tuple[int, ...] | None:
    """Return the number that *pattern* finds in *command*, none for a no-op, or None for an entry of another form."""
    if found := re.fullmatch(pattern.expression, _text_of(command)):
        return (int(found["number"]) - pattern.offset,)
    return None if re.search(r"\d", show_decoded(command)) else ()


def describe_difference(first: Log, second: Log, first_place: str, second_place: str) -> str:
    """Return both values of the first entry in which two logs differ, or "" if they agree wherever both have one."""
    for index in range(max(first.base_index, second.base_index) + 1, min(first.last_index, second.last_index) + 1):
        if first.at(index) != second.at(index):
            here, there = (
                f"{show_decoded(log.at(index).command)} of term {log.at(index).term}" for log in (first, second)
            )
            return f"index {index} is {here} {first_place}, and {there} {second_place}"
    return ""
