"""Finds the methods that can run on a view of their object, which saves a replay of the node.

Such a method reads nothing but its arguments: no global variable, and so no clock and no file. It cannot change a view.
If it tries, it raises, and the caller runs it on the real object instead.
"""

from __future__ import annotations

import dis
import enum
import inspect
import types
from functools import lru_cache
from typing import Any, Final

from checker.model.introspection import codes_in

_BUILTINS: Final = frozenset(
    {
        *("abs", "all", "any", "bool", "bytes", "dict", "divmod", "enumerate", "filter", "float", "frozenset", "int"),
        *("isinstance", "iter", "len", "list", "map", "max", "min", "next", "range", "reversed", "round", "set"),
        *("sorted", "sum", "tuple", "zip"),
    }
)
# An exception handler could hide the refusal of a change. `|=` on a frozen set makes a new one without an error.
_IMPURE: Final = frozenset({"PUSH_EXC_INFO", "IMPORT_NAME", "STORE_GLOBAL", "DELETE_GLOBAL", "LOAD_NAME"})
_SUSPENDS: Final = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR | inspect.CO_GENERATOR


@lru_cache(maxsize=4096)
def is_pure(function: Any) -> bool:
    """Check whether *function* gives the same result on views as on the real objects, unless it raises."""
    if not isinstance(function, types.FunctionType) or function.__closure__ or function.__code__.co_flags & _SUSPENDS:
        return False
    defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    if not all(type(value) in (int, float, str, bytes, bool, type(None)) for value in defaults):
        return False
    steps = [step for code in codes_in(function.__code__) for step in dis.get_instructions(code)]
    return all(_is_pure_step(step, function.__globals__) for step in steps)


def _is_pure_step(step: dis.Instruction, space: dict[str, Any]) -> bool:
    if step.opname == "LOAD_GLOBAL":
        return isinstance(space[step.argval], enum.EnumMeta) if step.argval in space else step.argval in _BUILTINS
    if step.argval == "__class__":  # its attributes belong to each node
        return False
    return step.opname not in _IMPURE and step.argrepr not in ("|=", "&=", "-=", "^=")
