"""The parts of the interpreter that a program has to itself: modules, arguments, environment and standard streams."""

from __future__ import annotations

import builtins
import fileinput
import logging
import os
import sys
import threading
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from itertools import islice
from typing import Any, Final

from checker.model.exclusive import LOG_MUTE
from checker.objects.ground.redirects import outside
from checker.objects.ground.sources import REAL_MODULES

_STREAMS: Final = ("stdin", "stdout", "stderr", "__stdin__", "__stdout__", "__stderr__")
_ENVIRONMENTS: Final = [vars(getattr(os, name)) for name in ("environ", "environb") if hasattr(os, name)]
_HOOKS: Final = (  # a process begins with the real ones
    (vars(sys), "unraisablehook"),
    (vars(threading), "excepthook"),
    (vars(warnings), "showwarning"),
    (vars(warnings), "formatwarning"),
    (vars(logging), "_warnings_showwarning"),
)
_VARIABLES: Final = (
    *((vars(sys), name) for name in ("argv", "path", "excepthook", *_STREAMS)),
    (vars(builtins), "print"),
    (vars(builtins), "hash"),
    (vars(fileinput), "_state"),
    (LOG_MUTE, "is_lifted"),
    (vars(warnings), "filters"),
    (vars(threading.main_thread()), "_name"),
    *((space, "_data") for space in _ENVIRONMENTS),
    *_HOOKS,
)
_FILTERS: Final = [
    ("ignore", None, category, None, 0)
    for category in (DeprecationWarning, PendingDeprecationWarning, ImportWarning, ResourceWarning)
]
_ABSENT: Final = object()
REAL_HASH: Final = getattr(hash, "__wrapped__", hash)  # `forced_order.py` wraps it
HIDDEN: Final = None  # in place of a real module that the program has not imported yet


