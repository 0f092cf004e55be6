"""Lets objects die when they would in a real process, and never later.

Snapshots keep objects alive. That shows if something watches their death: a weak reference, a `__del__`, or a file
that is flushed when nobody refers to it. Such a system repeats each node's events from its start, with new objects.
At the end of each run the finalizers of these objects are disarmed, since they would otherwise run in the real world.
"""

from __future__ import annotations

import gc
import types
import weakref
from functools import lru_cache
from typing import Any, Final

from checker.objects.ground.libraries import LIBRARIES
from checker.objects.ground.redirects import mark_finalized, original, redirect, replace_callback
from checker.objects.memory.foreign import has_callback
from checker.objects.memory.paths import identity
from checker.objects.memory.snapshots import Snapshotter

_ONLY_CLEAN_UP: Final = LIBRARIES | {"asyncio", "checker", "_pyio"}
_NEEDED: Final = ("_pyio", "_socket", "sqlite3")  # they flush a node's file, or free something real
_PENDING: Final[list[weakref.finalize[Any, Any]]] = []  # that the running step has made


class StrongReferences(Snapshotter):
    """Finds the objects that only weak references lead to."""

    def loses_object(self, root: Any) -> bool:
        """Check whether *root* has a weak reference to an object that nothing in it keeps alive."""
        self.take(root)
        return any(identity(one) not in self._numbers for one in self.weak_targets)

    def _follow(self, target: Any) -> None:
        """Leave the target of a weak reference alone."""


def has_finalizer(kind: type) -> bool:
    """Check whether a class has a `__del__` in Python whose effect a node can notice."""
    finalizer = getattr(kind, "__del__", None)
    return type(finalizer) is types.FunctionType and finalizer.__module__.partition(".")[0] not in _ONLY_CLEAN_UP


@lru_cache(maxsize=1_000)
def _is_disarmed(kind: type) -> bool:
    """Check whether a class has a finalizer that could reach the real world. A generator has one for `finally`."""
    is_needed = any(base.__module__ in _NEEDED for base in kind.__mro__)
    return (hasattr(kind, "__del__") and not is_needed) or issubclass(kind, weakref.ref)


def disarm_finalizers(first: object | None) -> None:
    """Make sure that no finalizer ever runs for an object that was made after *first*, the first one of this run.

    No garbage collection takes place during a run, so its objects are the last ones of the youngest generation.
    """
    while _PENDING:
        _PENDING.pop().detach()
    if first is not None:
        young = gc.get_objects(0)
        kinds = set(filter(_is_disarmed, set(map(type, young))))
        for thing in reversed(young if kinds else ()):
            if thing is first:
                break
            if type(thing) not in kinds:
                continue
            if not issubclass(type(thing), weakref.ref):
                mark_finalized(thing)
            elif has_callback(thing):
                replace_callback(thing, bool)


def has_pending_finalizers() -> bool:
    """Check whether the running step has a `weakref.finalize` that has not been called."""
    return any(one.alive for one in _PENDING)


def _finalize(finalizer: Any, *given: Any, **named: Any) -> None:
    kind: Any = weakref.finalize
    was_registered = kind._registered_with_atexit
    original(weakref.finalize.__init__)(finalizer, *given, **named)
    kind._registered_with_atexit = was_registered  # in a step, `atexit.register` does nothing
    _PENDING.append(finalizer)


def install() -> None:
    """Keep track of `weakref.finalize`."""
    redirect(weakref.finalize.__init__, _finalize)
