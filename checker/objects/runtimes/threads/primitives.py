"""Leads the functions with which threads start and wait to the scheduler of the running node."""

from __future__ import annotations

import _thread
import concurrent.futures
import concurrent.futures.thread
import gc
import queue
import re
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from functools import cache, partial
from inspect import isfunction
from typing import Any, Final

from checker.model.introspection import frames_from
from checker.objects.ground.clock import LateInstant
from checker.objects.ground.loans import C_METHODS, LOCK, RLOCK, Loan, borrow, set_in_local
from checker.objects.ground.process_ids import native_id, process_id, thread_ident
from checker.objects.ground.redirects import (
    RUNNING,
    Function,
    change_of,
    original,
    redirect,
    replacement_of,
)
from checker.objects.memory.awaitables import describes_the_search
from checker.objects.memory.holders import BASIC, read_queue
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads import hashes, locks
from checker.objects.runtimes.threads.idle_waits import SLEEP
from checker.objects.runtimes.threads.read_only import LOOKS
from checker.objects.runtimes.threads.scheduler import Scheduler, running_scheduler
from checker.objects.runtimes.threads.stacks import passes_on
from checker.objects.runtimes.threads.thread import ALARM, NodeThread, never
from checker.objects.world.clocks import TIMED_WAITS, checked_duration, wall_time
from checker.objects.world.guard import refuse
from checker.objects.world.refusals import REPLACE, STARTS_THREAD, refusal

locks.OWN_MODULES.add(__name__)

_NUMBERED_NAME: Final = re.compile(r"^Thread-0\b")
_ADDRESS: Final = re.compile(r"\b(0x[0-9a-f]{9,}|\d{14,15})\b")  # in a name, it would differ in each run
_ABSENT: Final = object()
_MAKE_THREAD: Final = threading.Thread.__init__
_MAKE_FUTURE: Final[Function] = Future.__init__
_MAKE_POOL: Final[Function] = ThreadPoolExecutor.__init__
_LOCAL: Final = C_METHODS[threading.local]
_ENDED: Final = vars(_thread)["_make_thread_handle"](0)
_ENDED._set_done()


def in_threads(function: Any, replacement: Function, *, from_start: bool = True) -> None:
    """Call replacement(scheduler, ...) for *function* in nodes with threads. Other nodes keep what they have.

    Without *from_start*, that begins when the process has become threaded.
    """
    before = replacement_of(function)

    @passes_on
    def call(*given: Any, **named: Any) -> Any:
        scheduler = running_scheduler()
        if scheduler is not None and (from_start or scheduler.is_threaded):
            return replacement(scheduler, *given, **named)
        return (before or original(function))(*given, **named)

    redirect(function, call)


@cache
def install() -> Loan:
    """Redirect what is rarely called or slow anyway. Return the loan of all the rest."""
    in_threads(threading.Thread.start, _start)
    in_threads(threading.Thread.join, _join)
    in_threads(threading.Thread.is_alive, _is_alive)
    in_threads(vars(threading.Thread)["ident"].fget, _ident_of)
    in_threads(vars(threading.Thread)["native_id"].fget, _native_id_of)
    in_threads(threading.get_native_id, lambda scheduler: _native_id_of(scheduler, _current_thread(scheduler)))
    in_threads(ThreadPoolExecutor.submit, _submit)
    in_threads(ThreadPoolExecutor.shutdown, _shut_down)
    in_threads(time.sleep, sleep, from_start=False)
    for name in ("settrace", "setprofile", "settrace_all_threads", "setprofile_all_threads"):
        if hasattr(threading, name):
            redirect(getattr(threading, name), refusal(f"calls threading.{name}, which is not modelled: {REPLACE}"))
    redirect(threading.stack_size, lambda _size=0: 0)  # it would apply to the threads of the real process
    hashes.install()
    looks = (
        *(locks.enter, locks.acquire, locks.release, locks.enter_condition, locks.exit_condition, locks.look_at_queue),
        _is_set,
        _is_alive,
        replacement_of(time.monotonic),
        wall_time,
        *vars(LateInstant).values(),
    )
    LOOKS.update(one.__code__ for one in looks if isfunction(one))
    return [
        *(borrow(owner, name, partial(_with_scheduler, owner, name, one)) for owner, name, one in _replacements()),
        *(
            change_of(threading.Condition, name, partial(locks.MethodOfLock, name))
            for name in ("acquire", "release", "locked", "_is_owned")
        ),
    ]


