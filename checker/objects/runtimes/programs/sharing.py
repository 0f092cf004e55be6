"""Finds the lines of a program that change the standard library, which all processes share.

It reads the source. A comparison of the library's variables would miss those in C, and find mostly caches.
"""

from __future__ import annotations

import ast
import builtins
import re
import sys
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import PurePath
from typing import Final

from checker.model.support.own_code import top_level
from checker.objects.ground.sources import SourceFile

_SETTER: Final = re.compile(r"(set|register|unregister|install|add_|addaudit)\w*|add|append|extend|insert|update|clear")
_PRIVATE_OR_HARMLESS: Final = re.compile(
    r"""(atexit|bisect|faulthandler|gc|operator|os|random|signal)\.(set|register|unregister|add|environ).*
    | asyncio\.set_event_loop | decimal\.setcontext | multiprocessing\.set_start_method
    | logging\.(root\.setLevel|setLoggerClass|setLogRecordFactory) | pdb\.set_trace | socket\.setdefaulttimeout
    | sqlite3\.register_.* | sys\.(argv|path|std(in|out|err))\b.* | tempfile\.tempdir | urllib\.request\.install_opener
    | sys\.(setrecursionlimit|setswitchinterval|set_int_max_str_digits|unraisablehook|dont_write_bytecode)
    | (sys|threading)\.excepthook | warnings\.(show|format)warning | .*\.(allow_reuse_address|setup)
    """,
    re.VERBOSE,
)
_SHARED_BUILTINS: Final = frozenset(vars(builtins)) - {"print", "hash", "_"}
_SHARED_GAP: Final = (
    "{} ({}:{}) can change the standard library, which all nodes and restarts shared: that is safe only if every "
    "process makes the same change at its start"
)


@cache
def shared_changes(source: SourceFile) -> list[str]:
    """Return a warning for each assignment to the standard library, and each call of a setter, that is not modelled."""
    nodes = list(ast.walk(ast.parse(source.text)))
    imported = _imported_variables(nodes)
    lines: dict[str, int] = {}
    for node in nodes:
        if isinstance(node, ast.Attribute | ast.Subscript) and not isinstance(node.ctx, ast.Load):
            lines.setdefault(_full_name(node, imported), node.lineno)
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("setattr", "delattr") and node.args[1:]:
            owner, key = node.args[:2]
            suffix = f".{key.value!s}" if isinstance(key, ast.Constant) else ""
            lines.setdefault(_full_name(owner, imported) + suffix, node.lineno)
        elif isinstance(node, ast.Call):
            name = _full_name(node.func, imported)
            if _SETTER.fullmatch(name.rpartition(".")[2]):
                lines.setdefault(name, node.lineno)
    return [
        _SHARED_GAP.format(name, PurePath(source.path).name, line) for name, line in lines.items() if _is_shared(name)
    ]


def _is_shared(name: str) -> bool:
    package, _, rest = name.partition(".")
    if package == "builtins":
        return rest in _SHARED_BUILTINS
    return package in sys.stdlib_module_names and not _PRIVATE_OR_HARMLESS.fullmatch(name)


def _imported_variables(nodes: list[ast.AST]) -> dict[str, str]:
    """Return the full name of each import that no variable hides, and of each alias that is assigned once."""
    stores = Counter(node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store))
    stores.update(node.arg for node in nodes if isinstance(node, ast.arg))
    imported = {variable: name for variable, name in _imports(nodes) if variable not in stores}
    for node in nodes:
        match node:
            case ast.Assign([ast.Name(alias)], ast.Name() | ast.Attribute() as value) if stores[alias] == 1:
                imported[alias] = _full_name(value, imported)
    return imported


def _imports(nodes: list[ast.AST]) -> Iterator[tuple[str, str]]:
    """Yield each imported variable with its full name."""
    for node in nodes:
        if isinstance(node, ast.Import):
            for alias in node.names:
                package = top_level(alias.name)
                yield (alias.asname, alias.name) if alias.asname else (package, package)
        elif isinstance(node, ast.ImportFrom) and not node.level:
            yield from ((alias.asname or alias.name, f"{node.module}.{alias.name}") for alias in node.names)


def _full_name(node: ast.expr, imported: dict[str, str]) -> str:
    """Return the dotted name of *node*. Its first part is empty unless it is imported."""
    if isinstance(node, ast.Attribute):
        return f"{_full_name(node.value, imported)}.{node.attr}"
    if isinstance(node, ast.Subscript):
        return _full_name(node.value, imported)
    return imported.get(node.id, "") if isinstance(node, ast.Name) else ""
