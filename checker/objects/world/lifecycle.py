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

The runtimes only tell the main thread from the background. `steps/driver.py` carries out crashes and restarts.
"""

from __future__ import annotations

import dis
import errno
from collections.abc import Callable
from typing import Any, Final, NoReturn

from checker.errors import CheckerError
from checker.model.network import is_acceptance
from checker.model.system import FinalSend, Send
from checker.model.write_faults import MESSAGES_ARRIVE, faulty_write
from checker.objects.ground.redirects import RUNNING
from checker.objects.world.guard import StepAborted
from checker.objects.world.network.packets import Segment
from checker.objects.world.node import Node, survival_mark
from checker.objects.world.write_faults import CrashImage

_MOST_CAUSES: Final = 20  # `raise error from error` makes a cycle
_RAISE: Final = dis.opmap["RAISE_VARARGS"]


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
    """Check whether *end* is an exit with the code 0, and follows no disk fault, after which the node would restart."""
    is_zero = isinstance(end, SystemExit) and (end.code is None or (isinstance(end.code, int) and not end.code % 256))
    return is_zero and not (node.memory.has_failed_write or node.crash_image)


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
    if str(getattr(error, "sqlite_errorname", "")).startswith("SQLITE_IOERR"):
        return True
    return is_injected(node, error.__cause__ or (error.__context__ if _has_raise_statement(error) else None), depth + 1)


def _has_raise_statement(error: BaseException) -> bool:
    entry = error.__traceback__
    while entry is not None and entry.tb_next is not None:
        entry = entry.tb_next
    return entry is not None and entry.tb_frame.f_code.co_code[entry.tb_lasti] == _RAISE


def run_main(node: Node, act: Callable[[], bool | None]) -> bool | None:
    """Return act(), a step with a disk fault. If the process stops deliberately, set the `crash_image` of *node*.

    A step runs on after its crash point. An exception from there is ignored, since no real process gets that far.
    """
    try:
        return act()
    except (Exception, SystemExit) as error:
        is_exit = isinstance(error, SystemExit | ProgramExitError) and node.memory.has_failed_write
        if isinstance(error, CheckerError) or not (node.crash_image or is_exit or is_injected(node, error)):
            raise
        _stop(node)
        return None


def _stop(node: Node) -> None:
    node.crash_image = node.crash_image or CrashImage(node, faulty_write(node.marks))


def exit_at_once(call: str, *_given: Any, **_named: Any) -> NoReturn:
    """Do what `os._exit` and `os.abort` do. The *call* is a violation, unless it is a deliberate stop."""
    node = RUNNING.node
    if not (node.memory.has_failed_write or node.crash_image):
        raise StepAborted(f"ends the process ({call}): raise an exception instead")
    _stop(node)  # first, so that the `finally` blocks and the other threads leave nothing behind
    raise SystemExit


def survives(node: Node, error: BaseException) -> bool:
    """Check whether the process goes on after *error* has ended a background thread, task or callback."""
    if not is_injected(node, error):
        return node.survives(error)
    node.mark(survival_mark(error))
    return True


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
