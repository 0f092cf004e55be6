"""Looks up the optional members of a system, and never mistakes a user's own attribute for one.

A user's system is any object, so it may have an attribute `live` or `advice` for its own purposes. Only the public
hooks below are looked up there, and their lists must not grow. All other hooks belong to raftframe's own systems, to
classes that inherit them from those or from a protocol, and to wrappers that forward with `__getattr__`. So a new hook
changes nothing for an existing system.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from functools import cache
from typing import TYPE_CHECKING, Any, Final, Protocol

if TYPE_CHECKING:
    from abc import ABCMeta as _ProtocolType
else:
    _ProtocolType = type(Protocol)

PUBLIC_METHODS: Final = {
    **dict.fromkeys(("reference", "advice", "not_explored", "is_symmetric", "with_fixed_size", "close"), 0),
    **dict.fromkeys(("describe_message", "hidden_difference", "with_settings", "with_servers"), 1),
    **dict.fromkeys(("describe_state", "describe_details", "log_of", "read", "features", "validate_network"), 2),
    **dict.fromkeys(("rename", "rename_kind"), 2),
    "departure": 4,
}
"""The hooks that a user's system may define as methods, each with its number of arguments."""
PUBLIC_VALUES: Final = frozenset(
    {"network", "takes_commands", "states_per_step", "ignored", "settings", "sizes", "rules_about_crashes"}
)


def hook(system: object, name: str, default: Any = None) -> Any:  # Any: each hook has its own type
    """Return the optional member *name* of *system*, or *default* if it has none or uses the name for itself."""
    if name in PUBLIC_METHODS:
        method: Any = getattr(system, name, None)
        fits = _takes(method.__func__, 1 + PUBLIC_METHODS[name]) if inspect.ismethod(method) else callable(method)
        return method if fits else default
    if name in PUBLIC_VALUES:
        value = getattr(system, name, default)
        return default if callable(value) else value
    kind: type = type(system)
    if _is_ours(kind, name) or not _defines(system, name):
        return getattr(system, name, default)
    return default


def innermost_system(system: Any) -> Any:  # Any: a `System` with its optional members
    """Return the system inside all adapters and services around it."""
    while (wrapped := hook(system, "system")) is not None:
        system = wrapped
    return system


def _defines(system: object, name: str) -> bool:
    return hasattr(type(system), name) or name in getattr(system, "__dict__", ())


@cache
def _is_ours(kind: type, name: str) -> bool:
    """Check whether *kind* is one of raftframe's classes, or inherits the member *name* from one."""
    from checker.model.determinism.reachable_code import origin_of  # it is slow to import

    ours = [base for base in kind.__mro__ if origin_of(base.__module__) == "shipped"]
    return kind in ours or any(_declares(base, name) for base in ours)


def _declares(kind: type, name: str) -> bool:
    constructor = getattr(vars(kind).get("__init__"), "__code__", None)
    return name in (*vars(kind), *inspect.get_annotations(kind), *(constructor.co_names if constructor else ()))


@cache
def _takes(function: Callable[..., object], count: int) -> bool:
    try:
        inspect.signature(function, follow_wrapped=False).bind(*range(count))
    except TypeError:
        return False
    return True


class Ability(_ProtocolType):
    """The metaclass of an optional protocol of a system. `isinstance` checks that each member is a `hook`.

    A plain protocol would accept any attribute of the name. From Python 3.12 on, it would also overlook those that a
    wrapper has through `__getattr__`, and the ability would be silently off.
    """

    def __instancecheck__(cls, instance: object) -> bool:
        return all(hook(instance, name) is not None for name in _members_of(cls))


@cache
def _members_of(ability: type) -> list[str]:
    return [name for name in (*vars(ability), *inspect.get_annotations(ability)) if not name.startswith("_")]
