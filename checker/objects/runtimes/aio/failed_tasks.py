"""Decides whether the exception of a task can still be awaited.

A real loop reports it when the task is collected, which may be never if an attribute has the task. A search reports it
as soon as no running task has a way to it, so that the death of a background task is found. Until then a pass is
`unknown`, unless some run goes on to read that exception.
"""

from __future__ import annotations

import asyncio
import dis
import gc
import itertools
import types
from collections.abc import Iterable
from functools import lru_cache
from typing import Any, Final

from checker.model.caveats import Caveat, CaveatKind, Remedy, untried
from checker.model.support.own_code import top_level
from checker.objects.ground.libraries import is_service_module
from checker.objects.memory.awaitables import coroutine_of
from checker.objects.memory.paths import attributes, identity

_CARRIERS: Final = ("builtins", "_asyncio", "asyncio", "collections", "_collections", "itertools")
_NO_DATA: Final = (type, types.ModuleType, types.CodeType, types.BuiltinFunctionType, BaseException)


def can_be_awaited(failed: asyncio.Future[Any], running: Iterable[asyncio.Task[Any]], gaps: set[str]) -> bool:
    """Check whether a *running* task leads to the *failed* one.

    It can do so through its variables, through collections and iterators, through `gather` and the like, and through an
    attribute that its code awaits.
    """
    found: list[Any] = [part for task in running for part in (coroutine_of(task), task._callbacks)]
    if _leads_to(failed, found, set()):
        return True
    names = {name for thing in found if type(thing) is types.CoroutineType for name in _awaited_names(thing.cr_code)}
    if names and _leads_to(failed, found, names):
        _keep(failed, gaps)
        return True
    return False


def can_be_read(failed: asyncio.Task[Any], variables: list[Any], gaps: set[str]) -> bool:
    """Check whether the *variables* of a thread lead to a task whose loop has stopped, as after `asyncio.run`."""
    is_found = _leads_to(failed, [variables], set())
    if is_found:
        _keep(failed, gaps)
    return is_found


def forget_read_failures(loop: Any) -> None:
    """Withdraw the doubt about each of the `kept_failures` of *loop* whose exception has been read."""
    kept = vars(loop).pop("kept_failures", ())
    for failed in kept:
        if failed._log_traceback:
            loop.kept_failures += (failed,)
        else:
            text = f"{_describe(failed)}, which was read later: whether every run reads it was not checked"
            loop.node.gaps.add(untried(text, Remedy.NONE, settles=_unread_text(failed)))


def _keep(failed: asyncio.Future[Any], gaps: set[str]) -> None:
    loop: Any = failed.get_loop()
    if failed not in loop.kept_failures:
        loop.kept_failures += (failed,)
    gaps.add(Caveat(_unread_text(failed), CaveatKind.INCONCLUSIVE))


def _unread_text(failed: asyncio.Future[Any]) -> str:
    return (
        f"{_describe(failed)}, which a variable kept, and no run read: catch it where it is raised, or let the search "
        "reach the code that awaits it"
    )


def _describe(failed: asyncio.Future[Any]) -> str:
    return f"{getattr(failed, '_title', 'a job')} raised {type(failed._exception).__name__}"


def _leads_to(wanted: Any, found: list[Any], names: set[str]) -> bool:
    """Check whether *found* leads to *wanted*, also through attributes with *names*. The list gets all on the way."""
    known = set(map(identity, found))
    for thing in found:
        for part in _parts_of(thing, names):
            if part is wanted:
                return True
            if identity(part) not in known and not issubclass(type(part), _NO_DATA):
                known.add(identity(part))
                found.append(part)
    return False


def _parts_of(thing: Any, names: set[str]) -> Iterable[Any]:
    if type(thing) is types.FunctionType:
        return thing.__closure__ or () if thing.__module__ == asyncio.tasks.__name__ else ()
    if top_level(type(thing).__module__) in _CARRIERS or issubclass(type(thing), tuple):
        return gc.get_referents(thing)
    is_read = names and is_service_module(type(thing).__module__)
    return [value for name, value in attributes(thing).items() if name in names] if is_read else ()


@lru_cache(maxsize=1 << 10)
def _awaited_names(code: types.CodeType) -> frozenset[str]:
    """Return the attributes that *code* reads in a line with an `await`, or in one that sets an awaited variable."""
    steps = [(one, one.positions and one.positions.lineno) for one in dis.get_instructions(code)]
    pairs = itertools.pairwise(one for one, _ in steps)
    variables = {one.argval for one, then in pairs if then.opname == "GET_AWAITABLE" and "LOAD_FAST" in one.opname}
    lines = {
        line
        for one, line in steps
        if one.opname == "GET_AWAITABLE" or (one.opname == "STORE_FAST" and one.argval in variables)
    }
    return frozenset(one.argval for one, line in steps if one.opname == "LOAD_ATTR" and line in lines)
