"""Makes the code under test iterate over each set of strings in ascending or in descending order.

A set of two strings has the same order under every second hash seed, so another seed alone would miss half of the steps
that depend on it. The change lasts, so it is only for a process that repeats steps.

An installed library always gets the ascending order. It may send a set as a list, and the user cannot sort that.
"""

from __future__ import annotations

import builtins
import dis
import enum
import itertools
import sys
import traceback
from functools import cache, wraps
from pathlib import PurePath
from types import CodeType, FrameType
from typing import Any, Final

from checker.model.describing.source_lines import PythonLine
from checker.model.determinism.second_process import SET_LINES
from checker.model.introspection import module_of_frame
from checker.model.support.own_code import PACKAGES, package_of
from checker.objects.ground.installation import is_library_file, is_user_file
from checker.objects.ground.raw_memory import MISMATCH, disable_vectorcall
from checker.objects.ground.redirects import Function, change_of

WRAPS_BUILTINS: Final = True  # so `id` looks past the wrapper of `list` for the caller of `list(map(id, items))`
_HASH, _POP = hash, set.pop
_ITERATORS: Final[Any] = frozenset.__iter__, set.__iter__
_ORDERLESS: Final = ("sorted", "min", "max")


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
        self._hashed: list[Any] | None = None  # the arguments of `hash` within a member's `__hash__`

    def install(self, *, is_descending: bool | None) -> None:
        """Change `set`, `frozenset` and `hash`. With None, the user's own code keeps the order of the hash seed."""
        if MISMATCH:
            self.use = SeedUse.OTHER
            return
        self._is_descending = is_descending
        changes = [change_of(kind, "__iter__", _iterator_with_order) for kind in (set, frozenset)]
        changes.append(change_of(set, "pop", lambda _real: _pop))
        # These read a set without its iterator.
        changes.append(change_of(dict, "fromkeys", lambda _real: classmethod(_with_order(vars(dict)["fromkeys"]))))
        disable_vectorcall(list)
        changes += [change_of(list, name, _with_order) for name in ("__init__", "extend")]
        for change in changes * 2:  # Only the second assignment updates the slot of such a class.
            change.make()
        builtins.hash = _hash

    def apply(self, members: Any) -> list[Any] | None:
        """Return the *members* of a set in the forced order, or None if they keep their own."""
        frame = caller = sys._getframe(1).f_back
        while frame is not None and _package(frame) in sys.stdlib_module_names and frame.f_code.co_name != "<module>":
            frame = frame.f_back
        if frame is None or _package(frame) in PACKAGES:
            return None
        # A main module is no import. In a worker of pytest-xdist, its name is `__channelexec__`.
        calls = (one.f_code for one, _ in traceback.walk_stack(frame) if not _package(one).startswith("__"))
        importing = next((code.co_filename for code in calls if code.co_name == "<module>"), None)
        if (importing and is_library_file(importing)) or _is_orderless(frame.f_code, frame.f_lasti):
            return None
        texts = [(self._text_of(member), member) for member in _ITERATORS[isinstance(members, set)](members)]
        if len(texts) < 2 or not any("'" in text for text, _ in texts):  # Numbers have one order in all processes.
            return None
        if frame is caller and is_user_file(frame.f_code.co_filename):  # `abc` has sets of its own, for example.
            SET_LINES[PythonLine.of(frame).place] = next(self._iterations)
        is_descending = not is_library_file(frame.f_code.co_filename) and self._is_descending
        if is_descending is None:
            return None
        self.use = max(self.use, SeedUse.FORCED_ORDER)
        return [member for _, member in sorted(texts, key=lambda pair: pair[0], reverse=is_descending)]

    def _text_of(self, member: Any) -> str:
        """Return the values that decide the hash of *member*. Only a string adds a quote."""
        if isinstance(member, str | bytes | PurePath):
            return f"'{member!s}"
        if isinstance(member, tuple | frozenset):
            texts = map(self._text_of, member)
            return ",".join(texts if isinstance(member, tuple) else sorted(texts))
        if isinstance(member, int | float):
            return str(+member)
        outer, self._hashed = self._hashed, []
        try:
            _HASH(member)
            return self._text_of(tuple(self._hashed))
        finally:
            self._hashed = outer

    def note_hash(self, thing: object, code: CodeType) -> None:
        """Note that *code* has called `hash`."""
        if self._hashed is not None:
            self._hashed.append(thing)
        elif code.co_name != "__hash__" and is_user_file(code.co_filename) and "'" in self._text_of(thing):
            self.use = SeedUse.OTHER


ORDER: Final = ForcedOrder()


@wraps(hash)
def _hash(thing: object, /) -> int:
    ORDER.note_hash(thing, sys._getframe(1).f_code)
    return _HASH(thing)


def _pop(members: set[Any]) -> Any:
    if not (ordered := ORDER.apply(members)):
        return _POP(members)
    set.remove(members, ordered[0])
    return ordered[0]


def _iterator_with_order(real: Function) -> Function:
    return lambda members: iter(ORDER.apply(members) or real(members))


def _with_order(method: Function) -> Function:
    def call(owner: Any, items: Any = (), /, *rest: Any, **named: Any) -> Any:
        return method(owner, (type(items) in (set, frozenset) and ORDER.apply(items)) or items, *rest, **named)

    return call


def _package(frame: FrameType) -> str:
    return package_of(module_of_frame(frame))


@cache
def _is_orderless(code: CodeType, offset: int) -> bool:
    """Check whether the instruction at *offset* calls one of `_ORDERLESS`, without a key that could cause a tie."""
    if any(type(names) is tuple and "key" in names for names in code.co_consts):
        return False
    start = [*code.co_positions()][offset // 2][::2]
    names = [
        one.argval
        for one in dis.get_instructions(code)
        if one.opcode in dis.hasname and (one.positions or ())[::2] == start
    ]
    return len(names) == 1 and names[0] in _ORDERLESS
