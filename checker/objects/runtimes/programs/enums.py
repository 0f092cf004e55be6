"""Lets all processes and the user's test share an enumeration that holds no state.

Adapters and handlers get the real objects of a node. With a copy of `Role` for each process, their
`server.role is Role.LEADER` would never hold.
"""

from __future__ import annotations

import builtins
import dis
import enum
import types
from functools import lru_cache
from typing import Any, Final

from checker.model.introspection import codes_in
from checker.objects.ground.redirects import original
from checker.objects.ground.sources import source_named
from checker.objects.ground.values import ATOMS

NEW_ENUM: Final[Any] = enum.EnumType.__new__


def new_enum(metaclass: type, name: str, bases: tuple[type, ...], body: Any, **named: Any) -> Any:
    """Return the enumeration that a `class` statement defines, or an equal one that exists."""
    source, path = source_named(body.get("__module__")), body.get("__qualname__", name)
    if (
        source is None
        or named
        or source.definitions[path] > 1
        or not all(_is_stateless(key, value, name) for key, value in body.items())
    ):
        return original(NEW_ENUM)(metaclass, name, bases, body, **named)
    known: Any = source.real_class(path) or source.enums.get(path)
    if known is not None and (type(known), known.__bases__) == (metaclass, bases):
        members = [(key, member._value_) for key, member in known.__members__.items()]
        if members == [(key, body[key]) for key in body._member_names]:
            return known
    made = original(NEW_ENUM)(metaclass, name, bases, body)
    source.enums.setdefault(path, made)
    return made


def _is_stateless(key: str, value: Any, class_name: str) -> bool:
    if key in ("_generate_next_value_", "__classdictcell__", "__annotations__", "__annotate_func__"):
        return True
    function = value.fget if type(value) is property else getattr(value, "__func__", value)
    if type(function) is not types.FunctionType:
        return ATOMS.issuperset(map(type, value if type(value) is tuple else [value]))
    names = _globals_read_by(function.__code__)
    is_closed = not (function.__closure__ or function.__defaults__ or function.__kwdefaults__)
    return names is not None and is_closed and all(name == class_name or _is_builtin(name, function) for name in names)


def _is_builtin(name: str, function: types.FunctionType) -> bool:
    return name in vars(builtins) and name not in function.__globals__ and name not in ("globals", "setattr")


@lru_cache(maxsize=1024)
def _globals_read_by(function: types.CodeType) -> frozenset[str] | None:
    """Return the global names that a function reads, or None if it assigns one, or an attribute."""
    steps = [step for code in codes_in(function) for step in dis.get_instructions(code)]
    if any(step.opname in ("STORE_GLOBAL", "STORE_ATTR") for step in steps):
        return None
    return frozenset(step.argval for step in steps if step.opname == "LOAD_GLOBAL")
