"""Sends a system that a factory function has made to another process, which calls the factory again.

Such a system is in no global variable, and its functions and closures cannot be pickled.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import reduce
from importlib import import_module
from itertools import count
from typing import Any, Final, NamedTuple
from weakref import WeakValueDictionary


class _FactoryCall(NamedTuple):
    """`number` tells the calls of one factory apart, so that a worker's results refer to the system of their search."""

    module: str
    name: str
    arguments: tuple[tuple[str, object], ...]
    number: int


_NUMBERS: Final = count()
_SYSTEMS: Final[WeakValueDictionary[_FactoryCall, Any]] = WeakValueDictionary()
_REMADE: Final[list[object]] = []  # keeps a system alive if a pickle names only a part of it


def record_factory(system: object, module: str, name: str, arguments: Mapping[str, object]) -> None:
    """Record that the function *name* of *module* has made *system* from these *arguments*."""
    with suppress(TypeError):  # a user's own class may allow no weak references; it is pickled by value
        _SYSTEMS[_FactoryCall(module, name, tuple(arguments.items()), next(_NUMBERS))] = system


def reduce_by_factory(system: object) -> tuple[Callable[..., Any], tuple[Any, ...]] | None:
    """Return the result of `__reduce__` for *system*, or None if it is no part of what a factory has made."""
    for call, made in list(_SYSTEMS.items()):
        for path, part in _parts_of(made, (), set()):
            if part is system:
                return _restore_part, (call, path)
    return None


def _parts_of(system: object, path: tuple[str, ...], seen: set[int]) -> Iterator[tuple[tuple[str, ...], object]]:
    """Yield *system*, and the systems that it wraps or is a variant of. Each comes with the attributes on the way."""
    if system is not None and id(system) not in seen:
        seen.add(id(system))
        yield path, system
        for name in ("system", "_original"):
            yield from _parts_of(getattr(system, "__dict__", {}).get(name), (*path, name), seen)


def _restore_part(call: _FactoryCall, path: tuple[str, ...]) -> object:
    system = _SYSTEMS.get(call)
    if system is None:
        system = _SYSTEMS[call] = getattr(import_module(call.module), call.name)(**dict(call.arguments))
        _REMADE.append(system)
    return reduce(getattr, path, system)
