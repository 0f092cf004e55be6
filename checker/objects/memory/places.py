"""Finds every place outside of a node's object in which its code can keep state.

The walk starts at `make` and the handlers. It goes through closures, default arguments, classes and their attributes,
caches, and each global variable that the code met so far names. It enters all of the user's modules and the packages
in `control`, but not the modules of other libraries: `fresh.py` finds state there.
"""

from __future__ import annotations

import collections
import contextvars
import ctypes
import enum
import functools
import gc
import io
import logging
import pickle
import queue
import random
import socket
import sys
import threading
import types
import weakref
from collections.abc import Iterable, Iterator
from contextlib import suppress
from importlib.machinery import ExtensionFileLoader
from typing import Any, Final

from attrs import define, evolve, frozen

from checker.model.describing.description import show
from checker.model.introspection import codes_in, names_used_by
from checker.model.support.own_code import origin_of, package_of, top_level
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.libraries import CARRIERS, LIBRARIES, is_service_module
from checker.objects.ground.loans import LOCK, RLOCK
from checker.objects.ground.raw_memory import body_of
from checker.objects.ground.redirects import namespace_of
from checker.objects.ground.sources import is_copy
from checker.objects.ground.values import ATOMS
from checker.objects.memory.concurrency import UserCode, has_other_user_thread, used_as_values
from checker.objects.memory.holders import BASIC, CACHE, Holder, Items, holder_of
from checker.objects.memory.key_parts import Marker
from checker.objects.memory.paths import (
    has_dict,
    identity,
    is_environment_class,
    is_python_class,
    is_value_class,
    slot_values,
    slots_of,
)
from checker.objects.memory.restoring import depth_of, is_locked, put_lock, put_rlock, put_slots

ABSENT: Final = Marker("absent")  # in place of a variable that does not exist
C_FUNCTION: Final[Any] = vars(ctypes)["_CFuncPtr"]
MAX_THINGS: Final = 200_000
_DYNAMIC: Final = frozenset({"globals", "eval", "exec"})
# Objects of these packages are tools, not data: they keep records and caches that decide nothing.
_TOOLS: Final = LIBRARIES | {"checker", "_pytest", "hypothesis", "numba", "typing", "unittest", "mock", "asyncio"}
# The schema and the settings of an ORM change only their caches. Engines and sessions are in other modules.
_MODEL_METADATA: Final = (
    *(f"django.db.models.{name}" for name in ("fields", "manager", "options", "query_utils")),
    *(f"sqlalchemy.orm.{name}" for name in ("attributes", "decl_api", "instrumentation", "mapper")),
    "django.conf",
    "sqlalchemy.sql.",
)
_ASYNCIO_DATA: Final = ("asyncio.locks", "asyncio.queues")
# The C classes of these packages have holders, or are schemas, keys, patterns and codecs, which keep no data.
_CONSTANT_PACKAGES: Final = sys.stdlib_module_names.union(
    ("_regex", "cryptography", "msgpack", "numpy", "pydantic_core", "sqlalchemy")
)
_CONSTANT_CLASSES: Final = (int, str, bytes, float, BaseException, enum.Enum)
_FUNCTION_FIELDS: Final = ("__func__", "fget", "fset", "fdel")
_LOCKS: Final = {
    LOCK: Holder(lambda lock: (is_locked(lock),), lambda lock, items: put_lock(lock, *items)),
    RLOCK: Holder(lambda lock: (depth_of(lock),), lambda lock, items: put_rlock(lock, *items)),
}
_WAITED_FOR: Final = (*_LOCKS, threading.Condition, queue.SimpleQueue)


@frozen
class Way:
    """The path by which the walk came to a value.

    `is_shared` says that no module has it: it was handed to `make`, so all nodes get the same one. `above` has the
    identities of the objects on the way, and `keys` the keys of the dicts.
    """

    text: str
    is_shared: bool = False
    is_ignored: bool = False
    above: tuple[int, ...] = ()
    keys: tuple[Any, ...] = ()


