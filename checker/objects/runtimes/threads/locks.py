"""Locks and conditions within the steps of a node with threads.

The objects stay Python's own, also those that a module has made when it was imported. But their methods leave them
untouched: the scheduler notes which thread of its node holds which lock. So each node has every lock to itself, even
that of `logging`, and a held thread keeps no real thread waiting.

While a node is read, a lock that is taken says so, and yet lets every caller pass.

The methods are patched in place (`ground/loans.py`). With replacement classes, a lock from an import would remain real.
"""

from __future__ import annotations

import _thread
import queue
import sys
import types
import weakref
from functools import partial
from typing import Any, Final, TypeVar

from checker.objects.ground import loans
from checker.objects.ground.loans import C_METHODS, LOCK, RLOCK
from checker.objects.ground.redirects import Function
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads.call_sites import caller
from checker.objects.runtimes.threads.deadlocks import note_signal
from checker.objects.runtimes.threads.scheduler import ENDED, Claim, Scheduler
from checker.objects.runtimes.threads.stacks import passes_on
from checker.objects.runtimes.threads.thread import never
from checker.objects.runtimes.threads.usage import releases_its_locks
from checker.objects.world.guard import refuse
from checker.objects.world.signals import note_overlap

OWN_MODULES: Final = {__name__, loans.__name__}  # between a lock and its caller; `primitives` adds itself
REAL_THREAD: Final = "{} a real thread, which was started before the search: start it in make="
_QUEUE_METHODS: Final = ("Queue.put", "Queue.get", "Queue.empty", "Queue.qsize")

T = TypeVar("T")


def _is_free(scheduler: Scheduler, lock: Any) -> bool:
    return lock not in scheduler.claims


def _number_in(scheduler: Scheduler) -> int:
    return ENDED if scheduler.current is None else scheduler.current.number


@passes_on
def _take(scheduler: Scheduler, lock: Any, blocking: bool, timeout: float, *, is_kept: bool) -> bool:
    """Take a lock. That is a point if the service does it, or a queue, an event or the like for the service."""
    claims, thread, step = scheduler.claims, scheduler.current, scheduler.step
    claim, number = claims.get(lock), ENDED if thread is None else thread.number
    if not step.is_open:
        return blocking or claim is None
    if claim is not None and claim.owner == number and type(lock) is not LOCK:
        claims[lock] = Claim(number, claim.depth + 1, True, claim.is_inner)
        return True
    if claim and scheduler.node.memory.is_stopping and (owner := scheduler.owner_of(lock)) and owner.thread is None:
        note_overlap(scheduler.node)
    scheduler.poll()
    is_service, is_inner = caller()
    if not blocking or timeout == 0:
        if is_service:
            scheduler.point()
        if lock in scheduler.claims:
            return looked(scheduler, False)
    elif (
        lock in scheduler.claims
        or (is_service and step.may_hold and _is_held(scheduler, is_inner))
        or _is_wanted(scheduler, lock)
    ):
        deadline = None if timeout == -1 else scheduler.deadline_in(timeout)
        if not scheduler.block(partial(_is_free, scheduler, lock), deadline, lock):
            return False
    if step.watches_shown and not is_inner:
        scheduler.note_lock(is_taken=True)
    scheduler.claims[lock] = Claim(number, 1, is_kept, is_inner)
    if is_inner and thread is not None:
        thread.inner_locks += 1
        _note_queue(scheduler, _calling_frame())
    return True


def _note_queue(scheduler: Scheduler, frame: types.FrameType) -> None:
    """Note who polls the queue whose method runs in *frame*. If nobody has looked at it yet, any thread may."""
    name = frame.f_code.co_qualname
    if name in _QUEUE_METHODS and (items := frame.f_locals.get("self")) is not None:
        key, reference = identity(items), weakref.ref(items)
        is_new = all(thread.polled.get(key) is not reference for thread in scheduler.threads)
        for thread in scheduler.threads:
            if is_new if name == "Queue.put" else thread is scheduler.current:
                thread.polled[key] = reference


def _is_held(scheduler: Scheduler, is_inner: bool) -> bool:
    if not is_inner:
        return scheduler.is_held_before_lock()
    condition = _awaited_by_get()
    if condition is None:
        return scheduler.is_held_here()
    has_rival = any(thread.condition is condition for thread in scheduler.threads)  # a latecomer can overtake it
    return has_rival and scheduler.is_held_at_extra("before a wait", sys._getframe(1))


def _is_wanted(scheduler: Scheduler, lock: Any) -> bool:
    """Check whether another thread waits for *lock*. That one comes first, or a busy thread would starve it."""
    for other in scheduler.threads:
        if other.awaited is lock and not other.is_held:
            return scheduler.current is not None and scheduler.current.inner_locks == 0
    return False


def _calling_frame() -> types.FrameType:
    frame = sys._getframe(1)
    while frame.f_globals.get("__name__") in OWN_MODULES and frame.f_back is not None:
        frame = frame.f_back
    return frame


