"""Checks that the code named in a header (`app: rules:Shop`) exists. It reads the source, and imports nothing.

`raftframe lint` checks no more than this. `raftframe run` does it before it imports the code. Only certain errors are
reported: a module may create names while it is imported, for instance by `import *`.
"""

from __future__ import annotations

import ast
import importlib.util
import os
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from importlib.machinery import BYTECODE_SUFFIXES, EXTENSION_SUFFIXES
from pathlib import Path
from typing import Final, TypeAlias, cast

from attrs import frozen

from checker.errors import did_you_mean
from checker.model.support.own_code import top_level
from scenarios.language.loaded import WITHOUT_INFERENCE
from scenarios.language.project import relative_if_inside
from scenarios.runner.errors import SetupError

WANTED: Final = {
    "app": "Class",
    "state_map": "Class",
    "invariant": "function",
    "system": "name",
    "eventually": "name",
    "recovered": "name",
}
"""The headers that name code, and the kind of object that each needs."""
WITHOUT_SOURCE: Final = (*EXTENSION_SUFFIXES, *BYTECODE_SUFFIXES)
MADE_LATE: Final = (b"globals(", b"sys.modules", b"exec(")
"""Source texts of modules that may create names while they are imported."""
ParameterCheck: TypeAlias = Callable[[Sequence[str]], str | None]


@frozen
class Place:
    """The location of a module: its source, if it can be read, and the folders of its submodules."""

    source: Path | None
    inside: tuple[str, ...] = ()


def split_reference(header: str, reference: str) -> tuple[str, str]:
    """Split `package.module:Name` or `package/module.py:Name` into module and name.

    Raise SetupError if *reference* has another form.
    """
    module, _, name = reference.partition(":")
    if module.endswith(".py"):
        module = module.removesuffix(".py").removeprefix(folder_above(module)).removeprefix("./").replace("/", ".")
    if not module or module.startswith(".") or not name:
        raise SetupError.about(header, f"{reference!r} is not a dotted path; write package.module:{WANTED[header]}")
    top, *parts = module.split(".")
    if top in sys.stdlib_module_names or "__main__" in (top, *parts):
        raise SetupError.about(header, f"{module} is a module of Python itself; if it is your module, rename it")
    return module, name


def folder_above(reference: str) -> str:
    """Return the `../` at the beginning of *reference*. They lead from the scenario to the folder of its module."""
    return reference[: len(reference) - len(re.sub(r"^(\.\./)+", "", reference))]


def check_reference(
    header: str, reference: str, folders: Sequence[Path], parameters: ParameterCheck | None = None
) -> None:
    """Raise SetupError if *reference* cannot exist. Modules are searched in *folders* first.

    *parameters* returns why the parameters of a function do not fit, or None.
    """
    reference = reference.removesuffix(WITHOUT_INFERENCE)
    file, _, name = reference.rpartition(":")
    if Path(file).is_absolute() and file.endswith(".py"):
        module, place = Path(file).name, cast(Place | None, Place(Path(file)))
        if not Path(file).is_file():
            raise SetupError.about(header, f"there is no file {os.path.relpath(file)}")
    else:
        module, name = split_reference(header, reference)
        place = _find(header, module, folders)
    if place is None or place.source is None:
        return
    try:
        defined = names_in(place.source)
    except SyntaxError as error:
        raise SetupError.about(
            header, f"cannot import {module}: {error.msg} ({place.source.name}:{error.lineno})"
        ) from error
    if defined is None:
        return
    if name not in defined:
        public = [each for each in defined if not each.startswith("_")]
        raise SetupError.about(header, f"{module} has no {name}; {did_you_mean(name, public)}")
    problem = _problem_with(header, defined[name], parameters)
    if problem is not None:
        raise SetupError.about(header, f"{reference} {problem}")


