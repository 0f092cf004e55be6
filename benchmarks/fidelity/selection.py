"""Finds the tests in the installed Python, and leaves out those that must not or cannot run in a node."""

import argparse
import asyncio
import contextlib
import importlib
import inspect
import re
import sys
import threading
import unittest
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

# A test is never started, on either side, if its source or that of one of its helpers matches.
# `outside` is a guard: some of CPython's tests set the machine's clock or hostname.
BY_SOURCE = {
    "outside": r"\b(?!127\.0\.0\.1\b|0\.0\.0\.0\b)\d+\.\d+\.\d+\.\d+\b|\w\.(com|org|net|invalid)\b"
    r"|resource\(.network|requires\(.network|/dev/log|clock_settime|[gs]ethostname|chroot|mknod|set(re|e)?[ug]id"
    r"|setpriority|setrlimit|if_name|broadcast",
    "process": r"subprocess|script_helper|assert_python|\bfork|Forking|os\.kill|pthread_kill|raise_signal|alarm\("
    r"|setitimer|interrupt_(main|self)|multiprocessing|subinterp",
    "private": r"\bmock\b|\bMock|\bpatch\b|swap_attr|cpython_only|_testcapi|_testinternalcapi|ctypes|getrefcount|sizeof"
    r"|test_loop\(gen|(?<!self)(?<!cls)\._[a-z]",
}


def suites() -> dict[str, str]:
    """Return the pattern of the classes to run, for each module of suites.txt."""
    lines = Path(__file__).with_name("suites.txt").read_text().splitlines()
    return {name: "".join(classes) or ".*" for name, *classes in (line.split() for line in lines if line[0] != "#")}


def tests_of(module: ModuleType, classes: str) -> Iterator[tuple[str, str | None]]:
    """Yield the name of each test, and the reason to leave it out, if any."""
    for name, kind in vars(module).items():
        if isinstance(kind, type) and issubclass(kind, unittest.TestCase) and re.fullmatch(classes, name):
            for method in unittest.defaultTestLoader.getTestCaseNames(kind):
                body, fixture = source_of(kind, [method, f"_{method}"]), source_of(kind, ["setUp", "setUpClass"])
                texts = {"outside": body + fixture, "process": body, "private": body}
                yield f"{name}.{method}", next((why for why in texts if re.search(BY_SOURCE[why], texts[why])), None)


def source_of(kind: type, names: list[str]) -> str:
    """Return the source of these methods, and of all that they call on `self`."""
    text = ""
    for name in names:  # it grows
        function = getattr(kind, name, None)
        if inspect.isroutine(function) and str(getattr(function, "__module__", "")).startswith("test."):
            text += (source := inspect.getsource(function))
            names += sorted(set(re.findall(r"self\.(\w+)\(", source)) - {*names, "set_event_loop", "new_test_loop"})
    return text


def load(name: str) -> Any:
    """Import a module of tests. On both sides, its fixtures use no symbolic links, fresh C modules or `_thread`."""
    from test import lock_tests, support
    from test.support import import_helper, os_helper, threading_helper

    def import_fresh(name: str, blocked: Sequence[str] = (), **_named: object) -> Any:
        return fresh(name, blocked=blocked) if blocked else __import__(name)

    fresh, import_helper.import_fresh_module = import_helper.import_fresh_module, import_fresh
    os_helper._can_symlink = False
    support.use_resources, support.verbose, support.reap_children = [], 0, lambda: None
    threading_helper.wait_threads_exit = lambda *_: contextlib.nullcontext()  # both count real threads
    threading_helper.threading_cleanup = lambda *_: None
    module: Any = importlib.import_module(f"test.{name}")
    lock_tests.start_new_thread = _start_thread
    if name == "test_socket":
        module.thread = argparse.Namespace(start_new_thread=_start_thread, exit=sys.exit, allocate_lock=threading.Lock)
    if name == "test_io":
        module.load_tests(unittest.defaultTestLoader, None, None)  # it completes the classes
    _use_default_loop(module)
    return module


def _start_thread(function: Callable[..., object], arguments: Sequence[object]) -> int | None:
    (thread := threading.Thread(target=function, args=arguments, daemon=True)).start()
    return thread.ident


def _use_default_loop(module: ModuleType) -> None:
    """Give the tests of asyncio the loop that a program gets, in place of one with a scripted clock."""
    utils = importlib.import_module("test.test_asyncio.utils")

    def new_loop(self: Any, _clock: object = None) -> asyncio.AbstractEventLoop:
        self.set_event_loop(loop := asyncio.new_event_loop())
        return loop

    def set_up(self: Any) -> None:
        utils.TestCase.setUp(self)
        self.loop = new_loop(self)

    def new_task(_self: object, loop: Any, coro: object, name: str = "TestTask", context: object = None) -> Any:
        return loop.create_task(coro, name=name, context=context)

    utils.TestCase.close_loop, utils.TestCase.new_test_loop = staticmethod(lambda loop: loop.close()), new_loop
    kinds: list[Any] = [one for one in vars(module).values() if isinstance(one, type)]
    for kind in kinds:
        for name in {"create_event_loop", "new_loop"} & vars(kind).keys() if "runners" not in module.__name__ else ():
            setattr(kind, name, lambda _self: asyncio.new_event_loop())
        if kind.__name__ == "BaseTaskTests":
            kind.setUp, kind.new_task, kind.new_future = set_up, new_task, lambda _, loop: loop.create_future()
