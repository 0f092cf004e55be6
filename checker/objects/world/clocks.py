"""Leads every clock of Python, and every way to wait, to the running node.

The wall clock and the monotonic clock advance together. They are years apart, as on a real machine.
"""

from __future__ import annotations

import datetime
import errno
import math
import operator
import queue
import select
import threading
import time
import types
from collections.abc import Callable
from functools import cache, partial
from typing import Any, Final

from checker.model.caveats import WALL_GAP, Remedy, untried
from checker.objects.ground.clock import START
from checker.objects.ground.loans import LOCK, Loan, borrow
from checker.objects.ground.redirects import (
    RUNNING,
    Function,
    note_run_gap,
    original,
    redirect,
    redirect_class_method,
    referrers,
)
from checker.objects.world.callers import is_called_by_service
from checker.objects.world.disk import fail
from checker.objects.world.guard import GUARD
from checker.objects.world.refusals import REPLACE, refusal

_WAIT_ADVICE: Final = (
    '; this node has no other thread: if a later event ends the wait, write the argument interleave="locks"'
)
SERIAL_GAP: Final = untried(
    "until a node started a thread, its handlers ran one at a time, even during a timed wait: "
    'the argument interleave="lines" also tries them concurrently'
)
_PROCESSOR_GAP: Final = untried("the code reads the CPU time, and no computation took any", Remedy.CODE)
_PROCESSOR_S: Final = 0.125
MOST_SEPARATED_READINGS: Final = 90  # in one step; a loop that polls the clock must repeat a state to be recognised


def wall_time() -> float:
    """Return what `time.time` does."""
    node = RUNNING.node
    if WALL_GAP not in node.gaps and is_called_by_service():
        node.gaps.add(WALL_GAP)
    if node.resolution_s:
        _separate_reading()
    now: float = node.time()
    return now


def _monotonic_time() -> float:
    if RUNNING.node.resolution_s:
        _separate_reading()
    now: float = RUNNING.node.monotonic()
    return now


def _separate_reading() -> None:
    """Advance the clocks if the service has read this time before. Programs use timestamps as unique ids."""
    node = RUNNING.node
    if node.separated_readings < MOST_SEPARATED_READINGS and is_called_by_service():
        if node.memory.last_reading_us == round((node.now - START) * 1e6):
            node.now = round(node.now + node.resolution_s, 6)
            node.separated_readings += 1
        node.memory.last_reading_us = round((node.now - START) * 1e6)


def _processor_time() -> float:
    note_run_gap(_PROCESSOR_GAP)
    return _PROCESSOR_S


def _clock_named(name: str) -> Callable[[], float]:
    if "CPU" in name:
        return _processor_time
    return wall_time if name in ("CLOCK_REALTIME", "CLOCK_TAI") else _monotonic_time


_BY_NUMBER: Final = {getattr(time, name): _clock_named(name) for name in dir(time) if name.startswith("CLOCK_")}


def _numbered_time(number: int, /) -> float:
    return _BY_NUMBER[number]() if number in _BY_NUMBER else fail(errno.EINVAL)


def install() -> None:
    """Redirect the clocks and the waits."""
    clocks: dict[str, Callable[..., float]] = {"time": wall_time, "clock_gettime": _numbered_time}
    clocks |= dict.fromkeys(("monotonic", "perf_counter"), _monotonic_time)
    clocks |= dict.fromkeys(("process_time", "thread_time"), _processor_time)
    for name, clock in clocks.items():
        if hasattr(time, name):
            redirect(getattr(time, name), clock)
            redirect(getattr(time, f"{name}_ns"), partial(_in_nanoseconds, clock))
    for convert in (time.gmtime, time.localtime, time.ctime):
        redirect(convert, partial(_at_present, convert))
    redirect(time.asctime, lambda *moment: original(time.asctime)(*moment or [time.localtime()]))
    redirect(time.strftime, lambda form, moment=None: original(time.strftime)(form, moment or time.localtime()))
    redirect(time.sleep, _sleep)
    redirect(select.select, _select)
    methods = {"now": _now, "utcnow": _utcnow, "today": _today}
    for found in referrers(datetime.datetime, datetime.date):  # such as `default_factory=datetime.now`
        if type(found) is types.BuiltinFunctionType and found.__name__ in methods:
            redirect(found, partial(methods[found.__name__], found.__self__))
    for name, method in methods.items():
        redirect_class_method(datetime.date if name == "today" else datetime.datetime, name, method)


@cache
def timed_waits() -> Loan:
    """Return the loan that lets the time of a wait run out, in a node without threads."""
    return [borrow(kind, name, partial(partial, replacement)) for (kind, name), replacement in TIMED_WAITS.items()]


def _in_nanoseconds(clock: Callable[..., float], *given: Any) -> int:
    return round(clock(*given) * 10**6) * 1000


def _at_present(convert: Function, seconds: float | None = None) -> Any:
    return original(convert)(wall_time() if seconds is None else seconds)


def _now(kind: Any, tz: Any = None) -> Any:
    return kind.fromtimestamp(wall_time(), tz)


def _utcnow(kind: Any) -> Any:
    return _now(kind, datetime.UTC).replace(tzinfo=None)


def _today(kind: Any) -> Any:
    return kind.fromtimestamp(wall_time())


def _sleep(seconds: float, /) -> None:
    RUNNING.node.advance(checked_duration(seconds))


def checked_duration(seconds: float) -> float:
    """Return *seconds*. Raise what `time.sleep` raises for them."""
    if not isinstance(seconds, float):
        seconds = operator.index(seconds)
    if math.isinf(seconds):
        raise OverflowError("timestamp too large to convert to C _PyTime_t")
    if not seconds >= 0:
        raise ValueError("sleep length must be non-negative")
    return seconds


def _select(read: Any, write: Any, error: Any, timeout: float | None = None) -> tuple[Any, Any, Any]:
    """Wait for files. Without any, this is another way to sleep."""
    if read or write or error or timeout is None:
        refusal(f"waits for a real file or socket (select.select), and nobody would answer: {REPLACE}")()
    _sleep(timeout or 0)
    return [], [], []


def _time_out(seconds: float) -> None:
    node = RUNNING.node
    if seconds > 0 and node.choices.is_open:
        node.gaps.add(SERIAL_GAP)
    node.advance(seconds)


def _wait(real: Function, condition: threading.Condition, timeout: float | None = None) -> Any:
    """Wait for another thread. A node has none, so the time runs out."""
    if timeout is not None:
        _time_out(timeout)
    elif RUNNING.node.is_in_thread:
        RUNNING.node.request_threads("waits in a pool")
    else:
        GUARD.overdue_advice = _WAIT_ADVICE
    return real(condition, None if timeout is None else 0)


def _acquire(real: Function, lock: Any, blocking: bool = True, timeout: float = -1) -> Any:
    if blocking and 0 < timeout <= threading.TIMEOUT_MAX and lock.locked():
        _time_out(timeout)
        return False
    return real(lock, blocking, timeout)


def _get(real: Function, items: Any, block: bool = True, timeout: float | None = None) -> Any:
    if block and timeout is not None and timeout > 0 and items.empty():
        _time_out(timeout)
        raise queue.Empty
    if block and items.empty():
        GUARD.overdue_advice = _WAIT_ADVICE
    return real(items, block, timeout)


# Each replacement gets the real method first.
TIMED_WAITS: Final[dict[tuple[Any, str], Function]] = {
    (threading.Condition, "wait"): _wait,
    (LOCK, "acquire"): _acquire,
    (queue.SimpleQueue, "get"): _get,
}
