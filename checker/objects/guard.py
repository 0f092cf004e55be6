"""Stops a step that waits for something outside of the search, and says where.

While a step runs, nothing else does. A call that waits for another thread, a process, a socket or a person would wait
for ever. Python announces most of these calls to *audit hooks*, so they are refused before they begin. A step that does
not return within `GUARD.limit_s` is interrupted by a signal, wherever it is: in a loop, or waiting for a lock.
"""

from __future__ import annotations

import atexit
import linecache
import os
import signal
import sys
import threading
import types
from pathlib import Path
from typing import Any, Final, NoReturn

from checker.errors import CheckerError
from checker.model.step_runner import NOT_USER_CODE, place_in_user_code

_PLACE: Final = ": it stands in "
_SEND: Final = "let the object send through node.send(target, message), and hand what arrives to on_message"
_REPLACE: Final = "replace the call while the class is checked"
_REFUSED: Final = {
    "builtins.input": ("waits for input", _REPLACE),
    "os.exec": ("starts a process", _REPLACE),
    "os.fork": ("starts a process", _REPLACE),
    "os.posix_spawn": ("starts a process", _REPLACE),
    "os.system": ("starts a process", _REPLACE),
    "subprocess.Popen": ("starts a process", _REPLACE),
    "socket.bind": ("opens a socket", _SEND),
    "socket.connect": ("opens a connection", _SEND),
    "socket.getaddrinfo": ("asks for an address", _SEND),
    "socket.sendmsg": ("sends through a socket", _SEND),
    "socket.sendto": ("sends through a socket", _SEND),
    "sqlite3.connect": ("opens a database", _REPLACE),
}
MAX_MISSES: Final = 200


class BlockingCallError(CheckerError):
    """An object called something that does not return while it is checked. The message says what to do instead."""


class StepInterrupted(BaseException):
    """Ends a step. Code that catches every BaseException hides it for a while: the guard remembers it."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        GUARD.interruption = GUARD.interruption or self


class StepGuard:
    """Watches the step that runs now. There is one guard for the whole process."""

    def __init__(self) -> None:
        self.limit_s = 5.0
        self._thread: int | None = None  # in which a step runs
        self._steps = 0
        self._steps_before = -1  # at the last signal
        self._misses = 0  # signals that came outside of the user's code
        self._is_listening = self._has_timer = False
        self.interruption: StepInterrupted | None = None  # of the step that runs now

    def begin(self) -> None:
        """Watch the step that begins now."""
        self._steps += 1
        self.interruption = None
        if not self._has_timer:
            self._start()
        self._thread = threading.get_ident()

    def end(self) -> None:
        """Stop watching."""
        self._thread = None

    def _start(self) -> None:
        if not self._is_listening:
            sys.addaudithook(_on_audit_event)  # for the rest of the process; between steps it does nothing
            atexit.register(self.stop_timer)  # while Python ends, the signal would kill the process
            self._is_listening = True
        is_main = threading.current_thread() is threading.main_thread()
        if is_main and signal.getsignal(signal.SIGALRM) is signal.SIG_DFL:  # no other code needs the signal
            signal.signal(signal.SIGALRM, self._on_signal)
            signal.setitimer(signal.ITIMER_REAL, self.limit_s, self.limit_s)
            self._has_timer = True

    def check_call(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Raise StepInterrupted if a step makes a call that waits, or that writes a real file."""
        if self._thread != threading.get_ident():
            return
        if event == "open":
            _refuse_to_write(*arguments)
            return
        what, advice = _REFUSED[event]
        raise StepInterrupted(f"{what} ({event}), and nobody would answer during a search: {advice}")

    def _on_signal(self, _number: int, frame: types.FrameType | None) -> None:
        """Interrupt a step that began before the last signal. Stop the timer if there are no more steps."""
        if self._steps != self._steps_before:
            self._steps_before = self._steps
            self._misses = 0
        elif self._thread is None:
            self.stop_timer()
        else:
            place = _place_of(frame)
            if not place and self._misses < MAX_MISSES:  # the event loop runs, and will call the user's code again
                self._misses += 1
                signal.setitimer(signal.ITIMER_REAL, 0.001, self.limit_s)
                return
            raise StepInterrupted(f"has not returned for {self.limit_s:g} seconds{place}")

    def stop_timer(self) -> None:
        """Give the signal back. The next step takes it again."""
        if self._has_timer:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            self._has_timer = False


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    # Every `id()` of the process comes here. Python takes several times as long to call a hook that is a method.
    if event in _REFUSED or event == "open":
        GUARD.check_call(event, arguments)


def refuse_thread(*_given: Any) -> NoReturn:
    """Take the place of the function that starts a thread: Python does not announce it to audit hooks before 3.12."""
    raise StepInterrupted("starts a thread, which no search controls: let an event (events=) do what the thread does")


def as_error(interruption: BaseException) -> BlockingCallError:
    """Return the error for a step that was interrupted, with the place in the user's code."""
    text = str(interruption)
    return BlockingCallError(text if _PLACE in text else f"{text}{place_in_user_code(interruption)}")


def _refuse_to_write(path: Any, mode: str | None, flags: int) -> None:
    """Raise if a module that is not under control writes a real file. Compiled modules are none of the user's files."""
    writes = any(letter in mode for letter in "wax+") if mode is not None else flags & (os.O_WRONLY | os.O_RDWR)
    if writes and isinstance(path, str | bytes | os.PathLike) and "__pycache__" not in str(path):
        raise StepInterrupted(
            f"writes the file {str(path)!r} in a module that is not under control, so the file would not belong to the "
            f"node: name the module in control="
        )


def _place_of(frame: types.FrameType | None) -> str:
    """Return where the innermost frame of the user's code stands, with its line. Return "" if the step has none."""
    while frame is not None and frame.f_code.co_filename.startswith(NOT_USER_CODE):
        frame = frame.f_back if frame.f_globals.get("__name__") != "checker.objects.runner" else None
    if frame is None:
        return ""
    file, line = frame.f_code.co_filename, frame.f_lineno
    text = linecache.getline(file, line).strip()
    return f"{_PLACE}{Path(file).name}:{line}, `{text}`"


GUARD: Final = StepGuard()

__all__ = ["GUARD", "BlockingCallError", "StepInterrupted", "as_error", "refuse_thread"]
