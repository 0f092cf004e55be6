"""Finds the way from an object to one of its parts, for messages: `Mutex.peers[0]._sock`."""

from __future__ import annotations

import collections
import dataclasses
import functools
import hashlib
import inspect
import re
import threading
import types
import weakref
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, Final, TypeVar

import attrs

from checker.model.describing.description import show
from checker.model.introspection import names_used_by, read_cell
from checker.model.support.own_code import top_level
from checker.objects.ground.clock import INSTANTS
from checker.objects.memory.holders import holder_of
from checker.objects.memory.namespaces import Namespace

T = TypeVar("T")
MAX_OBJECTS: Final = 100_000
MAX_CLASSES: Final = 1_000
_POINTER: Final = tuple.__itemsize__  # bytes
identity: Final = object.__hash__  # as `id`, which takes longer: it calls the audit hook of guard.py
_SIMPLE: Final = (int, float, str, bytes, type(None), complex)
_VALUES: Final = (complex, range, type(Ellipsis), type(NotImplemented), re.Pattern)
_ADDRESS: Final = re.compile(r" at 0x[0-9a-fA-F]+")
_LONG_NUMBER: Final = re.compile(r"(?<![\d.])(0x[\da-f]{12}|[1-9]\d{13,14})\b")
_MAYBE_ADDRESS: Final = re.compile(rb"0x[\da-fA-F]|\d{14}")
_LONGEST_TEXT: Final = 10_000  # characters or bytes
_KNOWN_ADDRESSES: Final = id(show), id(Namespace), id(int)
# Their objects have counters of the process, or belong to it.
_NOT_CONTENTS: Final = (
    *("logging", "concurrent.futures.thread", "unittest.mock", "_pytest"),
    *(f"checker.objects.runtimes.{name}" for name in ("programs", "threads.scheduler", "threads.thread")),
)
_VALUE_MODULES: Final = ("datetime", "decimal", "fractions", "uuid", "pathlib", "ipaddress")
UNCOMPARED_PACKAGE: Final = "sqlalchemy"
_DATA_MODULES: Final = ("engine.row", "orm.collections", "ext.mutable")  # of that package


def _cache_by_class(function: Callable[[type], T]) -> Callable[[type], T]:
    """Remember the results of *function* for recent classes."""
    return functools.lru_cache(maxsize=MAX_CLASSES)(function)


def parts(thing: Any) -> Iterator[tuple[str, Any]]:
    """Yield each object that *thing* refers to, with the text that leads there from *thing*."""
    if type(thing) in weakref.ProxyTypes or isinstance(thing, (types.ModuleType, type)):
        return
    if isinstance(thing, dict):
        for name, value in sorted(thing.items(), key=lambda item: _text_of(item[0])):
            yield f"[{_text_of(name)}]", value
            yield f"[key {_text_of(name)}]", name
    elif isinstance(thing, (list, tuple, collections.deque)):
        yield from ((f"[{number}]", value) for number, value in enumerate(thing))
    elif isinstance(thing, (set, frozenset)):
        yield from (("{...}", value) for value in sorted(thing, key=_text_of))
    elif isinstance(thing, types.MethodType):
        yield ".__self__", thing.__self__
    elif isinstance(thing, types.FunctionType):
        for name, cell in zip(thing.__code__.co_freevars, thing.__closure__ or (), strict=True):
            for value in read_cell(cell):
                yield f"<{name}>", value
        yield from (("()", value) for value in thing.__defaults__ or ())
    elif isinstance(thing, functools.partial):
        yield from ((".func", thing.func), (".args", thing.args), (".keywords", thing.keywords))
    for name, value in attributes(thing).items():
        yield f".{name}", value


def _text_of(thing: Any) -> str:
    """Return a text that is the same in every process: it has no address."""
    text = _ADDRESS.sub("", show(thing() if isinstance(thing, weakref.ref) else thing))
    return _LONG_NUMBER.sub(_unless_address, text) if len(text) > 13 else text


def text_or_digest(thing: Any) -> str:
    """Return the text of *thing*, or its hash if it is long. A text takes many times the room of bytes."""
    if type(thing) not in (str, bytes) or len(thing) <= _LONGEST_TEXT:
        return _text_of(thing)
    data = thing if type(thing) is bytes else thing.encode(errors="surrogatepass")
    if _MAYBE_ADDRESS.search(data):
        data = _text_of(thing).encode(errors="surrogatepass")
    return f"a long {type(thing).__name__} value with the hash {hashlib.blake2b(data, digest_size=8).hexdigest()}"


