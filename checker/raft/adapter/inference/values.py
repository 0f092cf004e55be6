"""Walks through the objects of a server or a program, and copies their values with the Python that reads each."""

from __future__ import annotations

import keyword
import re
from collections import UserList, deque
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from itertools import chain
from types import SimpleNamespace
from typing import Any, Final

from attrs import frozen

from checker.errors import UsageError
from checker.model.step_runner import describe_error
from checker.model.support.own_code import top_level
from checker.objects.ground.libraries import is_service_module
from checker.objects.memory.namespaces import Namespace, parts_of_namespace
from checker.objects.runtimes.programs.inspecting import running_objects
from checker.objects.world.network.fields import is_protobuf
from checker.raft.adapter.reading.spellings import members_of, word_of

_DEEPEST: Final = 7  # attributes on the way to a value
_MOST_OBJECTS: Final = 300
_ROLE_CLASS: Final = re.compile("follower|candidate|leader", re.IGNORECASE)
_FRAMEWORKS: Final = ("fastapi", "starlette", "pydantic", "pydantic_core", "aiohttp_cors", "rich", "click")


@frozen
class Named:
    """A member of an enumeration or a class, by its name. An adapter can return it as a role."""

    name: str


@frozen
class Entries:
    """A list, or the values of a dict by index. Each item has its parts by the way to them, such as `.term`."""

    items: tuple[Mapping[str, Any], ...]


Values = dict[str, Any]  # by the Python expression that reads each from the server `s`


def values_of(server: Any, hint: Callable[[Any], Any] | None = None, *, walks: bool = True) -> Values:
    """Return copies of the numbers, strings and lists that the attributes of *server* lead to, the nearest first.

    Before them come the fields that *hint* returns, the user's function `server`. Unless it *walks*, these are all.
    """
    found: Values = {}
    for path, value in chain(_hinted_fields(server, hint), walk(server) if walks else ()):
        if is_atom(value) or (type(value) is tuple and value and all(map(is_atom, value))):
            found[path] = _copy(value)
        elif isinstance(value, list | deque | tuple | UserList):
            found[path] = Entries(tuple(map(parts_of, value)))
        elif isinstance(value, dict) and all(type(key) is int for key in value):
            found[f"[{path}[i] for i in sorted({path})]"] = Entries(
                tuple(parts_of(value[key]) for key in sorted(value))
            )
        elif _ROLE_CLASS.search(type(value).__name__):
            found[f"type({path})"] = Named(type(value).__name__)
    return found


def hinted_path(field: str) -> str:
    """Return the Python that reads *field* through the user's hint."""
    return f'server(s)["{field}"]'


def _hinted_fields(server: Any, hint: Callable[[Any], Any] | None) -> list[tuple[str, Any]]:
    try:
        fields = {} if hint is None else hint(server)
    except Exception as error:
        raise UsageError(f"the function server(s) raised {describe_error(error)}") from error
    if not isinstance(fields, Mapping):
        raise UsageError(
            f"the function server(s) returned a {type(fields).__name__}; return a dict, such as dict(term=s.t)"
        )
    return [(hinted_path(name), value) for name, value in fields.items()]


def walk(server: Any) -> Iterator[tuple[str, Any]]:
    """Yield everything that *server* leads to, the nearest first, with the Python that reads it from `s`."""
    seen = {id(server): server}  # an object that is kept keeps its id
    yield from _walk_from("s", server, seen)
    if isinstance(server, Namespace) and parts_of_namespace(server)[1] is not dict:
        for name, thing in running_objects(server).items():
            if id(thing) not in seen and is_users(thing):
                path, seen[id(thing)] = f'running_objects(s)["{name}"]', thing
                yield path, thing
                yield from _walk_from(path, thing, seen)


def _walk_from(start: str, root: Any, seen: dict[int, Any]) -> Iterator[tuple[str, Any]]:
    waiting = deque([(start, root, 1)])
    while waiting:
        path, thing, depth = waiting.popleft()
        for step, value in _children(thing):
            yield path + step, value
            if depth < _DEEPEST and len(seen) < _MOST_OBJECTS and id(value) not in seen and _may_hold_state(value):
                seen[id(value)] = value
                waiting.append((path + step, value, depth + 1))


def is_atom(value: Any) -> bool:
    """Check whether *value* can be a role, a term, a vote or an index."""
    return value is None or isinstance(value, int | str | bytes | Enum | type)


def is_users_module(name: str | None) -> bool:
    """Check whether the module *name* can be a part of a Raft."""
    return is_service_module(name) and top_level(name) not in _FRAMEWORKS


def is_users(value: Any) -> bool:
    """Check whether *value* is an object of one of the Raft's own classes."""
    kind = type(value)
    return not is_atom(value) and is_users_module(kind.__module__) and not hasattr(kind, "IS_ENVIRONMENT")


def _may_hold_state(value: Any) -> bool:
    return isinstance(value, Mapping | SimpleNamespace | Namespace) or is_users(value)


def _copy(value: Any) -> Any:
    return Named(word_of(value)) if isinstance(value, Enum | type) else value if is_atom(value) else repr(value)


def _children(thing: Any) -> Iterator[tuple[str, Any]]:
    """Yield the parts of *thing*, its properties, and the defaults that its class has."""
    parts = dict(_parts(thing))
    yield from parts.items()
    if isinstance(thing, dict):  # such as the groups of a multi-group Raft
        yield from ((f"[{key}]", value) for key, value in thing.items() if type(key) is int and is_users(value))
    if isinstance(thing, Namespace):  # a program that could run several servers
        lists = {step: value for step, value in parts.items() if type(value) is list and len(value) == 1}
        yield from ((f"{step}[0]", value[0]) for step, value in lists.items() if is_users(value[0]))
    kinds = [kind for kind in type(thing).__mro__ if is_users_module(kind.__module__)]
    for name, member in [pair for kind in kinds for pair in vars(kind).items()]:
        is_value = isinstance(member, property | list | dict) or is_atom(member) or _is_default_object(member)
        if is_value and not name.startswith("__") and f".{name}" not in parts:
            try:
                yield f".{name}", getattr(thing, name)
            except Exception:  # a property may have no value in this role
                continue


def _is_default_object(member: Any) -> bool:
    return is_users(member) and not hasattr(type(member), "__get__")  # a descriptor may change its object


def _parts(thing: Any) -> Iterator[tuple[str, Any]]:
    """Yield each attribute or item of *thing*, with the Python that reads it."""
    members = vars(thing) if isinstance(thing, Namespace) else members_of(thing)
    if members is None and isinstance(thing, list | tuple):
        yield from ((f"[{place}]", value) for place, value in enumerate(thing))
    for name, value in (members or {}).items():
        if isinstance(thing, Mapping):
            yield f"[{literal(name)}]", value
        elif name.isidentifier() and not keyword.iskeyword(name):
            yield f".{name}", getattr(thing, name) if is_protobuf(thing) else value


def parts_of(entry: Any) -> dict[str, Any]:
    """Return the parts of an entry or a result. A line of text has the numbers at its ends."""
    words = entry.split() if isinstance(entry, str) else []
    numbers = {f".split()[{end}]": int(words[end]) for end in (0, -1) if words and words[end].isdecimal()}
    return {step: _copy(value) for step, value in _parts(entry)} or {"": _copy(entry), **numbers}


def literal(value: object) -> str:
    """Return *value* as Python, with double quotes where possible."""
    text = repr(value)
    return text if '"' in text or "\\" in text else text.replace("'", '"')
