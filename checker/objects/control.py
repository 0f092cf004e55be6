"""Controls the surroundings of a user's modules while one of their objects takes a step.

In these modules, the clock, sleep, random numbers, UUIDs and files are those of the node that takes the step. Between
steps the modules are as they were, so other code in the same process does not notice.

Their global variables and class attributes belong to each node too, since every node would be a process of its own.
"""

from __future__ import annotations

import asyncio
import base64
import datetime
import dis
import hashlib
import inspect
import io
import itertools
import mmap
import os
import pathlib
import random
import secrets
import select
import shutil
import sys
import threading
import time
import types
import uuid
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, ClassVar, Final

from checker.errors import UsageError, did_you_mean
from checker.objects.captured import captured_references
from checker.objects.choices import explore_numbers
from checker.objects.files import MemoryFolder, map_file, open_file
from checker.objects.guard import refuse_thread
from checker.objects.key_parts import Marker
from checker.objects.node import Node
from checker.objects.output import OUTPUT
from checker.objects.replacements import LoopTimer, RestorableCount, as_completed, datetime_class
from checker.objects.saved_contents import ObjectSnapshot
from checker.objects.snapshots import CannotSnapshot, Snapshotter

_FIRST_RANDOM: Final = random.Random(0).random()
_CLOCKS: Final = ("time", "monotonic", "perf_counter", "process_time", "clock_gettime")


