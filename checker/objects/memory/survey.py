"""Notices when steps change the global variables of a library that no node has a copy of."""

from __future__ import annotations

import itertools
import sys
import types
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

from checker.objects.ground.installation import is_user_file
from checker.objects.ground.libraries import is_service_module
from checker.objects.memory.paths import contents

MAX_OBJECTS: Final = 200  # behind one variable
MAX_MODULES: Final = 60  # of one package
# Packages whose global variables are caches, or that only a test uses.
HARMLESS_PACKAGES: Final = frozenset(
    {"annotated_types", "attr", "attrs", "msgpack", "numpy", "pydantic", "pydantic_core", "typing_extensions"}
    | {"_pytest", "hypothesis", "mock", "numba", "pytest", "raftframe", "scenarios"}
)


class Survey:
    """The texts of the global variables and class attributes of some packages, as they were before the steps."""

    def __init__(self) -> None:
        self._first: dict[str, dict[str, str]] = {}
        self.form = "control=[{!r}]"  # a command has a flag instead

    def advice(self, variable: str) -> str:
        """Return the words that put the library of *variable* under control."""
        return f"write {self.form.format(variable.partition('.')[0])}"

    def add(self, packages: Iterable[str]) -> None:
        """Look at those of *packages* that are libraries, and new."""
        for package in set(packages) - self._first.keys() - HARMLESS_PACKAGES:
            file = getattr(sys.modules.get(package), "__file__", None)
            if package and is_service_module(package) and not is_user_file(file):
                self._first[package] = _texts_of(package)

    def changed(self) -> list[str]:
        """Return the names of the variables that differ now."""
        found = []
        for package, first in sorted(self._first.items()):
            now = _texts_of(package)
            found += [name for name in first if now.get(name) != first[name]]
        return found


def _texts_of(package: str) -> dict[str, str]:
    names = sorted((name for name in sys.modules if name.partition(".")[0] == package), key=len)
    found = {}
    for module in names[:MAX_MODULES]:
        for name, value in _variables_of(sys.modules[module], module):
            with suppress(Exception):  # the text of a foreign object
                found[name] = repr(value if type(value) is itertools.count else contents([value], most=MAX_OBJECTS))
    return found


def _variables_of(module: Any, title: str) -> Iterator[tuple[str, Any]]:
    for name, value in list(getattr(module, "__dict__", {}).items()):
        if isinstance(value, type) and value.__module__ == title:
            members = [(part, one) for part, one in vars(value).items() if not part.startswith("__")]
            yield from ((f"{title}.{name}.{part}", one) for part, one in members)
        elif not name.startswith("__") and not isinstance(value, types.ModuleType):
            yield f"{title}.{name}", value
