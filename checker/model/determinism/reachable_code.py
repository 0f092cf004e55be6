"""Walks everything in memory that a call of some objects can run or read, and hashes it.

Files say too little: one may have changed since its import, a test may have patched a constant, and a plugin may have
registered a handler. So the walk follows the objects themselves: attributes, classes, the bytecode of functions, their
defaults and closures, the globals that they name, and the modules that they import. Of a module it follows each
attribute whose name occurs in any function.

Code has one of three origins. The walk names that of the *standard* library and of attrs, and does not enter it. It
enters the code that raftframe has *shipped*, since that can be patched. All other code is *foreign*.

The walk errs on one side only: if it cannot know what foreign code depends on, `unknown` says why.
"""

from __future__ import annotations

import builtins
import copyreg
import dis
import hashlib
import importlib
import importlib.util
import logging
import os
import struct
import sys
import sysconfig
import threading
import types
import weakref
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, MutableMapping
from contextlib import suppress
from contextvars import ContextVar
from functools import cache
from pathlib import Path
from typing import Any, Final, Literal, TypeAlias

import attrs

from checker.errors import USER_ERRORS
from checker.model.introspection import codes_in, read_cell
from checker.model.support.own_code import PACKAGES, file_of_module, package_of, top_level

Origin: TypeAlias = Literal["standard", "shipped", "foreign"]

MOST_OBJECTS: Final = 200_000

_ATOMS: Final = (type(None), bool, int, float, complex, str, bytes, type(...), type(NotImplemented))
_NAMED: Final = (
    *(types.WrapperDescriptorType, types.MethodDescriptorType, types.ClassMethodDescriptorType),
    *(types.GetSetDescriptorType, types.MemberDescriptorType),
)
_WITHOUT_CONTENT: Final = (logging.Logger, type(threading.Lock()), type(threading.RLock()), type(os.environ))
# Python and attrs fill these in lazily, or they have no effect on a call.
_IGNORED: Final = frozenset(
    {"__dict__", "__weakref__", "__doc__", "__annotations__", "__annotate_func__", "__annotations_cache__"}
    | {"__slotnames__", "__firstlineno__", "_abc_impl", "_attrs_cached_hash", "__builtins__", "__spec__", "__loader__"}
    | {"__file__", "__cached__", "__path__", "__orig_bases__", "__parameters__", "__type_params__"}
)
_BY_COMPUTED_NAME: Final = frozenset(
    {"getattr", "vars", "__dict__", "attrgetter", "methodcaller", "getmembers", "globals"}
)
_READS_OUTSIDE: Final = {
    "builtins": ("open", "eval", "exec", "__import__"),
    "io": ("open",),
    "os": ("open", "listdir", "scandir", "stat"),
    "sys": ("modules", "argv"),
    "importlib": ("import_module", "metadata", "resources"),
}
_READS_A_PATH: Final = frozenset({"read_text", "read_bytes", "run_program"})


