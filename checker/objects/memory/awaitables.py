"""Reads objects that wait: generators, coroutines, futures, tasks, and what asyncio puts between them.

Their contents can be read, so they tell states apart. Most cannot be written, so a node that has one comes back to its
state by repeating its events.
"""

from __future__ import annotations

import asyncio
import contextvars
import gc
import sys
import types
import weakref
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple


class Contents(NamedTuple):
    """The parts of an object. They can be fixed, or change while it exists."""

    parts: tuple[Any, ...]
    can_change: bool = True
    has_attributes: bool = True  # False if the parts say all that matters, whatever its `__dict__` has


_SUSPENDED: Final = {types.GeneratorType: "gi", types.CoroutineType: "cr", types.AsyncGeneratorType: "ag"}
_AWAITED: Final = {"gi": "gi_yieldfrom", "cr": "cr_await", "ag": "ag_await"}
_WRAPPERS: Final = ("coroutine_wrapper", "async_generator_asend", "async_generator_athrow", "anext_awaitable")
_BETWEEN: Final = (*_WRAPPERS, "TaskStepMethWrapper", "Token")


def reader_of(kind: type) -> Callable[[Any], Contents] | None:
    """Return the function that reads objects of the class *kind*, or None for a class that this module does not know.

    A subclass of Future or Task has attributes too, which the function does not read.
    """
    if kind in _SUSPENDED:
        return _read_suspended
    if issubclass(kind, asyncio.Task):
        return _read_task
    if issubclass(kind, asyncio.Future):
        return _read_future
    if issubclass(kind, weakref.ref):
        return lambda thing: Contents((thing(),), can_change=False)
    foreign = next(filter(None, (_FOREIGN.get(f"{base.__module__}.{base.__name__}") for base in kind.__mro__)), None)
    if foreign is not None:
        return foreign
    if kind is contextvars.Context:
        return _read_context
    if kind is contextvars.ContextVar:
        return lambda thing: Contents((thing.name,), can_change=False)
    if kind.__module__ == "_asyncio" or kind.__name__ in _BETWEEN:
        return lambda thing: Contents(tuple(gc.get_referents(thing)))
    return None


def coroutine_of(task: Any) -> Any:
    """Return the coroutine of *task*, or None if it is a plain future or was never initialised."""
    return getattr(task, "_coro", None)


def frames_of_task(task: Any) -> Iterator[tuple[Any, types.FrameType, Any]]:
    """Yield each coroutine in which *task* waits, the outermost first, with its frame and what it waits for.

    Of a task that runs, yield only the outermost one. Of a plain future, yield nothing.
    """
    thing = coroutine_of(task)
    while thing is not None:
        inner = gc.get_referents(thing)[0] if type(thing).__name__ in _WRAPPERS else None
        if (prefix := _SUSPENDED.get(type(thing))) and (frame := getattr(thing, f"{prefix}_frame")):
            inner = getattr(thing, _AWAITED[prefix])
            yield thing, frame, inner
        thing = inner


def _read_suspended(thing: Any) -> Contents:
    """Read a generator or coroutine: where it stands, its variables, and what it computes with at the moment."""
    prefix = _SUSPENDED[type(thing)]
    code, frame = getattr(thing, f"{prefix}_code"), getattr(thing, f"{prefix}_frame")
    if frame is None:
        return Contents((code,), can_change=False)
    variables = frame.f_locals
    outside = {id(code), id(frame.f_globals), id(frame.f_builtins), id(frame), id(variables)}
    held = [one for one in gc.get_referents(thing) if id(one) not in outside]
    if prefix == "cr" and thing.cr_await is not None and held[-1] is None:
        held.pop()  # the handled exception: None if it has ever caught one, and else missing
    # The order of `f_locals` depends on when it was read before, and a replay reads it less often.
    return Contents((code, frame.f_lasti, tuple(sorted(variables)), *held))


def _read_future(future: Any) -> Contents:
    """Read a future: its result, or who waits for it."""
    if not future.done():
        return Contents(("pending", tuple(future._callbacks or ())))
    if future.cancelled():
        return Contents(("cancelled",), can_change=False)
    return Contents((future._log_traceback, future._exception, future._result), can_change=False)