def _awaited_by_get() -> object:
    """Return the condition for which the running call will wait if it is `get` on an empty queue, or else None."""
    frame = _calling_frame()
    if frame.f_code is not queue.Queue.get.__code__:
        return None
    variables = frame.f_locals
    will_wait = variables["block"] and variables["timeout"] is None and not variables["self"]._qsize()
    return variables["self"].not_empty if will_wait else None


def enter(scheduler: Scheduler, lock: Any, blocking: bool = True, timeout: float = -1) -> bool:
    """Begin a `with` block."""
    return _take(scheduler, lock, blocking, timeout, is_kept=True)


def acquire(scheduler: Scheduler, lock: Any, blocking: bool = True, timeout: float = -1) -> bool:
    """Take a lock, which may serve as a signal that another thread releases."""
    if timeout != -1 and (not blocking or not timeout >= 0):
        raise ValueError("timeout value must be a non-negative number, and needs a blocking call")
    if timeout > _thread.TIMEOUT_MAX:
        raise OverflowError("timeout value is too large")
    is_kept = type(lock) is not LOCK or _is_kept_by(scheduler, _calling_frame().f_code)
    return _take(scheduler, lock, blocking, timeout, is_kept=is_kept)


def _is_kept_by(scheduler: Scheduler, code: types.CodeType) -> bool:
    """Check whether only the thread that acquires a lock in *code* will release it."""
    return releases_its_locks(code) and not scheduler.step.usage.may_hand_over(code)


def release(scheduler: Scheduler, lock: Any, *_error: object) -> None:
    """Release a lock. Behind that is a point, since another thread may wake."""
    if not scheduler.step.is_open:
        return
    _point_before_release(scheduler)
    claim, thread = scheduler.claims.get(lock), scheduler.current
    if claim is None or (type(lock) is not LOCK and claim.owner != _number_in(scheduler)):
        raise RuntimeError("release unlocked lock" if type(lock) is LOCK else "cannot release un-acquired lock")
    if claim.depth > 1:
        scheduler.claims[lock] = claim._replace(depth=claim.depth - 1)
        return
    if not claim.is_kept:
        note_signal(scheduler, lock)
    del scheduler.claims[lock]
    if scheduler.step.watches_shown and not claim.is_inner:
        scheduler.note_lock(is_taken=False)
    if claim.is_inner and thread is not None and claim.owner == thread.number:
        thread.inner_locks -= 1
        point_behind_call(scheduler)
    elif scheduler.step.may_hold and scheduler.step.shown is None and caller()[0]:
        scheduler.fine_point("after a release", is_behind_call=True)


def _point_before_release(scheduler: Scheduler) -> None:
    """Let another thread find the lock taken, if the code can notice that."""
    if scheduler.step.may_hold and scheduler.step.usage.probes_locks and caller()[0]:
        scheduler.fine_point("before a release")


def looked(scheduler: Scheduler, result: T) -> T:
    """Return the *result* of a look at a lock, an event or the like. It may be stale when the caller acts on it."""
    scheduler.fine_point("after a check", is_behind_call=True)
    return result


def locked(scheduler: Scheduler, lock: Any) -> bool:
    """Check whether a thread of the node holds *lock*."""
    scheduler.poll()
    scheduler.fine_point("before a check")
    return looked(scheduler, lock in scheduler.claims)


def is_owned(scheduler: Scheduler, lock: Any) -> bool:
    """Check whether the running thread holds *lock*. Of a plain lock, Python knows only that somebody does."""
    claim = scheduler.claims.get(lock)
    is_own = claim is not None and (type(lock) is LOCK or claim.owner == _number_in(scheduler))
    return is_own or not scheduler.step.is_open


# --- conditions -------------------------------------------------------------------------------------------------------


class MethodOfLock:
    """Stands before the method that a condition has taken from its lock, which may have been before the search."""

    def __init__(self, name: str, inherited: Function | None) -> None:
        self._name, self._inherited = name, inherited

    def __get__(self, condition: Any, _kind: type | None = None) -> Any:
        if condition is None:
            return self._inherited or self
        if self._inherited is not None and self._name not in vars(condition):
            return types.MethodType(self._inherited, condition)
        return getattr(condition._lock, self._name)

    def __set__(self, condition: Any, method: Any) -> None:
        methods = C_METHODS.get(type(getattr(method, "__self__", None)))
        if methods is None:
            vars(condition)[self._name] = method
        elif self._name in methods:  # the condition may outlast the step
            vars(condition)[self._name] = methods[self._name].__get__(method.__self__)


def enter_condition(scheduler: Scheduler, condition: Any) -> Any:
    """Begin a `with` block. Python's own method would look like a go-between."""
    lock = condition._lock
    return _take(scheduler, lock, True, -1, is_kept=True) if type(lock) in C_METHODS else lock.__enter__()


def exit_condition(scheduler: Scheduler, condition: Any, *error: Any) -> Any:
    """End a `with` block."""
    lock = condition._lock
    return release(scheduler, lock) if type(lock) in C_METHODS else lock.__exit__(*error)


