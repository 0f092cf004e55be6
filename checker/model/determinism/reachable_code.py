"""Walks everything in memory that a call of some objects can run or read, to learn whose code that is.

Files say too little: a test may have patched a function, and a plugin may have registered a handler. So the walk
follows the objects themselves: attributes, classes, functions, their defaults and closures, the globals that they name,
and the modules that they import. Of a module it follows each attribute whose name occurs in any function.

Code has one of three origins. The walk does not enter the *standard* library and attrs. It enters the code that
raftframe has *shipped*, since that can be patched. All other code is *foreign*, and ends the walk.

The walk errs on one side only: an object that it cannot look into counts as foreign.
"""

from __future__ import annotations

import builtins
import copyreg
import dis
import importlib.util
import logging
import os
import struct
import sys
import threading
import types
import weakref
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, MutableMapping
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, Final

import attrs

from checker.errors import USER_ERRORS
from checker.model.introspection import codes_in, read_cell
from checker.model.support.inherited import Secrets
from checker.model.support.own_code import PACKAGES, Origin, origin_of, top_level

MOST_OBJECTS: Final = 200_000

_ATOMS: Final = (type(None), bool, int, float, complex, str, bytes, type(...), type(NotImplemented))
_WITHOUT_CONTENT: Final = (
    *(types.WrapperDescriptorType, types.MethodDescriptorType, types.ClassMethodDescriptorType),
    *(types.GetSetDescriptorType, types.MemberDescriptorType, types.CodeType),
    types.ModuleType,  # only the attributes that some function names are followed
    *(logging.Logger, type(threading.Lock()), type(threading.RLock()), type(os.environ)),
    Secrets,  # it only masks texts, and leads to whichever node has run last
)
# Python and attrs fill these in lazily, or they have no effect on a call.
_IGNORED: Final = frozenset(
    {"__dict__", "__weakref__", "__doc__", "__annotations__", "__annotate_func__", "__annotations_cache__"}
    | {"__slotnames__", "__firstlineno__", "_abc_impl", "_attrs_cached_hash", "__builtins__", "__spec__", "__loader__"}
    | {"__file__", "__cached__", "__path__", "__orig_bases__", "__parameters__", "__type_params__"}
)


def reaches_only_shipped_code(*roots: object) -> bool:
    """Check whether all code that *roots* can reach is that of raftframe or of the standard library."""
    try:
        return all(count < MOST_OBJECTS and not _is_foreign(thing) for count, thing in enumerate(_Walk().reach(roots)))
    except USER_ERRORS:  # the objects' own methods, or an object that cannot be pickled
        return False


def _is_foreign(thing: Any) -> bool:
    kind = type(thing)  # not `isinstance`, which a proxy can deceive
    if kind is types.FunctionType:
        return _origin_of_function(thing) == "foreign"
    if issubclass(kind, types.ModuleType):
        return origin_of(thing.__name__) == "foreign"
    return issubclass(kind, type) and origin_of(thing.__module__) == "foreign"


def _origin_of_function(function: types.FunctionType) -> Origin:
    is_generated = function.__code__.co_filename.startswith("<attrs generated")  # its class has the origin
    return "shipped" if is_generated else origin_of(function.__globals__.get("__name__"))


class _Walk:
    def __init__(self) -> None:
        self._seen: dict[int, Any] = {}  # by address; this also keeps the addresses from being used again
        self._names: set[str] = set()  # in any bytecode
        self._followed: set[tuple[int, str]] = set()  # attributes of modules

    def reach(self, roots: Iterable[object]) -> Iterator[object]:
        """Yield each object that *roots* can reach, before looking into it."""
        pending: list[Any] = [*roots]
        while pending:
            thing = pending.pop()
            if type(thing) is tuple:
                pending += thing
            elif type(thing) not in _ATOMS and id(thing) not in self._seen:
                self._seen[id(thing)] = thing
                yield thing
                pending += self._parts(thing)
            if not pending:
                pending += self._named_attributes()

    def _parts(self, thing: Any) -> Iterable[object]:
        kind = type(thing)
        if kind is types.FunctionType:
            return self._parts_of_function(thing)
        if issubclass(kind, type):
            return _parts_of_class(thing)
        if issubclass(kind, types.BuiltinFunctionType | types.MethodWrapperType):
            owner = thing.__self__
            return () if isinstance(owner, types.ModuleType) and origin_of(owner.__name__) == "standard" else (owner,)
        if issubclass(kind, _WITHOUT_CONTENT):
            return ()
        return kind, _attributes(thing), _content(thing)

    def _parts_of_function(self, function: types.FunctionType) -> Iterator[object]:
        yield tuple(map(read_cell, function.__closure__ or ())), _attributes(function)
        if _origin_of_function(function) == "standard":
            return
        namespace, codes = function.__globals__, [*codes_in(function.__code__)]
        names = {name for code in codes for name in code.co_names} - _IGNORED
        self._names |= names
        yield function.__defaults__, function.__kwdefaults__
        for name in names:
            value = namespace.get(name, vars(builtins).get(name))
            yield None if _is_cache(name, value) else value
        yield tuple(module for code in codes for module in _imported_by(code, namespace))

    def _named_attributes(self) -> Iterator[object]:
        """Yield the new attributes of modules that the names which are known now can stand for."""
        for module in (thing for thing in self._seen.values() if issubclass(type(thing), types.ModuleType)):
            is_standard = origin_of(module.__name__) == "standard"
            for name in vars(module).keys() & self._names:
                value = vars(module)[name]
                matters = _may_be_a_patch(value) if is_standard else not _is_cache(name, value)
                if matters and (id(module), name) not in self._followed:
                    self._followed.add((id(module), name))
                    yield value


def _parts_of_class(kind: type) -> Iterable[object]:
    own = [value for name, value in vars(kind).items() if name not in _IGNORED]
    if origin_of(kind.__module__) == "standard":  # only a patch matters, or a class that `type(...)` has made there
        bases = (base for base in kind.__mro__[1:] if origin_of(base.__module__) != "standard")
        return *filter(_may_be_a_patch, filter(_is_foreign_function, own)), *bases
    return type(kind), *kind.__bases__, *own


def _content(thing: Any) -> object:
    """Return what an object holds beside its attributes, because one of its classes is written in C."""
    kind = type(thing)
    for base in (dict, types.MappingProxyType):
        if issubclass(kind, base):
            return tuple(base.items(thing)), getattr(thing, "default_factory", None)
    if issubclass(kind, list | tuple | deque | set | frozenset):
        return tuple(thing)
    if issubclass(kind, str | bytes | int | float) or not any(map(_is_written_in_c, kind.__mro__[:-1])):
        return None
    return _content_in_c(thing)


def _content_in_c(thing: Any) -> object:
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
    reduce = copyreg.dispatch_table.get(type(thing))
    made = thing.__reduce_ex__(4) if reduce is None else reduce(thing)
    if isinstance(made, str):  # a global of its module, such as a function of Cython
        return sys.modules.get(str(getattr(thing, "__module__", None)))
    return (*made[:3], *(tuple(rest or ()) for rest in made[3:5]))


def _is_foreign_function(thing: object) -> bool:
    return type(thing) is types.FunctionType and origin_of(thing.__globals__.get("__name__")) != "standard"


def _is_cache(name: str, value: object) -> bool:
    """Check whether a global is a private table of raftframe. It is constant, or it fills as the process runs."""
    return name.startswith("_") and isinstance(value, MutableMapping | set)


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
