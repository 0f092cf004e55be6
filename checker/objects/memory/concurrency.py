"""Tells from the names in the user's code whether it may start threads, or wait for other nodes.

A search has to know its kinds of events before the first step, so the runtime is chosen before the code runs. If
this guess misses a thread, the search begins again (`checker/model/late_threads.py`).

By default, timers and pools get threads only if other code uses threads. Otherwise they would multiply the states of a
single-threaded class. A trial run could not replace the guess: it would miss a thread that only a rare run starts.
"""

from __future__ import annotations

import dis
import gc
import inspect
import itertools
import threading
import types
import zlib
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Final

from checker.model.introspection import codes_in
from checker.model.support.own_code import package_of
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.redirects import real_thread

# The names with which code makes blocking calls to other nodes, by the package that has them.
_BLOCKING: Final = {
    "grpc": {"insecure_channel", "server"},
    "http": {"HTTPConnection"},
    "requests": {"Session", "request", "get", "post", "put", "patch", "delete", "head"},
    "socket": {"create_connection", "connect", "sendall", "sendto", "socketpair"},
    "urllib": {"urlopen", "build_opener"},
    "urllib3": {"PoolManager", "request"},
    "xmlrpc": {"ServerProxy"},
}
JOB_NAMES: Final = frozenset({"Timer", "ThreadPoolExecutor", "to_thread", "run_in_executor"})
_SHARED: Final = ("grpc", "socket")
_OF_RUNNING_LOOP: Final = frozenset({"create_task", "ensure_future", "get_running_loop", "get_event_loop"})
_OF_INTEREST: Final = frozenset({"Thread"}).union(*_BLOCKING.values())


class UserCode:
    """The functions that the walk of `places.py` has met, which are all methods of each class."""

    def __init__(self) -> None:
        self.entries: set[str] = set()  # the names of the functions that the system itself calls
        self.thread_classes: set[str] = set()
        self.initial: list[types.CodeType] = []  # known before any step, and so the same in a fresh process
        self.on_add: Callable[[types.CodeType], None] = lambda _code: None
        self._codes: set[types.CodeType] = set()  # of these functions, and of those inside of them
        self._functions: list[tuple[types.CodeType, set[str]]] = []

    def add(self, code: types.CodeType, names: set[str]) -> None:
        """Add a function with the *names* that it has."""
        self._functions.append((code, names))
        self._codes.update(codes_in(code))
        self.on_add(code)

    def belongs_to_other_thread(self, code: types.CodeType) -> bool:
        """Check whether *code* is the user's, out of reach for the nodes, and another real thread may be running it."""
        return is_user_file(code.co_filename) and code not in self._codes and has_other_user_thread()

    def note_start(self) -> None:
        """Keep the functions so far as the `initial` ones."""
        self.initial = [code for code, _ in self._functions]

    def may_block(self, packages: Collection[str], *, only_called: bool, beside_asyncio: bool = False) -> bool:
        """Check whether the user's own code names a thread, or a blocking call of one of *packages*.

        With *only_called*, a method that no event leads to does not count, such as a `serve` for production.
        """
        functions = self.called() if only_called else self._functions
        read = {
            text
            for code, names in functions
            if not _OF_INTEREST.isdisjoint(names) and is_user_file(code.co_filename)
            for before, name in itertools.pairwise(("", *_names_read_by(code)))
            for text in (name, f"{before}.{name}")
        }
        calls = {(package, name) for package in _BLOCKING if package in packages for name in _BLOCKING[package]}
        if beside_asyncio:  # it has most names of sockets and of gRPC too, so these count behind their module only
            wanted = {name if package not in _SHARED else f"{package}.{name}" for package, name in calls}
            return not read.isdisjoint(wanted | ({"sendall"} if "socket" in packages else set()))
        named = {name for _, names in functions for name in names} if only_called else self.thread_classes
        has_thread_class = not self.thread_classes.isdisjoint({*named, *self.entries})
        return has_thread_class or not read.isdisjoint({"Thread", *(name for _, name in calls)})

    def may_expect_loop(self) -> bool:
        """Check whether a function that is no coroutine uses an event loop which it does not run itself."""
        plain = (code.co_names for code, _ in self.called() if not code.co_flags & inspect.CO_COROUTINE)
        return any(_OF_RUNNING_LOOP.intersection(names) and "run_until_complete" not in names for names in plain)

    def called(self) -> list[tuple[types.CodeType, set[str]]]:
        """Return the functions whose names the entries lead to. `getattr(self, f"on_{kind}")` leads to each `on_`."""
        found, rest = [], self._functions
        wanted, starts = {*self.entries}, {"__", "<"}
        while new := [one for one in rest if one[0].co_name in wanted or one[0].co_name.startswith((*starts,))]:
            found += new
            rest = [one for one in rest if one not in new]
            for code, names in new:
                wanted |= names
                if _computes_a_name(code):
                    starts |= {text for text in _texts_in(code) if text.endswith("_")} or {""}
        return found


