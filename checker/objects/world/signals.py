"""SIGTERM and the exit functions of a node, unless `without` has `graceful_stops`.

No other signal ever comes.

`lifecycle.py` has the rules of a graceful stop.
"""

from __future__ import annotations

import atexit
import errno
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
from checker.objects.ground.redirects import RUNNING, Function, original, redirect
from checker.objects.world.callers import is_called_by_service
from checker.objects.world.disk import fail
from checker.objects.world.node import Node
from checker.objects.world.refusals import REPLACE, refusal

SIGTERM_GAP: Final = untried("a handler of SIGTERM never ran: the fault `graceful_stops` runs it", Remedy.CODE)
BESIDE_HANDLER_GAP: Final = (
    "the handler of SIGTERM ran beside another handler, and not inside it as on Linux, so it neither shared that one's "
    "locks nor unwound it at an exit: node.run_program does both"
)
_SIGNALS: Final = sys.modules["_signal"]


def install() -> None:
    """Lead the functions of `signal` and `atexit` to the running node."""
    redirect(_SIGNALS.signal, set_handler)
    redirect(_SIGNALS.getsignal, _get_handler)
    redirect(signal.raise_signal, lambda number: _kill(os.getpid(), number, "signal.raise_signal"))
    redirect(os.kill, _kill)
    redirect(atexit.register, _register)
    redirect(atexit.unregister, _unregister)


def _is_simulated(number: int = signal.SIGTERM) -> bool:
    return number == signal.SIGTERM and "graceful_stops" not in RUNNING.node.without


def set_handler(number: int, handler: object) -> object:
    """Do what `signal.signal` does."""
    node = RUNNING.node
    if number == signal.SIGTERM and callable(handler):
        node.gaps.add(SIGTERM_GAP)  # A system that has the event leaves this out of its report.
    if not _is_simulated(number):
        return _SIGNALS.SIG_DFL
    if callable(handler):
        node.request_sigterm()
    previous, node.memory.on_sigterm = node.memory.on_sigterm, handler
    return previous


def _get_handler(number: int) -> object:
    return RUNNING.node.memory.on_sigterm if _is_simulated(number) else original(_SIGNALS.getsignal)(number)


def _kill(pid: int, number: int, call: str = "os.kill") -> None:
    """End a process that has cleaned up, restored the default action, and now repeats its signal, as uvicorn does.

    The signal 0 only asks whether a process exists, such as the owner of a lock file.
    """
    memory = RUNNING.node.memory
    if not number and is_earlier_id(pid):
        fail(errno.ESRCH)
    if not number and pid == os.getpid():
        return
    if not memory.is_stopping or (pid, number) != (os.getpid(), signal.SIGTERM):
        refusal(f"calls {call}, which would reach the real machine: {REPLACE}")()
    if callable(memory.on_sigterm):
        call_handler(RUNNING.node)
    elif not memory.on_sigterm:
        os._exit(-number)


def _register(function: Function, /, *given: Any, **named: Any) -> Function:
    if _is_simulated() and is_called_by_service():  # A library registers only once for all nodes.
        RUNNING.node.memory.exit_hooks += (partial(function, *given, **named),)
    return function


def _unregister(function: Function) -> None:
    memory = RUNNING.node.memory
    if memory.exit_hooks:
        memory.exit_hooks = tuple(hook for hook in memory.exit_hooks if hook.func != function)


def call_handler(node: Node) -> None:
    """Call the handler of SIGTERM with the frame that it interrupts."""
    node.memory.on_sigterm(signal.SIGTERM.value, _interrupted_frame())


def _interrupted_frame() -> FrameType:
    frames = [frame for frame in frames_from(sys._getframe(1)) if frame.f_code.co_filename != "<redirect>"]
    return next((frame for frame in frames if package_of(module_of_frame(frame)) != "checker"), frames[0])


def handle_sigterm(node: Node) -> None:
    """Call the handler of a node that runs no program, like that of any other event."""
    try:
        call_handler(node)
    except KeyboardInterrupt:
        raise SystemExit from None


def note_overlap(node: Node) -> None:
    """Warn if the running code, which has met another unfinished handler, is that of `handle_sigterm`."""
    if node.memory.process is None and any(
        one.f_code is handle_sigterm.__code__ for one in frames_from(sys._getframe())
    ):
        node._note_run_gap(BESIDE_HANDLER_GAP)
