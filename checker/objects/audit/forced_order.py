"""Makes all code outside of the steps of nodes iterate over each set of strings in ascending or in descending order.

That code is a `System` of the user's, or runs during an import. A set of two strings has the same order under every
second hash seed, so another seed alone would miss half of the steps that depend on it. The change lasts, so it is only
for a process that repeats steps.

An installed library always gets the ascending order. It may send a set as a list, and the user cannot sort that.
"""

from __future__ import annotations

import builtins
import enum
import itertools
import sys
import traceback
from functools import wraps
from types import CodeType, FrameType
from typing import Any, Final

from checker.model.describing.source_lines import PythonLine
from checker.model.determinism.second_process import SET_LINES
from checker.model.introspection import module_of_frame
from checker.model.support.own_code import PACKAGES, package_of
from checker.objects.ground.installation import is_library_file, is_user_file
from checker.objects.ground.raw_memory import MISMATCH, disable_vectorcall
from checker.objects.ground.redirects import RUNNING, Function, change_of
from checker.objects.steps.set_order import (
    hashed_text,
    in_ascending_order,
    is_orderless,
    order_in_step,
    replace_iterators,
)

WRAPS_BUILTINS: Final = True  # so `id` looks past the wrapper of `list` for the caller of `list(map(id, items))`
_HASH: Final = hash


class SeedUse(enum.IntEnum):
    """A kind of dependence on the hash seed. The value is the number of processes that have to repeat its steps."""

    NONE = 1
    FORCED_ORDER = 2
    OTHER = 7


class ForcedOrder:
    """The order of sets in this process. `use` is the highest one so far."""

    def __init__(self) -> None:
        self.use = SeedUse.NONE
        self._is_descending: bool | None = False
        self._iterations = itertools.count()

    def install(self, *, is_descending: bool | None) -> None:
        """Change `set`, `frozenset` and `hash`. With None, the user's own code keeps the order of the hash seed."""
        if MISMATCH:
            self.use = SeedUse.OTHER
            return
        self._is_descending = is_descending
        replace_iterators(self.apply, only_in_steps=False)
        # These read a set without its iterator.
        changes = [change_of(dict, "fromkeys", lambda _real: classmethod(_with_order(vars(dict)["fromkeys"])))]
        disable_vectorcall(list)
        changes += [change_of(list, name, _with_order) for name in ("__init__", "extend")]
        for change in changes * 2:  # Only the second assignment updates the slot of such a class.
            change.make()
        builtins.hash = _hash

    def apply(self, members: Any, caller: FrameType) -> list[Any] | None:
        """Return the *members* of a set in the order that *caller* gets, or None if they keep their own."""
        if RUNNING.is_here:
            return order_in_step(members, caller)
        frame: FrameType | None = caller
        while frame is not None and _package(frame) in sys.stdlib_module_names and frame.f_code.co_name != "<module>":
            frame = frame.f_back
        if frame is None or _package(frame) in PACKAGES:
            return None
        # A main module is no import. In a worker of pytest-xdist, its name is `__channelexec__`.
        calls = (one.f_code for one, _ in traceback.walk_stack(frame) if not _package(one).startswith("__"))
        importing = next((code.co_filename for code in calls if code.co_name == "<module>"), None)
        if (importing and is_library_file(importing)) or is_orderless(frame.f_code, frame.f_lasti):
            return None
        if (ordered := in_ascending_order(members)) is None:
            return None
        if frame is caller and is_user_file(frame.f_code.co_filename):  # `abc` has sets of its own, for example.
            SET_LINES[PythonLine.of(frame).place] = next(self._iterations)
        is_descending = not is_library_file(frame.f_code.co_filename) and self._is_descending
        if is_descending is None:
            return None
        self.use = max(self.use, SeedUse.FORCED_ORDER)
        return ordered[::-1] if is_descending else ordered

    def note_hash(self, thing: object, code: CodeType) -> None:
        """Note that *code* has called `hash`."""
        if code.co_name != "__hash__" and is_user_file(code.co_filename) and "'" in hashed_text(thing):
            self.use = SeedUse.OTHER


ORDER: Final = ForcedOrder()


@wraps(hash)
def _hash(thing: object, /) -> int:
    ORDER.note_hash(thing, sys._getframe(1).f_code)
    return _HASH(thing)


def _with_order(method: Function) -> Function:
    def call(owner: Any, items: Any = (), /, *rest: Any, **named: Any) -> Any:
        ordered = type(items) in (set, frozenset) and ORDER.apply(items, sys._getframe(1))
        return method(owner, ordered or items, *rest, **named)

    return call


def _package(frame: FrameType) -> str:
    return package_of(module_of_frame(frame))
