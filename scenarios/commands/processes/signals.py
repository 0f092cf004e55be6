"""Ctrl-C and SIGTERM. Both end a command in order: it prints what it has done so far, and ends its processes.

The first signal starts a countdown of `CTRL_C_S`. Each part of a command says with `interrupted_at` how much of that
time it may use before it gets a KeyboardInterrupt. By default, that is none. A thread keeps the time. If the checked
code swallows the exception, the thread repeats it, and at last ends the process.

`check` saves a failure as soon as it sees it. `run` has none to fall back on, so it gets `SAVING_S` for the page of a
failure. After SIGTERM that is only `GRACE_S`, because a supervisor sends SIGKILL next.
"""

from __future__ import annotations

import _thread
import atexit
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any, Final, NoReturn

from checker.errors import ForcedStop, ProgramInterrupt
from checker.model.introspection import frames_from, is_main_thread, module_of_frame
from checker.model.support.own_code import package_of, top_level
from checker.model.support.programs import Stopping
from checker.simulation.ledger import TimeShare

CTRL_C_S: Final = 2.0
SAVING_S: Final = 120.0
GRACE_S: Final = 10.0
ECHO_S: Final = 1.0  # `timeout` signals the command, and then its whole group
THREADS_S: Final = 30.0  # for threads of the user's modules to end after the command
TICK_S: Final = 0.02
INTERRUPTED: Final = 128 + signal.SIGINT
ENDING: Final = b"\nstopping: the results so far follow; press Ctrl-C again to quit without them\n"


_REDIRECTS: Final = "checker.objects.ground.redirects"
_OWN_PACKAGES: Final = frozenset({"checker", "scenarios"})


def outside_of_nodes() -> AbstractContextManager[object]:
    """Give a signal handler the real machine. It may run in the step of a node, where its calls would be refused."""
    redirects = sys.modules.get(_REDIRECTS)  # it is slow to import, and every node needs it
    context: AbstractContextManager[object] = getattr(redirects, "outside", nullcontext)()
    return context


def interrupt(_signal: int, _frame: FrameType | None, kind: type[KeyboardInterrupt] = KeyboardInterrupt) -> NoReturn:
    """Raise KeyboardInterrupt so that no node can catch it. A bare `except` would, and so would every thread pool."""
    error, guard = kind(), getattr(sys.modules.get("checker.objects.world.guard"), "GUARD", None)
    if guard is not None and not guard.is_paused:
        guard.note(error)
    raise error


class _Part:
    """A part of a command. The arguments are those of `interrupted_at`."""

    def __init__(self, shares: tuple[float, ...], last_words: Callable[[], int] | None = None) -> None:
        self.shares, self.last_words = shares, last_words
        self.raised_at: list[float] = []

    def is_due(self, share: float, frame: FrameType | None) -> bool:
        """Check whether to interrupt *frame*, after this *share* of the countdown."""
        if len(self.raised_at) < len(self.shares):
            is_delicate = _module_of(frame).startswith("checker.objects.")
            return share >= self.shares[len(self.raised_at)] + TimeShare.STEP_DELAY * is_delicate
        return (
            bool(self.raised_at) and share >= self.raised_at[-1] + TimeShare.RETRY_DELAY and _runs_checked_code(frame)
        )