def captured_by(function: object) -> list[object]:
    """Return the functions and classes in the closure of *function*."""
    return list(filter(callable, gc.get_referents(*getattr(function, "__closure__", None) or ())))


def code_key(functions: Iterable[object]) -> str:
    """Return a name for *functions* and the code that they have captured. It is the same in every process."""
    places = [
        (one.__code__.co_filename, one.__code__.co_firstlineno)
        if type(one) is types.FunctionType
        else (one if isinstance(one, type) else type(one)).__qualname__
        for function in functions
        for one in (function, *captured_by(function))
    ]
    return str(zlib.crc32(ascii(places).encode()))


def has_other_user_thread() -> bool:
    """Check whether the user's program has a real thread beside the calling one."""
    others = [one for ident, one in vars(threading)["_active"].copy().items() if ident != real_thread()]
    return any(package_of(getattr(getattr(one, "_target", None), "__module__", "")) != "checker" for one in others)


def used_as_values(code: types.CodeType) -> set[str]:
    """Return the variables that *code* reads for more than one fixed attribute, as in `getattr(handlers, name)`."""
    pairs = (pair for one in codes_in(code) for pair in itertools.pairwise(dis.get_instructions(one)))
    return {
        name
        for step, following in pairs
        if step.opname.startswith("LOAD_") and "CONST" not in step.opname
        if following.opname not in ("LOAD_ATTR", "STORE_ATTR") or following.argval == "__dict__"
        for name in (step.argval if type(step.argval) is tuple else [step.argval])
    }


def _computes_a_name(code: types.CodeType) -> bool:
    """Check whether *code* calls `getattr` with a name that is no constant."""
    for one in codes_in(code):
        steps = [step for step in dis.get_instructions(one) if step.opname != "PUSH_NULL"]
        for place in (place for place, step in enumerate(steps) if step.argval == "getattr"):
            arguments = itertools.dropwhile(lambda step: step.opname == "LOAD_ATTR", steps[place + 2 :])
            name, following, *_ = (*arguments, steps[-1], steps[-1])
            if name.opname != "LOAD_CONST" or not following.opname.endswith(("CALL", "CONST", "CONSTANT", "SMALL_INT")):
                return True
    return False


def _texts_in(code: types.CodeType) -> Iterable[str]:
    """Return the constant texts of *code*, each up to its first placeholder."""
    texts = (text for one in codes_in(code) for text in one.co_consts if type(text) is str)
    return (text.partition("%")[0].partition("{")[0] for text in texts)


def _names_read_by(code: types.CodeType) -> Iterator[str]:
    """Yield the variables and attributes that *code* reads. Those that it only replaces are left out."""
    for step in (step for one in codes_in(code) for step in dis.get_instructions(one)):
        if step.opname.startswith("LOAD_") and "CONST" not in step.opname:
            yield step.argval
