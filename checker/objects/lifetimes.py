"""Lets objects die when they would in a real process, and never later.

Snapshots keep objects alive. That shows if something watches their death: a weak reference, a `__del__`, or a file
that is flushed when nobody refers to it. Such a system repeats each node's events from its start, with new objects.
At the end of each run the finalizers of these objects are disarmed, since they would otherwise run in the real world.
"""

from __future__ import annotations

import gc
import weakref
from typing import Any, Final

from checker.objects.libraries import is_service_module
from checker.objects.paths import identity
from checker.objects.redirects import original, redirect, run_finalizer
from checker.objects.snapshots import Snapshotter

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
    """Check whether a class of the user or of a library has a `__del__`."""
    return any("__del__" in vars(base) and is_service_module(base.__module__) for base in kind.__mro__)


def young_objects() -> list[Any]:
    """Return the objects that were made since the last garbage collection. None takes place during a step."""
    return gc.get_objects(0)


def disarm_finalizers(older: list[Any] | None) -> None:
    """Make sure that no finalizer of an object of this run ever runs. *older* are the young objects before the run."""
    while _PENDING:
        _PENDING.pop().detach()
    if older is None:
        return
    young = young_objects()
    kinds = {kind for kind in set(map(type, young)) if has_finalizer(kind)}
    known = set(map(identity, older)) if kinds else ()
    for thing in young:
        if type(thing) in kinds and identity(thing) not in known:
            owner: Any = next(base for base in type(thing).__mro__ if "__del__" in vars(base))
            finalizer = vars(owner)["__del__"]
            try:
                type.__setattr__(owner, "__del__", _do_nothing)
            except TypeError:  # a C class
                continue
            run_finalizer(thing)  # Python runs the finalizer of an object only once
            type.__setattr__(owner, "__del__", finalizer)


def has_pending_finalizers() -> bool:
    """Check whether the running step has a `weakref.finalize` that has not been called."""
    return any(one.alive for one in _PENDING)


def _do_nothing(_thing: object) -> None:
    """Take the place of `__del__`."""


def _finalize(finalizer: Any, *given: Any, **named: Any) -> None:
    kind: Any = weakref.finalize
    was_registered = kind._registered_with_atexit
    original(weakref.finalize.__init__)(finalizer, *given, **named)
    kind._registered_with_atexit = was_registered  # in a step, `atexit.register` does nothing
    _PENDING.append(finalizer)


def install() -> None:
    """Keep track of `weakref.finalize`."""
    redirect(weakref.finalize.__init__, _finalize)
