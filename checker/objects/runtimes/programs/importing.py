"""Imports the project's modules for one process. By default, all processes share one import of a library.

Python's own machinery would read the real disk for each process, and hold a real lock while a module's code waits.

Processes cannot share the project's modules, because a program's classes and constants can depend on its arguments.
"""

from __future__ import annotations

import builtins
import importlib
import os
import sys
import types
from collections.abc import Callable, Iterable
from functools import cache
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec, spec_from_file_location
from itertools import filterfalse
from pathlib import Path
from typing import Any, Final, NamedTuple

from checker.errors import CannotCheckError
from checker.model.support.own_code import ROOT, top_level
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.libraries import SHARED_NAMES, is_service_module
from checker.objects.ground.redirects import outside
from checker.objects.ground.sources import REAL_MODULES, SourceFile
from checker.objects.memory.survey import HARMLESS_PACKAGES
from checker.objects.runtimes.programs.hashing import ProcessHash
from checker.objects.runtimes.programs.sharing import library_changes, make_changes_private
from checker.objects.runtimes.threads.stacks import passes_on
from checker.objects.runtimes.threads.usage import ThreadUsage
from checker.objects.world.guard import GUARD
from checker.objects.world.native_calls import note_extension
from checker.objects.world.process import HIDDEN, REAL_HASH, NodeProcess, is_stub

_BOOTSTRAP: Final[Any] = vars(importlib)["_bootstrap"]
_EXTENSIONS: Final = tuple(EXTENSION_SUFFIXES)
_MOST_COPIED_BYTES: Final = 200_000  # of a library's source, since each node executes it again in each run


class ModuleLocation(NamedTuple):
    """The file of a module, and the folders of a package. A namespace package has no file."""

    file: str | None
    folders: tuple[str, ...] | None

    @property
    def path(self) -> str:
        """Return the file, or else the first folder."""
        return self.file or (self.folders or [""])[0]


class ProjectFiles:
    """Finds and reads the files of one system's programs, each once.

    *initial* has the code of the system's own functions. on_source(file) is called before a process executes a file.
    """

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is

    def __init__(self, initial: Iterable[types.CodeType], on_source: Callable[[SourceFile], None]) -> None:
        self._initial, self.on_source = initial, on_source
        self.real_path = sys.path[:]
        self._locations: dict[tuple[str, ...], ModuleLocation | None] = {}
        self._scripts: dict[tuple[str, ...], str] = {}
        self._sources: dict[tuple[str, str], SourceFile] = {}
        self._usages: dict[frozenset[SourceFile], ThreadUsage] = {}
        self.generated: dict[SourceFile, types.ModuleType] = {}  # by protoc; they hold no state, and are shared

    def script(self, name: str, *folders: str) -> str:
        """Return the path of a script in the first of *folders* that has it. Raise CannotCheckError if none does."""
        if (name, *folders) not in self._scripts:
            with outside():
                paths = [path for folder in folders for path in (Path(folder, name), Path(folder, name, "__main__.py"))]
                found = next(filter(os.path.isfile, paths), None)
                if found is None:
                    places = " or ".join(dict.fromkeys(folders))
                    raise CannotCheckError(f"there is no script {name} in {places}: give its path, or `-m MODULE`")
                _expect_python(found)
                self._scripts[name, *folders] = str(found.resolve())
        return self._scripts[name, *folders]

    def locate(self, name: str, folders: Iterable[str] | None) -> ModuleLocation | None:
        """Return where the source of a module is, in the *folders* of its package or else on `sys.path`."""
        key = name, *(sys.path if folders is None else folders)
        if name in SHARED_NAMES:  # or our package would hide a folder without `__init__.py`
            key = tuple(part for part in key if part != str(ROOT))
        if key not in self._locations:
            path = [os.path.abspath(folder) for folder in key[1:] if isinstance(folder, str)]  # noqa: PTH100  # resolves `..`
            with outside():
                self._locations[key] = _locate(name, path, is_top_level=folders is None)
        return self._locations[key]

    def source(self, name: str, path: str) -> SourceFile:
        """Return the compiled file."""
        if (name, path) not in self._sources:
            with outside(), GUARD.paused():
                self._sources[name, path] = REAL_MODULES.read(name, path)
                library_changes(self._sources[name, path].text)  # parsing may warn, which the program must not see
        return self._sources[name, path]

    def usage(self, sources: frozenset[SourceFile]) -> ThreadUsage:
        """Return how a process that has imported *sources* uses locks and threads."""
        if sources not in self._usages:
            self._usages[sources] = ThreadUsage([*self._initial, *(source.code for source in sources)])
        return self._usages[sources]