def _with_scheduler(owner: Any, name: str, replacement: Function, real: Function) -> Function:
    """Return a function that calls replacement(scheduler, ...), or in a node without one what that has."""
    otherwise = partial(TIMED_WAITS[owner, name], real) if (owner, name) in TIMED_WAITS else real

    @passes_on
    def call(*given: Any, **named: Any) -> Any:
        scheduler = RUNNING.node.memory.runtime
        if type(scheduler) is Scheduler:
            return replacement(scheduler, *given, **named)
        return otherwise(*given, **named)

    return call


def _replacements() -> Iterator[tuple[Any, str, Function]]:
    of_locks: dict[str, Any] = {"acquire": locks.acquire, "__enter__": locks.enter, "locked": locks.locked}
    of_locks |= dict.fromkeys(("release", "__exit__"), locks.release)
    tables: dict[Any, dict[str, Any]] = {
        LOCK: of_locks,
        RLOCK: {**of_locks, "_is_owned": locks.is_owned},
        threading.Condition: {
            **{"__enter__": locks.enter_condition, "__exit__": locks.exit_condition},
            **{"wait": locks.wait, "notify": locks.notify, "notify_all": locks.notify_all},
        },
        queue.SimpleQueue: {
            **{"get": locks.get, "get_nowait": partial(locks.get, block=False)},
            **dict.fromkeys(("put", "put_nowait"), locks.put),
            **{name: partial(locks.look_at_queue, name) for name in ("empty", "qsize")},
        },
        threading.Event: {"is_set": _is_set},
        threading.Thread: {"__init__": _make_thread},
        threading.local: {"__getattribute__": _get_local, "__setattr__": _set_local, "__delattr__": _set_local},
        threading: {
            **{"get_ident": _ident, "current_thread": _current_thread, "enumerate": _all_threads},
            "active_count": lambda scheduler: len(_all_threads(scheduler)),
            "_newname": lambda _scheduler, pattern="Thread-%d": pattern % 0,
        },
        Future: {"__init__": _make_future},
        ThreadPoolExecutor: {"__init__": _make_pool},
        vars(concurrent.futures._base)["_AcquireFutures"]: {"__init__": _keep_order},
    }
    for kind in (LOCK, RLOCK, threading.Condition, threading.Thread, queue.Queue, queue.SimpleQueue):
        tables.setdefault(kind, {})["__repr__"] = _describe
    return ((owner, name, one) for owner, table in tables.items() for name, one in table.items())


def _describe(scheduler: Scheduler, thing: Any) -> str:
    """Return a short text for traces. The running code gets the words of Python, which it may search.

    Python's own method would show the real lock or thread, which is never used.
    """
    kind, private, is_for_code = type(thing).__name__, thing, scheduler.step.is_open
    if is_for_code and isinstance(thing, threading.Thread):
        life = "initial" if not private._started._flag else "stopped" if _has_ended(scheduler, thing) else "started"
        return f"<{kind}({thing.name}, {life}{' daemon' * thing.daemon} {thing.ident})>".replace(" None)", ")")
    if isinstance(thing, threading.Timer):
        is_on = not (_has_ended(scheduler, thing) or private.finished._flag)
        return f"{kind}({thing.interval:g} s)" if is_on else f"{kind}(off)"
    if isinstance(thing, threading.Thread):
        life = "new" if not private._started._flag else "ended" if _has_ended(scheduler, thing) else "alive"
        return f"{kind}({thing.name!r}, {life})"
    if isinstance(thing, queue.Queue | queue.SimpleQueue):
        return f"{kind}({list(thing.queue if isinstance(thing, queue.Queue) else read_queue(thing))!r})"
    lock = private._lock if isinstance(thing, threading.Condition) else thing
    if is_for_code:
        return f"<{'un' * (lock not in scheduler.claims)}locked {kind} object at 0x0>"
    return f"{'Lock' if kind == 'lock' else kind}({'taken' if lock in scheduler.claims else 'free'})"


# --- waits ------------------------------------------------------------------------------------------------------------


def _is_set(scheduler: Scheduler, event: Any) -> bool:
    scheduler.poll()
    locks.point_of_service(scheduler)
    return locks.looked(scheduler, bool(event._flag))


def sleep(scheduler: Scheduler, seconds: float) -> None:
    """Let the running thread sleep."""
    deadline = scheduler.deadline_in(checked_duration(seconds))
    if not scheduler.step.is_open and not scheduler.step.is_over:  # a property calls a method that sleeps
        return
    if deadline == scheduler.deadline_in(0):
        scheduler.give_way()
    else:
        scheduler.block(never, deadline, kind=SLEEP)
    scheduler.mark()