@define(eq=False)
class StatePlace:
    """Something that a step can change. `first` has the contents that every node begins with.

    A place without a `holder` is a namespace: `thing` is a dict of variables, and `first` a copy of it. `owner` is the
    module, class or object that has the namespace.
    """

    number: int
    way: Way
    thing: Any
    holder: Holder | None
    first: Any
    owner: Any = None


def is_special(name: Any) -> bool:
    """Check whether Python itself keeps its records under *name*, as in `__slotnames__` or an enum's `_member_map_`."""
    return type(name) is str and len(name) > 2 and name[0] == "_" == name[-1]


class PlaceFinder:
    """Walks through the user's code. Further roots can be added at any time."""

    def __init__(self, packages: Iterable[str], ignore: Iterable[str]) -> None:
        self._packages = tuple(f"{package}." for package in packages)
        self._ignore = frozenset(ignore)
        self.places: list[StatePlace] = []
        self.statics: dict[int, Marker] = {}  # the word in a snapshot for each object that exists before the steps
        self.caches: list[tuple[Way, Any]] = []  # of `lru_cache` with a size
        self.resources: list[tuple[Way, Any]] = []  # open files and databases, and functions of `ctypes`
        self.unreadable: list[Way] = []  # objects of C extensions
        self.extensions: dict[str, str] = {}  # the file of each C extension, by its name
        self.bound_waits: list[Way] = []  # methods of locks and the like, which no loan can change any more
        self.context_variables: list[contextvars.ContextVar[Any]] = []
        self.foreign: set[str] = set()  # the packages at which the walk has stopped
        self.names: set[str] = set()  # that the code has
        self.has_finalizers = False
        self.code = UserCode()
        self._open: set[int] = set()  # the namespaces of modules in which code can reach a variable without its name
        self._visited: dict[int, Any] = {}
        # The global variables that no code has named, by name and place: a place is visited again after each change.
        self._waiting: dict[str, dict[int, tuple[Any, Way]]] = {}
        self._queues: tuple[collections.deque[tuple[Any, Way]], ...] = collections.deque(), collections.deque()

    def add(self, things: Iterable[tuple[Any, Way]]) -> None:
        """Find the places that *things* lead to. A global variable comes before a shared way to the same object."""
        for thing, way in things:
            self._push(thing, way)
        while any(self._queues) and len(self._visited) < MAX_THINGS:
            thing, way = (self._queues[0] or self._queues[1]).popleft()
            if identity(thing) not in self._visited:
                self._visited[identity(thing)] = thing
                self._visit(thing, way)

    def watch(self, thing: Any, way: Way, holder: Holder) -> StatePlace:
        """Add a place with a holder."""
        self.places.append(StatePlace(len(self.places), way, thing, holder, holder.read(thing)))
        return self.places[-1]

    def visit_contents(self, place: StatePlace) -> None:
        """Walk through what *place* has now."""
        if place.holder is None:
            self._push_variables(place, everything=not isinstance(place.owner, types.ModuleType))
        else:
            self._push_items(place)
        self.add(())

    def has_met(self, thing: object) -> bool:
        """Check whether the walk has come to *thing*."""
        return identity(thing) in self._visited

    def is_tracked(self, module: str, file: str | None) -> bool:
        """Check whether the global variables of a module belong to each node."""
        package = package_of(module)
        return package not in _TOOLS and (f"{module}.".startswith(self._packages) or is_user_file(file))

    def _push(self, thing: Any, way: Way) -> None:
        if (way.is_shared or way.above) and issubclass(type(thing), types.FunctionType | type):  # or in a table
            self.code.entries.add(thing.__name__)
        if way.above and type(thing) is types.ModuleType:
            self._open_module(thing)
        if type(thing) not in ATOMS and identity(thing) not in self._visited:
            self._queues[way.is_shared].append((thing, way))

    def _named(self, way: Way, name: str) -> Way:
        text = f"{way.text}.{name}" if way.text else name
        return evolve(way, text=text, is_ignored=way.is_ignored or self.is_ignored(way, name))

    def is_ignored(self, way: Way, name: str) -> bool:
        """Check whether `ignore` has the variable *name*, alone or behind its class or module."""
        return name in self._ignore or f"{way.text.rpartition('.')[2]}.{name}" in self._ignore

    def _visit(self, thing: Any, way: Way) -> None:
        kind = type(thing)
        if issubclass(kind, types.ModuleType):
            self._module(thing)
        elif issubclass(kind, type):
            self._class(thing, way)
        elif kind is types.FunctionType:
            self._function(thing, way)
        elif kind in (tuple, frozenset):
            for number, part in enumerate(thing):
                self._push(part, evolve(way, text=f"{way.text}[{number}]"))
        elif (links := _links_of(thing)) is not None:
            self._wrapper(thing, links, way)
        elif kind in weakref.ProxyTypes:
            return
        elif not is_value_class(kind) and not is_environment_class(kind) and thing is not random._inst:
            if kind is not socket.socket:
                self.statics[identity(thing)] = Marker(way.text)
            self._push(kind, way)
            is_tool = package_of(kind.__module__) in _TOOLS and kind.__module__ not in _ASYNCIO_DATA
            is_tool |= str(kind.__module__).startswith(_MODEL_METADATA)
            if not is_tool and not issubclass(kind, logging.Filterer):
                self._data(thing, evolve(way, above=(*way.above, identity(thing))))

    # --- code ---------------------------------------------------------------------------------------------------------

    def _wrapper(self, wrapper: Any, links: list[Any], way: Way) -> None:
        self.foreign.add(top_level(getattr(wrapper, "__module__", "")))
        holder = self._visited.get(way.above[-1]) if way.above else None
        if type(getattr(wrapper, "__self__", None)) in _WAITED_FOR and not isinstance(holder, threading.Condition):
            self.bound_waits.append(way)
        for part in links:
            self._push(part, way)

    def _module(self, module: types.ModuleType) -> None:
        space = vars(module)
        name = str(space.get("__name__"))
        self._note_extension(module)
        folders = [*space.get("__path__", ())] if space.get("__file__") is None else []
        if self.is_tracked(name, space.get("__file__") or next(iter(folders), None)):
            self._globals(space, module)
        else:
            self.foreign.add(top_level(name))

    def _note_extension(self, module: object) -> None:
        if type(loader := getattr(module, "__dict__", {}).get("__loader__")) is ExtensionFileLoader:
            self.extensions[loader.name] = loader.path

    def _globals(self, space: dict[str, Any], module: Any, *, everything: bool = False) -> None:
        name = str(space.get("__name__"))
        if everything:
            self._open.add(identity(space))
        if identity(space) not in self._visited or everything:
            self._visited[identity(space)] = space
            place = self._namespace(space, module or types.ModuleType(name), Way(name))
            self._push_variables(place, everything=everything)

    def add_module(self, module: types.ModuleType) -> None:
        """Find the places behind all global variables of *module*, whether code names them or not."""
        if self.is_tracked(module.__name__, getattr(module, "__file__", None)):
            self._globals(vars(module), module, everything=True)
        self.add([(module, Way(""))])

    def add_local_class(self, kind: type) -> None:
        """Add the attributes of a class that a step has made. Its methods may refer to the node, and are left out."""
        if (
            "<locals>" in kind.__qualname__
            and identity(kind) not in self._visited
            and is_service_module(kind.__module__)
            and not is_copy(kind)
        ):
            self._visited[identity(kind)] = kind
            first = self._namespace(namespace_of(kind), kind, Way(kind.__name__)).first
            plain = [
                (name, one) for name, one in first.items() if type(one) in (list, dict, set) and not is_special(name)
            ]
            self.add((one, Way(f"{kind.__name__}.{name}")) for name, one in plain)

    def _namespace(self, space: dict[str, Any], owner: Any, way: Way) -> StatePlace:
        if identity(space) in self.statics:
            return next(place for place in self.places if place.thing is space)
        self.statics[identity(space)] = Marker(f"vars({way.text})")
        self.places.append(StatePlace(len(self.places), way, space, None, dict(space), owner))
        return self.places[-1]

    def _push_variables(self, place: StatePlace, *, everything: bool) -> None:
        for name, value in place.first.items():
            if type(value) in ATOMS or identity(value) in self._visited or type(name) is not str:
                continue
            if is_special(name) and not (isinstance(place.owner, type) and _is_code(value)):
                continue
            if everything or name in self.names:
                self._push(value, self._named(place.way, name))
            else:
                self._waiting.setdefault(name, {})[place.number] = value, self._named(place.way, name)

    def _class(self, kind: type, way: Way) -> None:
        module = str(kind.__module__)
        source = sys.modules.get(module)
        self._note_extension(source)
        file = getattr(source, "__file__", None) if module != "__main__" and source is not None else "<string>"
        if issubclass(kind, threading.Thread) and is_user_file(file):
            self.code.thread_classes.add(kind.__name__)
        if not self.is_tracked(module, file) or is_environment_class(kind):
            self.foreign.add("Timer" if kind is threading.Timer else top_level(module))
            return
        own = Way(kind.__name__, is_ignored=way.is_ignored)
        if way.is_shared and "<locals>" in kind.__qualname__:  # its methods may have captured a local variable
            for method in [one for one in vars(kind).values() if type(one) is types.FunctionType]:
                self._visited.setdefault(identity(method), method)
                self._function(method, way)
        self._push_variables(self._namespace(namespace_of(kind), kind, own), everything=True)
        # A finalizer of the standard library, such as that of `GzipFile`, counts only once a node keeps such an object.
        self.has_finalizers |= "__del__" in vars(kind) and origin_of(module) != "standard"
        for other in (*kind.__bases__, type(kind)):
            self._push(other, way)

    def _function(self, function: types.FunctionType, way: Way) -> None:
        code, space = function.__code__, function.__globals__
        module = str(space.get("__name__"))
        is_tracked = self.is_tracked(module, code.co_filename)
        if package_of(module) in _TOOLS or not (is_tracked or hasattr(function, "__wrapped__") or way.is_shared):
            self.foreign.add(top_level(module))
            if not code.co_filename.startswith("<") and module not in ("functools", "contextlib"):
                return
        is_shared = way.is_shared and "<locals>" in function.__qualname__
        inside = evolve(way, text="" if is_shared else function.__qualname__, is_shared=is_shared)
        for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
            if name != "__classdict__":  # lazy annotations read their class through it; `_class` tracks that class
                self._push(cell, self._named(inside, name))
        names = reversed(code.co_varnames[: code.co_argcount])
        defaults = [*zip(names, reversed(function.__defaults__ or ()), strict=False)]
        for name, value in (*defaults, *(function.__kwdefaults__ or {}).items()):
            self._push(value, self._named(inside, name))
        self._push(getattr(function, "__wrapped__", None), way)
        if is_tracked:
            is_method = code.co_varnames[:1] in (("self",), ("cls",))  # its attributes cannot be set through an object
            if not is_method or vars(function):
                self._push_variables(self._namespace(vars(function), function, Way(function.__name__)), everything=True)
            self._code(code, space)
        elif code.co_filename.startswith("<"):  # attrs keeps the factories of a class in the globals of its methods
            for name in code.co_names:
                self._push(space.get(name), Way(name))

    def _code(self, code: types.CodeType, space: dict[str, Any]) -> None:
        names = _names_in(code)
        module = sys.modules.get(str(space.get("__name__")))
        self._globals(space, module, everything=not _DYNAMIC.isdisjoint(names))
        package = str(space.get("__package__") or "").split(".")
        starts = ["", *(".".join(package[: size + 1]) + "." for size in range(len(package)) if package[0])]
        for name in sorted(names):
            for start in starts:  # it may be imported inside of the function
                imported = sys.modules.get(start + name.lstrip("."))
                if imported is not None and (name not in space or start):
                    self._push(imported, Way(name))
            for value, way in self._waiting.pop(name, {}).values():
                self._push(value, way)
        self._open_modules_of(code, space, names)
        self.names |= names
        self.code.add(code, names)

    def _open_modules_of(self, code: types.CodeType, space: dict[str, Any], names: set[str]) -> None:
        """Walk through all variables of the user's modules in which *code* may look up a computed name."""
        found = {name: space.get(name, sys.modules.get(name)) for name in sorted(names)}
        modules = {name: module for name, module in found.items() if _is_user_module(module)}
        finds_by_name = "getattr" in names and not names.isdisjoint(("modules", "import_module", "__import__"))
        passed_on = used_as_values(code) if modules else set()
        for name, module in modules.items():
            if finds_by_name or (name in passed_on and (name in space or "getattr" in names)):
                self._open_module(module)
        if finds_by_name and "__name__" in names:
            self._open_module(sys.modules.get(str(space.get("__name__"))))

    def _open_module(self, module: Any) -> None:
        if _is_user_module(module) and identity(vars(module)) not in self._open:
            self._globals(vars(module), module, everything=True)

    def belongs_to_other_thread(self, place: StatePlace, name: str) -> bool:
        """Check whether only another real thread can have assigned the global variable *name* during a step."""
        is_out_of_reach = name not in self.names and identity(place.thing) not in self._open
        return isinstance(place.owner, types.ModuleType) and is_out_of_reach and has_other_user_thread()

    # --- data ---------------------------------------------------------------------------------------------------------

    def _data(self, thing: Any, way: Way) -> None:
        kind, slots = type(thing), slots_of(type(thing))
        holder = next((BASIC[base] for base in kind.__mro__ if base in BASIC), None) or holder_of(kind)
        if kind is CACHE:
            self._cache(thing, way)
            return
        if kind is contextvars.ContextVar:
            self.context_variables.append(thing)
            for part in (*gc.get_referents(thing), thing.get(None)):
                self._push(part, way)
        elif holder is not None:
            self._push_items(self.watch(thing, way, holder))
        elif not is_python_class(kind, slots) and not self._other(thing, way):
            return
        if slots:
            self._push_items(self.watch(thing, way, _slots_holder(slots)), slots)
        space = thing.__dict__ if has_dict(thing) else None
        if type(space) is dict:
            self._push_variables(self._namespace(space, thing, way), everything=True)

    def _other(self, thing: Any, way: Way) -> bool:
        """Visit an object of a C class without a holder. Return whether its attributes hold data."""
        kind, package = type(thing), package_of(type(thing).__module__)
        if isinstance(thing, (tuple, frozenset)):
            for part in thing:
                self._push(part, way)
        elif kind in _LOCKS:
            self.watch(thing, way, _LOCKS[kind])
        elif isinstance(thing, io.IOBase | C_FUNCTION) or kind.__module__ == "sqlite3":
            self.resources.append((way, thing))
            return False
        elif hasattr(kind, "__next__") and package in sys.stdlib_module_names:
            self.watch(thing, way, Holder(_read_iterator))
        elif not (callable(thing) or issubclass(kind, _CONSTANT_CLASSES) or way.is_ignored):
            self._extension_object(thing, way)
        return True

    def _extension_object(self, thing: Any, way: Way) -> None:
        """Watch an object of a C extension by what pickle saves of it. Without that, no change of it would show."""
        if package_of(type(thing).__module__) in _CONSTANT_PACKAGES:
            return
        native = [base for base in type(thing).__mro__ if not is_python_class(base, slots_of(base))][-1]
        if _pickled(thing):
            self.watch(thing, way, Holder(_pickled))
        elif package_of(native.__module__) not in _CONSTANT_PACKAGES | CARRIERS:  # such as a descriptor of protobuf
            self.unreadable.append(way)

    def _push_items(self, place: StatePlace, names: tuple[str, ...] = ()) -> None:
        way, items = place.way, place.first
        if ATOMS.issuperset(map(type, items)):
            return
        if names:
            for name, item in zip(names, items, strict=True):
                self._push(item, self._named(way, name))
        elif isinstance(place.thing, dict):
            for key, item in zip(items[::2], items[1::2], strict=False):
                self._push(key, way)
                if type(item) not in ATOMS:
                    text = f"{way.text}[{show(key) if type(key) in ATOMS else '...'}]"
                    self._push(item, evolve(way, text=text, keys=(*way.keys, key) if type(key) in ATOMS else way.keys))
        else:
            for number, item in enumerate(items):
                self._push(item, evolve(way, text=f"{way.text}[{number}]") if type(place.thing) is list else way)
        if isinstance(place.thing, collections.defaultdict):
            self._push(place.thing.default_factory, way)

    def _cache(self, cache: Any, way: Way) -> None:
        """Visit a function behind `lru_cache`. Without a size, its entries are in a plain dict."""
        function = cache.__wrapped__
        self._push(function, way)
        file = getattr(getattr(function, "__code__", None), "co_filename", None)
        if not self.is_tracked(str(getattr(function, "__module__", "")), file):
            return
        name = getattr(function, "__name__", "cache")
        way = Way(f"the cache of {name}", is_ignored=way.is_ignored or name in self._ignore)
        if cache.cache_parameters()["maxsize"] is None:
            self._push(
                next(one for one in gc.get_referents(cache) if type(one) is dict and one is not vars(cache)), way
            )
        else:
            self.caches.append((way, cache))