class StepRandom(random.Random):
    """Random numbers that are the same in every step."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    gauss_next: float | None
    _used: ClassVar[list[StepRandom]] = []  # objects that have drawn a number since the step began

    def __init__(self, _seed: object = None) -> None:
        super().__init__()
        self._draws = 0  # since the step began
        self._is_seeded = False

    def _count_draw(self) -> None:
        if not self._draws:
            self._used.append(self)
        self._draws += 1

    def _seed_once(self) -> None:
        """Seed the generator for this step, and skip the first number if `random` has returned it."""
        if not self._is_seeded:
            self._is_seeded = True
            super().seed(0)
            if self._draws > 1:
                super().random()

    @classmethod
    def is_used(cls) -> bool:
        """Check whether a number was drawn since the step began."""
        return bool(cls._used)

    @classmethod
    def begin_step(cls) -> None:
        """Start all sequences again."""
        while cls._used:
            used = cls._used.pop()
            used._draws, used._is_seeded, used.gauss_next = 0, False, None

    def random(self) -> float:
        """Return the next number between 0 and 1."""
        self._count_draw()
        if self._draws == 1:  # most steps draw one timeout, and seeding is slow
            return _FIRST_RANDOM
        self._seed_once()
        return super().random()

    def getrandbits(self, bits: int) -> int:
        """Return the next number with that many bits."""
        self._count_draw()
        self._seed_once()
        return super().getrandbits(bits)

    def getstate(self) -> tuple[Any, ...]:
        """Return the position in the sequence of this step."""
        self._count_draw()
        self._seed_once()
        return super().getstate()

    def setstate(self, state: tuple[Any, ...]) -> None:
        """Continue from *state* until the step ends."""
        self._count_draw()
        self._is_seeded = True
        super().setstate(state)

    def seed(self, *_given: Any, **_named: Any) -> None:
        """Do nothing: the numbers are the same in every step already."""


class Control:
    """The modules under control, and the replacements for what they use."""

    def __init__(self, packages: Iterable[str], *, explore_random: bool = False) -> None:
        self.packages = tuple(dict.fromkeys(packages))
        self.modules = _modules_in(self.packages)
        self.node = Node("nobody")
        self._random_class = explore_numbers(StepRandom, lambda: self.node.choices) if explore_random else StepRandom
        self.random = self._random_class()
        self.has_drawn_fixed_numbers = False  # which are the same in every step
        self.variables = GlobalVariables(self.modules)
        replace = _replace_by(self._replacements(), self.random)
        self._patches: list[tuple[dict[str, Any], str, Any, Any]] = []  # namespace, name, original, replacement
        for module in (*self.modules, pathlib):  # a Path opens files itself
            own = vars(module)
            fakes = {name: replace(old) for name, old in own.items() if replace(old) is not old}
            if _may_open_files(module):
                fakes.setdefault("open", own.get("open", self._open))  # some modules have an `open` of their own
            self._patches += [(own, name, own.get(name, _ABSENT), fake) for name, fake in fakes.items()]
        modules = [(module, _classes_of(module), _functions_of(module)) for module in self.modules]
        self._captured = list(captured_references(modules, replace))
        starts = [name for name in vars(threading) if name.startswith("_start_") and callable(vars(threading)[name])]
        self._patches += [(vars(threading), name, vars(threading)[name], refuse_thread) for name in starts]
        self._added = [(space, name) for space, name, original, _ in self._patches if original is _ABSENT]
        self._references = [*self.variables.counts, *self._captured]

    def enter(self, node: Node) -> None:
        """Begin a step of *node*, whose contents were put back."""
        self.node = node
        self.variables.write(node.memory.get("variables", {}))
        self.random.begin_step()
        node.begin_step()
        for space, name, _, new in self._patches:
            space[name] = new
        for owner, name, _, new in self._references:
            setattr(owner, name, new)
        OUTPUT.begin_step()

    def leave(self) -> None:
        """End the step. Take a snapshot before: here the global variables get their first values."""
        OUTPUT.end_step()
        self.has_drawn_fixed_numbers |= self._random_class is StepRandom and StepRandom.is_used()
        self.variables.reset()
        for space, name, original, _ in self._patches:
            space[name] = original
        for space, name in self._added:
            space.pop(name, None)
        for owner, name, original, _ in self._references:
            setattr(owner, name, original)

    @property
    def uses_asyncio(self) -> bool:
        """Check whether a module refers to asyncio, to something in it, or to `threading.Timer`."""
        values = [value for module in self.modules for value in vars(module).values()]
        names = {getattr(one, "__name__" if isinstance(one, types.ModuleType) else "__module__", "") for one in values}
        if any(str(name).partition(".")[0] in ("asyncio", "_asyncio") for name in names):
            return True
        codes = _codes_of(function for module in self.modules for function in _functions_of(module))
        names_timer = any(one is threading for one in values) and any("Timer" in code.co_names for code in codes)
        return names_timer or any(one is threading.Timer for one in values)

    def functions(self) -> list[Any]:
        """Return all functions of the modules and their classes."""
        return [
            value
            for module in self.modules
            for owner in (module, *_classes_of(module))
            for value in vars(owner).values()
            if isinstance(value, types.FunctionType | classmethod | staticmethod | property)
        ]

    # --- replacements -------------------------------------------------------------------------------------------------

    def _replacements(self) -> list[tuple[Any, Any]]:
        """Return pairs: what a module may refer to, and what takes its place."""
        times: dict[str, Any] = dict.fromkeys(_CLOCKS, self._time)
        times |= dict.fromkeys([f"{name}_ns" for name in _CLOCKS], self._time_ns)
        times["sleep"] = self._sleep
        numbers = {
            name: getattr(self.random, name)
            for name in dir(random)
            if isinstance(getattr(random, name), types.MethodType | types.BuiltinMethodType)
            and getattr(getattr(random, name), "__self__", None) is random._inst
        }
        files = MemoryFolder(lambda: self._disk).functions(self.random.randbytes)
        tokens: dict[str, Any] = {
            "token_bytes": self._token,
            "token_hex": lambda size=None: self._token(size).hex(),
            "token_urlsafe": lambda size=None: base64.urlsafe_b64encode(self._token(size)).rstrip(b"=").decode(),
            "choice": self.random.choice,
            "randbelow": self.random.randrange,
        }
        pairs = [(getattr(time, name), new) for name, new in times.items()]
        pairs += [(getattr(random, name), new) for name, new in numbers.items()]
        pairs += [(getattr(os, name), new) for name, new in files.items() if name != "path"]
        moment = datetime_class(self._time)
        pairs += [
            (datetime.datetime, moment),
            (datetime, _module_like(datetime, {"datetime": moment})),
            (asyncio.as_completed, as_completed),
            (asyncio, _module_like(asyncio, {"as_completed": as_completed})),
            (threading.Timer, LoopTimer),
            (threading, _module_like(threading, {"Timer": LoopTimer})),
            (itertools.count, RestorableCount),
            (itertools, _module_like(itertools, {"count": RestorableCount})),
            (random.Random, self._random_class),
            (random.SystemRandom, self._random_class),
            *((getattr(secrets, name), new) for name, new in tokens.items()),
            (secrets, _module_like(secrets, tokens)),
            (uuid.uuid4, self._uuid),
            (uuid.uuid1, self._uuid),
            (time, _module_like(time, times)),
            (
                random,
                _module_like(random, {**numbers, "Random": self._random_class, "SystemRandom": self._random_class}),
            ),
            (uuid, _module_like(uuid, {"uuid4": self._uuid, "uuid1": self._uuid})),
            (os, _module_like(os, files)),
            (os.path, files["path"]),
            (io, _module_like(io, {"open": self._open})),
            (io.open, self._open),
            (mmap.mmap, map_file),
            (mmap, _module_like(mmap, {"mmap": map_file})),
            (shutil.move, files["replace"]),
            (shutil, _module_like(shutil, {"move": files["replace"]})),
            (select.select, self._select),
            (select, _module_like(select, {"select": self._select})),
        ]
        return pairs

    def _time(self, _clock: object = None) -> float:
        return self.node.time()

    def _time_ns(self, _clock: object = None) -> int:
        return int(self.node.time() * 1_000_000_000)

    def _sleep(self, seconds: float) -> None:
        self.node.sleep(seconds)

    def _select(self, read: Any, write: Any, error: Any, timeout: float | None = None) -> tuple[Any, Any, Any]:
        """Wait for files. Without any, this is another way to sleep."""
        if read or write or error or timeout is None or timeout < 0:
            return select.select(read, write, error, timeout)
        self.node.sleep(timeout)
        return [], [], []

    def _token(self, size: int | None = None) -> bytes:
        """Return the next token of the node. No other node has it."""
        return hashlib.shake_128(self._uuid().bytes).digest(32 if size is None else size)

    def _uuid(self, *_given: Any) -> uuid.UUID:
        """Return the next UUID of the node. No other node has it."""
        memory = self.node.memory
        memory["uuids"] = memory.get("uuids", 0) + 1
        return uuid.UUID(int=(zlib.crc32(repr(self.node.name).encode()) << 64) + memory["uuids"], version=4)

    @property
    def _disk(self) -> dict[str, bytes]:
        disk: dict[str, bytes] = self.node.memory["files"]
        return disk

    def _open(self, file: Any, *given: Any, **named: Any) -> Any:
        return open_file(self._disk, file, *given, **named)


def _is_it(one: object, other: object) -> bool:
    """Check whether two names refer to one function or module. Bound methods are made anew each time."""
    return one is other or (type(one) is types.MethodType and one == other)


def _replace_by(replacements: Sequence[tuple[Any, Any]], generator: StepRandom) -> Callable[[Any], Any]:
    """Return a function that returns the replacement of a value, or the value itself if it has none.

    *generator* takes the place of every generator of random numbers, since all of them give the same numbers.
    """

    def replace(old: Any) -> Any:
        if type(old) is random.Random:
            return generator
        if isinstance(old, staticmethod):
            return old if replace(old.__func__) is old.__func__ else staticmethod(replace(old.__func__))
        return next((new for real, new in replacements if _is_it(old, real)), old)

    return replace


def _module_like(module: types.ModuleType, changed: dict[str, Any]) -> types.ModuleType:
    copied = types.ModuleType(module.__name__)
    vars(copied).update(vars(module), **changed)
    return copied


def _may_open_files(module: types.ModuleType) -> bool:
    """Check whether the text of *module* has the word `open`. Most have not, which saves time in each step."""
    try:
        return "open" in inspect.getsource(module)
    except (OSError, TypeError):
        return True


def _modules_in(packages: Iterable[str]) -> list[types.ModuleType]:
    """Return the modules named in *packages*, and those below them, as far as they are loaded."""
    found = []
    for package in packages:
        inside = [
            module
            for name, module in sorted(sys.modules.items())
            if isinstance(module, types.ModuleType) and (name == package or name.startswith(f"{package}."))
        ]
        if not inside:
            known = sorted({name.partition(".")[0] for name in sys.modules})
            raise UsageError(f"control names {package!r}, which is not imported; {did_you_mean(package, known)}")
        found += inside
    return found


# --- global variables -------------------------------------------------------------------------------------------------

_ABSENT: Final = Marker("absent")  # in place of a variable that does not exist yet
_DYNAMIC: Final = frozenset({"setattr", "globals", "vars", "__dict__", "exec", "eval"})
_VALUES: Final = (int, float, str, bytes, bool, type(None), tuple, frozenset)


class GlobalVariables:
    """The global variables of some modules, and the attributes of their classes.

    `read` returns those that a step may have changed, and `write` brings them back. All others, and all of them after
    `reset`, are as they were when this object was made.
    """

    def __init__(self, modules: Sequence[types.ModuleType]) -> None:
        assigned = _AssignedNames(function for module in modules for function in _functions_of(module))
        places = [place for module in modules for place in _variables_of(module)]
        absent = [
            (module, name)
            for module in modules
            for owner, name in assigned.globals
            if owner == module.__name__ and name not in vars(module)
        ]
        self._mutable: dict[int, Any] = {}
        self._contents: list[ObjectSnapshot] = []
        self.counts: list[tuple[Any, str, Any, RestorableCount]] = []  # owner, name, itertools.count, its replacement
        for owner, name in places:
            value = vars(owner)[name]
            if isinstance(value, itertools.count):
                value = RestorableCount.like(value)
                self.counts.append((owner, name, vars(owner)[name], value))
            if not isinstance(value, _VALUES):
                with suppress(CannotSnapshot):
                    self._contents.append(Snapshotter().take(value))
                    self._mutable[-1 - len(self._mutable)] = value
        replaced = {(owner, name) for owner, name, _, _ in self.counts}
        found = [place for place in places if place[1] in assigned and place not in replaced]
        self._places = [*found, *absent]
        self._first = [
            (vars(owner), name, vars(owner).get(name, _ABSENT), number)
            for number, (owner, name) in enumerate(self._places)
        ]
        self._changed: dict[int, Any] | None = {}  # the values that are not the first ones, unless a step is running

    def read(self, before: dict[int, Any] | None = None) -> dict[int, Any]:
        """Return the values that are no longer the first ones, and those that can change in place, by number.

        Return *before*, an earlier result, if nothing has changed since.
        """
        changed = self._changed = self._find_changes()
        if not changed:
            return self._mutable
        if before is not None and len(before) == len(self._mutable) + len(changed):
            for number, value in changed.items():
                if before.get(number, before) is not value:
                    break
            else:
                return before
        return {**self._mutable, **changed}

    def write(self, values: dict[int, Any]) -> None:
        """Bring back the *values* that `read` returned, when all variables have their first values."""
        for number, value in values.items():
            if number >= 0:
                _assign(*self._places[number], value)
        self._changed = None

    def reset(self) -> None:
        """Bring back the first values, with their first contents."""
        for snapshot in self._contents:
            snapshot.put_back()
        for number in self._find_changes() if self._changed is None else self._changed:
            _assign(*self._places[number], self._first[number][2])
        self._changed = None

    def _find_changes(self) -> dict[int, Any]:
        """Return the values that are no longer the first ones, by number."""
        changed = {}
        for space, name, first, number in self._first:
            try:  # `get` takes several times as long in the namespace of a class
                if space[name] is not first:
                    changed[number] = space[name]
            except KeyError:
                if first is not _ABSENT:
                    changed[number] = _ABSENT
        return changed


def _assign(owner: Any, name: str, value: Any) -> None:
    if value is not _ABSENT:
        setattr(owner, name, value)
    elif name in vars(owner):
        delattr(owner, name)


class _AssignedNames:
    """The names that functions assign or delete: as global variables, or as attributes of anything."""

    def __init__(self, functions: Iterable[types.FunctionType]) -> None:
        self.globals: dict[tuple[str, str], None] = {}  # behind the module of the function
        self._names: set[str] = set()  # of attributes, and of global variables
        self._may_be_any = False  # a function uses `setattr`, `globals` or the like
        for function in functions:
            for code in _codes_of([function]):
                self._may_be_any |= not _DYNAMIC.isdisjoint(code.co_names)
                for instruction in dis.get_instructions(code):
                    if instruction.opname in ("STORE_GLOBAL", "DELETE_GLOBAL"):
                        self.globals[function.__module__, instruction.argval] = None
                        self._names.add(instruction.argval)
                    elif instruction.opname in ("STORE_ATTR", "DELETE_ATTR"):
                        self._names.add(instruction.argval)

    def __contains__(self, name: str) -> bool:
        return self._may_be_any or name in self._names


def _codes_of(functions: Iterable[types.FunctionType]) -> Iterator[types.CodeType]:
    """Yield the code of *functions*, and of the functions inside of them."""
    codes = [function.__code__ for function in functions]
    while codes:
        code = codes.pop()
        codes += [one for one in code.co_consts if isinstance(one, types.CodeType)]
        yield code


def _functions_of(module: types.ModuleType) -> Iterator[types.FunctionType]:
    """Yield every function that was written in *module*, in classes and behind decorators too."""
    for owner in (module, *_classes_of(module)):
        for value in vars(owner).values():
            for one in (value, *[getattr(value, name, None) for name in ("__func__", "fget", "fset", "__wrapped__")]):
                if isinstance(one, types.FunctionType) and one.__module__ == module.__name__:
                    yield one


def _classes_of(module: types.ModuleType) -> list[type]:
    return [one for one in vars(module).values() if isinstance(one, type) and one.__module__ == module.__name__]


def _variables_of(module: types.ModuleType) -> Iterator[tuple[Any, str]]:
    """Yield owner and name of each variable of a module and its classes."""
    for owner in (module, *_classes_of(module)):
        for name, value in vars(owner).items():
            if not name.startswith(("__", "@")) and _is_variable(value, module.__name__):
                yield owner, name


def _is_variable(value: Any, module: str) -> bool:
    """Check whether a global name holds data: no function, class, module, or object of a foreign library."""
    kind = type(value)
    if isinstance(value, _VALUES) or kind in (list, dict, set, bytearray, itertools.count):
        return True
    if callable(value) or hasattr(kind, "__get__") or getattr(kind, "IS_ENVIRONMENT", False):
        return False  # a user's subclass of ObjectSystem holds the search, not a part of its states
    return kind.__module__ == "collections" or kind.__module__.partition(".")[0] == module.partition(".")[0]