# --- threads ----------------------------------------------------------------------------------------------------------


def _ident(scheduler: Scheduler) -> int:
    return thread_ident(0 if scheduler.current is None else scheduler.current.number)


def _ident_of(scheduler: Scheduler, thread: Any) -> Any:
    """Return `thread.ident`. Handlers have numbers of their own, and each of them takes itself for the main thread."""
    if thread is not threading.main_thread():
        thread_ident(0)  # The caller may keep the result, so the next process needs other ones.
        return thread._ident
    if thread is _current_thread(scheduler):
        return _ident(scheduler)
    return thread_ident(sum(one.number for one in scheduler.threads if one.is_main))


def _native_id_of(_scheduler: Scheduler, thread: Any) -> int | None:
    return process_id() if thread is threading.main_thread() else thread._ident and native_id(thread)


def _current_thread(scheduler: Scheduler) -> threading.Thread:
    return (scheduler.current and scheduler.current.thread) or threading.main_thread()


def _all_threads(scheduler: Scheduler) -> list[threading.Thread]:
    return [threading.main_thread(), *(one.thread for one in scheduler.threads if one.thread not in (None, ALARM))]


def _make_thread(_scheduler: Scheduler, thread: Any, *given: Any, **named: Any) -> None:
    _MAKE_THREAD(thread, *given, **named)
    thread._stderr = thread._invoke_excepthook = None  # they belong to the real process
    if thread._target is vars(concurrent.futures.thread)["_worker"]:
        vars(thread)[hashes.HASH] = 0  # its pool keeps it in a list


def _start(scheduler: Scheduler, thread: Any) -> None:
    scheduler.fine_point("before a start")
    scheduler.node.request_threads(STARTS_THREAD)
    if not thread._initialized:
        raise RuntimeError("thread.__init__() not called")
    if thread._started._flag:
        raise RuntimeError("threads can only be started once")
    if not scheduler.step.is_open:
        return
    started = scheduler.add(thread.run, thread)
    if (process := scheduler.node.memory.process) is not None:
        process.keep_main_locals()
    if scheduler.step.usage.probes_threads:
        started.before_end = partial(_point_before_end, scheduler)
    if thread._context is not None:
        started.stack.gr_context = thread._context
    thread._ident = thread._native_id = thread_ident(started.number, is_read=False)
    thread._name = _NUMBERED_NAME.sub(f"Thread-{started.number}", _ADDRESS.sub(str(started.number), thread._name))
    thread._started._flag, thread._os_thread_handle = True, _ENDED  # outside of a step, it is a thread that has ended
    locks.point_behind_call(scheduler)


def _point_before_end(scheduler: Scheduler) -> None:
    """Let another thread find this one alive, although it has done all of its work."""
    if scheduler.is_held_at_extra("before its end", sys._getframe()):
        scheduler.suspend()


def _running(scheduler: Scheduler, thread: Any) -> NodeThread | None:
    return next((one for one in scheduler.threads if one.thread is thread), None)


def _is_alive(scheduler: Scheduler, thread: Any) -> bool:
    scheduler.poll()
    locks.point_of_service(scheduler)
    _refuse_real(thread)
    return locks.looked(scheduler, not _has_ended(scheduler, thread))


def _refuse_real(thread: Any) -> None:
    if thread is not threading.main_thread() and vars(threading)["_active"].get(thread._ident) is thread:
        refuse(locks.REAL_THREAD.format("watches"))


def _has_ended(scheduler: Scheduler, thread: Any) -> bool:
    if thread is threading.main_thread():
        process = scheduler.node.memory.process
        return process is not None and process.has_main_ended
    return _running(scheduler, thread) is None


def _join(scheduler: Scheduler, thread: Any, timeout: float | None = None) -> None:
    if not thread._started._flag:
        raise RuntimeError("cannot join thread before it is started")
    if thread is _current_thread(scheduler):
        raise RuntimeError("cannot join current thread")
    _refuse_real(thread)
    scheduler.wait(partial(_has_ended, scheduler, thread), scheduler.deadline_in(timeout), _running(scheduler, thread))


# --- `threading.local` ------------------------------------------------------------------------------------------------


