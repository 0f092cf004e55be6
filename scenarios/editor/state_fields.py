"""Finds the fields of an application's state: in its source, which is not imported, or in a state of a run."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from scenarios.editor.navigation import place_in_python


def fields_in_source(scenario: Path, app: str) -> list[str]:
    """Return the keys or attributes of the value that `initial_state` returns, if the file of *app* shows them."""
    module, _, name = app.rpartition(":")
    place = place_in_python(scenario, module, name) if module else None
    with suppress(OSError, SyntaxError, ValueError, RecursionError, MemoryError):
        nodes = ast.parse(Path(place.path).read_bytes()).body if place else []
        classes = {node.name: node for node in nodes if isinstance(node, ast.ClassDef)}
        methods = (one for one in _members(name, classes) if getattr(one, "name", None) == "initial_state")
        returned = (node.value for one in methods for node in ast.walk(one) if isinstance(node, ast.Return))
        return _public(_fields_of(next(returned, None), classes))
    return []


def fields_of_state(state: object) -> list[str]:
    """Return the keys or attributes of *state*."""
    if isinstance(state, Mapping):
        return _public(state)
    slots = (name for kind in type(state).__mro__ for name in vars(kind).get("__slots__", ()))
    return _public((*getattr(state, "_fields", ()), *getattr(state, "__dict__", ()), *slots))


def _public(names: Iterable[object]) -> list[str]:
    return [*dict.fromkeys(name for name in names if isinstance(name, str) and name.isidentifier() and name[0] != "_")]


def _members(name: str, classes: Mapping[str, ast.ClassDef]) -> Iterator[ast.stmt]:
    """Yield the statements of a class, and then those of its bases in the same file."""
    if name in classes:
        yield from classes[name].body
        for base in classes[name].bases:
            yield from _members(ast.unparse(base), {key: one for key, one in classes.items() if key != name})


def _fields_of(value: ast.expr | None, classes: Mapping[str, ast.ClassDef]) -> Iterator[object]:
    if isinstance(value, ast.Dict):
        yield from (key.value for key in value.keys if isinstance(key, ast.Constant))
    elif isinstance(value, ast.Call) and ast.unparse(value.func) not in classes:
        yield from (keyword.arg for keyword in value.keywords)
    elif isinstance(value, ast.Call):
        for member in _members(ast.unparse(value.func), classes):
            if isinstance(member, ast.AnnAssign):
                yield ast.unparse(member.target)
            stored = (node for node in ast.walk(member) if isinstance(node, ast.Attribute))
            yield from (
                one.attr for one in stored if isinstance(one.ctx, ast.Store) and ast.unparse(one.value) == "self"
            )