def _expect_python(script: Path) -> None:
    if script.suffix != ".py":
        with script.open("rb") as file:
            line = file.readline(200)
        is_other = b"python" not in line and b"uv run" not in line if line.startswith(b"#!") else bool(script.suffix)
        if is_other or b"\0" in line:
            raise CannotCheckError(f"{script.name} is not a Python script: for other languages, use a PipeSystem")


def _locate(name: str, path: list[str], *, is_top_level: bool) -> ModuleLocation | None:
    own, sys.path = sys.path, path if is_top_level else sys.path
    try:
        spec = _BOOTSTRAP._find_spec(name, None if is_top_level else path)
        if spec is None or (spec.origin is not None and not spec.origin.endswith((".py", *_EXTENSIONS))):
            return None
        folders = spec.submodule_search_locations
        return (
            ModuleLocation(spec.origin, None if folders is None else tuple(folders)) if spec.origin or folders else None
        )
    finally:
        sys.path = own


@cache
def _is_small_library(name: str, location: ModuleLocation) -> bool:
    """Check whether a library is cheap to import again. A C extension can be loaded only once."""
    if name in HARMLESS_PACKAGES or not is_service_module(name):
        return False
    with outside():
        files = [file for folder in location.folders or () for file in Path(folder).rglob("*")] or [Path(location.path)]
        size = sum(file.stat().st_size for file in files if file.suffix == ".py")
    return size <= _MOST_COPIED_BYTES and not any(file.suffix == ".so" for file in files)


@cache
def _load_extension(name: str, file: str) -> types.ModuleType:
    """Load a C extension for all processes. The modules that it imports are those of the running one."""
    with GUARD.paused():
        spec: Any = spec_from_file_location(name, file)
        module = sys.modules[name] = module_from_spec(spec)
        spec.loader.exec_module(module)
    return module