class ReachableCode:
    """Everything that *roots* can reach. `foreign` names the first foreign function or class, if there is one."""

    def __init__(self, *roots: object) -> None:
        self.foreign: str | None = None
        self.unknown: str | None = None
        self._hash = hashlib.sha256()
        self._numbers: dict[int, int] = {}
        self._objects: list[Any] = []  # by number; this also keeps their addresses from being used again
        self._described = 0
        self._names: set[str] = set()  # in any bytecode
        self._foreign_names: set[str] = set()
        self._texts: set[str] = set()
        self._followed: set[tuple[int, str]] = set()  # attributes of modules, and subclasses
        try:
            self._write(self._token(roots))
            self._describe_all()
        except USER_ERRORS as error:  # the objects' own methods, or a nesting that is too deep
            self._give_up(f"looking at its code raised {type(error).__name__}")

    @property
    def digest(self) -> str:
        """Return a hash that differs if any reachable code or value does."""
        return self._hash.hexdigest()

    @property
    def is_shipped(self) -> bool:
        """Check whether all reachable code is that of raftframe or of the standard library."""
        return self.foreign is None and self.unknown is None

    def _give_up(self, why: str) -> None:
        self.unknown = self.unknown or why

    def _write(self, text: str) -> None:
        self._hash.update(text.encode(errors="backslashreplace") + b"\0")

    def _describe_all(self) -> None:
        while self._described < len(self._objects):
            for thing in self._objects[self._described :]:
                self._described += 1
                self._write(self._token(tuple(self._parts(thing))))
            if len(self._objects) > MOST_OBJECTS:
                return self._give_up(f"its code reaches more than {MOST_OBJECTS:,} objects")
            if self._described == len(self._objects):
                self._write(self._token(tuple(self._named_attributes())))
        if self._foreign_names & {"environ", "getenv"}:
            self._write(repr(sorted((name, os.environ[name]) for name in self._texts & os.environ.keys())))
        return None

    def _token(self, thing: Any) -> str:
        """Return an immutable value as text. Any other object gets a number, and is described later."""
        kind = type(thing)
        if kind in _ATOMS:
            if kind is str:
                self._texts.add(thing)
            return hex(thing) if kind is int else repr(thing)
        if kind is tuple:
            return f"({','.join(map(self._token, thing))})"
        if kind is frozenset:
            return f"set{self._token(_in_order(thing))}"
        if kind is types.CodeType:
            shape = thing.co_argcount, thing.co_posonlyargcount, thing.co_kwonlyargcount, thing.co_flags
            names = thing.co_names, thing.co_varnames, thing.co_freevars
            return self._token((thing.co_code, thing.co_exceptiontable, thing.co_consts, shape, names))
        if id(thing) not in self._numbers:
            self._numbers[id(thing)] = len(self._objects)
            self._objects.append(thing)
        return f"#{self._numbers[id(thing)]}"

    def _parts(self, thing: Any) -> Iterable[object]:
        kind = type(thing)  # not `isinstance`, which a proxy can deceive
        if kind is types.FunctionType:
            return self._parts_of_function(thing)
        if issubclass(kind, type):
            return self._parts_of_class(thing)
        if issubclass(kind, types.ModuleType):
            return "module", thing.__name__, _machine_code_of(thing.__name__)
        if issubclass(kind, types.BuiltinFunctionType | types.MethodWrapperType):
            owner = thing.__self__
            is_standard = isinstance(owner, types.ModuleType) and origin_of(owner.__name__) == "standard"
            return (
                thing.__qualname__,
                owner.__name__ if is_standard else owner,
                _machine_code_of(str(getattr(thing, "__module__", None))),
            )
        if kind in _NAMED:
            return (thing.__qualname__,)
        if issubclass(kind, _WITHOUT_CONTENT):
            return (kind.__name__,)
        return kind, _attributes(thing), self._content(thing)

    def _parts_of_class(self, kind: type) -> Iterator[object]:
        module = str(kind.__module__)
        yield module, kind.__qualname__, _machine_code_of(module)
        origin, own = origin_of(module), [pair for pair in vars(kind).items() if pair[0] not in _IGNORED]
        if origin == "standard":  # only a patch matters, or a class that `type(...)` has made there
            yield tuple(pair for pair in own if _is_foreign_function(pair[1]))
            yield tuple(base for base in kind.__mro__[1:] if origin_of(base.__module__) != "standard")
            return
        if origin == "foreign":
            self.foreign = self.foreign or f"{module}.{kind.__qualname__}"
        yield type(kind), kind.__bases__, tuple(own)

    def _parts_of_function(self, function: types.FunctionType) -> Iterator[object]:
        namespace, module = function.__globals__, str(function.__globals__.get("__name__"))
        yield tuple(map(read_cell, function.__closure__ or ())), _attributes(function)
        is_generated = function.__code__.co_filename.startswith("<attrs generated")  # its class has the origin
        origin = "shipped" if is_generated else origin_of(module)
        if is_generated and function.__name__ == "__hash__":  # it has a constant that differs in each process
            yield function.__code__.co_names
            return
        if origin == "standard":
            yield module, function.__qualname__
            return
        codes = [*codes_in(function.__code__)]
        names = dict.fromkeys(name for code in codes for name in code.co_names)
        self._names.update(names)
        if origin == "foreign":
            self._note_foreign(function, codes, names)
            names = dict.fromkeys(sorted(namespace.keys() - _IGNORED)) if "globals" in names else names
        yield function.__code__, function.__defaults__, tuple((function.__kwdefaults__ or {}).items())
        for name in names:
            value = namespace.get(name, vars(builtins).get(name))
            yield None if name in _IGNORED or _is_cache(origin, name, value) else value
        yield tuple(module for code in codes for module in _imported_by(code, namespace))

    def _note_foreign(self, function: types.FunctionType, codes: list[types.CodeType], names: Iterable[str]) -> None:
        """Note a foreign *function*, and give up if it reads something that is not in memory."""
        place = f"{function.__globals__.get('__name__')}.{function.__qualname__}"
        self.foreign = self.foreign or place
        self._foreign_names.update(names)
        for name in sorted(_READS_A_PATH.intersection(names)):
            self._give_up(f"{place} uses {name}")
        for name in names:
            value = function.__globals__.get(name, vars(builtins).get(name))
            if id(value) in _readers() and any(_loads_global(code, name) for code in codes):
                self._give_up(f"{place} uses {name}")

    def _content(self, thing: Any) -> object:
        """Return what an object holds beside its attributes, because one of its classes is written in C."""
        kind = type(thing)
        for base in (dict, types.MappingProxyType):
            if issubclass(kind, base):
                return tuple(base.items(thing)), getattr(thing, "default_factory", None)
        if issubclass(kind, list | tuple | deque | set | frozenset):
            return _in_order(thing) if issubclass(kind, set | frozenset) else tuple(thing)
        for atom in (str, bytes, int, float):
            if issubclass(kind, atom):
                return atom.__repr__(thing)
        if not any(map(_is_written_in_c, kind.__mro__[:-1])):
            return None
        return self._content_in_c(thing)

    def _content_in_c(self, thing: Any) -> object:
        if isinstance(thing, property):
            return thing.fget, thing.fset, thing.fdel
        if isinstance(thing, types.MethodType | staticmethod | classmethod):
            return thing.__func__, getattr(thing, "__self__", None)
        if isinstance(thing, types.UnionType):
            return thing.__args__
        if isinstance(thing, weakref.ref):
            return thing()
        if isinstance(thing, ContextVar):
            with suppress(LookupError):
                return (thing.get(),)
            return None
        if isinstance(thing, threading.local | types.SimpleNamespace) or hasattr(thing, "__wrapped__"):
            return None  # the attributes are everything
        try:
            reduce = copyreg.dispatch_table.get(type(thing))
            made = thing.__reduce_ex__(4) if reduce is None else reduce(thing)
        except Exception:
            self._give_up(f"it holds an object of the class {type(thing).__name__}, which has no description")
            return None
        if isinstance(made, str):  # a global of its module, such as a function of Cython
            return made, _machine_code_of(str(getattr(thing, "__module__", None)))
        return (*made[:3], *(tuple(rest or ()) for rest in made[3:5]))

    def _named_attributes(self) -> Iterator[object]:
        """Yield the attributes of modules, and the subclasses, that the names which are known now can stand for."""
        is_computed = not _BY_COMPUTED_NAME.isdisjoint(self._foreign_names)
        for number, thing in enumerate([*self._objects]):
            if issubclass(type(thing), type) and "__subclasses__" in self._foreign_names:
                if origin_of(thing.__module__) != "standard" and self._is_new(number, "__subclasses__"):
                    yield number, tuple(type.__subclasses__(thing))
            elif issubclass(type(thing), types.ModuleType):
                origin, known = origin_of(thing.__name__), vars(thing)
                for name in self._foreign_names.intersection(_READS_OUTSIDE.get(thing.__name__, ())):
                    self._give_up(f"its code uses {thing.__name__}.{name}")
                names = known.keys() if is_computed and origin == "foreign" else known.keys() & self._names
                names = names | (known.keys() & {"__getattr__"}) if origin == "foreign" else names
                for name in sorted(names - _IGNORED):
                    matters = _may_be_a_patch(known[name]) if origin == "standard" else True
                    if matters and not _is_cache(origin, name, known[name]) and self._is_new(number, name):
                        yield number, name, known[name]

    def _is_new(self, number: int, name: str) -> bool:
        is_new = (number, name) not in self._followed
        self._followed.add((number, name))
        return is_new