class NodeProcess:
    """The process of a program. It exchanges its variables and `modules` with the real ones around each step."""

    def __init__(self, argv: list[str], path: list[str], env: Mapping[str, str], streams: tuple[Any, ...]) -> None:
        environ: Any = os.environ
        data = environ._data | {environ.encodekey(name): environ.encodevalue(text) for name, text in env.items()}
        # Two tests of one system must see the same states, and so must a search and a scenario.
        for name in ("PYTEST_CURRENT_TEST", "PYTHONBREAKPOINT"):
            data.pop(environ.encodekey(name), None)
        self.streams = streams  # by descriptor
        self.hash_seed = env.get("PYTHONHASHSEED", "")  # not the inherited one, on which no result may depend
        self.modules: dict[str, Any] = {}
        self.exit_hooks: list[tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]] = []
        self._others = [  # in the order of `_places`
            *(argv, path, sys.__excepthook__, *streams, *streams),
            *(print, REAL_HASH, None, True, [*_FILTERS], "MainThread"),
            *(data for _ in _ENVIRONMENTS),
            *(space[name] for space, name in _HOOKS),
        ]
        self._builtins: dict[str, Any] = {}  # that the program has added
        self._real_builtins = 0  # their number; the added ones follow them
        self._real_modules: dict[str, Any] = {}
        self._earlier_modules: dict[str, Any] = {}  # a copy of `sys.modules`, once the program may put stubs there
        self._places: list[tuple[dict[Any, Any], Any]] = [*_VARIABLES]
        self._zone = env.get("TZ")  # None stands for the real one
        self.has_main_ended = False
        self.lookups: dict[object, dict[str, Any]] | None = None  # while a reader looks at the waiting process

    def look_up(self, search: Callable[..., dict[str, Any]], *given: str) -> dict[str, Any]:
        """Return search(self, *given). No thread runs during one read, so its fields share one search of the stacks."""
        if self.lookups is None:
            return search(self, *given)
        if (key := (search, given)) not in self.lookups:
            self.lookups[key] = search(self, *given)
        return self.lookups[key].copy()

    def make_private(self, table: dict[Any, Any], key: Any, other: Any = _ABSENT) -> None:
        """Exchange an entry of *table* around each step. *other* is the value that the next exchange puts there."""
        if not any(space is table and name == key for space, name in self._places):
            self._places.append((table, key))
            self._others.append(other)

    def call_privately(self, change: Callable[[], object], *tables: dict[Any, Any]) -> None:
        """Call change(), and keep the entries that it sets in *tables* to this process."""
        copies = [table.copy() for table in tables]
        change()
        for table, before in zip(tables, copies, strict=True):
            for key, value in table.items():
                if value is not before.get(key, _ABSENT):
                    self.make_private(table, key, before.get(key, _ABSENT))

    def reset_zone(self) -> None:
        """Do what `time.tzset` does."""
        self._zone = os.environ.get("TZ", ":/etc/localtime")
        _set_zone(self._zone)

    @property
    def variables(self) -> tuple[Any, ...]:
        """Return `sys.argv` and the like, while the process is entered."""
        own = (space[name] for space, name in _VARIABLES[: -len(_HOOKS)])  # the hooks may hold a test runner's data
        added = ((key, table.get(key)) for table, key in self._places[len(_VARIABLES) :])
        return *own, *added, self._zone, self.has_main_ended, *self._added_builtins().items()

    def enter(self) -> None:
        """Make the interpreter look like this process."""
        REAL_MODULES.refresh()
        self._real_builtins = len(vars(builtins))
        vars(builtins).update(self._builtins)
        if self._zone is not None:
            _set_zone(self._zone)
        self._exchange()
        self._real_modules = {name: _put_module(name, module) for name, module in self.modules.items()}
        if self._earlier_modules:
            self._earlier_modules = sys.modules.copy()

    def expect_stubs(self) -> None:
        """From now on, keep the stubs that the program puts into `sys.modules` to this process."""
        self._earlier_modules = self._earlier_modules or sys.modules.copy()

    def leave(self) -> None:
        """Bring back the real process."""
        if (earlier := self._earlier_modules) and earlier != sys.modules:
            for name, module in sys.modules.items():
                if module is not earlier.get(name) and is_stub(name):
                    self._real_modules.setdefault(name, earlier.get(name, HIDDEN))
        self._builtins = self._added_builtins()
        for name in self._builtins:
            delattr(builtins, name)
        for name, module in self._real_modules.items():
            self.modules[name] = _put_module(name, module)
        self._exchange()
        if self._zone is not None:
            _set_zone(os.environ.get("TZ"))

    @contextmanager
    def left(self) -> Iterator[None]:
        """Bring back the real process until the context ends."""
        self.leave()
        try:
            yield
        finally:
            self.enter()

    def set_module(self, name: str, module: Any) -> None:
        """Put a module into `sys.modules` for this process alone."""
        self.modules[name] = module
        self._real_modules.setdefault(name, _put_module(name, module))

    def _added_builtins(self) -> dict[str, Any]:
        return dict(islice(vars(builtins).items(), self._real_builtins, None))

    def _exchange(self) -> None:
        others = self._others
        for place, (space, name) in enumerate(self._places):
            space[name], others[place] = others[place], space.get(name, _ABSENT)
            if space[name] is _ABSENT:
                del space[name]


def is_stub(name: str) -> bool:
    """Check whether the entry *name* of `sys.modules` was assigned, and not imported."""
    return getattr(getattr(sys.modules[name], "__spec__", None), "name", None) != name


def _set_zone(zone: str | None) -> None:
    """Set the time zone of the C library."""
    with outside():
        if zone is None:
            os.unsetenv("TZ")
        else:
            os.putenv("TZ", zone)
        time.tzset()


def _put_module(name: str, module: Any) -> Any:
    """Set or remove an entry of `sys.modules`, and return the old one."""
    if module is HIDDEN:
        return sys.modules.pop(name, HIDDEN)
    old, sys.modules[name] = sys.modules.get(name, HIDDEN), module
    return old