class Importer:
    """The imports of one process. The *package* of `-m` belongs to the project even if it is installed."""

    IS_ENVIRONMENT = True  # all that it holds follows from the modules of the process

    def __init__(
        self, process: NodeProcess, files: ProjectFiles, package: str, step: Any, *, copies_libraries: bool
    ) -> None:
        self._process, self._files, self._step, self._copies_libraries = process, files, step, copies_libraries
        self._package = package if is_service_module(package) else ""
        self._sources: frozenset[SourceFile] = frozenset()

    def is_own(self, name: str) -> bool:
        """Check whether the process gets its own copy of the module *name*."""
        top = top_level(name)
        if self._process.modules.get(top) is not HIDDEN:
            return True
        location = self._files.locate(top, None)
        return location is not None and (
            top == self._package
            or is_user_file(location.path)
            or (self._copies_libraries and _is_small_library(top, location))
        )

    @passes_on
    def load(self, name: str) -> Any:
        """Return a module for which `is_own` holds. Execute it if the process has not done so."""
        self._hide(top_level(name))
        location = None if name in sys.modules else self._locate(name)
        if name in sys.modules:  # its package may have imported it
            return sys.modules[name]
        if location is None:
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)
        if location.path.endswith(_EXTENSIONS):
            self._process.set_module(name, HIDDEN)  # The first load must not stay in the real `sys.modules`.
            self._process.set_module(
                name, REAL_MODULES.by_file.get(location.path) or _load_extension(name, location.path)
            )
            note_extension(name, location.path)
        elif (source := self._files.source(name, location.path)) in self._files.generated:
            self._process.set_module(name, self._files.generated[source])
        else:
            self._execute_new(source, location)
        parent, _, child = name.rpartition(".")
        if parent:
            setattr(sys.modules[parent], child, sys.modules[name])
        return sys.modules[name]

    @passes_on
    def _execute_new(self, source: SourceFile, location: ModuleLocation) -> None:
        name, module = source.name, types.ModuleType(source.name)
        _describe(module, name, location)
        self._process.set_module(name, module)
        try:
            if name.endswith("_pb2"):
                module.__name__ = sys.intern(name)  # so its classes count as those of a library
                _run(source.code, module)
                self._files.generated[source] = module
            else:
                self._execute(source, module)
        except Exception:
            self._process.set_module(name, HIDDEN)
            raise

    @passes_on
    def run_script(self, main: types.ModuleType, file: str) -> None:
        """Execute *file* in the module *main*."""
        source = self._files.source("__main__", file)
        main.__name__, main.__file__ = source.name, file
        self._execute(source, main)

    @passes_on
    def run_module(self, main: types.ModuleType, name: str) -> None:
        """Do what `python -m` does. Raise CannotCheckError if there is no such module."""
        is_known = self._files.locate(top_level(name), None) is not None
        location = self._locate(name) if is_known else None
        if location is not None and location.folders is not None:
            name = f"{name}.__main__"
            location = self._locate(name)
        if location is None:
            raise CannotCheckError(
                f"there is no module {name} in {sys.path[0]}: begin the command with PYTHONPATH=FOLDER"
            )
        _describe(main, name, location)
        sys.argv[0] = location.path
        self.run_script(main, location.path)

    @passes_on
    def _locate(self, name: str) -> ModuleLocation | None:
        parent = name.rpartition(".")[0]
        return self._files.locate(name, getattr(importlib.import_module(parent), "__path__", ()) if parent else None)

    @passes_on
    def _execute(self, source: SourceFile, module: types.ModuleType) -> None:
        self._sources |= {source}
        self._step.usage = self._files.usage(self._sources)
        self._files.on_source(source)
        make_changes_private(source, self.is_own)
        if source.may_call_hash and builtins.hash is REAL_HASH:  # a salt makes the state after each restart a new one
            builtins.hash = ProcessHash(self._process.hash_seed)
        if "modules" in source.names:
            self._process.expect_stubs()
        for top in source.packages:  # an `import` statement takes what `sys.modules` has, and asks nobody
            if top in sys.modules and (self.is_own(top) or _is_of_user(sys.modules[top])):
                self._hide(top)
        _run(source.code, module)

    def _hide(self, top: str) -> None:
        """Hide a package of the real process, apart from its stubs."""
        if top not in self._process.modules and top in sys.modules:
            is_package, start = hasattr(sys.modules[top], "__path__"), f"{top}."
            inner = [name for name in list(sys.modules) if name.startswith(start)] if is_package else []
            if top in SHARED_NAMES:  # the simulator needs its other modules
                folders = getattr(self._files.locate(top, None), "folders", None) or ()
                inner = [name for name in inner if self._files.locate(".".join(name.split(".")[:2]), folders)]
            for name in filterfalse(is_stub, (top, *inner)):
                self._process.set_module(name, HIDDEN)


@passes_on
def _run(code: types.CodeType, module: types.ModuleType) -> None:
    vars(module)["__builtins__"] = sys.modules["builtins"]
    types.FunctionType(code, vars(module))()  # unlike `exec`, it leaves no C function on the stack


def _is_of_user(module: Any) -> bool:
    space = getattr(module, "__dict__", {})
    file = space.get("__file__")
    return isinstance(file, str) and file.endswith(".py") and is_user_file(file)


def _describe(module: types.ModuleType, name: str, location: ModuleLocation) -> None:
    """Set the attributes that say where *module* comes from."""
    loader = None if location.file is None else SourceFileLoader(name, location.file)
    spec = module.__spec__ = ModuleSpec(name, loader, origin=location.file)
    if location.folders is not None:
        module.__path__ = spec.submodule_search_locations = list(location.folders)
    module.__file__, module.__loader__, module.__package__ = location.file, loader, spec.parent
