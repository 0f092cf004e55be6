"""Lets a package export names whose modules are slow to import."""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable
from functools import cache
from importlib import import_module
from pathlib import Path


def lazy_getattr(package: str) -> Callable[[str], object]:
    """Return a `__getattr__` for *package* that imports a name when it is first used.

    The imports are those that the package has below `if TYPE_CHECKING:`, so type checkers see the same names.
    """

    def find(name: str) -> object:
        module = sys.modules[package]
        if name not in module.__all__:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        return getattr(import_module(_origins(str(module.__file__))[name]), name)

    return find


@cache
def _origins(path: str) -> dict[str, str]:
    """Return the module of each name that the file *path* imports."""
    imports = [one for one in ast.walk(ast.parse(Path(path).read_bytes())) if isinstance(one, ast.ImportFrom)]
    return {alias.name: str(one.module) for one in imports for alias in one.names}