class _Countdown:
    """The signals of one command. `number` is the first one, or 0, and `share` is the part of its time that is used."""

    def __init__(self, *, is_worker: bool = False) -> None:
        self.parts = [_Part(() if is_worker else (0.0,))]
        self.number, self.share, self.has_failure = 0, 0.0, False
        self.exit_code: int | None = None  # once the command has ended, if it owns the process
        self._owner, self._is_worker, self._begin_s, self._is_tick = os.getpid(), is_worker, 0.0, False

    @property
    def limit_s(self) -> float:
        if not self.has_failure or self.exit_code is not None:
            return CTRL_C_S
        return GRACE_S if self.number == signal.SIGTERM else SAVING_S

    def on_signal(self, number: int, frame: FrameType | None) -> None:
        is_tick, self._is_tick = self._is_tick, False
        if number == signal.SIGINT and not self.number and _is_in_debugger(frame):
            raise KeyboardInterrupt  # its prompt handles that, and the command goes on
        with outside_of_nodes():
            is_repeated = self.number and not (is_tick or self._is_worker) and time.monotonic() > self._begin_s + ECHO_S
            is_quitting = is_repeated or os.getpid() != self._owner
            if is_quitting and number == signal.SIGTERM:
                _end_by_sigterm()
            if is_quitting and self.exit_code is not None:
                _exit(self.exit_code)
            if not self.number and not is_quitting:
                self._begin(number)
        if is_quitting:
            interrupt(number, frame)
        self.interrupt_if_due(frame)

    def interrupt_if_due(self, frame: FrameType | None) -> None:
        part = self.parts[-1]
        if self.number and part.is_due(self.share, frame):
            part.raised_at.append(self.share)
            forced = ProgramInterrupt if _runs_checked_code(frame) else ForcedStop
            interrupt(self.number, frame, forced if part.last_words is not None else KeyboardInterrupt)

    def on_unraisable(self, report: Callable[[Any], object], failure: Any) -> None:  # Any: the class has no public name
        if not issubclass(failure.exc_type, KeyboardInterrupt):
            report(failure)
        elif self.parts[-1].raised_at:  # a finalizer has swallowed it, so it is due again
            self.parts[-1].raised_at.pop()

    def expire_when(self, is_overdue: Callable[[], bool]) -> None:
        """Start the countdown without a signal, as soon as the command *is_overdue*. This runs in a thread."""
        while _Current.countdown is self and self.exit_code is None and not self.number:
            if is_overdue():
                self._begin(signal.SIGINT, is_silent=True)
            time.sleep(5 * TICK_S)

    def _begin(self, number: int, *, is_silent: bool = False) -> None:
        self.number, self._begin_s, Stopping.is_wanted = number, time.monotonic(), True
        if self.exit_code is not None:
            return  # `watch_exit` runs already
        if (self.has_failure or self.parts[-1].shares[:1] != (0.0,)) and not (self._is_worker or is_silent):
            _print_error(ENDING)  # not click.echo: the signal may have interrupted one
        _thread.start_new_thread(self._count, ())

    def _count(self) -> None:
        """Keep the time until the command ends. A checkpoint that is being written stops the clock."""
        main, last_s = threading.main_thread().ident or 0, _unloaded_clock()
        while _Current.countdown is self and self.exit_code is None:
            time.sleep(TICK_S)
            before_s, last_s = last_s, _unloaded_clock()
            self.share += 0 if Stopping.is_saving else (last_s - before_s) / self.limit_s
            part = self.parts[-1]
            if _Current.countdown is not self:
                return
            if part.raised_at and self.share >= max(TimeShare.PROCESS_ENDED, part.raised_at[0] + TimeShare.STEP_DELAY):
                self._quit(part)
            elif not self._is_tick and part.is_due(self.share, sys._current_frames().get(main)):
                self._is_tick = True
                _send(main, self.number)

    def _quit(self, part: _Part) -> None:
        if part.last_words is not None:
            _exit(part.last_words())
        if self.number == signal.SIGINT or self._is_worker:
            _print_error(b"interrupted\n" * (not self._is_worker))
            _exit(INTERRUPTED)
        self._is_tick = False
        os.kill(self._owner, signal.SIGTERM)  # only the main thread can let the signal end the process

    def watch_exit(self, code: int) -> None:
        """End the process with *code* if threads of the user keep it alive, or if exit handlers outlast a signal."""
        main, begin_s = threading.main_thread(), time.monotonic()
        while True:
            time.sleep(TICK_S)
            self.share += bool(self.number) * TICK_S / self.limit_s
            if (
                self.share >= TimeShare.PROCESS_ENDED
                and time.monotonic() > begin_s + TimeShare.STEP_DELAY * self.limit_s
            ):
                if self.number == signal.SIGINT or code != INTERRUPTED:
                    _exit(code)
                os.kill(self._owner, signal.SIGTERM)
            names = [one.name for one in threading.enumerate() if not one.daemon and one is not main]
            if names and time.monotonic() > begin_s + THREADS_S:
                way_out = "start threads in make=, or with daemon=True"
                _print_error(f"warning: {', '.join(names)} has not ended for {THREADS_S:g} s; {way_out}\n".encode())
                atexit._run_exitfuncs()
                _exit(code)


