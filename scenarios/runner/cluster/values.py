"""The values of fields and variables: how a scenario reads a part of one, compares it, and writes it."""

from __future__ import annotations

import inspect
import operator
from collections.abc import Callable, Collection, Mapping
from collections.abc import Set as AbstractSet
from enum import Enum
from functools import partial
from typing import Any, Final, TypeAlias

from checker.errors import did_you_mean
from checker.model.describing.description import describe
from raftframe.values import key_of, text_of
from scenarios.language.terms import Operator
from scenarios.runner.errors import ActionError

Plain: TypeAlias = Any  # Any: a field holds whatever the user's code puts there
MISSING: Final = object()
"""Stands for a field that a state or a message does not have."""

OPERATORS: Final[Mapping[Operator, Callable[[Any, Any], bool]]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


def shown(value: Plain) -> str:
    """Return *value* as a scenario writes it."""
    match value:
        case None | bool():
            return str(value).lower()
        case Enum():
            return value.value if isinstance(value.value, str) else value.name
        case tuple() | list() if not hasattr(value, "_fields"):
            return "[" + " ".join(map(shown, value)) + "]"
        case AbstractSet():
            return "[" + " ".join(sorted(map(shown, value))) + "]"
    return text_of(value)


def attribute_of(thing: Plain, name: str) -> Plain:
    """Return the key or the attribute *name* of *thing*, or MISSING. Every collection has a `length`."""
    if not isinstance(thing, Mapping):
        mangled = (f"_{kind.__name__.lstrip('_')}{name}" for kind in thing.__class__.__mro__ if name.startswith("__"))
        for spelling in (name, *mangled):
            value = getattr(thing, spelling, MISSING)
            if value is not MISSING and not (inspect.isroutine(value) or isinstance(value, partial)):
                return value
    value = item_of(thing, name)
    return len(thing) if value is MISSING and name == "length" and hasattr(thing.__class__, "__len__") else value


def item_of(thing: Plain, key: Plain) -> Plain:
    """Return `thing[key]`, or MISSING. A mapping may have the key as an enumeration, or as the number in a name."""
    if isinstance(thing, Mapping):
        return next((value for own, value in thing.items() if is_equal(own, key)), MISSING)
    try:
        return thing[key]
    except (LookupError, TypeError):
        return MISSING


def hint_for(thing: Plain, name: str) -> str:
    """Return the fields of *thing* that *name* may stand for."""
    names = list(map(str, thing)) if isinstance(thing, Mapping) else list(describe(thing, opened=True).fields())
    return did_you_mean(name, names)


def is_equal(actual: Plain, expected: Plain) -> bool:
    """Check whether a value of the system equals one of the scenario.

    A list stands for a tuple, a list, or a set in any order. A text stands for every value that is written so.
    """
    if type(actual) is type(expected) and type(actual) in (int, str):
        return bool(actual == expected)
    if actual == expected or (type(actual) is type(expected) and is_same(actual, expected)):
        return True
    if isinstance(expected, str):
        is_word = isinstance(actual, Enum) and expected == actual.name
        return is_word or (actual is not None and expected in (shown(actual), text_of(actual)))
    if not isinstance(expected, tuple | list | AbstractSet) or not _is_collection(actual):
        return False
    if isinstance(actual, AbstractSet | Mapping) or isinstance(expected, AbstractSet):
        is_listed = all(any(is_equal(own, item) for item in expected) for own in actual)
        is_empty = not isinstance(actual, Mapping) or not actual
        return is_empty and is_listed and all(contains(actual, item) for item in expected)
    return len(actual) == len(expected) and all(map(is_equal, actual, expected))


def is_same(one: Plain, other: Plain) -> bool:
    """Check whether two values have the same content, also if their class compares by identity."""
    return bool(one == other or key_of(one) == key_of(other))


def _is_collection(thing: Plain) -> bool:
    return isinstance(thing, Collection) and not isinstance(thing, str | bytes)


def compares(actual: Plain, sign: Operator, expected: Plain) -> bool:
    """Check whether `actual sign expected` holds. None is neither less nor more than anything.

    Raise ActionError for other values that have no order, since a `never` about them could not fail.
    """
    if sign in ("==", "!="):
        return is_equal(actual, expected) == (sign == "==")
    if actual is None or expected is None:
        return False
    try:
        return bool(OPERATORS[sign](actual, expected))
    except TypeError:
        raise ActionError(f"{shown(actual)} {sign} {shown(expected)} has no meaning: compare like with like") from None


def contains(actual: Plain, value: Plain) -> bool:
    """Check whether a collection has *value* as an item or a key, or a text has it as a part."""
    if _is_collection(actual):
        return any(is_equal(item, value) for item in actual)
    if actual is not None and not isinstance(actual, str):
        raise ActionError(f"{shown(actual)} is neither a collection nor a string, so it contains nothing")
    return actual is not None and shown(value) in actual


def starts(actual: Plain, value: Plain) -> bool:
    """Check whether a sequence or a text begins with *value*."""
    if _is_collection(actual):
        beginning = tuple(value) if _is_collection(value) else (value,)
        return is_equal(tuple(actual)[: len(beginning)], beginning)
    return actual is not None and shown(actual).startswith(shown(value))
