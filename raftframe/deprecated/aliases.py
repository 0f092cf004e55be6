"""Makes the names of earlier releases work, from tables. Each package has its tables in its module `deprecated`.

An import hook serves the modules that have moved, and adds old names to a module when it has been loaded. So the rest
of the code knows no old name, and no module is imported earlier than it would be.

A *place* is text such as `checker.explore:Report`, which `pkgutil.resolve_name` understands.
"""

from __future__ import annotations

import functools
import importlib
import sys
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import Enum
from importlib.machinery import ModuleSpec
from pkgutil import resolve_name
from types import FrameType, ModuleType
from typing import Any

from attrs import Factory, define, frozen


@frozen(kw_only=True)
class Deprecations:
    """The old names of one package.

    modules: the module that replaces each old one.
    silent: the old modules that give no warning, because raftframe itself has written their import into users' files.
    names: for each module, old or current, the place that replaces each old name.
    attributes: for the place of a class, the attribute that replaces each old one.
    keywords: for the place of a function or method, the keyword that replaces each old one.
    adapters: for the place of a module or of something in it, the place of a function that needs more than a table. It
    gets the module and returns None, or gets the object and returns its replacement.
    """

    modules: Mapping[str, str] = Factory(dict)
    silent: tuple[str, ...] = ()
    names: Mapping[str, Mapping[str, str]] = Factory(dict)
    attributes: Mapping[str, Mapping[str, str]] = Factory(dict)
    keywords: Mapping[str, Mapping[str, str]] = Factory(dict)
    adapters: Mapping[str, str] = Factory(dict)

    def changed_modules(self) -> set[str]:
        """Return the current modules that get old names."""
        places = (*self.names, *self.attributes, *self.keywords, *self.adapters)
        parents = {old.rpartition(".")[0] for old in self.modules}
        return ({place.partition(":")[0] for place in places} | parents) - self.modules.keys()


def install(table: Deprecations) -> None:
    """Make the old names of *table* work."""
    finder = _Finder(table, table.changed_modules())
    sys.meta_path.insert(0, finder)
    for name in sorted(finder.changed & sys.modules.keys()):
        finder.add_old_names(sys.modules[name])


def warn(old: str, new: str) -> None:
    """Issue a DeprecationWarning for the line of the user's code that used *old*."""
    warnings.warn(f"{old} is deprecated; use {new}", DeprecationWarning, stacklevel=len(list(_own_frames())))