def origin_of(module: object) -> Origin:
    """Return whose code the module with this name is. A module of the user may have the name of one of ours."""
    name = str(module)
    package, file = top_level(name), file_of_module(name)
    if package in PACKAGES and isinstance(file, str):
        return "shipped" if package_of(name) else "foreign"
    if package in ("attr", "attrs") or name.startswith("namedtuple_"):
        return "standard"
    if package in sys.stdlib_module_names:
        return "standard" if not isinstance(file, str) or _is_in_standard_library(file) else "foreign"
    return "foreign"


@cache
def _is_in_standard_library(file: str) -> bool:
    return Path(file).resolve().is_relative_to(Path(sysconfig.get_path("stdlib")).resolve())


@cache
def _readers() -> dict[int, object]:
    """Return by address the functions and objects through which code reads what the walk cannot see."""
    modules = ((importlib.import_module(module), names) for module, names in _READS_OUTSIDE.items())
    found = (vars(module)[name] for module, names in modules for name in names if name in vars(module))
    return {id(one): one for one in found}


def _machine_code_of(module: str) -> str | None:
    """Return a hash of the file of a foreign extension module, or None for any other module."""
    file = file_of_module(module)
    if not isinstance(file, str) or not file.endswith((".so", ".pyd")) or origin_of(module) != "foreign":
        return None
    return _hash_of_extension(file)


