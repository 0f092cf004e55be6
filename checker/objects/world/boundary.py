"""Closes the world of a step: each way from Python to the machine leads to the running node, or is refused.

`install` does this once for the process. The process and logging are here; clocks, files, random numbers, databases
and refusals have modules of their own.
"""

from __future__ import annotations

import importlib
import ipaddress
import logging
import os
import runpy
import select
import socket
import sys
import threading
import time
import weakref
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from functools import cache, partial
from typing import Any, Final

from checker.errors import USER_ERRORS
from checker.model.describing.debugging import DEBUGGING
from checker.model.support.inherited import SECRETS
from checker.objects.ground.process_ids import process_id
from checker.objects.ground.raw_memory import require_known_layout
from checker.objects.ground.redirects import (
    RUNNING,
    Function,
    original,
    outside,
    redirect,
    redirect_constructor,
    rehash_tables,
)
from checker.objects.memory.foreign import OF_NODE
from checker.objects.memory.holders import BASIC, Holder, Items
from checker.objects.world import (
    clocks,
    disk,
    files,
    identities,
    native_calls,
    packages,
    randomness,
    refusals,
    replacements,
    shown_step,
    signals,
    thread_pools,
)
from checker.objects.world.filesystem import file_locks
from checker.objects.world.guard import GUARD, refuse
from checker.objects.world.refusals import close_module

_HARMLESS_IN_OS: Final = (
    *("fspath", "strerror", "uname", "cpu_count", "sched_getaffinity", "sched_yield", "sysconf", "confstr"),
    *("getuid", "geteuid", "getgid", "getegid", "getgroups", "isatty", "get_terminal_size", "device_encoding"),
    *("major", "minor", "makedev", "waitstatus_to_exitcode", "_is_inputhook_installed", "_create_environ"),
)
SUBMIT_GAP: Final = (
    "each function that was submitted to a thread pool ran immediately and atomically, so no other event was "
    'interleaved: the argument interleave="locks" gives it a thread'
)
_IP_ADVICE: Final = "a simulated node has a name and no IP address: give each node its own port on 127.0.0.1"
_SUBMIT_ADVICE: Final = '; the function of a pool ran at once: the argument interleave="locks" gives it a thread'


@cache
def install() -> None:
    """Redirect everything that Python itself has. Libraries follow when they are imported."""
    require_known_layout()
    with outside():
        for part in (clocks, files, identities, randomness, replacements, shown_step, signals, refusals, native_calls):
            part.install()
        _install_process()
        _install_logging()
        system = importlib.import_module(os.name)
        paths = [name for name in vars(system) if name.startswith(("_path_", "_getfull", "WIF", "WEXIT", "WTERM"))]
        close_module(system, (*_HARMLESS_IN_OS, *paths))
        close_module(time, ("mktime", "strptime", "get_clock_info", "clock_getres"))
        close_module(select, ("poll",))
        close_module(sys.modules["_signal"], ("strsignal", "valid_signals", "default_int_handler"))
        LIBRARY_HOOKS.run()
        rehash_tables()


# --- the process ------------------------------------------------------------------------------------------------------


def _install_process() -> None:
    redirect(os.getpid, process_id)
    redirect(threading.get_native_id, process_id)
    redirect(os.getppid, lambda: 1)
    redirect(socket.gethostname, lambda: str(RUNNING.node.name))
    if hasattr(os, "register_at_fork"):
        redirect(os.register_at_fork, lambda **_hooks: None)
    for change in (os.putenv, os.unsetenv):
        redirect(change, _watch_environment)
    SECRETS.real_world = outside
    redirect(type(os.environ).__getitem__, _read_variable)
    redirect(type(os.environ).__repr__, lambda environ: f"environ({dict(environ)!r})")
    redirect(vars(runpy)["_run_module_code"], _run_module_code)
    redirect(ThreadPoolExecutor.submit, _submit)
    redirect(socket.setdefaulttimeout, _set_default_timeout)
    for parse in (socket.inet_aton, socket.inet_pton, ipaddress.ip_address, ipaddress.IPv4Address.__init__):
        redirect(parse, partial(_parse_ip_address, parse))


def _parse_ip_address(parse: Function, *given: Any, **named: Any) -> Any:
    """Add the way out to the error for a node's name. A warning would also reach all who only test for an address."""
    try:
        return original(parse)(*given, **named)
    except (OSError, ValueError) as error:
        sockets = RUNNING.node.memory.sockets
        if sockets is not None and any(map(sockets.is_node, given)):
            error.args = (f"{error}; {_IP_ADVICE}",)
        raise


def _read_variable(environ: Any, name: str | bytes) -> str | bytes:
    if name in RUNNING.node.unseen_variables:
        refuse(
            f"sets the environment variable {name!r}, and imports a module that reads it, but all nodes share one "
            "import: set it before the search, or let make= return node.run_program(..., env=...)"
        )
    value: str | bytes = original(type(environ).__getitem__)(environ, name)
    SECRETS.note_read(os.fsdecode(name))
    decoy = SECRETS.hidden.get((os.fsdecode(name), os.fsdecode(value)))
    return value if decoy is None else environ.decodevalue(os.fsencode(decoy))


