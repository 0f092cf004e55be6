"""Leads the functions with which threads start and wait to the scheduler of the running node.

Locks stay Python's own, also those that a module has made when it was imported. So snapshots read them as ever, and
each node has its own global locks. Only their methods change: a thread waits in the scheduler until it can take the
lock at once.
"""

from __future__ import annotations

import _thread
import concurrent.futures.thread
import queue
import re
import select
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import cache, partial
from typing import Any, Final

from checker.objects.ground.redirects import (
    RUNNING,
    Function,
    original,
    redirect,
    redirect_c_method,
    referrers,
    rehash_tables,
    replacement_of,
)
from checker.objects.runtimes.threads.scheduler import Scheduler, running_scheduler

FIRST_IDENT: Final = 1_000  # of the main thread
_LOCK: Final[Any] = _thread.LockType
_RLOCK: Final[Any] = vars(_thread)["RLock"]
_REAL: Final[dict[tuple[type, str], Function]] = {
    (kind, name): getattr(kind, name)
    for kind, name in ((_LOCK, "acquire"), (_RLOCK, "acquire"), (_RLOCK, "_is_owned"), (queue.SimpleQueue, "get"))
}
_is_held: Final = _REAL[_RLOCK, "_is_owned"]  # by any thread of the node: all of them are one real thread


def in_threads(function: Any, replacement: Function, *, from_start: bool = True) -> None:
    """Call replacement(scheduler, ...) for *function* in nodes with threads. Other nodes keep what they have.

    Without *from_start*, that begins when the process has become threaded.
    """
    before = replacement_of(function)

    def call(*given: Any, **named: Any) -> Any:
        scheduler = running_scheduler()
        if scheduler is not None and (from_start or scheduler.is_threaded):
            return replacement(scheduler, *given, **named)
        return (before or original(function))(*given, **named)

    redirect(function, call)


def _method_in_threads(kind: type, name: str, replacement: Function) -> None:
    real = getattr(kind, name)

    def call(*given: Any, **named: Any) -> Any:
        scheduler = running_scheduler()
        return real(*given, **named) if scheduler is None else replacement(scheduler, *given, **named)

    redirect_c_method(kind, name, call)


@cache
def install() -> None:
    """Redirect threads, locks, sleeps and pools."""
    for name in ("acquire", "__enter__"):
        _method_in_threads(_LOCK, name, _acquire)
        _method_in_threads(_RLOCK, name, _acquire_again)
    _method_in_threads(_RLOCK, "_is_owned", _is_owned)
    _method_in_threads(_RLOCK, "_acquire_restore", partial(_acquire_restore, _RLOCK._acquire_restore))
    _method_in_threads(_RLOCK, "release", partial(_release, _RLOCK.release))
    _method_in_threads(queue.SimpleQueue, "get", _get)
    for condition in [one for one in referrers(threading.Condition) if type(one) is threading.Condition]:
        for name in vars(condition).keys() & {"acquire", "release", "_is_owned", "_acquire_restore"}:
            setattr(condition, name, getattr(vars(condition)["_lock"], name))  # it has kept the methods of its lock
    thread: Any = threading.Thread
    replacement: Function
    for function, replacement in (
        (thread.__init__, _make_thread),
        (thread.start, _start),
        (thread.join, _join),
        (thread.is_alive, _is_alive),
        (vars(threading)["_newname"], lambda scheduler, pattern="Thread-%d": pattern % scheduler.free_number(1)),
        (threading.get_ident, lambda scheduler: FIRST_IDENT + _own_number(scheduler)),
        (threading.current_thread, _current_thread),
        (threading.enumerate, _all_threads),
        (threading.active_count, lambda scheduler: len(_all_threads(scheduler))),
        (threading.Event.is_set, _is_set),
    ):
        in_threads(function, replacement)
    for function, replacement in (
        (time.sleep, _sleep),
        (select.select, partial(_select, replacement_of(select.select))),
        (threading.Condition.wait, _wait),
        (ThreadPoolExecutor.submit, _submit),
    ):
        in_threads(function, replacement, from_start=False)
    timer: Any = threading.Timer
    timer.__new__ = staticmethod(partial(_new_timer, timer.__new__))
    rehash_tables()


# --- locks ------------------------------------------------------------------------------------------------------------


def _is_free(lock: Any) -> bool:
    return not lock.locked()


def _is_free_for(scheduler: Scheduler, lock: Any, number: int) -> bool:
    return not _is_held(lock) or scheduler.owners.get(lock, number) == number


def _wait_for(scheduler: Scheduler, lock: Any, is_free: Callable[[], bool], blocking: bool, timeout: float) -> bool:
    """Wait until *lock* is free. Threads that wait for it already come first, or a busy one would starve them."""
    if timeout != -1 and (not blocking or timeout < 0):
        raise ValueError("timeout value must be a non-negative number, and needs a blocking call")
    scheduler.poll()
    if not blocking:
        return is_free()
    if any(thread.lock is lock for thread in scheduler.threads) and not _is_taken(lock):
        scheduler.give_way()
    return scheduler.wait(is_free, None if timeout == -1 else scheduler.deadline_in(timeout), lock)


def _is_taken(lock: Any) -> bool:
    return bool(lock.locked() if type(lock) is _LOCK else _is_held(lock))


def _acquire(scheduler: Scheduler, lock: Any, blocking: bool = True, timeout: float = -1) -> bool:
    return _wait_for(scheduler, lock, partial(_is_free, lock), blocking, timeout) and _REAL[_LOCK, "acquire"](lock)