def _own_frames() -> Iterator[FrameType]:
    """Yield the frames from the caller's up to the user's. Like `warnings`, skip those of importing."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if "importlib._bootstrap" not in frame.f_code.co_filename:
            yield frame
            if module.split(".")[1:2] != ["deprecated"] and module != "importlib":
                return
        frame = frame.f_back


def _users_line() -> tuple[str, int]:
    *_, frame = _own_frames()
    return frame.f_code.co_filename, frame.f_lineno


@define(eq=False)
class _Finder:
    """The import hook of one table, and the loader of its old modules."""

    table: Deprecations
    changed: set[str]
    warned_at: tuple[str, int] | None = None  # the last import of an old module; its names need no second warning

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name in self.table.modules:
            is_package = any(other.startswith(f"{name}.") for other in self.table.modules)
            return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]  # a loader by its methods
        if name in self.changed:
            for finder in sys.meta_path:
                if not isinstance(finder, _Finder) and (spec := finder.find_spec(name, path, target)) is not None:
                    spec.loader = _ChangingLoader(spec.loader, self.add_old_names)  # type: ignore[assignment]
                    return spec
        return None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__
        current = importlib.import_module(self.table.modules[name])
        renamed = self.table.names.get(name, {})
        public = getattr(current, "__all__", [one for one in vars(current) if not one.startswith("_")])
        vars(module).update(__all__=[*public, *renamed], __getattr__=self._getattr_of(name, current))
        if name not in self.table.silent and not _is_imported_as_parent(name):
            home = current.__name__
            changes = ", ".join(f"{old} is {_shown(new).removeprefix(f'{home}.')}" for old, new in renamed.items())
            warn(f"the module {name}", _shown(home) + (f" ({changes})" if changes else ""))
            self.warned_at = _users_line()

    def add_old_names(self, module: ModuleType) -> None:
        """Apply all rows of the table that are about *module*."""
        name = module.__name__
        vars(module)["__getattr__"] = self._getattr_of(name, None, vars(module).get("__getattr__"))
        for path, renamed in _rows_of(name, self.table.attributes):
            kind = getattr(module, path)
            for old, new in renamed.items():
                type.__setattr__(kind, old, _OldAttribute(f"{kind.__name__}.{old}", new))
        for path, renamed in _rows_of(name, self.table.keywords):
            _replace(module, path, functools.partial(_with_old_keywords, renamed=renamed))
        for path, adapter in _rows_of(name, self.table.adapters):
            if path:
                _replace(module, path, resolve_name(adapter))
            else:
                resolve_name(adapter)(module)

    def _getattr_of(
        self, module: str, current: ModuleType | None, otherwise: Callable[[str], object] | None = None
    ) -> Callable[[str], object]:
        """Return `__getattr__` for *module*. If it is an old one, *current* replaces it."""

        def find(name: str) -> object:
            place = self.table.names.get(module, {}).get(name)
            if place is None and f"{module}.{name}" in self.table.modules:
                return importlib.import_module(f"{module}.{name}")
            if place is None and current is not None and not name.startswith("__") and hasattr(current, name):
                place = f"{current.__name__}:{name}"
            if place is None and otherwise is not None:
                return otherwise(name)
            if place is None:
                raise AttributeError(f"module {module!r} has no attribute {name!r}")
            is_probe = sys._getframe(1).f_code.co_name == "_handle_fromlist"  # `from package import` asks twice
            if (
                not is_probe
                and module not in self.table.silent
                and (current is None or _users_line() != self.warned_at)
            ):
                warn(f"{module}.{name}", _shown(place))
            return resolve_name(place)

        return find


@define
class _ChangingLoader:
    """Loads a module with *loader*, then calls *change* on it."""

    loader: Any  # any loader of the import system
    change: Callable[[ModuleType], None]

    def __getattr__(self, name: str) -> object:
        return getattr(self.loader, name)

    def exec_module(self, module: Any) -> None:
        module.__loader__ = module.__spec__.loader = self.loader
        self.loader.exec_module(module)
        self.change(module)


@frozen
class _OldAttribute:
    """An old attribute, method or member of an enumeration."""

    old: str
    new: str

    def __get__(self, instance: object, owner: type) -> object:
        if instance is None and not issubclass(owner, Enum):
            return getattr(owner, self.new, self)  # no warning: tools read all attributes of a class
        warn(self.old, self.new)
        return getattr(owner if instance is None else instance, self.new)


def _with_old_keywords(function: Callable[..., object], renamed: Mapping[str, str]) -> Callable[..., object]:
    @functools.wraps(function)
    def call(*arguments: object, **keywords: object) -> object:
        for old in renamed.keys() & keywords.keys() if keywords else ():
            warn(f"the keyword {old}= of {function.__qualname__.removesuffix('.__init__')}", f"{renamed[old]}=")
            keywords[renamed[old]] = keywords.pop(old)  # `attrs.evolve` passes both, and the old one has the change
        return function(*arguments, **keywords)

    return call


def _rows_of(module: str, rows: Mapping[str, Any]) -> list[tuple[str, Any]]:
    return [(place.partition(":")[2], row) for place, row in rows.items() if place.partition(":")[0] == module]


def _replace(module: ModuleType, path: str, wrap: Callable[[Any], object]) -> None:
    *owners, name = path.split(".")
    owner = functools.reduce(getattr, owners, module)
    setattr(owner, name, wrap(getattr(owner, name)))


def _shown(place: str) -> str:
    """Return how to write *place* today. A place that serves only old programs says it in `ADVICE`."""
    module, _, name = place.partition(":")
    if module.split(".")[1:2] == ["deprecated"]:
        advice: Mapping[str, str] = importlib.import_module(module).ADVICE
        return advice.get(name) or advice[""]
    return place.replace(":", ".")


def _is_imported_as_parent(package: str) -> bool:
    """Check whether *package* is imported on the way to one of its modules, which gets the warning."""
    frame: FrameType | None = sys._getframe(2)
    while frame is not None and "importlib._bootstrap" in frame.f_code.co_filename:
        if str(frame.f_locals.get("name")).startswith(f"{package}."):
            return True
        frame = frame.f_back
    return False