def _watch_environment(*_given: object) -> None:
    if RUNNING.node.memory.process is None:  # a program has an environment of its own
        RUNNING.watch(vars(os.environ)["_data"], "os.environ", BASIC[dict])


def _run_module_code(code: Any, init_globals: Any = None, mod_name: Any = None, *given: Any, **named: Any) -> Any:
    """Refuse a script in a thread: while it waits, it would be the `__main__` of all nodes and of the real process."""
    if mod_name == "__main__" and RUNNING.node.is_in_thread:
        script = code.co_filename.rpartition(os.sep)[2]
        refuse(f"runs {script} with runpy in a thread: let make= return node.run_program({script!r})")
    return original(vars(runpy)["_run_module_code"])(code, init_globals, mod_name, *given, **named)


_DEFAULT_TIMEOUT: Final = Holder(
    lambda module: (original(module.getdefaulttimeout)(),),
    lambda module, items: original(module.setdefaulttimeout)(*items),
)


def _set_default_timeout(seconds: float | None) -> None:
    RUNNING.watch(socket, "the default timeout of sockets", _DEFAULT_TIMEOUT)
    original(socket.setdefaulttimeout)(seconds)


def _submit(pool: ThreadPoolExecutor, function: Function, /, *given: Any, **named: Any) -> Future[Any]:
    """Run a function of a thread pool at once."""
    if pool._shutdown:
        raise RuntimeError("cannot schedule new futures after shutdown")
    RUNNING.node.gaps.add(SUBMIT_GAP)
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    advice, GUARD.overdue_advice = GUARD.overdue_advice, _SUBMIT_ADVICE
    try:
        with RUNNING.node.in_thread():
            result = function(*given, **named)
    except USER_ERRORS as error:
        future.set_exception(error)
    else:
        future.set_result(result)
    GUARD.overdue_advice = advice
    return future


# --- logging ----------------------------------------------------------------------------------------------------------


def _read_logger(logger: logging.Logger) -> Items:
    return logger.level, logger.propagate, logger.disabled, tuple(logger.filters), *logger.handlers


def _write_logger(logger: logging.Logger, items: Items) -> None:
    if logger.level != items[0]:
        _forget_levels()
    logger.level, logger.propagate, logger.disabled, logger.filters[:], *logger.handlers[:] = items


def _write_disabled_level(manager: logging.Manager, items: Items) -> None:
    (manager.disable,) = items
    _forget_levels()


def _forget_levels() -> None:
    """Clear the caches of all loggers. Their manager would take a lock, and that ends the loan of `loans.py`."""
    loggers, caches = _LEVEL_CACHES
    if (present := [logging.root, *logging.root.manager.loggerDict.values()]) != loggers:
        loggers[:], caches[:] = present, [getattr(logger, "_cache", None) for logger in present]
    for levels in filter(None, caches):
        levels.clear()


_LEVEL_CACHES: Final[tuple[list[Any], list[Any]]] = [], []  # all loggers and their caches: each step needs them often
_LOGGER: Final = Holder(_read_logger, _write_logger, is_only_output=True)
_DISABLED_LEVEL: Final = Holder(lambda manager: (manager.disable,), _write_disabled_level, is_only_output=True)


def _install_logging() -> None:
    """Give each node its own settings of loggers. Handlers of the real process write to no real file or socket."""
    for method in (logging.Logger.addHandler, logging.Logger.removeHandler, logging.Logger.setLevel):
        redirect(method, partial(_configure, method))
    redirect(logging.Filterer.addFilter, _add_filter)
    redirect(logging.disable, _disable_logging)
    # Python keeps the handlers of all nodes and of the real process in one list.
    redirect(logging.shutdown, _shut_down_logging)
    redirect(logging.Handler.__init__, _make_handler)
    redirect(logging.Handler.close, _close_handler)
    redirect(logging.Handler.handle, _handle)
    redirect(logging.FileHandler._open, _open_log)


def _watch_logger(logger: logging.Logger) -> None:
    RUNNING.watch(logger, f"the logger {logger.name!r}", _LOGGER)


def _configure(method: Function, logger: logging.Logger, value: Any) -> None:
    _watch_logger(logger)
    original(method)(logger, value)


def _add_filter(owner: logging.Filterer, filter: Any) -> None:
    if isinstance(owner, logging.Logger):
        _watch_logger(owner)
    original(logging.Filterer.addFilter)(owner, filter)


def _disable_logging(level: int = logging.CRITICAL) -> None:
    RUNNING.watch(logging.root.manager, "logging.disable", _DISABLED_LEVEL)
    original(logging.disable)(level)


def _make_handler(handler: logging.Handler, level: int = logging.NOTSET) -> None:
    original(logging.Handler.__init__)(handler, level)
    setattr(handler, OF_NODE, True)
    if {handler.flush.__module__, handler.close.__module__} != {"logging"}:
        vars(logging)["_handlerList"].pop()  # or the exit of the real process would flush it
        RUNNING.node.memory.log_handlers += (handler,)


