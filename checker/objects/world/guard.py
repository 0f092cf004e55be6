"""Ends a step that must not go on: one that makes a refused call, or does not return within `GUARD.limit_s`.

A watchdog thread counts the time in which the step computes or is blocked. It interrupts the main thread with a signal,
which also ends a wait for a lock, and any other thread with an exception. A timer of processor time sends the same
signal, because a regular expression keeps the watchdog from running. SIGALRM is left to others, such as pytest-timeout.

The step cannot catch its interruption: from then on, each line of the user's code raises it again.

The threads and tasks of a crashed node are unwound, and stopped if they go on (`unwinding`). If they were dropped
instead, Python would run their `finally` blocks in the middle of another step.
"""

from __future__ import annotations

import _thread
import atexit
import dis
import linecache
import os
import signal
import sys
import threading
import time
import types
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final, NoReturn

from checker.errors import CannotCheckError, CheckerError
from checker.model.describing.unreadable import Interruption, TimeLimit
from checker.model.exclusive import owns_process
from checker.model.introspection import is_main_thread
from checker.model.step_runner import NOT_USER_CODE
from checker.model.support.machine import ProcessStopwatch
from checker.model.support.own_code import package_of
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.raw_memory import raise_in_thread, set_handled_exception
from checker.objects.ground.redirects import RUNNING, native_thread, original, outside, real_thread
from checker.objects.memory.paths import attributes

_PLACE: Final = ": it is stuck in "
_OVERDUE: Final = "has not returned for"
_SIGNAL: Final[int | None] = signal.SIGVTALRM if hasattr(signal, "setitimer") else None  # Windows has no timer
_SPARED: Final = ("checker", "raftframe", "attr", "_pytest")
_BEGINS_HANDLER: Final = dis.opmap["PUSH_EXC_INFO"]  # an exception here would skip the end of a `with` block
TICKS: Final = 4  # within the limit
LAST_TICK: Final = 240  # a step that no interruption has ended by then stands in C code
MAX_TICK_S: Final = 0.25


class BlockingCallError(CheckerError):
    """An object called something that cannot be checked, or did not return. The message says what to do instead."""


class RefusedCallError(BlockingCallError, CannotCheckError):
    """An object called something that is not modelled. That is no bug of the object, so it is no violation."""


class StepInterrupted(Interruption):
    """Ends a step. The guard remembers the first one, and raises it again wherever the user's code goes on."""

    ERROR: type[BlockingCallError] = RefusedCallError  # that the caller of the step gets

    def __init__(self, text: str) -> None:
        super().__init__(text)
        GUARD.note(self)

    def dismiss(self) -> bool:
        """Let the caller continue, unless it handles an event."""
        if GUARD.caller is not None and RUNNING.is_here and RUNNING.node.choices.is_open:
            return False
        GUARD.resume()
        return True


class StepAborted(StepInterrupted):
    """Ends a step that hangs, or that ends its process. Unlike a refusal, that is a violation."""

    ERROR = BlockingCallError
    IS_HANG = True


class _Overdue(StepAborted):
    """The interruption that the watchdog raises in another thread. Python makes it there, without arguments."""

    def __init__(self) -> None:
        super().__init__(GUARD.overdue_text)


def refuse(text: str) -> NoReturn:
    """End the step. *text* says what it does, and the way out."""
    raise StepInterrupted(text)


class _Ticks:
    """Counts the ticks of one clock since the last step began."""

    def __init__(self) -> None:
        self._step, self._count = -1, 0

    def count(self, step: int) -> int:
        self._count = self._count + 1 if step == self._step else 0
        self._step = step
        return self._count


