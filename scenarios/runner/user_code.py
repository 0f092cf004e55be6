"""Imports the objects that a command line or a header names: systems, applications, state maps and properties.

An import runs the module, so a scenario is as trusted as any test. A file without `system:` can name only modules that
are installed or belong to the project. Of the objects in a module, a header may call only these:

* `app:` takes a class with the methods of an application, and calls the function `parse_operation` of its module.
* `state_map:` takes a subclass of `StandardStateMap`.
* `invariant:` takes a property class of the checker, or a function whose only parameter is `states` or `servers`. In a
  file with `system:`, it takes any function.
* `system:` takes a system. It also takes a function that returns one, unless that function is in an installed package.
"""

from __future__ import annotations

import importlib
import inspect
import os
import signal
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from operator import attrgetter
from pathlib import Path
from typing import Any, Final

from checker.errors import USER_ERRORS, UsageError, did_you_mean
from checker.model.abilities import abilities_of
from checker.model.describing.description import show
from checker.model.factories import record_factory
from checker.model.state_space import initial_state, validate_system
from checker.model.step_runner import describe_error
from checker.model.support.activity import ACTIVITY
from checker.model.system import ActorId, System
from checker.traces.pytest_file import ImportableName
from raftframe.name_clashes import explain_name_clash
from scenarios.language.loaded import WITHOUT_INFERENCE
from scenarios.runner.importing import Folders

_ADAPTERS: Final[dict[tuple[int, int | None], tuple[object, object]]] = {}  # each with its factory, whose id must last


def load_name(reference: str, expected: str) -> Any:  # a user's object of any kind
    """Return the object that *reference* names: `FILE.py:NAME` or `package.module:NAME`.

    Errors say that it should be *expected*.
    """
    module_path, colon, name = reference.rpartition(":")
    if not colon or not module_path or not name:
        raise UsageError(f"{reference!r} does not name {expected}: write FILE.py:NAME or package.module:NAME")
    with _keeping_signal_handlers(), ACTIVITY.task("importing your module"):
        file, _ = file_and_name(reference)
        module = _load_file(file) if file else _load_module(module_path, expected)
    if not hasattr(module, variable := name.removesuffix(WITHOUT_INFERENCE)):
        names = [key for key in vars(module) if not key.startswith("_")]
        raise UsageError(f"{module_path} has no {variable!r}; {did_you_mean(variable, names)}")
    if variable != name and not is_adapter(getattr(module, variable)):
        raise UsageError(f"{variable} has no {WITHOUT_INFERENCE[1:]}; leave that out")
    return attrgetter(name)(module)


@contextmanager
def _keeping_signal_handlers() -> Iterator[None]:
    """Undo the handlers that a server's module installs. With `sys.exit(0)` in one, Ctrl-C would look like a pass."""
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            if handler is not None and signal.getsignal(number) is not handler:
                signal.signal(number, handler)


def file_and_name(reference: str) -> tuple[Path | None, str]:
    """Return the whole path of the file in *reference*, or None if it names a module, and the name of its object."""
    place, _, name = reference.rpartition(":")
    return Path(place).resolve() if place.endswith(".py") else None, name


def folders_of_files(references: Iterable[str]) -> Folders:
    """Return the folders with the modules of the files in *references*, and with the modules that these import."""
    beside = [
        folder for file, _ in map(file_and_name, references) if file for folder in (file.parent, module_of(file)[1])
    ]
    return tuple(dict.fromkeys((*beside, Path.cwd())))


def module_of(file: Path) -> tuple[str, Path]:
    """Return the name of the module in *file*, and the folder above its outermost package."""
    name, folder = file.stem, file.parent
    while (folder / "__init__.py").is_file():
        name, folder = f"{folder.name}.{name}", folder.parent
    return name, folder


def _load_file(path: Path) -> Any:  # a module
    """Import the module in the file at *path*. Its folder is on the module path, see `folders_of_files`."""
    if not path.is_file():
        raise UsageError(f"there is no file {path}")
    name, _ = module_of(path)
    try:
        module = importlib.import_module(name)
    except USER_ERRORS as error:
        raise UsageError(f"{path} cannot be loaded: {describe_error(error)}{_name_clash(error)}") from error
    loaded_from = getattr(module, "__file__", None)
    if loaded_from is None or Path(loaded_from).resolve() != path:
        other = loaded_from or "a module of its own"
        raise UsageError(f"{path}: Python finds {other} by this name; rename one of them")
    return module


def _load_module(name: str, expected: str) -> Any:  # a module
    try:
        return importlib.import_module(name)
    except ImportError as error:
        raise UsageError(f"{name} does not lead to {expected}: {error}{_name_clash(error)}") from error
    except USER_ERRORS as error:  # the module's own code
        raise UsageError(f"{name} cannot be loaded: {describe_error(error)}{_name_clash(error)}") from error


