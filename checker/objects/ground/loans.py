"""Changes functions of Python only while steps run, for those that other code calls too often to pay for a redirect.

Taking a change back after each step would cost more than the step. So it stays until code outside of a step first calls
one of the changed functions. That call takes all of them back, and the next step makes them again.
"""

from __future__ import annotations

import _thread
import queue
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, TypeAlias

from checker.objects.ground.redirects import RUNNING, Function, Redirection, change_of, real_thread, rename

LOCK: Final[Any] = _thread.LockType
RLOCK: Final[Any] = vars(_thread)["RLock"]
Loan: TypeAlias = Sequence[Redirection]
# The real methods of the C classes that loans change.
C_METHODS: Final[dict[type, dict[str, Any]]] = {
    kind: dict(vars(kind)) for kind in (LOCK, RLOCK, _thread._local, queue.SimpleQueue)
}
_try_lock, _unlock = C_METHODS[LOCK]["acquire"], C_METHODS[LOCK]["release"]


class Lender:
    """Keeps one loan in force at a time. Any real thread can call `take_back`."""

    def __init__(self) -> None:
        self.needed: Loan | None = None  # by the step that runs now
        self._made: Loan | None = None
        self._mutex = _thread.allocate_lock()

    def lend(self, loan: Loan | None) -> None:
        """Put *loan* in force. With None, say that no step runs any more."""
        self.needed = loan
        if loan is not None and self._made is not loan:
            _try_lock(self._mutex)
            try:
                self._undo(self._made or ())
                self._made = loan
                for change in loan:
                    change.make()
            finally:
                _unlock(self._mutex)

    def take_back(self) -> None:
        """Undo the loan, unless a step runs."""
        if self.needed is None and self._made is not None and _try_lock(self._mutex, False):
            try:
                made, self._made = self._made, None  # first: a step that begins now has to wait for the mutex
                if self.needed is None:
                    self._undo(made or ())
                else:
                    self._made = made
            finally:
                _unlock(self._mutex)

    def _undo(self, loan: Loan) -> None:
        for change in reversed(loan):
            change.undo()


LENDER: Final = Lender()


def borrow(owner: Any, name: str, replace: Callable[[Function], Function]) -> Redirection:
    """Return the change that makes steps call replace(function) for the function *name* of a class or a module.

    A function of a module is changed in place, so every reference to it follows.
    """
    needed = LENDER.needed
    LENDER.lend(())
    try:
        return change_of(owner, name, partial(_switch_for, replace, owner, name))
    finally:
        LENDER.lend(needed)


def set_in_local(local: Any, name: str, *value: Any) -> None:
    """Set or delete an attribute of a `threading.local`. Python refuses its own method while that is on loan."""
    descriptor = getattr(type(local), name, None)
    values = C_METHODS[_thread._local]["__getattribute__"](local, "__dict__")
    if hasattr(type(descriptor), "__set__"):
        getattr(descriptor, "__set__" if value else "__delete__")(local, *value)
    elif value and name != "__dict__":
        (values[name],) = value
    elif name in values:
        del values[name]
    else:
        raise AttributeError(name)


def _switch_for(replace: Callable[[Function], Function], owner: Any, name: str, real: Function) -> Function:
    if owner is _thread._local and name in ("__setattr__", "__delattr__"):
        real = set_in_local
    return _switch(real, replace(real), name)


def _switch(real: Function, replacement: Function, name: str) -> Function:
    running, thread, take_back = RUNNING, real_thread, LENDER.take_back  # while Python ends, it clears the globals

    def switch(*given: Any, **named: Any) -> Any:
        if running.thread == thread():
            return replacement(*given, **named)
        take_back()
        return real(*given, **named)

    return rename(switch, name)
