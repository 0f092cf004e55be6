"""Notices when steps change the global variables of a library that no node has a copy of."""

from __future__ import annotations

import itertools
import marshal
import sys
import types
from collections.abc import Callable, Iterable, Iterator, Set
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Final

from checker.model.introspection import frames_from
from checker.model.support.own_code import file_of_module, package_of, top_level
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.libraries import is_service_module
from checker.objects.memory.holders import BASIC, holder_of
from checker.objects.memory.paths import contents, has_dict

MAX_OBJECTS: Final = 200  # behind one variable
MAX_MODULES: Final = 60  # of one package
_PLAIN: Final = (int, float, str, bytes, bool, type(None), tuple, list, dict, set, frozenset)
# Packages whose global variables are caches, or that only a test uses.
HARMLESS_PACKAGES: Final = frozenset(
    {"annotated_types", "attr", "attrs", "msgpack", "numpy", "pydantic", "pydantic_core", "typing_extensions"}
    | {"_pytest", "hypothesis", "mock", "numba", "pytest", "raftframe", "scenarios"}
)
# Their global variables are caches and counters too, and `control` would make each step slow.
CACHING_PACKAGES: Final = frozenset({"apscheduler", "click", "fastapi", "regex", "rich", "sqlalchemy"})


class Survey:
    """The texts of the global variables and class attributes of some packages, as they were before the steps."""

    def __init__(self) -> None:
        self._first: dict[str, dict[str, tuple[bytes | None, str]]] = {}  # see `_plain` and `_text`
        self._undo: dict[str, list[Callable[[], None]]] = {}
        self.form = "control=[{!r}]"  # a command has a flag instead

    def advice(self, variable: str) -> str:
        """Return the words that put the library of *variable* under control."""
        return f"write {self.form.format(top_level(variable))}"

    def add(self, packages: Iterable[str]) -> None:
        """Look at those of *packages* that are libraries, and new."""
        for package in set(packages) - self._first.keys() - HARMLESS_PACKAGES:
            file = file_of_module(package)
            if package and is_service_module(package) and not is_user_file(file):
                self._first[package] = {
                    name: (_plain(value), text) for name, _, value in _variables_of(package) if (text := _text(value))
                }
                with suppress(Exception):  # a foreign object may refuse to be read
                    self._undo.setdefault(package, []).extend(_undo_steps(package))

    @property
    def packages(self) -> Set[str]:
        """The libraries that the code uses."""
        return self._first.keys()

    def calling_library(self) -> str | None:
        """Return the package that has made the running call, if it is one of these."""
        modules = (frame.f_globals.get("__name__") for frame in frames_from(sys._getframe()))
        package = package_of(next(filter(is_service_module, modules), ""))
        return package if package in self._first else None

    def restore(self, package: str) -> None:
        """Give the variables of *package* their first values."""
        for undo in self._undo.get(package, ()):
            undo()

    @contextmanager
    def importing(self, package: str) -> Iterator[None]:
        """Forget *package* after one of its modules has run, so that `add` takes its registrations as first values."""
        is_unchanged = package in self.packages - CACHING_PACKAGES and not self.changed([package])
        yield
        if is_unchanged:
            del self._first[package]
            self._undo.pop(package, None)

    def changed(self, packages: Iterable[str] | None = None) -> list[str]:
        """Return the names of the variables that differ now, in these *packages* or in all."""
        found = []
        for package in sorted(self._first if packages is None else packages):
            now = {name: value for name, _, value in _variables_of(package)}
            for name, (plain, text) in self._first[package].items():
                if name not in now or not ((plain and plain == _plain(now[name])) or text == _text(now[name])):
                    found.append(name)
        return found


def _text(value: object) -> str:
    """Return the contents of *value*, or nothing if a foreign object refuses to be read."""
    with suppress(Exception):
        return repr(value if type(value) is itertools.count else contents([value], most=MAX_OBJECTS))
    return ""


def _plain(value: Any) -> bytes | None:
    """Return the bytes of plain data. While they stay equal, so does its `_text`, which is slow for a large table."""
    with suppress(ValueError):
        if type(value) in _PLAIN:
            return marshal.dumps(value, 2)  # later versions also encode shared objects
    return None


def _undo_steps(package: str) -> Iterator[Callable[[], None]]:
    """Yield the calls that restore the variables of *package*, with their containers and its own objects."""
    for name, owner, value in _variables_of(package):
        yield partial(_restore_variable, owner, name.rpartition(".")[2], value)
        things = [value]
        for thing in itertools.islice(things, MAX_OBJECTS):
            holder = BASIC.get(type(thing)) or holder_of(type(thing))
            if holder and holder.write and thing is not sys.modules:
                things += (items := holder.read(thing))
                yield partial(holder.write, thing, items)
            elif package_of(type(thing).__module__) in (package, "queue") and has_dict(thing):
                things.append(vars(thing))


def _restore_variable(owner: Any, name: str, value: object) -> None:
    if vars(owner).get(name) is not value:  # some classes refuse any assignment
        setattr(owner, name, value)


def _variables_of(package: str) -> Iterator[tuple[str, Any, Any]]:
    """Yield the dotted name, the module or class, and the value of each variable."""
    for title in sorted((name for name in sys.modules if name.partition(".")[0] == package), key=len)[:MAX_MODULES]:
        for name, value in list(getattr(sys.modules[title], "__dict__", {}).items()):
            if isinstance(value, type) and value.__module__ == title:
                members = [(part, one) for part, one in vars(value).items() if not part.startswith("__")]
                yield from ((f"{title}.{name}.{part}", value, one) for part, one in members)
            elif not name.startswith("__") and not isinstance(value, types.ModuleType):
                yield f"{title}.{name}", sys.modules[title], value