def _values_in(thread: NodeThread, local: Any) -> dict[str, Any]:
    """Return the attributes that *local* has for *thread*. A subclass is initialized once for each thread."""
    values = next((values for one, values in thread.locals if one is local), None)
    if values is None:
        kind, real = type(local), _LOCAL["__getattribute__"](local, "__dict__")
        inherits = thread.number == 0 and bool(real) and not describes_the_search(local)
        values = dict(real) if inherits else {}
        thread.locals.append((local, values))
        code = getattr(kind.__init__, "__code__", None)
        if code is not None and not inherits and all(one.f_code is not code for one in frames_from(sys._getframe())):
            parts = gc.get_referents(local)
            given = next((one for one in parts if type(one) is tuple), ())
            named = (one for one in parts if type(one) is dict and all(type(name) is str for name in one))
            kind.__init__(local, *given, **next((one for one in named if one and one is not real), {}))
    return values


def _is_stored_by_class(local: Any, name: str) -> bool:
    return name in ("__class__", "__dict__") or hasattr(type(getattr(type(local), name, None)), "__set__")


def _get_local(scheduler: Scheduler, local: Any, name: str) -> Any:
    if scheduler.current is None:
        return _LOCAL["__getattribute__"](local, name)
    values = _values_in(scheduler.current, local)
    if name == "__dict__":
        return values
    return values[name] if name in values else object.__getattribute__(local, name)


def _set_local(scheduler: Scheduler, local: Any, name: str, value: Any = _ABSENT) -> None:
    if scheduler.current is None or _is_stored_by_class(local, name):
        set_in_local(local, name, *(() if value is _ABSENT else (value,)))
    elif value is not _ABSENT:
        _values_in(scheduler.current, local)[name] = value
    elif _values_in(scheduler.current, local).pop(name, _ABSENT) is _ABSENT:
        raise AttributeError(name)


# --- pools and futures ------------------------------------------------------------------------------------------------


class _Future(Future[Any]):
    """A future whose hash is no address, so `wait` and `as_completed` have the same order in every run."""

    _number: int

    def __hash__(self) -> int:
        return self._number


_Future.__name__ = "Future"


class _Workers(list[threading.Thread]):
    """Takes the place of the set of a pool's threads, whose order would depend on addresses."""

    add = list.append


def _make_future(scheduler: Scheduler, future: Any) -> None:
    _MAKE_FUTURE(future)
    if type(future) is Future:
        future.__class__, vars(future)["_number"] = _Future, next(scheduler.node.numbers)


def _keep_order(_scheduler: Scheduler, lock_of_all: Any, futures: Any) -> None:
    """Leave *futures* in their order. Python sorts them by address against a deadlock, which needs a switch."""
    lock_of_all.futures = list(futures)


def _make_pool(_scheduler: Scheduler, pool: Any, *given: Any, **named: Any) -> None:
    _MAKE_POOL(pool, *given, **named)
    _number_workers(pool)


def _number_workers(pool: Any) -> None:
    pool._threads = _Workers()
    pool._thread_name_prefix = re.sub(r"^(ThreadPoolExecutor-)\d+$", r"\g<1>0", pool._thread_name_prefix)


def _adopt(scheduler: Scheduler, pool: Any) -> None:
    """Give the node its own workers and queue for a pool that exists before the search. It may have real workers."""
    if type(pool._threads) is set:
        if identity(pool) not in scheduler.step.statics:
            RUNNING.watch(vars(pool), "a global ThreadPoolExecutor", BASIC[dict])
        pool._work_queue, pool._idle_semaphore = queue.SimpleQueue(), threading.Semaphore(0)
        _number_workers(pool)


def _shut_down(scheduler: Scheduler, pool: Any, *given: Any, **named: Any) -> None:
    _adopt(scheduler, pool)
    original(ThreadPoolExecutor.shutdown)(pool, *given, **named)


def _submit(scheduler: Scheduler, pool: Any, /, *given: Any, **named: Any) -> Future[Any]:
    scheduler.node.need_threads()
    if _has_ended(scheduler, threading.main_thread()):
        raise RuntimeError("cannot schedule new futures after interpreter shutdown")
    _adopt(scheduler, pool)
    is_usable = scheduler.step.is_open and not (pool._shutdown or pool._broken)
    if is_usable and pool._threads and _has_ended(scheduler, pool._threads[0]):
        refuse("uses a ThreadPoolExecutor that a library has kept from another run: add that library to control=")
    try:
        future: Future[Any] = original(ThreadPoolExecutor.submit)(pool, *given, **named)
    finally:
        for thread in pool._threads:  # Python would join them when it ends
            vars(concurrent.futures.thread)["_threads_queues"].pop(thread, None)
    return future