def _unless_address(number: re.Match[str]) -> str:
    """Hide the `id` of an object that an import has made. It lies near to other objects or classes."""
    is_near = any(abs(int(number[0], 0) - address) < 1 << 33 for address in _KNOWN_ADDRESSES)
    return "an address" if is_near and int(number[0], 0) % _POINTER == 0 else number[0]


def attributes(thing: Any) -> dict[str, Any]:
    """Return the attributes of one object, in slots too, sorted by name."""
    if type(thing) in (dict, list, tuple, set):
        return {}
    slots = () if type(thing) is Namespace else slots_of(type(thing))
    found = {**slot_values(thing, slots), **(thing.__dict__ if has_dict(thing) else {})}
    return {name: found[name] for name in sorted(found)}


def has_dict(thing: Any) -> bool:
    """Check whether *thing* has a `__dict__` of its own. A proxy, such as Flask's `request`, would ask its target."""
    kind = type(thing)
    return bool(kind.__dictoffset__ or issubclass(kind, threading.local)) and hasattr(thing, "__dict__")


def slot_values(thing: Any, slots: Iterable[str]) -> dict[str, Any]:
    """Return those *slots* of *thing* that are set. Its `__getattr__` is not asked for the others."""
    found = {}
    for name in slots:
        try:
            found[name] = object.__getattribute__(thing, name)
        except AttributeError:
            continue
    return found


@_cache_by_class
def slots_of(kind: type) -> tuple[str, ...]:
    """Return the names of all slots of a class, as its objects have them.

    Leave out cached hashes. They depend on the process, and on whether the search has hashed the object.
    """
    found: list[str] = []
    for base in kind.__mro__:
        given = () if "FROZEN_COPY_OF" in base.__dict__ else base.__dict__.get("__slots__", ())
        for name in (given,) if isinstance(given, str) else given:
            if name not in ("__dict__", "__weakref__", "_attrs_cached_hash"):
                private = name.startswith("__") and not name.endswith("__")
                found.append(f"_{base.__name__.lstrip('_')}{name}" if private else name)
    return tuple(found)


@_cache_by_class
def is_environment_class(kind: type) -> bool:
    """Check whether *kind* has the mark `IS_ENVIRONMENT`. The `__getattr__` of a metaclass may answer any name."""
    try:
        return bool(type.__getattribute__(kind, "IS_ENVIRONMENT"))
    except AttributeError:
        return False


def is_value_class(kind: type) -> bool:
    """Check whether objects of a class of the standard library are told apart by `==`.

    Their attributes say less: a Path keeps its hash there, which differs from process to process.
    """
    has_own_hash = getattr(kind, "__hash__", None) not in (None, object.__hash__)
    package = top_level(kind.__module__)
    return kind in _VALUES or package == "zoneinfo" or (package in _VALUE_MODULES and has_own_hash)


@_cache_by_class
def is_compared(kind: type) -> bool:
    """Check whether tests of determinism look into the objects of a class.

    SQLAlchemy labels its tables, statements and sessions with addresses and global counters, which no replay repeats.
    Its rows and collections hold the user's data.
    """
    package, _, module = str(kind.__module__).partition(".")
    return package != UNCOMPARED_PACKAGE or module in _DATA_MODULES


def path_to(root: Any, wanted: Any) -> str:
    """Return the shortest way from *root* to *wanted*, beginning with the name of the root's class."""
    start = type(root).__name__
    if root is wanted:
        return start
    known = {identity(root)}
    queue = collections.deque([(start, root)])
    while queue and len(known) < MAX_OBJECTS:
        path, thing = queue.popleft()
        for name, part in parts(thing):
            if part is wanted:
                return path + name
            if identity(part) not in known:
                known.add(identity(part))
                queue.append((path + name, part))
    return f"something in {start}"