def _read_task(task: Any) -> Contents:
    """Read a task: its result, or its coroutine, what that waits for, and who waits for the task."""
    state = _read_future(task)
    if task.done():
        return state
    context = [one for one in gc.get_referents(task) if type(one) is contextvars.Context]
    waits = task._must_cancel, task.cancelling(), task._fut_waiter
    return Contents((*state.parts, task.get_name(), coroutine_of(task), *waits, *context[:1]))


def _read_context(context: contextvars.Context) -> Contents:
    values = sorted(((variable.name, value) for variable, value in context.items()), key=lambda item: item[0])
    return Contents(tuple(values), can_change=bool(values))


def _read_items(thing: Any) -> Contents:
    return Contents(tuple([part for item in thing.items() for part in item]))


def _read_settings(*names: str, can_change: bool = True) -> Callable[[Any], Contents]:
    """Return a reader of the attributes *names*, for a class whose other contents do not matter in a search."""
    return lambda thing: Contents(tuple([getattr(thing, name) for name in names]), can_change, has_attributes=False)


def describes_the_search(local: Any) -> bool:
    """Check whether *local* has what runs in the real process: its event loop, or the contexts of its command line."""
    of_click = getattr(sys.modules.get("click.globals"), "_local", None)
    return local is of_click or type(local).__module__.startswith("asyncio")


def _read_local(local: Any) -> Contents:
    return Contents(() if describes_the_search(local) else (*vars(local).items(),), has_attributes=False)


def _read_pool(pool: Any) -> Contents:
    """Read a pool of threads. Only in a node with threads does it have workers and a queue."""
    workers = (len(pool._threads), pool._idle_semaphore, pool._work_queue) if pool._threads else ()
    return Contents((pool._max_workers, pool._shutdown, *workers), has_attributes=False)


def read_only_attributes(kind: type, *names: str) -> None:
    """Let the attributes *names* stand for all contents of an object of *kind*."""
    _FOREIGN[f"{kind.__module__}.{kind.__name__}"] = _read_settings(*names)


_FOREIGN: Final[dict[str, Callable[[Any], Contents]]] = {
    # Each host has one address in a search, so the position in its `itertools.cycle` does not matter.
    "aiohttp.connector._DNSCacheTable": lambda table: Contents(
        (tuple(table._addrs_rr), table._timestamps), has_attributes=False
    ),
    "builtins.getset_descriptor": _read_settings("__qualname__", can_change=False),
    "concurrent.futures.thread.ThreadPoolExecutor": _read_pool,
    "_thread._ThreadHandle": _read_settings(can_change=False),
    "_thread._local": _read_local,
    "concurrent.futures.process.ProcessPoolExecutor": _read_settings("_max_workers"),
    "frozenlist._frozenlist.FrozenList": lambda items: Contents((items.frozen, *items)),
    "multidict._multidict.MultiDict": _read_items,
    "multidict._multidict.MultiDictProxy": _read_items,
    # These classes derive from those of `io` in C, but have all their contents in attributes.
    **dict.fromkeys(
        ("http.client.HTTPResponse", "socketserver._SocketWriter", "urllib3.response.BaseHTTPResponse"),
        lambda _file: Contents(()),
    ),
    # A map of routes compiles functions, and sorts itself when it is first used. Neither changes what it does.
    "werkzeug.routing.map.Map": lambda routes: Contents(
        tuple([(rule.rule, rule.endpoint) for rule in routes._rules]), has_attributes=False
    ),
    "jinja2.environment.Environment": _read_settings("globals"),  # beside a hundred filters, and a cache of templates
    "werkzeug.routing.rules.Rule": _read_settings("rule", "endpoint", can_change=False),
    "werkzeug.wsgi.LimitedStream": lambda _file: Contents(()),
    # The `__dict__` of a message is that of its class.
    "google.protobuf.message.Message": lambda one: Contents(
        (one.SerializePartialToString(deterministic=True),), has_attributes=False
    ),
    "_struct.Struct": _read_settings("format", can_change=False),
    "ssl.SSLContext": _read_settings(can_change=False),
    "yarl.URL": lambda url: Contents((str(url),), can_change=False, has_attributes=False),
}