class _Current:
    countdown = _Countdown()


def is_interrupted_here() -> bool:
    """Check whether the current part of the command has got a KeyboardInterrupt."""
    return bool(_Current.countdown.parts[-1].raised_at)


def keep_exit_code() -> None:
    """Let no first signal interrupt the command any more. It has printed its result, and only frees memory."""
    _Current.countdown.parts[0].shares = ()


def keep_failure() -> None:
    """Give the command the time to print and save a failure that it has found, also after Ctrl-C."""
    _Current.countdown.has_failure = True


def countdown_s() -> float:
    """Return the seconds that a command has from its signal to its end."""
    return _Current.countdown.limit_s


@contextmanager
def interrupted_at(*shares: float, last_words: Callable[[], int] | None = None) -> Iterator[None]:
    """Raise KeyboardInterrupt in the block when each of these *shares* of the countdown has passed.

    Without *shares*, neither the block nor the rest of the command is interrupted. A block with *last_words* gets a
    `ForcedStop`. If even that does not end it, another thread calls them for the exit code.
    """
    countdown, part = _Current.countdown, _Part(shares, last_words)
    countdown.parts.append(part)
    try:
        countdown.interrupt_if_due(None)
        yield
    except Exception as error:
        if not part.raised_at:
            raise
        raise ForcedStop from error  # an import or a library has turned the interrupt into its own error
    finally:
        countdown.parts.remove(part)  # a generator may end its block after a later one
        if countdown.number or not shares:
            countdown.parts[0].shares = ()  # the command knows, or has its verdict, and is about to end


@contextmanager
def ended_by_ctrl_c(*shares: float) -> Iterator[Callable[[], bool]]:
    """Like `interrupted_at`, for a block that stops by itself. Yield a function that says when to do so."""
    countdown = _Current.countdown
    if not is_main_thread():  # Python handles signals only there
        yield lambda: False
        return
    before = signal.signal(signal.SIGINT, countdown.on_signal)
    try:
        with interrupted_at(*shares):
            yield lambda: bool(countdown.number)
    finally:
        signal.signal(signal.SIGINT, before)


@contextmanager
def ended_when(is_overdue: Callable[[], bool]) -> Iterator[None]:
    """End the block as Ctrl-C would, once it *is_overdue*. Use it within `ended_by_ctrl_c`."""
    is_open = is_main_thread()
    if is_open:
        _thread.start_new_thread(_Current.countdown.expire_when, (lambda: is_open and is_overdue(),))
    try:
        yield
    finally:
        is_open = False


def listen_in_worker() -> None:
    """Handle both signals in a forked worker. It is interrupted only within `interrupted_at`."""
    _Current.countdown = _Countdown(is_worker=True)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _Current.countdown.on_signal)