def contents(
    root: Any,
    *,
    most: int = MAX_OBJECTS,
    ignore: Collection[str] = (),
    opens: Callable[[type], bool] = lambda _kind: True,
    text_of: Callable[[Any], str] = _text_of,
) -> dict[str, str]:
    """Return the text of every simple value that *root* leads to, by its path. It is the same in every process.

    Members of a set have one path, and their texts are sorted. The attributes in *ignore* are left out, and so are the
    objects whose class *opens* rejects.
    """
    found: dict[str, list[str]] = {}
    known = {identity(root)}
    queue = [(type(root).__name__, root)]
    for path, thing in queue:
        left_out = {f".{name}" for name in ignored_names(type(thing), ignore)} if ignore else ()
        for name, part in _parts_with_data(thing):
            kind = type(part)
            if name in left_out or is_environment_class(kind) or kind.__module__.startswith(_NOT_CONTENTS):
                continue
            if issubclass(kind, _SIMPLE) or is_value_class(kind):
                text = "a time" if kind in INSTANTS else text_of(part)
                found.setdefault(path + name, []).append(text)
            elif identity(part) not in known and len(queue) < most and opens(kind):
                if kind is not tuple:  # equal tuples may be one object in one process, and two in another
                    known.add(identity(part))
                queue.append((path + name, part))
    return {path: texts[0] if len(texts) == 1 else ", ".join(sorted(texts)) for path, texts in found.items()}


def _parts_with_data(thing: Any) -> Iterator[tuple[str, Any]]:
    """Yield the parts of *thing*, and the data that it holds if its class is written in C.

    Checkpoints store a hash of each node's `contents`, which reach into our stand-ins for files, sockets and tasks. A
    new field of a stand-in would make the checkpoints of all releases stale, so its class lists it in `LATER_FIELDS`.
    """
    holder = holder_of(type(thing))
    if holder is not None and holder.write is not None:
        yield from ((f"<{number}>", item) for number, item in enumerate(holder.read(thing)))
    later = getattr(type(thing), "LATER_FIELDS", "").split()
    yield from (part for part in parts(thing) if part[0][1:] not in later)


def ignored_names(kind: type, ignore: Iterable[str]) -> set[str]:
    """Return the names of the attributes that *ignore* (`attribute`, or `Class.attribute`) means in a class."""
    classes = {base.__name__ for base in kind.__mro__}
    pairs = [name.rpartition(".") for name in ignore]
    if kind is Namespace:  # it stands for any module or class
        return {name for _, _, name in pairs}
    is_own = kind.__module__.startswith("checker.objects.")  # `data` must not mean the contents of the node's files
    return {name for owner, _, name in pairs if owner in classes or not (owner or is_own)}


def names_behind(kind: type, names: Iterable[str]) -> set[str]:
    """Return *names*, and all names in the code of the methods and properties of *kind* that they lead to."""
    found: set[str] = set()
    waiting = list(names)
    while waiting:
        if (name := waiting.pop()) not in found:
            found.add(name)
            waiting += [inner for base in kind.__mro__ for inner in _names_in(vars(base).get(name))]
    return found


def _names_in(member: object) -> list[str]:
    match member:
        case property(fget=function) | functools.cached_property(func=function):
            return _names_in(function)
        case types.FunctionType():
            return _names_in(getattr(inspect.unwrap(member), "__code__", None))
        case types.CodeType():
            return list(names_used_by(member))
    return []


def is_python_class(kind: type, slots: tuple[str, ...]) -> bool:
    """Check whether the objects of a class consist of `__dict__` and *slots*.

    Beside these, an object has room for its header and its weak references. A class written in C needs more.
    """
    if issubclass(kind, types.SimpleNamespace | threading.local):
        return True
    return kind.__basicsize__ <= object.__basicsize__ + _POINTER * (len(slots) + (kind.__weakrefoffset__ > 0))


def frozen_fields(kind: Any) -> tuple[str, ...] | None:
    """Return the names of the fields of a frozen attrs class or dataclass, or None for another class.

    A class whose methods store something later, as `cached_property` does, is not frozen.
    """
    members = [(name, one) for base in kind.__mro__ for name, one in vars(base).items()]
    if any(_stores_later(name, member) for name, member in members):
        return None
    if "__dataclass_params__" in vars(kind) and kind.__dataclass_params__.frozen:
        return tuple(field.name for field in dataclasses.fields(kind))
    if attrs.has(kind) and kind.__setattr__.__name__ == "_frozen_setattrs":
        return tuple(attrs.fields_dict(kind))
    return None


def _stores_later(name: str, member: Any) -> bool:
    code = getattr(member.fget if isinstance(member, property) else member, "__code__", None)
    if isinstance(code, types.CodeType) and not name.startswith("__"):
        return not {"__setattr__", "__dict__", "vars"}.isdisjoint(code.co_names)
    return isinstance(member, functools.cached_property) or name == "__getattr__"