def _close_handler(handler: logging.Handler) -> None:
    original(logging.Handler.close)(handler)
    memory = RUNNING.node.memory
    disk.set_or_forget(memory, "log_handlers", tuple(one for one in memory.log_handlers if one is not handler))


def _shut_down_logging() -> None:
    """As in Python, the list keeps no handler alive: a closed `MemoryHandler` frees its target, which stays open."""
    memory = RUNNING.node.memory
    references = [*map(weakref.ref, memory.log_handlers)]
    disk.set_or_forget(memory, "log_handlers", ())
    original(logging.shutdown)(references)
    still_open = tuple(one for reference in references if (one := reference()) is not None and not one._closed)
    disk.set_or_forget(memory, "log_handlers", still_open + memory.log_handlers)


def _open_log(handler: logging.FileHandler) -> Any:
    """Open the file of *handler*. That of a program stays empty, so nothing may read it."""
    stream = original(logging.FileHandler._open)(handler)
    if RUNNING.node.memory.process is not None and (file := disk.names().get(handler.baseFilename)):
        file.is_muted = True
    return stream


def _handle(handler: logging.Handler, record: logging.LogRecord) -> Any:
    if RUNNING.node.memory.process is not None:
        return _handle_in_program(handler, record)
    is_real = isinstance(handler, logging.FileHandler) or type(handler).__module__ == "logging.handlers"
    if (is_real or DEBUGGING.is_on) and not hasattr(handler, OF_NODE):
        return False
    return original(logging.Handler.handle)(handler, record)


def _handle_in_program(handler: logging.Handler, record: logging.LogRecord) -> Any:
    """Let the program's own handlers work. Lines in a log file would make every state new, and use up disk faults."""
    if not hasattr(handler, OF_NODE) and handler is not logging.lastResort:
        return False
    if not isinstance(handler, logging.FileHandler):
        return original(logging.Handler.handle)(handler, record)
    if DEBUGGING.is_on:
        with suppress(Exception):  # `logging` survives a wrong format
            shown_step.show_output(f"{handler.format(record)}\n".encode())
    return True


# --- modules that may be imported later -------------------------------------------------------------------------------


def _install_databases(module: Any) -> None:
    from checker.objects.world.sqlite import databases  # it imports sqlite3, which Python may lack

    databases.install(module)


def _install_log_configuration(module: Any) -> None:
    def watch_all_loggers() -> None:
        for logger in (logging.root, *logging.root.manager.loggerDict.values()):
            if isinstance(logger, logging.Logger):
                _watch_logger(logger)

    redirect(module._clearExistingHandlers, watch_all_loggers)  # each way to configure begins with this


def _install_fcntl(module: Any) -> None:
    file_locks.install(module)
    close_module(module)


def _install_multiprocessing(module: Any) -> None:
    close_module(module)
    if hasattr(module, "SemLock"):
        redirect_constructor(module.SemLock, refusals.refusal(f"makes a real semaphore: {refusals.REPLACE}"))


def _install_coverage(module: Any) -> None:
    """Let coverage.py see the real disk when it meets a file for the first time, which is often within a step."""

    def call_outside(function: Function, *given: Any) -> Any:
        with outside():
            return original(function)(*given)

    for name in ("_should_trace", "_check_include_omit_etc"):
        if (function := getattr(module.Coverage, name, None)) is not None:
            redirect(function, partial(call_outside, function))


class LibraryHooks:
    """Redirects the functions of some modules, as soon as they are imported."""

    def __init__(self) -> None:
        self._module_count = 0
        hooks: dict[str, Callable[[Any], object]] = {
            "sqlite3": _install_databases,
            "logging.config": _install_log_configuration,
            "fcntl": _install_fcntl,
            "coverage.control": _install_coverage,
            "pdb": shown_step.install_debugger,
            "_ssl": native_calls.install_tls,
            "_dbm": files.install_dbm,
            "_gdbm": files.install_dbm,
            "multiprocessing.pool": thread_pools.install,
            "_multiprocessing": _install_multiprocessing,
            "_posixshmem": close_module,
            "_posixsubprocess": close_module,
            "resource": partial(close_module, harmless=("getpagesize",)),
            **packages.HOOKS,
        }
        self._waiting = {name: [hook] for name, hook in hooks.items()}

    def add(self, name: str, hook: Callable[[Any], None]) -> None:
        """Call hook(module) before the next step, or else when the module *name* has been imported."""
        self._waiting[name] = [*dict.fromkeys((*self._waiting.get(name, ()), hook))]
        self._module_count = 0

    def run(self) -> None:
        """Run the hooks of the modules that were imported since the last call."""
        if self._module_count != len(sys.modules):
            for name in [name for name in self._waiting if sys.modules.get(name) is not None]:
                if not getattr(sys.modules[name].__spec__, "_initializing", False):
                    for hook in self._waiting.pop(name):
                        hook(sys.modules[name])
            self._module_count = len(sys.modules)


LIBRARY_HOOKS: Final = LibraryHooks()
