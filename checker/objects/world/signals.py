"""The signals and the exit functions of a node.

Only SIGTERM comes from outside, unless `without` has `graceful_stops`. A process can also send itself any signal, at
once or with an alarm.

`lifecycle.py` has the rules of a graceful stop.
"""

from __future__ import annotations

import atexit
import errno
import math
import os
import signal
import sys
from functools import partial
from types import FrameType
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.introspection import frames_from, module_of_frame
from checker.model.support.own_code import package_of
from checker.objects.ground.process_ids import is_earlier_id
from checker.objects.ground.redirects import RUNNING, Function, redirect
from checker.objects.world.callers import is_called_by_service
from checker.objects.world.disk import fail, set_or_forget
from checker.objects.world.node import Node
from checker.objects.world.refusals import REPLACE, refusal
from checker.objects.world.switches import running_threads

SIGTERM_GAP: Final = untried("a handler of SIGTERM never ran: the fault `graceful_stops` runs it", Remedy.CODE)
BESIDE_HANDLER_GAP: Final = untried(
    "the handler of SIGTERM ran only beside a preempted handler, and not inside it: if your server runs both on its "
    "main thread, test it with node.run_program",
    Remedy.CODE,
)
_SIGNALS: Final = sys.modules["_signal"]


def _numbers(*names: str) -> list[int]:
    """Return those of the signals that this platform has."""
    return [getattr(signal, name) for name in names if hasattr(signal, name)]


_FIRST_HANDLERS: Final[dict[int, object]] = {
    signal.SIGINT: signal.default_int_handler,
    **dict.fromkeys(_numbers("SIGPIPE"), _SIGNALS.SIG_IGN),
}
_HARMLESS: Final = _numbers("SIGCHLD", "SIGCONT", "SIGURG", "SIGWINCH")  # without a handler
_PAUSING: Final = _numbers("SIGSTOP", "SIGTSTP", "SIGTTIN", "SIGTTOU")


def install() -> None:
    """Lead the functions of `signal` and `atexit` to the running node."""
    redirect(_SIGNALS.signal, set_handler)
    redirect(_SIGNALS.getsignal, _get_handler)
    redirect(signal.raise_signal, _raise_signal)
    if hasattr(signal, "setitimer"):
        redirect(signal.alarm, lambda seconds: math.ceil(_set_timer(signal.ITIMER_REAL, seconds)[0]))
        redirect(signal.setitimer, _set_timer)
    redirect(os.kill, _kill)
    redirect(atexit.register, _register)
    redirect(atexit.unregister, _unregister)


def _has_event(number: int) -> bool:
    return number == signal.SIGTERM and "graceful_stops" not in RUNNING.node.without


def set_handler(number: int, handler: object) -> object:
    """Do what `signal.signal` does."""
    node, previous = RUNNING.node, _get_handler(number)
    if number == signal.SIGTERM and callable(handler):
        node.gaps.add(SIGTERM_GAP)  # A system that has the event leaves this out of its report.
    if _has_event(number):
        if callable(handler):
            node.request_sigterm()
        node.memory.on_sigterm = handler
    else:
        handlers = sorted({**node.memory.signal_handlers, int(number): handler}.items())
        changed = {key: one for key, one in handlers if one != _FIRST_HANDLERS.get(key, _SIGNALS.SIG_DFL)}
        set_or_forget(node.memory, "signal_handlers", changed)
    return previous


def _get_handler(number: int) -> Any:
    memory = RUNNING.node.memory
    if _has_event(number):
        return memory.on_sigterm
    return memory.signal_handlers.get(number, _FIRST_HANDLERS.get(number, _SIGNALS.SIG_DFL))


def _kill(pid: int, number: int) -> None:
    """Do what `os.kill` does. The signal 0 only asks whether a process exists, such as the owner of a lock file."""
    if is_earlier_id(pid):
        fail(errno.ESRCH)
    if pid != os.getpid():
        refusal(f"calls os.kill for another process, which would reach the real machine: {REPLACE}")()
    if number:
        _raise_signal(number)


def _raise_signal(number: int) -> None:
    """Send the process a signal. Without a handler, most signals end it as `os._exit` does."""
    node, handler = RUNNING.node, _get_handler(number)
    if not 0 < number < signal.NSIG:
        fail(errno.EINVAL)
    if callable(handler):
        threads = running_threads()
        if threads is None or not threads.pass_signal(partial(call_handler, node, number), is_raised=True):
            call_handler(node, number)
    elif not handler and number in _PAUSING:
        refusal(f"pauses its process with a signal, which is not modelled: {REPLACE}")()
    elif not handler and number not in _HARMLESS:
        os._exit(-number)


def _set_timer(which: int, seconds: float, interval_s: float = 0.0) -> tuple[float, float]:
    """Do what `signal.setitimer` does. A hidden thread waits for the alarm, so it fires like any other timer."""
    node = RUNNING.node
    if which != signal.ITIMER_REAL:
        refusal(f"sets a timer of the CPU time, which is not modelled: {REPLACE}")()
    if seconds:
        node.request_threads("sets an alarm")
    threads = running_threads()
    if threads is None:
        return 0.0, 0.0
    return threads.set_alarm(partial(_ring, float(interval_s)), seconds)


def _ring(interval_s: float) -> None:
    _set_timer(signal.ITIMER_REAL, interval_s, interval_s)
    _raise_signal(signal.SIGALRM)


def _register(function: Function, /, *given: Any, **named: Any) -> Function:
    if is_called_by_service():  # A library registers only once for all nodes.
        RUNNING.node.memory.exit_hooks += (partial(function, *given, **named),)
    return function


def _unregister(function: Function) -> None:
    memory = RUNNING.node.memory
    if memory.exit_hooks:
        memory.exit_hooks = tuple(hook for hook in memory.exit_hooks if hook.func != function)


def call_handler(node: Node, number: int = signal.SIGTERM) -> None:
    """Call the handler of a signal with the frame that it interrupts.

    Only the main module of a program may get a KeyboardInterrupt. Anywhere else, that would end the real process.
    """
    node.memory.was_signalled = True
    try:
        _get_handler(number)(int(number), _interrupted_frame())
    except KeyboardInterrupt:
        if node.memory.process is None or node.memory.process.has_main_ended:
            raise SystemExit(-signal.SIGINT) from None
        raise


def _interrupted_frame() -> FrameType:
    frames = [frame for frame in frames_from(sys._getframe(1)) if frame.f_code.co_filename != "<redirect>"]
    return next((frame for frame in frames if package_of(module_of_frame(frame)) != "checker"), frames[0])


def handle_sigterm(node: Node) -> None:
    """Call the handler of a node that runs no program: inside a waiting handler, or else like any other."""
    threads = running_threads()
    if threads is None or not threads.pass_signal(partial(call_handler, node), is_raised=False):
        call_handler(node)


def note_overlap(node: Node) -> None:
    """Warn if the running code, which has met another unfinished handler, is that of `handle_sigterm`."""
    if node.memory.process is None and any(
        one.f_code is handle_sigterm.__code__ for one in frames_from(sys._getframe())
    ):
        node._note_run_gap(BESIDE_HANDLER_GAP)
