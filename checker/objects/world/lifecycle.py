"""The life cycle of a node's process. The rules are the same for classes, tasks, threads and command lines.

1. Only an exit, or an exception in the main thread, ends a process. The handler of an event counts as the main thread,
   also if it is a coroutine. Every other thread, task or callback runs in the background.
2. A process that ends after a failed write has stopped deliberately, if it exits or raises the injected error. Its node
   restarts in the same step. Any other exception is a violation.
3. The injected error ends only its background thread or task, and the process goes on without that. Any other
   exception there is a violation. It never enters other code of the program, which could catch it.
4. Messages that were sent before a crash may still arrive. `checker/model/network.py` puts them ahead of the reset.
5. A process that exits with 0, or a program whose exit `on_exit` accepts, stays down. A recovery check starts it again.
   Any other exit is a violation.
6. After SIGTERM, a process takes events until it exits or is killed. Any exit code is fine then, and its node restarts
   in the same step. A recovery check kills a process that is still stopping, unless `steps/grace_periods.py` applies.

The runtimes only tell the main thread from the background. `steps/driver.py` carries out crashes and restarts.
"""

from __future__ import annotations

import dis
import errno
import logging
import sys
import traceback
from collections.abc import Callable
from typing import Any, Final, NoReturn, cast

from attrs import evolve

from checker.errors import USER_ERRORS, CheckerError, is_refusal
from checker.model.caveats import Remedy, untried
from checker.model.describing.logged_errors import IGNORED_GAP, LOGGED_ERRORS, mark_as_logged
from checker.model.faults.write_faults import MESSAGES_ARRIVE, faulty_write
from checker.model.network import PEERS_HEAR_NOTHING, SIGTERM, STREAMS_END, is_acceptance, segment_kind
from checker.model.support.own_code import package_of
from checker.model.system import FinalSend, Send
from checker.objects.ground.redirects import RUNNING
from checker.objects.world.guard import StepAborted
from checker.objects.world.network.packets import Segment
from checker.objects.world.node import Node, survival_mark
from checker.objects.world.write_faults import CrashImage

_MOST_CAUSES: Final = 20  # `raise error from error` makes a cycle
_RAISE: Final = dis.opmap["RAISE_VARARGS"]
_HOOKS_GAP: Final = untried(
    "a node with other threads stopped after a failed write only as if it was killed, so no run tried its atexit "
    "functions there",
    Remedy.CODE,
)


class ProgramExitError(RuntimeError):
    """A program has exited with a code other than 0. Its output is no part of a state, so only `details` has it."""

    details: tuple[str, ...] = ()


class FailedExit(SystemExit, Exception):
    """An exit that fails its step. As an `Exception`, it is reported, and never ends the real process."""

    @classmethod
    def of(cls, end: SystemExit) -> FailedExit:
        """Return an error with the code, the traceback and the notes of *end*."""
        error = cls(*end.args).with_traceback(end.__traceback__)
        vars(error).update(vars(end))
        return error


FailedExit.__name__ = "SystemExit"  # reports and baselines name what the user's code has raised


def is_clean_exit(node: Node, end: BaseException) -> bool:
    """Check whether *end* is an exit with the code 0 or after SIGTERM, and follows no disk fault."""
    if not isinstance(end, SystemExit) or node.memory.has_failed_write or node.crash_image:
        return False
    return end.code is None or (isinstance(end.code, int) and not end.code % 256) or node.memory.is_stopping


def is_injected(node: Node, error: BaseException | None, depth: int = 0) -> bool:
    """Check whether *error* is that of a failed write of this process, or one that the code has raised in its place.

    `raise StorageError` in the `except` block takes its place. A failed assertion there is a bug, and so is a misspelt
    attribute, although Python gives all three the same `__context__`.
    """
    if error is None or depth > _MOST_CAUSES or isinstance(error, AssertionError | CheckerError):
        return False
    if not node.memory.has_failed_write:
        return False
    if isinstance(error, BaseExceptionGroup):
        return all(is_injected(node, member, depth + 1) for member in error.exceptions)
    if isinstance(error, OSError) and error.errno == errno.EIO:  # the simulated disk has no other reason for it
        return True
    if _reports_short_write(node, error):
        return True
    if str(getattr(error, "sqlite_errorname", "")).startswith("SQLITE_IOERR"):
        return True
    return is_injected(node, error.__cause__ or (error.__context__ if _has_raise_statement(error) else None), depth + 1)


def is_expected_error(node: Node, error: BaseException) -> bool:
    """Check whether *error* is among the `expected_errors`, by name, since each program has its own classes."""
    return any((kind.__module__, kind.__qualname__) in node.expected_errors for kind in type(error).__mro__)


def _reports_short_write(node: Node, error: BaseException) -> bool:
    """Check whether code raises *error* in place of writing the rest: an OSError, or any error of the writer itself."""
    if node.memory.short_write is None or not _has_raise_statement(error):
        return False
    *_, (frame, _line) = traceback.walk_tb(error.__traceback__)
    return isinstance(error, OSError) or frame.f_code.co_qualname in node.memory.short_write[1]


def _has_raise_statement(error: BaseException) -> bool:
    entry = error.__traceback__
    while entry is not None and entry.tb_next is not None:
        entry = entry.tb_next
    return entry is not None and entry.tb_frame.f_code.co_code[entry.tb_lasti] == _RAISE


