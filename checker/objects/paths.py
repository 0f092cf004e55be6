"""Finds the way from an object to one of its parts, for messages: `Mutex.peers[0]._sock`."""

from __future__ import annotations

import collections
import dataclasses
import re
import types
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from typing import Any, Final, TypeVar

import attrs

from checker.model.description import show
from checker.objects.clock import Instant

T = TypeVar("T")
MAX_OBJECTS: Final = 100_000
MAX_CLASSES: Final = 1_000
_POINTER: Final = tuple.__itemsize__  # bytes
identity: Final = object.__hash__  # as `id`, which takes longer: it calls the audit hook of guard.py
_SIMPLE: Final = (int, float, str, bytes, type(None), complex)
_VALUES: Final = (complex, range, type(Ellipsis), type(NotImplemented), re.Pattern)
_VALUE_MODULES: Final = ("datetime", "decimal", "fractions", "uuid", "pathlib", "ipaddress", "zoneinfo")


def _cache_by_class(function: Callable[[type], T]) -> Callable[[type], T]:
    """Remember the results of *function* for recent classes."""
    return lru_cache(maxsize=MAX_CLASSES)(function)


def parts(thing: Any) -> Iterator[tuple[str, Any]]:
    """Yield each object that *thing* refers to, with the text that leads there from *thing*."""
    if isinstance(thing, (types.ModuleType, type)):
        return
    if isinstance(thing, dict):
        for name, value in sorted(thing.items(), key=lambda item: show(item[0])):
            yield f"[{show(name)}]", value
            yield f"[key {show(name)}]", name
    elif isinstance(thing, (list, tuple, collections.deque)):
        yield from ((f"[{number}]", value) for number, value in enumerate(thing))
    elif isinstance(thing, (set, frozenset)):
        yield from (("{...}", value) for value in sorted(thing, key=show))
    elif isinstance(thing, types.MethodType):
        yield ".__self__", thing.__self__
    elif isinstance(thing, types.FunctionType):
        for name, cell in zip(thing.__code__.co_freevars, thing.__closure__ or (), strict=True):
            if cell != types.CellType():
                yield f"<{name}>", cell.cell_contents
        yield from (("()", value) for value in thing.__defaults__ or ())
    elif isinstance(thing, partial):
        yield from ((".func", thing.func), (".args", thing.args), (".keywords", thing.keywords))
    for name, value in attributes(thing).items():
        yield f".{name}", value


def attributes(thing: Any) -> dict[str, Any]:
    """Return the attributes of one object, in slots too, sorted by name."""
    if type(thing) in (dict, list, tuple, set):
        return {}
    slots = {name: getattr(thing, name) for name in slots_of(type(thing)) if hasattr(thing, name)}
    found = {**slots, **getattr(thing, "__dict__", {})}
    return {name: found[name] for name in sorted(found)}


@_cache_by_class
def slots_of(kind: type) -> tuple[str, ...]:
    """Return the names of all slots of a class, as its objects have them."""
    found: list[str] = []
    for base in kind.__mro__:
        given = base.__dict__.get("__slots__", ())
        for name in (given,) if isinstance(given, str) else given:
            if name not in ("__dict__", "__weakref__"):
                private = name.startswith("__") and not name.endswith("__")
                found.append(f"_{base.__name__.lstrip('_')}{name}" if private else name)
    return tuple(found)


@_cache_by_class
def is_value_class(kind: type) -> bool:
    """Check whether objects of a class of the standard library are told apart by `==`.

    Their attributes say less: a Path keeps its hash there, which differs from process to process.
    """
    return kind in _VALUES or kind.__module__.partition(".")[0] in _VALUE_MODULES


def path_to(root: Any, wanted: Any) -> str:
    """Return the shortest way from *root* to *wanted*, beginning with the name of the root's class."""
    start = type(root).__name__
    if root is wanted:
        return start
    known = {identity(root)}
    queue = collections.deque([(start, root)])
    while queue and len(known) < MAX_OBJECTS:
        path, thing = queue.popleft()
        for name, part in parts(thing):
            if part is wanted:
                return path + name
            if identity(part) not in known:
                known.add(identity(part))
                queue.append((path + name, part))
    return f"something in {start}"


def contents(root: Any) -> dict[str, str]:
    """Return the text of every simple value that *root* leads to, by its path. It is the same in every process.

    Members of a set have one path, and their texts are sorted.
    """
    found: dict[str, list[str]] = {}
    known = {identity(root)}
    queue = [(type(root).__name__, root)]
    for path, thing in queue:
        for name, part in parts(thing):
            if isinstance(part, _SIMPLE) or is_value_class(type(part)):
                text = "a time" if isinstance(part, Instant) else show(part)
                found.setdefault(path + name, []).append(text)
            elif getattr(type(part), "HOLDS_SEARCH", False):
                continue  # the user's code refers to an ObjectSystem, whose contents change during the search
            elif identity(part) not in known and len(queue) < MAX_OBJECTS:
                known.add(identity(part))
                queue.append((path + name, part))
    return {path: texts[0] if len(texts) == 1 else ", ".join(sorted(texts)) for path, texts in found.items()}


def is_python_class(kind: type, slots: tuple[str, ...]) -> bool:
    """Check whether the objects of a class consist of `__dict__` and *slots*.

    Beside these, an object has room for its header and its weak references. A class written in C needs more.
    """
    return kind.__basicsize__ <= object.__basicsize__ + _POINTER * (len(slots) + 1)


def frozen_fields(kind: Any) -> tuple[str, ...] | None:
    """Return the names of the fields of a frozen attrs class or dataclass, or None for another class."""
    if "__dataclass_params__" in vars(kind) and kind.__dataclass_params__.frozen:
        return tuple(field.name for field in dataclasses.fields(kind))
    if attrs.has(kind) and kind.__setattr__.__name__ == "_frozen_setattrs":
        return tuple(field.name for field in attrs.fields(kind))
    return None