def _acquire_again(scheduler: Scheduler, lock: Any, blocking: bool = True, timeout: float = -1) -> bool:
    """Take an `RLock`. Between steps it is free for all, so a property can call a method that takes it."""
    if scheduler.current is not None:
        number = scheduler.current.number
        if not _wait_for(scheduler, lock, partial(_is_free_for, scheduler, lock, number), blocking, timeout):
            return False
        scheduler.owners[lock] = number
    return bool(_REAL[_RLOCK, "acquire"](lock))


def _is_owned(scheduler: Scheduler, lock: Any) -> bool:
    current = scheduler.current
    return bool(_is_held(lock)) and (current is None or _is_free_for(scheduler, lock, current.number))


def _acquire_restore(real: Function, scheduler: Scheduler, lock: Any, state: Any) -> None:
    _acquire_again(scheduler, lock)
    lock.release()
    real(lock, state)


def _release(real: Function, scheduler: Scheduler, lock: Any) -> None:
    if not _is_owned(scheduler, lock):
        raise RuntimeError("cannot release un-acquired lock")
    real(lock)


# --- other waits ------------------------------------------------------------------------------------------------------


def _get(scheduler: Scheduler, items: Any, block: bool = True, timeout: float | None = None) -> Any:
    if timeout is not None and timeout < 0:
        raise ValueError("'timeout' must be a non-negative number")
    scheduler.wait(items.qsize, scheduler.deadline_in(timeout if block else 0))
    return _REAL[queue.SimpleQueue, "get"](items, block=False)


def _wait(_scheduler: Scheduler, condition: threading.Condition, timeout: float | None = None) -> Any:
    return original(threading.Condition.wait)(condition, timeout)


def _is_set(scheduler: Scheduler, event: Any) -> bool:
    scheduler.poll()
    return bool(event._flag)


def _sleep(scheduler: Scheduler, seconds: float) -> None:
    if seconds < 0:
        raise ValueError("sleep length must be non-negative")
    deadline = scheduler.deadline_in(seconds)
    if deadline == scheduler.deadline_in(0):
        scheduler.give_way()
    else:
        scheduler.wait(deadline=deadline)


def _select(refusing: Any, scheduler: Scheduler, read: Any, write: Any, error: Any, timeout: Any = None) -> Any:
    """Sleep, if there are no files to wait for."""
    if read or write or error or timeout is None:
        return refusing(read, write, error, timeout)
    _sleep(scheduler, timeout)
    return [], [], []


# --- threads ----------------------------------------------------------------------------------------------------------


def _own_number(scheduler: Scheduler) -> int:
    return 0 if scheduler.current is None else scheduler.current.number


def _current_thread(scheduler: Scheduler) -> threading.Thread:
    return (scheduler.current and scheduler.current.thread) or threading.main_thread()


def _all_threads(scheduler: Scheduler) -> list[threading.Thread]:
    started = sorted((one.number, one.thread) for one in scheduler.threads if one.thread is not None)
    return [threading.main_thread(), *(thread for _, thread in started)]


def _new_timer(otherwise: Function, kind: type, *given: Any, **named: Any) -> Any:
    is_threaded = RUNNING.is_here and running_scheduler() is not None
    return object.__new__(kind) if is_threaded else otherwise(kind, *given, **named)


def _make_thread(_scheduler: Scheduler, thread: Any, *given: Any, **named: Any) -> None:
    original(threading.Thread.__init__)(thread, *given, **named)
    thread._stderr = thread._invoke_excepthook = None  # they belong to the real process


def _start(scheduler: Scheduler, thread: Any) -> None:
    if scheduler.node.on_thread is not None:
        scheduler.node.on_thread()
    if not thread._initialized:
        raise RuntimeError("thread.__init__() not called")
    if thread._started._flag:
        raise RuntimeError("threads can only be started once")
    thread._ident = thread._native_id = FIRST_IDENT + scheduler.add(thread.run, thread).number
    thread._started._flag = thread._is_stopped = True  # outside of a step, it is a thread that has ended


def _is_alive(scheduler: Scheduler, thread: Any) -> bool:
    scheduler.poll()
    return not _has_ended(scheduler, thread)


def _has_ended(scheduler: Scheduler, thread: Any) -> bool:
    return thread is not threading.main_thread() and all(one.thread is not thread for one in scheduler.threads)


def _join(scheduler: Scheduler, thread: Any, timeout: float | None = None) -> None:
    if not thread._started._flag:
        raise RuntimeError("cannot join thread before it is started")
    if thread is _current_thread(scheduler):
        raise RuntimeError("cannot join current thread")
    scheduler.wait(partial(_has_ended, scheduler, thread), scheduler.deadline_in(timeout))


# --- pools ------------------------------------------------------------------------------------------------------------


class PoolFuture(Future[Any]):
    """A future whose hash is no address, so `wait` and `as_completed` have the same order in every run."""

    _number: int

    def __hash__(self) -> int:
        return self._number


def _submit(scheduler: Scheduler, pool: Any, /, *given: Any, **named: Any) -> Future[Any]:
    pool._thread_name_prefix = re.sub(r"^(ThreadPoolExecutor-)\d+$", r"\g<1>0", pool._thread_name_prefix)
    future: Any = original(ThreadPoolExecutor.submit)(pool, *given, **named)
    future.__class__, future._number = PoolFuture, next(scheduler.node.numbers)
    for thread in pool._threads:  # Python would join them when it ends
        vars(concurrent.futures.thread)["_threads_queues"].pop(thread, None)
    submitted: Future[Any] = future
    return submitted