def run_main(node: Node, act: Callable[[], bool | None]) -> bool | None:
    """Return act(), a step after a disk fault or SIGTERM. If the process stops deliberately, call `stop`.

    A step runs on after its crash point. An exception from there is ignored, since no real process gets that far.
    """
    try:
        return act()
    except USER_ERRORS as error:
        is_exit = isinstance(error, SystemExit | ProgramExitError) and node.memory.has_failed_write
        if isinstance(error, CheckerError) or not (node.crash_image or is_exit or is_injected(node, error)):
            raise
        if not (node.crash_image or getattr(node.memory.runtime, "threads", None)):
            run_exit_hooks(node)
        elif not node.crash_image and (node.memory.process or node.memory).exit_hooks:
            node._note_run_gap(_HOOKS_GAP)
        stop(node)
        return None


def stop(node: Node) -> None:
    """End the process at this moment. The driver restarts it from its `crash_image`."""
    cause = faulty_write(node.marks) or SIGTERM.name * node.memory.is_stopping
    node.crash_image = node.crash_image or CrashImage(node, cause)


def run_exit_hooks(node: Node) -> None:
    """Call the `atexit` functions of a node that runs no program."""
    if hooks := node.memory.exit_hooks:
        for hook in hooks[::-1]:  # Python calls none that is registered from here on.
            if hook in node.memory.exit_hooks:
                call_at_exit(hook)
        node.memory.exit_hooks = ()
    shut_down_logging()


def shut_down_logging() -> None:
    """Flush and close the node's handlers of `logging`, as the last `atexit` function does."""
    if RUNNING.node.memory.log_handlers:
        call_at_exit(logging.shutdown)


def call_at_exit(function: Callable[[], object], title: str = "an atexit function") -> None:
    """Call *function*. As in Python, its exception is only printed, and the exit goes on."""
    try:
        function()
    except CheckerError:
        raise
    except USER_ERRORS as error:
        sys.stderr.write(f"Exception ignored in {title}:\n")
        traceback.print_exception(error)  # `swallowed.py` watches this, and fails the step


def exit_at_once(call: str, *_given: Any, **_named: Any) -> NoReturn:
    """Do what `os._exit` and `os.abort` do. The *call* is a violation, unless it is a deliberate stop."""
    node = RUNNING.node
    if not (node.memory.has_failed_write or node.crash_image or node.memory.is_stopping):
        raise StepAborted(f"ends the process ({call}): raise an exception instead")
    stop(node)  # first, so that the `finally` blocks and the other threads leave nothing behind
    raise SystemExit


def survives(node: Node, error: BaseException) -> bool:
    """Check whether the process goes on after *error* has ended a background thread, task or callback."""
    is_expected = any(isinstance(one, node.injected_errors) for one in (error, error.__cause__))
    if not (is_expected or is_injected(node, error)):
        return False
    node.mark(survival_mark(error))
    return True


def is_tolerated(node: Node, error: BaseException) -> bool:
    """Do `survives`, and also accept what the user expects or ignores. Otherwise the report names these two ways."""
    if not isinstance(error, Exception) or is_refusal(error) or package_of(type(error).__module__) == "checker":
        return False
    if survives(node, error) or is_expected_error(node, error):
        return True
    if LOGGED_ERRORS.are_ignored:
        node.gaps.add(IGNORED_GAP)
    else:
        mark_as_logged(error)
    return LOGGED_ERRORS.are_ignored


def final_sends(node: Node, image: CrashImage, *, has_on_disconnect: bool) -> list[Send]:
    """Choose which messages leave a process that has crashed within a step, at the moment of *image*.

    In one outcome, all of them arrive. In the plain one, data on a connection is lost with it, as it can be in a power
    failure. Saved scenarios depend on the plain outcome, so it must stay the first.
    """
    if not all(is_acceptance(send.message) for send in image.sends) and node.choices.decide(MESSAGES_ARRIVE):
        return [FinalSend(send.target, send.message) for send in image.sends]
    # A crash that interrupts a restart has the final sends of the earlier process too.
    sure = [send for send in image.sends if type(send) is FinalSend or is_acceptance(send.message)]
    others = [send for send in image.sends if type(send) is Send and type(send.message) is not Segment]
    return sure if has_on_disconnect else sure + others


def sends_without_reset(node: Node, image: CrashImage | None, *, loses_power: bool) -> list[Send] | None:
    """Choose whether the peers of a dying process get only what its kernel sends. If so, return all that it sends.

    Return None for the plain outcome, in which the network resets the connections. *image* is that of a crash within
    a step. The calls of gRPC always need that reset: one that ends after the crash point would stay open at its peer.
    """
    sockets, early = node.memory.sockets, image.sends if image else []
    last = sockets.last_segments(loses_power=loses_power) if sockets else []
    for send in node.sends[len(early) :]:  # The step has run on after its crash point, and closed these.
        if segment_kind(message := cast(Segment, send.message)) in ("end", "reset"):
            last.append(Send(send.target, evolve(message, kind="silence")) if loses_power else send)
    fault, choice = ("silent_peers", PEERS_HEAR_NOTHING) if loses_power else ("stream_ends", STREAMS_END)
    is_graceful = image is not None and image.write == SIGTERM.name
    if is_graceful or (last and fault not in node.without and not sockets.has_grpc and node.choices.decide(choice)):
        return [*early, *last]
    return None
