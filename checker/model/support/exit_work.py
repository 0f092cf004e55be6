"""Finds the work that the user's modules have left for the end of this process.

An invariant may collect what it sees, and write that at exit. A worker process collects into its own copy, which is
lost. So commands start no workers by default while there is such work.
"""

from __future__ import annotations

import atexit
import gc
import io
import os
import stat
import sys
import sysconfig
import weakref
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import compress
from pathlib import Path
from typing import Any, Final

from checker.model.support.own_code import file_of_module, origin_of, top_level

_ONLY_CLEAN_UP: Final = frozenset(
    {"logging", "weakref", "multiprocessing", "concurrent", "tempfile", "site", "rlcompleter", "readline"}
    | {"numba", "llvmlite", "certifi", "colorama", "grpc", "ray", "sys"}
)
"""The packages whose exit handlers are known to write no results. Any other handler may."""
_WRITING_TYPES: Final = frozenset(map(object.__hash__, (weakref.finalize, io.BufferedWriter, io.BufferedRandom)))


def find_exit_work() -> str | None:
    """Describe something that writes when this process ends, or return None. Frozen objects are not seen."""
    return next(_exit_handlers(), None) or next(_unfinished_objects(), None)


def flush_open_files() -> None:
    """Flush all files. A collection may close the file below a buffer first, which loses the buffer's data."""
    for thing in gc.get_objects():
        if type(thing) is io.TextIOWrapper or type(thing) is io.BufferedWriter or type(thing) is io.BufferedRandom:
            with suppress(ValueError, OSError):  # it is closed, or its own `close` will report the error
                thing.flush()


class _HandlerCollector:
    """Lists the handlers of `atexit`, which has no function for that: `unregister` compares each with its argument."""

    def __init__(self) -> None:
        self.handlers: list[Any] = []

    def __eq__(self, handler: object) -> bool:
        self.handlers.append(handler)
        return False


def _exit_handlers() -> Iterator[str]:
    collector: Any = _HandlerCollector()
    atexit.unregister(collector)
    for handler in map(_unwrapped, collector.handlers):
        module = _module_of(handler)
        if origin_of(module) != "shipped" and top_level(module) not in _ONLY_CLEAN_UP:
            yield f"the exit handler {module}.{getattr(handler, '__qualname__', type(handler).__name__)}"


def _unwrapped(function: Any) -> Any:
    return _unwrapped(function.func) if isinstance(function, partial) else function


def _module_of(function: object) -> str:
    return str(getattr(function, "__module__", None) or type(getattr(function, "__self__", function)).__module__)


def _unfinished_objects() -> Iterator[str]:
    """Yield the objects that write when they end. Only their types are asked, since a proxy may run any code."""
    things = gc.get_objects()
    types = [*map(type, things)]  # there are millions, so no Python code runs for each
    keys = [*map(object.__hash__, types)]  # `id` may be redirected, and a metaclass may have its own hash
    buffering = getattr(sys.modules.get("logging.handlers"), "BufferingHandler", ())
    for kind in dict(zip(keys, types, strict=True)).values():
        if issubclass(kind, buffering):
            yield f"a {kind.__name__} of logging"
        if any("__del__" in vars(base) and _is_in_project(base.__module__) for base in kind.__mro__):
            yield f"{kind.__qualname__}.__del__"
    for thing in compress(things, map(_WRITING_TYPES.__contains__, keys)):
        if type(thing) is weakref.finalize and thing.atexit and (pending := thing.peek()):
            if _is_in_project(module := _module_of(_unwrapped(pending[1]))):
                yield f"a finalizer in {module}"
        elif type(thing) is not weakref.finalize and _is_named_file(thing):
            yield f"the open file {os.fsdecode(thing.name)}"


def _is_in_project(module: str) -> bool:
    """Check whether *module* is neither raftframe's nor an installed library's. Many of those have finalizers."""
    file = file_of_module(module)
    if origin_of(module) != "foreign":
        return False
    is_installed = isinstance(file, str) and Path(file).is_relative_to(sysconfig.get_path("purelib"))
    return not is_installed and (file is not None or module not in sys.modules)


def _is_named_file(stream: Any) -> bool:
    try:
        return not isinstance(stream.name, int) and stat.S_ISREG(os.fstat(stream.fileno()).st_mode)
    except (AttributeError, ValueError, OSError):  # it is closed, or no file
        return False
