"""The source files of programs, and the classes that they define.

Each process of a program executes its modules anew, so it has its own *copy* of every class. States and properties need
one class in place of all copies. A class keeps the very string that its module had as `__name__`, so the identity of
that string leads from a copy to its file, even after its process has ended.
"""

from __future__ import annotations

import ast
import dis
import enum
import io
import pickle
import sys
import types
from collections import ChainMap, Counter
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from checker.model.introspection import codes_in, names_used_by
from checker.model.support.own_code import top_level

_BY_NAME: Final[dict[int, SourceFile]] = {}
_ENDING_CALLS: Final = ("print", "exit", "sys.exit", "SystemExit")
SPIN: Final = "<spin>"  # the name of a built-in function, which no program can use for anything else
_identity: Final = object.__hash__


class SourceFile:
    """A compiled file, for the module `name`. A namespace package has a folder as its `path`, and empty code."""

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self, name: str, path: str, text: bytes) -> None:
        tree = ast.parse(text, path)
        _announce_empty_loops(tree)
        self.text, self.code = text, compile(tree, path, "exec", dont_inherit=True)
        self._interned = sys.intern(name)  # so that Python never hands out `self.name` in its place
        self.name, self.path = name.swapcase().swapcase(), path  # a new string, even for a single letter
        codes = list(codes_in(self.code))
        self.names = names_used_by(self.code)
        self.may_call_hash = any("hash" in code.co_names for code in codes if code.co_name != "__hash__")
        importing = [code for code in codes if dis.opmap["IMPORT_NAME"] in code.co_code[::2]]
        steps = [step for code in importing for step in dis.get_instructions(code)]
        self.imports: list[str] = sorted({step.argval for step in steps if step.opname == "IMPORT_NAME"} - {""})
        self.imported_as: dict[str, str] = {  # the original of each name in `from ... import ... as ...`
            store.argval: load.argval for load, store in pairwise(steps) if load.opname == "IMPORT_FROM"
        }
        self.packages = sorted({top_level(name) for name in self.imports})
        self.definitions = Counter(code.co_qualname for code in codes)
        ends = _last_calls(tree.body) if name == "__main__" else set()
        self.last_call_offsets = {2 * at for at, place in enumerate(self.code.co_positions()) if place[1::2] in ends}
        loops = [range(one.lineno, (one.end_lineno or 0) + 1) for one in ast.walk(tree) if isinstance(one, ast.While)]
        self.while_loops = loops[::-1]  # their lines; an inner loop comes before its outer one
        self.first_copies: dict[str, type] = {}  # by qualified name
        self.enums: dict[str, type] = {}  # that all processes share
        self.real_module: types.ModuleType | None = None  # if the user's test has imported this file too
        _BY_NAME[_identity(self.name)] = self

    def real_class(self, qualified_name: str) -> type | None:
        """Return the class of this name that the user's test has imported."""
        return _class_in(self.real_module, qualified_name)


def _announce_empty_loops(tree: ast.Module) -> None:
    """Let each loop such as `while True: pass` call SPIN(is_endless). Otherwise no other thread would run again."""
    for loop in ast.walk(tree):
        match loop:
            case ast.While(test, [ast.Pass() | ast.Continue() | ast.Expr(ast.Constant()) as body]):
                call = ast.Call(ast.Name(SPIN, ast.Load()), [ast.Constant(isinstance(test, ast.Constant))], [])
                loop.body = [ast.fix_missing_locations(ast.copy_location(ast.Expr(call), body))]


def _last_calls(block: list[ast.stmt]) -> set[tuple[int | None, int | None]]:
    """Return the last line and column of the calls after which *block* only prints or exits."""
    for statement in reversed(block):
        if isinstance(statement, ast.If):
            return _last_calls(statement.body) | _last_calls(statement.orelse)
        if isinstance(statement, ast.Try):
            return _last_calls([*statement.body, *statement.orelse, *statement.finalbody])
        if not isinstance(statement, ast.Expr | ast.Assign | ast.Raise):
            break
        calls = (node for node in ast.walk(statement) if isinstance(node, ast.Call))
        for call in calls:
            if ast.unparse(call.func) not in _ENDING_CALLS:
                return {(call.end_lineno, call.end_col_offset)}
    return set()


