"""Finds the handlers that read an attribute which `ignore=` names, from their source.

A merged state keeps the ignored values that it was first reached with. So `if self.hits == 5` may never hold. Updates
such as `self.hits += 1` and `self.seen.append(x)` are harmless, and so is logging.

A read through `getattr` names the attribute only in a string, so it is not found.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterable, Iterator
from types import CodeType

from checker.model.describing.statements import function_source


def describe_ignored_reads(functions: Iterable[tuple[CodeType, set[str]]], ignored: Iterable[str]) -> list[str]:
    """Return a warning for each attribute in *ignored* that one of *functions*, which come with their names, reads."""
    attributes, readers = {entry.rpartition(".")[2] for entry in ignored}, dict[str, set[str]]()
    for code, names in functions:
        if code.co_name in ("__repr__", "__str__") or not (used := attributes & names):
            continue
        spellings = {name[max(0, name.find("__")) :] if name[0] == "_" else name: name for name in used}  # unmangled
        spellings |= {name: name for name in used}
        statements = {statement for line in function_source(code).statements.values() for statement in line}
        for spelling in (name for statement in statements for name in _reads(statement, spellings)):
            readers.setdefault(spellings[spelling], set()).add(code.co_qualname)
    return [
        f"{min(readers[name])} reads `{name}`, which ignore= names, so it may have seen a stale value, and a branch "
        "may be untested: take it out of ignore="
        for name in sorted(readers)
    ]


def _reads(node: ast.AST, names: Collection[str]) -> Iterator[str]:
    """Yield the *names* whose values *node* uses, apart from its nested statements."""
    match node:
        case ast.Assign([ast.Name()]):  # a local variable may have the name of an attribute
            pass
        case ast.AugAssign(target) | ast.Assign([target]) | ast.Delete([target]) | ast.Expr(ast.Call(target)) if (
            _is_within(target, names)
        ):
            return
        case ast.Call(ast.Name("print") | ast.Attribute(attr="debug" | "info" | "warning")):
            return
        case ast.Attribute(attr=name, ctx=ast.Load()) | ast.Name(name, ast.Load()) if name in names:
            yield name
    for child in ast.iter_child_nodes(node):
        is_function = isinstance(node, ast.Call) and child is node.func and _name_of(child) in names  # with a cache
        if not isinstance(child, ast.stmt) and not is_function:
            yield from _reads(child, names)


def _name_of(node: ast.AST) -> str:
    return node.attr if isinstance(node, ast.Attribute) else node.id if isinstance(node, ast.Name) else ""


def _is_within(target: ast.expr, names: Collection[str]) -> bool:
    """Check whether *target* is one of the attributes *names*, or a part of one."""
    has_owner = isinstance(target, ast.Attribute | ast.Subscript) and _is_within(target.value, names)
    return has_owner or _name_of(target) in names
