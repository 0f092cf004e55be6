"""Begins a search, a scenario or a replay again when a node turns out to need threads.

Threads add kinds of events, which a search must know before its first step. Giving them to every system would change
its runs and slow it down. So a node without threads refuses its first one, and *requests* them for its system. The
outermost caller with `restarts_for_threads` then grants the request, and does all its work again.

A request is no exception, because scenarios and probes turn exceptions into results. It names the system by a key of
its code. So the grant also holds for other sizes and settings, and child processes inherit it.

A library may keep its thread in a global variable, which later runs would find dead. So a library that starts one is
requested as `KEY:LIBRARY`, and gets the effect of `control`. So is one whose global variables a program changes.

The event `sigterm` is requested in the same way, as `KEY+sigterm`, by a node that sets its handler after its start.
The timestamps of files multiply states, so they are requested too, as `KEY+times`, by a node that reads one.
A node that listens only after its start requests the network `tcp`, as `KEY+streams`, when it accepts a connection.
"""

from __future__ import annotations

import os
from _thread import get_ident
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property, wraps
from typing import Any, Final, ParamSpec, TypeVar
from weakref import WeakKeyDictionary

from checker.model.abilities import abilities_of, innermost_system

P = ParamSpec("P")
T = TypeVar("T")

GRANTS_VARIABLE: Final = "_RAFTFRAME_THREADS"
REQUESTS: Final = set[str]()
_DEPENDENTS: Final[WeakKeyDictionary[Any, str]] = WeakKeyDictionary()
_CALLERS: Final[dict[int, bool]] = {}  # the real threads inside `restarts_for_threads`, and whether they may restart


def grants() -> list[str]:
    """Return the keys of the systems that have got threads on request."""
    return os.environ.get(GRANTS_VARIABLE, "").split()


def granted_libraries(key: str) -> list[str]:
    """Return the libraries that are under control on request for the system with *key*."""
    return [grant.partition(":")[2] for grant in grants() if grant.startswith(f"{key}:")]


def sigterm_request(key: str) -> str:
    """Return the request for the event `sigterm` in the system with *key*."""
    return f"{key}+sigterm"


def file_times_request(key: str) -> str:
    """Return the request for the timestamps of files in the system with *key*."""
    return f"{key}+times"


def streams_request(key: str) -> str:
    """Return the request for a network that keeps the streams of the system with *key* whole."""
    return f"{key}+streams"


def can_restart() -> bool:
    """Check whether the present work would begin again after a request."""
    return True in _CALLERS.values()


def forget_on_grant(dependent: Any, system: object) -> None:
    """Call the member `_forget_runtime` of *dependent* if *system* gets threads."""
    if key := abilities_of(innermost_system(system))._code_key:
        _DEPENDENTS[dependent] = key


def request_if_named(system: object, names: Iterable[str]) -> None:
    """Request threads or `sigterm`, if that is why *system* lacks an event or a budget of *names*."""
    abilities_of(innermost_system(system))._request_threads_for(names)


def clear_cached_properties(owner: object, *kept: str) -> None:
    """Delete the values of the cached properties of *owner*, except for those in *kept*."""
    for name in vars(owner).keys() - kept:
        if isinstance(getattr(type(owner), name, None), cached_property):
            delattr(owner, name)


def restarts_for_threads(function: Callable[P, T]) -> Callable[P, T]:
    """Call *function* again after a request, unless it has `initial` states: those belong to nodes without threads."""

    @wraps(function)
    def call(*given: Any, **named: Any) -> T:
        __tracebackhide__ = True
        if get_ident() in _CALLERS:
            return function(*given, **named)
        given, named = tuple(map(_repeatable, given)), {name: _repeatable(one) for name, one in named.items()}
        may_restart = named.get("initial") is None
        try:
            _CALLERS[get_ident()] = may_restart
            while True:
                if may_restart and REQUESTS:
                    _grant()
                try:
                    result = function(*given, **named)
                    if not (may_restart and REQUESTS):
                        return result
                except Exception:
                    if not (may_restart and REQUESTS):
                        raise
        finally:
            _CALLERS.pop(get_ident(), None)

    return call


def _repeatable(argument: object) -> object:
    """Return a list for an iterator. Otherwise the second search would get no properties, and pass."""
    return list(argument) if isinstance(argument, Iterator) else argument


def _grant() -> None:
    os.environ[GRANTS_VARIABLE] = " ".join(sorted(REQUESTS.union(grants())))
    for dependent, key in reversed(list(_DEPENDENTS.items())):  # the oldest system knows a library's first state
        if any(request.partition(":")[0].partition("+")[0] == key for request in REQUESTS):
            abilities_of(dependent)._forget_runtime()
    REQUESTS.clear()
