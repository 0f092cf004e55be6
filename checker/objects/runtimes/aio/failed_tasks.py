"""Decides whether the exception of a task can still be awaited.

A real loop reports it when the task is collected, which may be never if an attribute has the task. A search reports it
as soon as no running task has a way to it, so that the death of a background task is found.
"""

from __future__ import annotations

import asyncio
import dis
import gc
import types
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Any, Final

from checker.objects.ground.libraries import is_service_module
from checker.objects.memory.paths import attributes, identity

AWAITED_GAP: Final = (
    "a task raised while another one was still to await it through an attribute, so the exception counted only if that "
    "await raised it"
)
_CARRIERS: Final = ("builtins", "_asyncio", "asyncio", "collections", "_collections", "itertools")
_NO_DATA: Final = (type, types.ModuleType, types.CodeType, types.BuiltinFunctionType, BaseException)


def can_be_awaited(failed: asyncio.Task[Any], running: Iterable[asyncio.Task[Any]], gaps: set[str]) -> bool:
    """Check whether a *running* task leads to the *failed* one.

    It can do so through its variables, through collections and iterators, through `gather` and the like, and through an
    attribute that it is yet to await.
    """
    found: list[Any] = [part for task in running for part in (task.get_coro(), task._callbacks)]
    if _leads_to(failed, found):
        return True
    awaited = [value for thing in found if type(thing) is types.CoroutineType for value in _awaited_attributes(thing)]
    if _leads_to(failed, [awaited]):
        gaps.add(AWAITED_GAP)
        return True
    return False


def _leads_to(wanted: Any, found: list[Any]) -> bool:
    """Check whether *found* leads to *wanted*. The list gets all that was passed on the way."""
    known = set(map(identity, found))
    for thing in found:
        is_function = type(thing) is types.FunctionType
        for part in thing.__closure__ or () if is_function else gc.get_referents(thing):
            if part is wanted:
                return True
            module = part.__module__ if type(part) is types.FunctionType else type(part).__module__
            if (
                identity(part) not in known
                and str(module).partition(".")[0] in _CARRIERS
                and not isinstance(part, _NO_DATA)
            ):
                known.add(identity(part))
                found.append(part)
    return False


def _awaited_attributes(coroutine: Any) -> Iterator[Any]:
    """Yield the attributes of the coroutine's variables that one of its later lines with an `await` reads."""
    if coroutine.cr_frame is not None:
        names = _names_awaited_after(coroutine.cr_code, coroutine.cr_frame.f_lasti)
        for owner in gc.get_referents(coroutine) if names else ():
            if is_service_module(type(owner).__module__):
                yield from (value for name, value in attributes(owner).items() if name in names)


@lru_cache(maxsize=1 << 10)
def _names_awaited_after(code: types.CodeType, offset: int) -> frozenset[str]:
    later = [(one, one.positions and one.positions.lineno) for one in dis.get_instructions(code) if one.offset > offset]
    lines = {line for one, line in later if one.opname == "GET_AWAITABLE"}
    return frozenset(one.argval for one, line in later if one.opname == "LOAD_ATTR" and line in lines)
