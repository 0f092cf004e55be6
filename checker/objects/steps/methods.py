"""Fits the handlers of a system to nodes of several classes.

`events={"write": Replica.write}` names a method. A `Master` that is no `Replica` runs its own `write`. If it has none,
the event is impossible there. Any other function gets every object.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from types import NoneType, SimpleNamespace
from typing import Any

Handler = Callable[..., Any]


def handler_for(kind: type, handler: Handler | None) -> Handler | None:
    """Return the function that stands for *handler* on objects of the class *kind*, or None if they have none."""
    if not inspect.isfunction(handler) or not _is_method(handler) or _belongs_to(handler, kind):
        return handler
    if kind in (SimpleNamespace, NoneType) or hasattr(kind, "__getattr__"):  # such an object can stand for any other
        return handler
    name = handler.__name__
    return (lambda thing, *given: getattr(thing, name)(*given)) if callable(getattr(kind, name, None)) else None


def _is_method(function: Handler) -> bool:
    owner, _, name = function.__qualname__.rpartition(".")
    is_in_class = owner.rpartition(".")[2].isidentifier() and name.isidentifier()
    return is_in_class and [*inspect.signature(function).parameters][:1] == ["self"]


def _belongs_to(method: Handler, kind: type) -> bool:
    owner = method.__module__, method.__qualname__.rpartition(".")[0]
    return any(
        (base.__module__, base.__qualname__) == owner or any(member is method for member in vars(base).values())
        for base in kind.__mro__
    )
