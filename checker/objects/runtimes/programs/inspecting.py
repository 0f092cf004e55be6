"""Finds the parts of a running program that `vars` of its namespace leaves out.

A read remembers frames, and not objects. `running_objects` returns the first object of a class, so a live node that
remembered an older one would differ from its saved state. A thread's frames are forgotten before it runs, or they would
keep their variables alive and delay finalizers.
"""

from __future__ import annotations

import sys
import types
from collections.abc import Iterator, Mapping
from typing import Any, NoReturn, Self, cast

from checker.errors import UsageError
from checker.model.forward import LAZY_LOOKUPS
from checker.model.introspection import frames_from, read_cell
from checker.objects.ground.sources import is_copy
from checker.objects.memory.awaitables import frames_of_task
from checker.objects.memory.namespaces import Namespace, locals_of, parts_of_namespace, source_of
from checker.objects.runtimes.programs.running import RunningProgram, _is_own_function
from checker.objects.runtimes.threads.scheduler import Scheduler


def running_objects(program: Any) -> dict[str, Any]:
    """Return a dict from class names to the objects of a running *program*.

    It has the objects that the program's servers, threads, tasks and timers work on.

    *program* is the result of `node.run_program`, as an adapter or a handler gets it. Use this for an object that no
    variable holds. Only the project's own classes count, and of each only the first object.
    """
    process = getattr(parts_of_namespace(program)[1], "__self__", None) if type(program) is Namespace else None
    if not isinstance(process, RunningProgram):
        raise UsageError(f"running_objects got a {type(program).__name__}; give it the result of node.run_program")
    return process.look_up(cast(Any, _LazyObjects) if LAZY_LOOKUPS.is_on else _find_objects)


class _Objects(dict[str, Any]):
    """Says why a class is missing."""

    def __missing__(self, name: str) -> NoReturn:
        raise KeyError(f"{name}: running_objects has only objects of the project's own classes, now {sorted(self)}")

    def copy(self) -> _Objects:
        return _Objects(self)


class _LazyObjects(Mapping[str, Any]):
    """Ends the search at the class that is asked for. An adapter reads its server after each poll."""

    def __init__(self, process: RunningProgram) -> None:
        self._found = _Objects()
        self._unsearched = _own_objects(process)

    def __getitem__(self, name: str) -> Any:
        while name not in self._found and (pair := next(self._unsearched, None)):
            self._found.setdefault(*pair)
        return self._found[name]

    def __iter__(self) -> Iterator[str]:
        self.get("")  # no class has this name
        return iter(self._found)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def copy(self) -> Self:
        return self


def _find_objects(process: RunningProgram) -> dict[str, Any]:
    return _Objects(_LazyObjects(process))


def _own_objects(process: RunningProgram) -> Iterator[tuple[str, Any]]:
    for value in _held_by(process._scheduler):
        thing = value.__self__ if type(value) is types.MethodType else value
        if is_copy(type(thing)):
            yield type(thing).__name__, thing


def _held_by(scheduler: Scheduler) -> Iterator[Any]:
    calls = vars(scheduler.sockets).get("calls")  # the property would add them to the state
    for server in getattr(calls, "servers", {}).values():
        for handlers in (server._registered, *(getattr(each, "_method_handlers", {}) for each in server._generic)):
            yield from (handler.unary_unary for handler in handlers.values())
    for thread in scheduler.threads:
        yield from (thread.thread, *(getattr(thread.thread, name, None) for name in ("_target", "function")))
    for frame in _own_functions(scheduler):
        yield from locals_of(frame).values()
    yield from (getattr(endpoint, "protocol", None) for endpoint in scheduler.sockets.endpoints.values())
    for listener in scheduler.sockets.servers.values():
        yield from _bound_to(getattr(listener, "factory", None))
    for loop in scheduler.loops:
        for timer in loop.timers:
            yield from _bound_to(getattr(timer, "_callback", None))


def _own_functions(scheduler: Scheduler) -> Iterator[types.FrameType]:
    """Yield the frames of the program's functions. Those of a waiting thread are remembered until it runs again.

    Their variables are not, since another thread can assign one through `nonlocal`.
    """
    for thread in scheduler.threads:
        if (frames := thread.own_functions) is None:
            innermost = sys._getframe() if thread is scheduler.current else getattr(thread.stack, "gr_frame", None)
            frames = [*filter(_is_own_function, frames_from(innermost))]
            thread.own_functions = None if thread.is_entered else frames
        yield from reversed(frames)
    for loop in scheduler.loops:
        tasks = sorted(loop.tasks, key=hash)
        yield from (frame for task in tasks for _, frame, _ in frames_of_task(task) if _is_own_function(frame))


def _bound_to(callback: Any) -> Iterator[Any]:
    """Yield *callback*, and the values of its closure."""
    yield callback
    for cell in getattr(callback, "__closure__", None) or ():
        yield from read_cell(cell)


def definitions_in(program: Namespace) -> dict[str, Any]:
    """Return the functions, classes and other callables of a program's modules, each by its shortest path."""
    owner, further_names = parts_of_namespace(program)
    found: dict[int, tuple[str, Any]] = {}
    spaces, seen = [("", further_names() | vars(owner))], {id(owner)}
    for path, space in spaces:
        for name, value in space.items():
            is_module = type(value) is types.ModuleType and (source_of(value) or value.__name__.endswith("_pb2"))
            if is_module and id(value) not in seen:
                seen.add(id(value))
                spaces.append((f"{path}{name}.", vars(value)))
            elif callable(value) and not name.startswith("__"):
                found.setdefault(id(value), (path + name, value))
    return dict(found.values())