def _class_in(owner: Any, qualified_name: str) -> type | None:
    for name in qualified_name.split("."):
        owner = getattr(owner, "__dict__", {}).get(name)
    return owner if isinstance(owner, type) else None


compile_source: Final = cache(SourceFile)


def source_named(module_name: object) -> SourceFile | None:
    """Return the file of a program's module, class or function, given its `__name__` or `__module__`."""
    return _BY_NAME.get(_identity(module_name))


def is_copy(kind: type) -> bool:
    """Check whether the process of a program has defined a class."""
    return _identity(kind.__module__) in _BY_NAME


def first_copy(kind: type) -> type:
    """Return the class that stands for *kind* in the keys of states."""
    source = source_named(kind.__module__)
    return kind if source is None else source.first_copies.setdefault(kind.__qualname__, kind)


def public_class(kind: type) -> type:
    """Return the class that properties see in place of *kind*: the one that they can import, or the first copy."""
    source = source_named(kind.__module__)
    if source is None or source.definitions[kind.__qualname__] > 1:  # its copies may have different methods
        return kind
    return source.real_class(kind.__qualname__) or first_copy(kind)


def public_constant(thing: Any) -> Any:
    """Return a class or a member of an enumeration as properties see it, and any other constant as it is."""
    if isinstance(thing, type):
        return public_class(thing)
    if isinstance(thing, enum.Enum) and is_copy(type(thing)):
        kind: Any = public_class(type(thing))
        return kind(thing._value_) if isinstance(thing, enum.Flag) else kind.__members__.get(thing._name_, thing)
    return thing


def dump(thing: Any) -> bytes:
    """Return the pickle of *thing*. Objects of a program's classes can be loaded outside of its process too."""
    if not _BY_NAME:
        return pickle.dumps(thing, pickle.HIGHEST_PROTOCOL)
    _CopyPickler(file := io.BytesIO(), pickle.HIGHEST_PROTOCOL).dump(thing)
    return file.getvalue()


class _CopyPickler(pickle.Pickler):
    def reducer_override(self, thing: Any) -> Any:
        if not isinstance(thing, type) or (source := source_named(thing.__module__)) is None:
            return NotImplemented
        return _find_copy, (source.name, source.path, first_copy(thing).__qualname__)


def _find_copy(module: str, path: str, qualified_name: str) -> type:
    """Return the class of the running process, or else the first copy."""
    own = _class_in(sys.modules.get(module), qualified_name)
    if own is not None and is_copy(own):
        return own
    sources = [source for source in _BY_NAME.values() if (source.name, source.path) == (module, path)]
    return ChainMap(*(source.first_copies for source in reversed(sources)))[qualified_name]


class RealModules:
    """Finds the `real_module` of each source file."""

    def __init__(self) -> None:
        self._seen: dict[str, Any] = {}
        self.by_file: dict[object, types.ModuleType] = {}

    def refresh(self) -> None:
        """Look at the modules that are new. No program may have its own in `sys.modules`."""
        newest = next(reversed(sys.modules))
        if len(self._seen) != len(sys.modules) or self._seen.get(newest) is not sys.modules[newest]:
            self._seen = sys.modules.copy()
            modules = [module for module in self._seen.values() if type(module) is types.ModuleType]
            self.by_file = {vars(module).get("__file__"): module for module in modules}
            for source in _BY_NAME.values():
                source.real_module = self.by_file.get(source.path)

    def read(self, name: str, path: str) -> SourceFile:
        """Return the real file or folder at *path* as the module *name*. The same text is compiled once."""
        source = compile_source(name, path, b"" if Path(path).is_dir() else Path(path).read_bytes())
        source.real_module = self.by_file.get(path)
        return source


REAL_MODULES: Final = RealModules()