def _is_user_module(thing: Any) -> bool:
    return type(thing) is types.ModuleType and is_user_file(vars(thing).get("__file__"))


def _links_of(thing: Any) -> list[Any] | None:
    """Return what a method or another wrapper of a function refers to. Return None for anything else."""
    kind = type(thing)
    if kind in (types.MethodType, classmethod, staticmethod) or issubclass(kind, property):
        return [getattr(thing, name, None) for name in (*_FUNCTION_FIELDS, "__self__")]
    if kind in (types.BuiltinFunctionType, types.MethodWrapperType):
        return [thing.__self__]
    if kind is functools.partial:
        return [thing.func, *thing.args, *thing.keywords.values()]
    return gc.get_referents(thing) if kind is types.MappingProxyType else None


def _is_code(value: Any) -> bool:
    return type(value) in (types.FunctionType, classmethod, staticmethod, property)


def _names_in(code: types.CodeType) -> set[str]:
    """Return the names in *code* and in the functions inside of it. A text may be a name for `getattr`."""
    texts = (text for one in codes_in(code) for text in one.co_consts if isinstance(text, str))
    return names_used_by(code) | {text for text in texts if text.replace(".", "_").isidentifier()}


def _pickled(thing: Any) -> Items:
    with suppress(Exception):  # most C classes refuse
        return (pickle.dumps(thing),)
    return ()


def _read_iterator(iterator: Any) -> Items:
    """Return something that changes whenever an iterator goes on."""
    frame = getattr(iterator, "gi_frame", None)
    if frame is not None:
        return frame.f_lasti, *frame.f_locals.values(), *map(repr, _iterators_in(iterator))
    return () if isinstance(iterator, types.GeneratorType) else (body_of(iterator), *_iterators_in(iterator))


def _iterators_in(iterator: Any) -> Iterator[Any]:
    for part in gc.get_referents(iterator):
        if hasattr(type(part), "__next__"):
            yield from _read_iterator(part)


def _slots_holder(slots: tuple[str, ...]) -> Holder:
    def read(thing: Any) -> Items:
        held = slot_values(thing, slots)
        return tuple([held.get(name, ABSENT) for name in slots])

    def write(thing: Any, items: Items) -> None:
        held = {name: item for name, item in zip(slots, items, strict=True) if item is not ABSENT}
        put_slots(thing, (slots, held, type(thing)))

    return Holder(read, write)