@cache
def _hash_of_extension(file: str) -> str:
    return hashlib.sha256(Path(file).read_bytes()).hexdigest()


def _is_foreign_function(thing: object) -> bool:
    return type(thing) is types.FunctionType and origin_of(thing.__globals__.get("__name__")) != "standard"


def _is_cache(origin: Origin, name: str, value: object) -> bool:
    """Check whether a global is a private table of raftframe. It is constant, or it fills as the process runs."""
    return origin == "shipped" and name.startswith("_") and isinstance(value, MutableMapping | set)


def _may_be_a_patch(thing: object) -> bool:
    """Check whether an attribute of a standard module is code or a constant, and no stream or table."""
    if type(thing) is types.FunctionType and str(thing.__module__).startswith("checker.objects."):
        return False  # The simulator's own replacement leads to whichever node has run last.
    return callable(thing) or type(thing) in (*_ATOMS, types.ModuleType)


def _is_written_in_c(kind: type) -> bool:
    """Check whether *kind* adds memory to its objects that is neither a slot nor a dictionary."""
    own, base = vars(kind), kind.__base__ or object
    slots = sum(isinstance(one, types.MemberDescriptorType) for one in own.values()) if "__slots__" in own else 0
    is_immutable = kind.__flags__ & 1 << 8  # no class statement makes such a type
    pointers = 0 if is_immutable else slots + ("__dict__" in own) + ("__weakref__" in own)
    return kind.__basicsize__ > base.__basicsize__ + struct.calcsize("P") * pointers


def _attributes(thing: object) -> tuple[tuple[str, object], ...]:
    """Return the attributes of *thing*, also those in slots and those that pickling would leave out."""
    found: dict[str, object] = {}
    with suppress(AttributeError):
        found.update(object.__getattribute__(thing, "__dict__"))
    for kind in type(thing).__mro__:
        for name, slot in vars(kind).items() if "__slots__" in vars(kind) else ():
            if isinstance(slot, types.MemberDescriptorType):
                with suppress(AttributeError):
                    found[name] = slot.__get__(thing)
    if type(thing) is attrs.Attribute:
        found.pop("type", None)
    return tuple(pair for pair in found.items() if pair[0] not in _IGNORED)


def _in_order(things: Iterable[object]) -> tuple[object, ...]:
    """Return the members of a set in an order that is the same in every process, as far as their texts allow."""
    return tuple(sorted(things, key=lambda one: str(getattr(one, "__qualname__", None) or repr(one))))


def _loads_global(code: types.CodeType, name: str) -> bool:
    return any(one.opname == "LOAD_GLOBAL" and one.argval == name for one in dis.get_instructions(code))


def _imported_by(code: types.CodeType, namespace: Mapping[str, Any]) -> Iterator[object]:
    """Yield the modules that *code* imports, and their packages. Import the foreign ones, as a call would."""
    if dis.opmap["IMPORT_NAME"] not in code.co_code[::2]:
        return
    steps = [one for one in dis.get_instructions(code) if one.opname != "EXTENDED_ARG"]
    for level, members, step in zip(steps, steps[1:], steps[2:], strict=False):
        if step.opname != "IMPORT_NAME":
            continue
        name = importlib.util.resolve_name("." * level.argval + step.argval, namespace.get("__package__"))
        package = top_level(name)
        if package not in PACKAGES or origin_of(package) == "foreign":
            with suppress(ImportError):
                __import__(name, fromlist=members.argval)
            yield sys.modules.get(package), sys.modules.get(name)
        elif origin_of(namespace.get("__name__")) == "foreign":
            yield __import__(name, fromlist=members.argval), sys.modules[name]