@contextmanager
def sigterm_as_ctrl_c(*, owns_process: bool = False) -> Iterator[None]:
    """Handle both signals for the command in the block. A later signal ends it at once.

    If the block exits as interrupted by SIGTERM, the process still ends by that signal, since its parent expects that.
    If the command *owns_process*, Python's exit has limits too.
    """
    if not is_main_thread():
        yield
        return
    countdown = _Current.countdown = _Countdown()
    defaults = {signal.SIGINT: signal.default_int_handler, signal.SIGTERM: signal.SIG_DFL}
    taken = {number: handler for number, handler in defaults.items() if signal.getsignal(number) == handler}
    code, report_unraisable = None, sys.unraisablehook

    def end_process() -> None:
        if countdown.number == signal.SIGTERM and code == INTERRUPTED:
            _end_by_sigterm()
        find_exit_work = getattr(sys.modules.get("checker.model.support.exit_work"), "find_exit_work", None)
        if countdown.number and countdown.exit_code is not None and find_exit_work and find_exit_work() is None:
            _exit(countdown.exit_code)  # freeing the objects of a long search takes seconds
        if signal.SIGINT in taken:  # Python is about to remove its handlers, and Ctrl-C would replace the exit code
            signal.signal(signal.SIGINT, signal.SIG_IGN)

    atexit.register(end_process)  # before those that clean up, so that it runs after them
    for number in taken:
        signal.signal(number, countdown.on_signal)
    sys.unraisablehook = partial(countdown.on_unraisable, report_unraisable)
    try:
        yield
    except SystemExit as end:
        code = end.code if isinstance(end.code, int) else None
        raise
    finally:
        countdown.parts.append(_Part(()))
        if owns_process and code is not None:
            countdown.exit_code = code
            _thread.start_new_thread(countdown.watch_exit, (code,))
        else:
            _Current.countdown, Stopping.is_wanted, sys.unraisablehook = _Countdown(), False, report_unraisable
            if not (countdown.number == signal.SIGTERM and code == INTERRUPTED):
                atexit.unregister(end_process)
            for number, handler in taken.items():
                signal.signal(number, handler)


def _frames_from(frame: FrameType | None) -> Iterator[tuple[str, str]]:
    """Yield the module and the file of *frame* and of its callers. A redirected call counts as part of its caller."""
    for caller in frames_from(frame):
        if (name := module_of_frame(caller)) != _REDIRECTS:
            yield name, caller.f_code.co_filename


def _module_of(frame: FrameType | None) -> str:
    """Return the innermost module on the stack that is not part of Python, or an empty text."""
    names = (name for name, file in _frames_from(frame) if "generated" not in file)
    return next((name for name in names if top_level(name) not in sys.stdlib_module_names), "")


def _runs_checked_code(frame: FrameType | None) -> bool:
    """Check whether *frame* runs the user's code, or waits for the user's program."""
    foreign: tuple[str, ...] = getattr(sys.modules.get("checker.model.step_runner"), "NOT_USER_CODE", ("",))
    for name, file in _frames_from(frame):
        if package_of(name) in _OWN_PACKAGES:
            return name == "checker.pipes.program"
        if not file.startswith(foreign):
            return True
    return False


def _is_in_debugger(frame: FrameType | None) -> bool:
    return any(name == "pdb" for name, _ in _frames_from(frame))


def waits_for_core_s() -> float:
    """Return the seconds that the main thread has waited for a core."""
    with suppress(OSError, IndexError, ValueError):  # only Linux tells
        return int(Path("/proc/self/schedstat").read_bytes().split()[1]) / 1e9
    return 0.0


def _unloaded_clock() -> float:
    """Return seconds without those waits, so that a busy machine loses no results."""
    return time.monotonic() - waits_for_core_s()


def _send(thread: int, number: int) -> None:
    if sys.platform == "win32":
        _thread.interrupt_main(signal.Signals(number))
    else:
        signal.pthread_kill(thread, number)  # this also ends a wait


def _print_error(text: bytes) -> None:
    with suppress(OSError):  # Ctrl-C ends the reader of a pipe too, and the command must still save its failures
        os.write(2, text)


def _flush() -> None:
    for stream in sys.stdout, sys.stderr:
        with suppress(OSError, RuntimeError, ValueError):  # it may be closed, or the signal may have interrupted it
            stream.flush()


def _exit(code: int) -> NoReturn:
    _flush()
    os._exit(code)


def _end_by_sigterm() -> None:
    _flush()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.raise_signal(signal.SIGTERM)