class StepGuard:
    """Watches the step that runs now. There is one guard for the whole process."""

    def __init__(self) -> None:
        self.limit_s = 5.0
        self.interruption: BaseException | None = None  # of the step that runs now
        self.overdue_text = ""
        self.overdue_advice = ""  # that the runtime has for the code that runs now
        self.is_paused = False  # while a module is imported
        self.on_pause: Callable[[bool], None] | None = None
        self.caller: types.FrameType | None = None  # of `begin`; the frames of the step are below it
        self._thread: int | None = None  # in which a step runs
        self._steps = self._native_thread = 0
        self._place = ""  # of the interruption
        self._handled: BaseException | None = None  # by the code that has begun the step
        self._overdue_step = -1
        self._processor_ticks = _Ticks()
        self._watchdog: object = None  # the token of the thread that is on duty
        self._has_timer = self._has_handler = self._is_dead = False
        self._tracer: Any = None  # of a debugger or of coverage, while the guard traces

    def begin(self) -> None:
        """Watch the step that begins now."""
        self._steps += 1
        self.interruption, self.caller, self.overdue_advice = None, sys._getframe(1), ""
        self._native_thread, self._thread, self._handled = native_thread(), real_thread(), sys.exception()
        if self._watchdog is None or not self._has_timer:
            self._start()

    def renew_limit(self) -> None:
        """Count the time afresh. A replay handles many events between `begin` and `end`."""
        self._steps += 1

    def end(self) -> None:
        """Stop watching."""
        self._thread = self.caller = None
        if self.interruption is not None:
            self.resume()

    def resume(self) -> None:
        """Forget the interruption, and count the time afresh."""
        self.renew_limit()
        if self.interruption is not None:
            self.interruption = None
            sys.settrace(self._tracer)

    @contextmanager
    def between_steps(self) -> Iterator[None]:
        """Watch code that reads a node's objects after its step. It must dismiss its interruptions."""
        if self.caller is not None or not owns_process():
            yield
            return
        self.begin()
        self.caller = sys._getframe(2)
        try:
            yield
        finally:
            self.end()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Stop counting the time of the step."""
        was_paused, self.is_paused = self.is_paused, True
        if self.on_pause is not None:
            self.on_pause(True)
        try:
            yield
        finally:
            self.is_paused = was_paused
            if self.on_pause is not None:
                self.on_pause(was_paused)

    @contextmanager
    def hurried(self) -> Iterator[None]:
        """Take a step for hung after a tenth of the limit. The caller must confirm that without this context."""
        limit_s, self.limit_s = self.limit_s, self.limit_s / 10
        try:
            yield
        finally:
            self.limit_s = limit_s

    @contextmanager
    def unwinding(self, *, is_dead: bool = True) -> Iterator[None]:
        """Let an interruption end the code within this context, and not the whole step. Its time counts apart.

        Code whose process *is_dead* gets only one tick. A retry loop with a bare `except` would never end.
        """
        outer = self.interruption, self._tracer, self._place, self._is_dead
        self.interruption, self._is_dead, tracer = None, is_dead, sys.gettrace()
        self.renew_limit()
        try:
            yield
        finally:
            self.renew_limit()
            self.interruption, self._tracer, self._place, self._is_dead = outer
            if sys.gettrace() is not tracer:
                sys.settrace(tracer)

    def error_for(self, interruption: StepInterrupted) -> BlockingCallError:
        """Return the error for a step that was interrupted, with the place in the user's code.

        An interruption inside of an `except` block leaves that block's exception behind as the handled one.
        """
        set_handled_exception(self._handled)
        text = str(interruption)
        advice = self.overdue_advice if text.startswith(_OVERDUE) else ""
        return interruption.ERROR((text if _PLACE in text else f"{text}{self._place}") + advice)

    def note(self, interruption: BaseException) -> None:
        """Keep the first interruption of a step, and make the user's code raise it again."""
        if self._thread != real_thread() or self.caller is None:
            return
        if self.interruption is None:
            self.interruption, self._tracer = interruption, sys.gettrace()
            self._place = self._set_tripwires()
        elif isinstance(interruption, _Overdue):  # the last one may have hit a tripwire that was being set again
            self._set_tripwires()

    def _set_tripwires(self) -> str:
        """Trace the frames of the step. Return the innermost line of the user, or else of a library."""
        sys.settrace(_trace_call)
        frame: types.FrameType | None = sys._getframe(1)
        places: list[tuple[bool, int, str]] = []
        while frame is not None and frame is not self.caller:
            frame.f_trace, code = _trace_call(frame), frame.f_code
            if frame.f_trace is not None:
                text = f" ({Path(code.co_filename).name}:{frame.f_lineno} in {code.co_name})"
                places.append((not is_user_file(code.co_filename), len(places), text))
            frame = frame.f_back
        return min(places)[-1] if places else ""

    def stop_timer(self) -> None:
        """Stop the timer and the watchdog. The next step starts them again."""
        self._watchdog = None
        if self._has_timer:
            self._has_timer = False
            original(signal.setitimer)(signal.ITIMER_VIRTUAL, 0)

    @property
    def _tick_s(self) -> float:
        return min(self.limit_s / TICKS, MAX_TICK_S)

    def _start(self) -> None:
        with outside():
            if _SIGNAL is not None and is_main_thread():
                if not self._has_handler:
                    atexit.register(self.stop_timer)  # while Python ends, the signal would kill the process
                    self._has_handler = True
                signal.signal(_SIGNAL, self._on_signal)
                signal.setitimer(signal.ITIMER_VIRTUAL, self._tick_s, self._tick_s)
                self._has_timer = True
            if self._watchdog is None:
                self._watchdog = object()
                _thread.start_new_thread(self._watch, (self._watchdog,))

    def _watch(self, token: object) -> None:
        """Interrupt steps that take too long. Return when there are no more steps."""
        ticks, watch = _Ticks(), None
        while self._watchdog is token:
            time.sleep(self._tick_s)
            step, thread = self._steps, self._thread
            count = ticks.count(-1 if self.is_paused else step)
            if thread is None and count and self._watchdog is token:
                self._watchdog = None
                if self._thread is not None and self._watchdog is None:  # a step has begun in the meantime
                    self._watchdog = token
            elif not count or watch is None:
                watch = ProcessStopwatch(os.getpid(), self._native_thread)
            elif thread is not None and not self.is_paused and watch.add(self._tick_s) >= self.limit_s:
                self._interrupt(thread, step, watch.seconds)

    def _interrupt(self, thread: int, step: int, spent_s: float) -> None:
        frame = sys._current_frames().get(thread)
        text = self._text_of(frame)
        if spent_s >= self.limit_s + LAST_TICK * MAX_TICK_S:
            os.write(2, f"raftframe: a step {text}; it waits in C code that cannot be interrupted\n".encode())
            os._exit(2)
        self.overdue_text, self._overdue_step = text, step
        if self._has_handler and _SIGNAL is not None and thread == threading.main_thread().ident:
            signal.pthread_kill(thread, _SIGNAL)
        elif self._steps == step and self._thread == thread:
            raise_in_thread(thread, _Overdue)
            _release_locks(frame)

    def _on_signal(self, _number: int, frame: types.FrameType | None) -> None:
        """Interrupt a step that is overdue. Stop the timer if there are no more steps."""
        count = self._processor_ticks.count(-1 if self.is_paused else self._steps)
        limit_s = self._tick_s if self._is_dead else self.limit_s
        if self._thread != real_thread():
            if count and self._has_timer:
                self._has_timer = False
                original(signal.setitimer)(signal.ITIMER_VIRTUAL, 0)  # the world of a node outlasts its watch
        elif not self.is_paused and (self._overdue_step == self._steps or count * self._tick_s >= limit_s):
            if self.interruption is not None and _is_in_guard(frame):
                return  # an exception would leave the tripwires unset, and the next tick comes soon
            if _place_of(frame) or self.interruption is not None:
                raise StepAborted(self._text_of(frame))
            StepAborted(self._text_of(None))  # the event loop runs: the user's next line raises it

    def _text_of(self, frame: types.FrameType | None) -> str:
        return f"{_OVERDUE} {self.limit_s:g} seconds{_place_of(frame)}"


