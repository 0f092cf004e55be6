"""Gives each process of a program its own `hash` of strings and bytes, as Python's hash randomization does.

Sets and dicts keep the real hashes: their C code cannot be redirected, and properties compare those of different nodes.
So a `__hash__` method gets salted values only if the program has asked for its result with `hash`.
"""

from __future__ import annotations

import datetime
import hashlib
import numbers
import re
import sys
import types
import uuid
from pathlib import PurePath, PureWindowsPath
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.introspection import frames_from, module_of_frame
from checker.objects.ground.redirects import RUNNING, note_run_gap
from checker.objects.ground.sources import source_named
from checker.objects.memory.namespaces import locals_of
from checker.objects.runtimes.threads.scheduler import running_scheduler
from checker.objects.world.process import REAL_HASH
from checker.objects.world.randomness import unique_bytes

_CONSTRUCTORS: Final = ("__init__", "__post_init__", "__attrs_post_init__")
_TIME_HASHES: Final = (datetime.date.__hash__, datetime.time.__hash__, datetime.datetime.__hash__)
_NUMERIC: Final = (numbers.Number, uuid.UUID, datetime.timedelta, datetime.timezone)  # all processes agree on these
_SEED_GAP: Final = untried(
    "hash() of a string differs between processes, and not every value was tried: if nodes or restarts must agree on "
    "it, use zlib.crc32",
    Remedy.CODE,
)
_SHARED_GAP: Final = "hash() of a {} was not varied: if it depends on a string or an address, real processes disagree"


class ProcessHash:
    """The function `hash` of one process, whose PYTHONHASHSEED is *setting*."""

    IS_DATA = True  # a snapshot compares it by its fields
    __name__ = "hash"

    def __init__(self, setting: str) -> None:
        self._is_random = not setting.isdecimal()
        self._salt = unique_bytes(8).hex() if self._is_random else str(int(setting))
        self._run_seed = None if self._is_random else 0

    def __call__(self, thing: Any, /) -> int:
        """Return the hash of *thing*, with the salt if the program itself uses the number."""
        real = REAL_HASH(thing)  # first, so that an object which caches its hash keeps the real one
        return self._salted(thing) if RUNNING.is_here and self._is_for_program(sys._getframe(1)) else real

    def _is_for_program(self, caller: types.FrameType) -> bool:
        is_own = source_named(caller.f_globals.get("__name__")) is not None
        if not is_own and caller.f_code.co_name != "__hash__":
            return False
        for frame in frames_from(caller):
            if _is_hash_method(frame):
                return frame.f_back is not None and frame.f_back.f_code is ProcessHash._salted.__code__
        if caller.f_code.co_name in _CONSTRUCTORS and _stores_hash(caller):
            self._note(_SHARED_GAP.format(_class_of_self(caller).__name__))
            return False
        return True

    def _salted(self, thing: Any) -> int:
        method: Any = type(thing).__hash__
        if method is str.__hash__:
            return self._of_bytes(str.encode(thing, errors="surrogatepass"))
        if method in (bytes.__hash__, memoryview.__hash__):
            return self._of_bytes(bytes(memoryview(thing)))
        for kind in (tuple, frozenset):
            if method is kind.__hash__:
                return REAL_HASH(kind([_KnownHash(self._salted(item)) for item in thing]))
        if method is PurePath.__hash__:
            return self._salted(str(thing).lower() if isinstance(thing, PureWindowsPath) else str(thing))
        if method is re.Pattern.__hash__:
            return self._salted((thing.pattern, thing.flags))
        if method in _TIME_HASHES:
            is_aware = hasattr(thing, "utcoffset") and thing.utcoffset() is not None
            return REAL_HASH(thing) if is_aware else self._salted(thing.isoformat())
        real, salted = _unsalted(thing), REAL_HASH(thing)
        if salted == real and not isinstance(thing, _NUMERIC):
            self._note(_SHARED_GAP.format(type(thing).__name__))
        return salted

    def _of_bytes(self, data: bytes) -> int:
        """Return the salted hash. A random run sets its seed after the start, so only the first use fixes the salt."""
        seed, scheduler = self._run_seed, running_scheduler()
        if seed is None:
            seed = (RUNNING.node.memory.stream or (0, 0))[0]
            if scheduler is not None and scheduler.step.is_open:
                self._run_seed = seed
        self._note(_SEED_GAP)
        digest = hashlib.shake_128(f"{self._salt} {seed} ".encode() + data).digest(sys.hash_info.width // 8)
        return int.from_bytes(digest, signed=True) if data else 0

    def _note(self, gap: str) -> None:
        if self._is_random:
            note_run_gap(untried(gap, Remedy.CODE))


class _KnownHash:
    """Stands for an item of a tuple or a frozenset, so that Python combines the hashes as usual."""

    def __init__(self, value: int) -> None:
        self._value = value

    def __hash__(self) -> int:
        return self._value


def _unsalted(thing: Any) -> int:
    """Return the real hash. This frame keeps a `__hash__` method from seeing `_salted` as its caller."""
    return REAL_HASH(thing)


def _class_of_self(frame: types.FrameType) -> type:
    return type(locals_of(frame).get(frame.f_code.co_varnames[0]) if frame.f_code.co_argcount else None)


def _hash_code_of_self(frame: types.FrameType) -> types.CodeType | None:
    return getattr(_class_of_self(frame).__hash__, "__code__", None)


def _is_hash_method(frame: types.FrameType) -> bool:
    """Check whether *frame* runs a `__hash__`, which may be a lambda or an alias of another method."""
    code = frame.f_code
    may_be_alias = code.co_argcount == 1 and source_named(module_of_frame(frame)) is not None
    return code.co_name == "__hash__" or (may_be_alias and _hash_code_of_self(frame) is code)


def _stores_hash(constructor: types.FrameType) -> bool:
    """Check whether the `__hash__` of the new object only reads an attribute that its *constructor* names."""
    code, own = _hash_code_of_self(constructor), constructor.f_code
    return code is not None and len(code.co_names) == 1 and code.co_names[0] in (*own.co_names, *own.co_consts)