def _expect_owner(scheduler: Scheduler, condition: Any, verb: str) -> None:
    if not (
        is_owned(scheduler, condition._lock) if isinstance(condition._lock, LOCK | RLOCK) else condition._is_owned()
    ):
        raise RuntimeError(f"cannot {verb} on un-acquired lock")


def wait(scheduler: Scheduler, condition: Any, timeout: float | None = None) -> bool:
    """Release the lock of *condition*, wait for `notify`, and take the lock again."""
    _expect_owner(scheduler, condition, "wait")
    thread, lock = scheduler.current, condition._lock
    if thread is None or not scheduler.step.is_open:
        return (timeout is None or timeout > 0) and scheduler.suspend()  # which refuses
    if timeout is not None and timeout > _thread.TIMEOUT_MAX:
        raise OverflowError("timeout value is too large")
    _point_before_release(scheduler)
    claim = scheduler.claims.pop(lock, None)
    saved = condition._release_save() if claim is None else None  # a lock of the user's own class
    inner_locks, thread.inner_locks = thread.inner_locks, 0
    thread.ticket = sum([other.condition is condition for other in scheduler.threads])
    thread.condition = condition
    try:
        if timeout is not None and timeout <= 0:
            scheduler.give_way()
            is_notified = thread.condition is None
        else:
            is_notified = scheduler.block(never, scheduler.deadline_in(timeout))
    finally:
        if scheduler.step.is_open:  # The handler of a signal may have raised. A crash takes no lock.
            if claim is None:
                condition._acquire_restore(saved)
            else:
                while lock in scheduler.claims:
                    scheduler.block(partial(_is_free, scheduler, lock), None, lock)
                scheduler.claims[lock] = claim
            thread.inner_locks = inner_locks
            if thread.condition is not None:  # until here it could still use up a `notify`, as in Python
                _dismiss(scheduler, thread)
    return is_notified


def _dismiss(scheduler: Scheduler, thread: Any) -> None:
    for other in scheduler.threads:
        if other.condition is thread.condition and other.ticket > thread.ticket:
            other.ticket -= 1
    thread.condition, thread.ticket = None, 0


def notify(scheduler: Scheduler, condition: Any, n: int = 1) -> None:
    """Let the *n* threads that have waited longest go on, as soon as they get the lock."""
    _expect_owner(scheduler, condition, "notify")
    if scheduler.step.is_open:
        if condition._waiters and caller()[0]:
            refuse(REAL_THREAD.format("wakes"))
        for thread in [one for one in scheduler.threads if one.condition is condition and one.ticket < n]:
            _dismiss(scheduler, thread)
            if thread.is_ready is never and not thread.is_due:
                thread.is_ready, thread.deadline = partial(_is_free, scheduler, condition._lock), None
                thread.awaited = condition._lock


def notify_all(scheduler: Scheduler, condition: Any) -> None:
    """Let all threads go on that wait for *condition*."""
    notify(scheduler, condition, len(scheduler.threads))


# --- the queue that is written in C -----------------------------------------------------------------------------------


def get(scheduler: Scheduler, items: Any, block: bool = True, timeout: float | None = None) -> Any:
    """Take the first item of a `SimpleQueue`."""
    if block and timeout is not None and timeout < 0:
        raise ValueError("'timeout' must be a non-negative number")
    size = partial(C_METHODS[queue.SimpleQueue]["qsize"], items)
    if size() or not block or timeout == 0:
        scheduler.poll()
        point_of_service(scheduler)
    if block and timeout != 0 and not size() and not scheduler.block(size, scheduler.deadline_in(timeout)):
        raise queue.Empty
    if not size():
        scheduler.fine_point("after a check")
        raise queue.Empty
    item = C_METHODS[queue.SimpleQueue]["get_nowait"](items)
    point_behind_call(scheduler)
    return item


def put(scheduler: Scheduler, items: Any, item: Any, block: bool = True, timeout: float | None = None) -> None:
    """Add *item* to a `SimpleQueue`, which never waits."""
    is_point = scheduler.step.may_hold and caller() == (True, False)  # a pool puts under its lock, or while it dies
    if is_point:
        point_of_service(scheduler)
    C_METHODS[queue.SimpleQueue]["put"](items, item, block, timeout)
    if is_point:
        point_behind_call(scheduler)


def look_at_queue(name: str, scheduler: Scheduler, items: Any) -> Any:
    """Return the result of the method *name* of a `SimpleQueue`."""
    scheduler.poll()
    point_of_service(scheduler)
    return looked(scheduler, C_METHODS[queue.SimpleQueue][name](items))


def point_behind_call(scheduler: Scheduler) -> None:
    """Let the running thread be held where a call of the service returns."""
    if scheduler.step.may_hold and scheduler.step.is_open and caller()[0]:
        scheduler.point_behind_call()


def point_of_service(scheduler: Scheduler) -> None:
    """Let the running thread be held, if the service has made the running call."""
    if scheduler.step.may_hold and scheduler.step.is_open and caller()[0]:
        scheduler.point()