def _problem_with(header: str, definition: ast.AST | None, parameters: ParameterCheck | None) -> str | None:
    """Return why *definition* does not fit *header*, or None. A decorated one may be anything, so it always fits."""
    match definition:
        case ast.FunctionDef(decorator_list=[]) if WANTED[header] == "Class":
            return "is a function; name a class"
        case ast.ClassDef(decorator_list=[]) if WANTED[header] == "function":
            return "is a class; name a function"
        case ast.FunctionDef(args=named, decorator_list=[]) if parameters is not None:
            every = (*named.posonlyargs, *named.args, named.vararg, *named.kwonlyargs, named.kwarg)
            return parameters([each.arg for each in every if each is not None])
    return None


# --- modules ---------------------------------------------------------------------------------------------------------


def _find(header: str, module: str, folders: Sequence[Path]) -> Place | None:
    """Return the place of *module*, or None if only an import can find it. Raise SetupError if it does not exist."""
    top, *parts = module.split(".")
    place = _in_folders(top, [*map(str, folders), *sys.path]) or _by_finders(top)
    if place is None:
        looked = " or ".join(map(_shown, folders))
        raise SetupError.about(header, f"there is no module {top} in {looked}, and none is installed")
    name = top
    for part in parts:
        name += f".{part}"
        below = _in_folders(part, place.inside)
        if below is None and (_changes_its_path(place.source) or not all(map(os.path.isdir, place.inside))):
            return None  # it may be in another folder, or in an archive
        if below is None:
            raise SetupError.about(header, f"there is no module {name}")
        place = below
    return place


def _shown(folder: Path) -> str:
    """Return *folder* for a message."""
    here = Path.cwd()
    if folder == here:
        return "the current folder"
    return f"{relative_if_inside(folder, here)}/"


def _in_folders(name: str, folders: Sequence[str]) -> Place | None:
    """Find the module *name* in *folders*, as Python does. All folders without an __init__.py form one package."""
    without_init = []
    for folder in folders:
        place = Path(folder, name)
        if (place / "__init__.py").is_file():
            return Place(place / "__init__.py", (str(place),))
        if (source := Path(folder, f"{name}.py")).is_file():
            return Place(source)
        if any(Path(folder, name + suffix).is_file() for suffix in WITHOUT_SOURCE):
            return Place(None)
        if place.is_dir():
            without_init.append(str(place))
    return Place(None, tuple(without_init)) if without_init else None


def _by_finders(name: str) -> Place | None:
    """Find the top-level module *name* with installed import hooks, which editable packages use."""
    try:
        spec = importlib.util.find_spec(name)
    except (ImportError, ValueError):
        return None
    if spec is None:
        return None
    source = Path(spec.origin) if spec.origin is not None and spec.origin.endswith(".py") else None
    return Place(source, tuple(spec.submodule_search_locations or ()))


def _changes_its_path(source: Path | None) -> bool:
    """Check whether the package with this __init__.py may have modules in other folders."""
    return source is not None and "__path__" in source.read_text(encoding="utf-8", errors="replace")


# --- names -----------------------------------------------------------------------------------------------------------


def names_in(source: Path) -> dict[str, ast.AST | None] | None:
    """Return the names that the module in *source* binds. Each has its definition, or None if there is not exactly one.

    Return None if only an import can tell. Raise SyntaxError if the code is not valid.
    """
    return _names_in(source, source.stat().st_mtime_ns)


@cache
def _names_in(source: Path, _changed_at: int) -> dict[str, ast.AST | None] | None:
    code = source.read_bytes()
    if any(words in code for words in MADE_LATE):
        return None
    found: dict[str, ast.AST | None] = {}
    for name, definition in _bindings(ast.parse(code)):
        if name in ("*", "__getattr__"):
            return None
        found[name] = None if name in found else definition
    return found


def _bindings(node: ast.AST) -> Iterator[tuple[str, ast.AST | None]]:
    """Yield each name that *node* binds at module level, including names declared global in functions."""
    for child in ast.iter_child_nodes(node):
        match child:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
                yield name, child
                yield from (
                    (each, None) for part in ast.walk(child) if isinstance(part, ast.Global) for each in part.names
                )
            case ast.Import(names=names) | ast.ImportFrom(names=names):
                yield from ((alias.asname or top_level(alias.name), None) for alias in names)
            case ast.Name(id=name, ctx=ast.Store()):
                yield name, None
            case ast.Lambda():
                continue
            case _:
                yield from _bindings(child)