def _name_clash(error: BaseException) -> str:
    advice = explain_name_clash(describe_error(error), [])
    return f"\n  {advice}" if advice else ""


def load_system(reference: str, servers: int | None) -> System:
    """Return the system that *reference* names. It is a System, or a function that makes one and may take `servers`.

    With *servers*, sampled runs draw no other number.
    """
    named = load_name(reference, "a system")
    try:
        system = _system(reference, named, servers)
        return fix_size() if servers is not None and (fix_size := abilities_of(system).with_fixed_size) else system
    except UsageError:
        raise
    except USER_ERRORS as error:
        raise UsageError(f"{reference} makes no system: it raised {describe_error(error)}") from error


def is_adapter(system: object) -> bool:
    """Check whether *system* is an adapter, without the slow import of its class. It changes its size by itself."""
    return hasattr(type(system), WITHOUT_INFERENCE[1:])


def _call_factory(reference: str, factory: Any, servers: int | None) -> Any:
    """Return the system that *factory* makes. The scenarios of a command share an adapter, and so its probes.

    Only the command line turns that on, because a test in Python may patch the factory's inputs between two calls.
    """
    if (id(factory), servers) in _ADAPTERS:
        return _ADAPTERS[id(factory), servers][0]
    arguments = {"servers": servers} if servers is not None else {}
    made = factory(**arguments)
    record_factory(made, *module_and_name(reference), arguments)
    if os.environ.get("RAFTFRAME_PROBE_CACHE") == "on" and is_adapter(made):
        _ADAPTERS[id(factory), servers] = made, factory
    return made


def _system(reference: str, found: Any, servers: int | None) -> System:
    if inspect.isclass(found) or not isinstance(found, System):
        if not callable(found):
            raise UsageError(f"{reference} is neither a system nor a function that makes one: {show(found)}")
        if servers is not None and "servers" not in inspect.signature(found).parameters:
            if is_adapter(made := _call_factory(reference, found, None)):
                return _system(reference, made, servers)
            raise UsageError(f"{reference} takes no `servers`: leave --servers out")
        found = _call_factory(reference, found, servers)
    elif servers is not None and (with_servers := abilities_of(found).with_servers):
        # If only this size cannot start, that fails the runs of this size, and no others.
        _system(reference, found, None)
        resized: System = with_servers(servers)
        return resized
    system: System = found
    try:
        validate_system(system)
    except UsageError as error:
        raise UsageError(f"{reference}: {error}") from error
    for actor in system.actors:
        _check_initial_state(reference, system, actor)
    return system


def module_and_name(reference: str) -> tuple[str, str]:
    place, _, name = reference.rpartition(":")
    return module_of(Path(place).resolve())[0] if place.endswith(".py") else place, name


def _check_initial_state(reference: str, system: System, actor: ActorId) -> None:
    """Raise UsageError if the initial state of *actor* cannot be compared, which every search needs."""
    state, again = initial_state(system, actor), initial_state(system, actor)
    try:
        bool(state == again)
    except USER_ERRORS as error:
        reason = f"the initial state of {actor} cannot be compared: it raised {describe_error(error)}"
        raise UsageError(f"{reference}: {reason}") from error


def located(reference: str, scenario: str | Path) -> str:
    """Return the *reference* of a header with the whole path of its file, which is beside *scenario* or here."""
    place, _, name = reference.rpartition(":")
    if not place.endswith(".py"):
        return reference
    beside = Path(scenario).parent / place
    return f"{(beside if beside.is_file() or not Path(place).is_file() else Path(place)).resolve()}:{name}"


def reported_name(reference: str, settings: Iterable[tuple[str, str]] = ()) -> str:
    """Return *reference* as a verdict shows it: a file below the current folder is relative to that folder."""
    file, name = file_and_name(reference := reference.removesuffix(WITHOUT_INFERENCE))
    if file and file.is_relative_to(Path.cwd()):
        reference = f"{file.relative_to(Path.cwd()).as_posix()}:{name}"
    chosen = ", ".join(map("=".join, settings))
    return f"{reference} ({chosen})" if chosen else reference


def reference_for(scenario: Path, reference: str) -> str:
    """Return the *reference* of a command line for the header of the file *scenario*: its path is relative to that."""
    file, name = file_and_name(reference)
    return f"{Path(os.path.relpath(file, scenario.resolve().parent)).as_posix()}:{name}" if file else reference


def importable_name(reference: str, arguments: str | None = None) -> ImportableName:
    """Return how a test imports the object that *reference* names.

    With *arguments*, the object may be a function that makes a system; then the test calls it with them.
    """
    named = load_name(reference, "a system")
    module, name = module_and_name(reference)
    is_system = isinstance(named, System) and not inspect.isclass(named)
    return ImportableName.of(sys.modules[module], name, None if is_system else arguments)
