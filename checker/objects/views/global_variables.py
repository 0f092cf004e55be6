"""Describes the global variables and class attributes that a node has changed, so that traces show them as fields."""

from __future__ import annotations

import os
import sys
from collections import deque
from collections.abc import Callable, Iterator
from types import FunctionType, ModuleType
from typing import Any

from attrs import evolve

from checker.model.describing.description import Description, describe, is_surrounding
from checker.objects.ground.libraries import is_service_module
from checker.objects.memory.paths import identity
from checker.objects.memory.places import ABSENT, StatePlace
from checker.objects.memory.variables import Variables


def with_globals(describe_object: Callable[[Any], Description], variables: Variables, own: Any) -> Description:
    """Return the description of the running node's object *own*, with a part for each changed variable."""
    description, changes, places = describe_object(own), variables.read()[0], variables.finder.places
    variables.forget_reading()
    if not changes:
        return description
    hidden = {identity(own), *(identity(place.owner) for place in places if _is_of_library(place.owner))}
    parts = dict(description.parts)
    for place, items in ((places[number], items) for number, items in changes if number >= 0):
        if place.way.is_shared or not hidden.isdisjoint((*place.way.above, identity(place.owner))):
            continue
        for name, first, value in _variables_in(place, items):
            if value is not own and value is not ABSENT and not is_surrounding(value):
                key = f".global {name}" if f".{name}" in description.parts else f".{name}"
                parts[key] = evolve(describe(value), initial=None if first is ABSENT else describe(first))
    return evolve(description, parts=parts)


def _is_of_library(owner: Any) -> bool:
    if type(owner) is ModuleType:
        return not is_service_module(owner.__name__)
    module = (owner if isinstance(owner, type | FunctionType) else type(owner)).__module__
    return owner is not None and module != "types" and not is_service_module(module)


def _variables_in(place: StatePlace, items: tuple[Any, ...]) -> Iterator[tuple[str, Any, Any]]:
    """Yield the name, the initial value and the present value of each changed variable of *place*."""
    path, first = place.way.text, place.first
    if place.holder is None:
        for name, value in zip(items[::2], items[1::2], strict=True):
            yield _without_module(f"{path}.{name}"), first.get(name, ABSENT), value
    elif place.thing is vars(os.environ)["_data"]:  # the inherited variables must not reach a report
        inherited = dict(zip(first[::2], first[1::2], strict=False))
        yield "environ", {}, {name: value for name, value in place.thing.items() if inherited.get(name) != value}
    elif isinstance(place.thing, dict) and not path.startswith("the cache of "):
        yield _without_module(path), dict(zip(first[::2], first[1::2], strict=False)), place.thing
    elif isinstance(place.thing, list | deque | set):
        yield _without_module(path), set(first) if isinstance(place.thing, set) else list(first), place.thing


def _without_module(path: str) -> str:
    names = path.split(".")
    ends = [end for end in range(1, len(names)) if ".".join(names[:end]) in sys.modules]
    return ".".join(names[max(ends, default=0) :])