class _Tripwire:
    """The trace function of a frame, which raises the interruption at the next line.

    Python stops tracing when a trace function raises, and drops that function. So its finalizer starts tracing again.
    """

    _tripped: types.FrameType | None = None

    def __call__(self, frame: types.FrameType, event: str, _argument: object) -> _Tripwire:
        interruption = GUARD.interruption
        if event != "line" or interruption is None or frame.f_code.co_code[frame.f_lasti] == _BEGINS_HANDLER:
            return self
        if str(interruption).endswith(" seconds"):
            interruption.args = (f"{interruption}{_place_of(frame)}",)
        self._tripped = frame
        del self  # the traceback would keep it alive
        raise interruption

    def __del__(self) -> None:
        if self._tripped is not None and GUARD.interruption is not None:
            sys.settrace(_trace_call)
            self._tripped.f_trace = _Tripwire()


def _trace_call(frame: types.FrameType, _event: str = "call", _argument: object = None) -> Any:
    """Trace the user's code and its libraries. Python's own code and that of the checker clean up after the step."""
    file = frame.f_code.co_filename
    package = package_of(frame.f_globals.get("__name__"))
    is_spared = package in _SPARED or package in sys.stdlib_module_names or "generated" in file
    return None if is_spared and file.startswith(NOT_USER_CODE) else _Tripwire()


def _is_in_guard(frame: types.FrameType | None) -> bool:
    """Check whether a signal has arrived in the code that sets or trips a tripwire."""
    while frame is not None and frame is not GUARD.caller and frame.f_code.co_filename.startswith(NOT_USER_CODE):
        if frame.f_globals is globals():
            return True
        frame = frame.f_back
    return False


def _release_locks(frame: types.FrameType | None) -> None:
    """Release the locks that *frame* may wait for. Outside of the main thread, nothing else ends such a wait."""
    if frame is None:
        return
    values = [*frame.f_locals.values(), *(frame.f_globals.get(name) for name in frame.f_code.co_names)]
    values += [one for given in values if type(given) is tuple for one in given]  # the arguments of a redirected method
    for value in [*values, *(one for owner in values for one in attributes(owner).values())]:
        if isinstance(value, _thread.LockType):
            with suppress(RuntimeError):
                value.release()


def _place_of(frame: types.FrameType | None) -> str:
    """Return where the innermost frame of the user's code stands, with its line. Return "" if the step has none."""
    while frame is not None and frame.f_code.co_filename.startswith(NOT_USER_CODE):
        frame = frame.f_back if frame is not GUARD.caller else None
    if frame is None:
        return ""
    file, line = frame.f_code.co_filename, frame.f_lineno or frame.f_code.co_firstlineno
    with outside():
        return f"{_PLACE}{Path(file).name}:{line}, `{linecache.getline(file, line).strip()}`"


GUARD: Final = StepGuard()
TimeLimit.context = GUARD.between_steps
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=GUARD.stop_timer)  # a child has neither the timer nor the thread
