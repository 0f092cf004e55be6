"""Fails a step for an exception that a library has swallowed, as soon as no code can read it any more."""

from __future__ import annotations

import asyncio
from typing import Any, Final

from checker.model.caveats import Remedy, untried
from checker.model.describing.logged_errors import mark_as_logged
from checker.objects.memory.snapshots import CannotSnapshot, Snapshotter
from checker.objects.runtimes.aio.failed_tasks import can_be_awaited
from checker.objects.steps.control import Control
from checker.objects.world.guard import GUARD
from checker.objects.world.node import Node

KEPT_GAP: Final = untried(
    "a job raised, and its node kept the future, so the exception counted only if the future was dropped unread",
    Remedy.OWN_TEST,
)
_READERS: Final = frozenset({"result", "exception", "map", "wrap_future", "run_in_executor", "to_thread"})


def raise_if_unread(node: Node, control: Control) -> None:
    """Raise the first of the `swallowed` exceptions of *node* that is lost. Forget those that were awaited."""
    memory = node.memory
    unread = [one for one in memory.swallowed if getattr(one.future, "_log_traceback", True)]
    memory.keep_swallowed([])  # or the walk would find each future here
    for error, future in unread:
        if future is None or not (node.crash_image or _can_be_read(future, node, control)):
            mark_as_logged(error)
            raise error
    memory.keep_swallowed(unread)


def _can_be_read(future: Any, node: Node, control: Control) -> bool:
    if isinstance(future, asyncio.Future):  # As for a task, a running one must await it.
        loop: Any = future.get_loop()
        running = [task for task in loop.tasks if not task.done()]
        if loop.is_running():
            return bool(loop._ready) or can_be_awaited(future, running, node.gaps)
    elif hasattr(future, "result") and _READERS.isdisjoint(control.names):
        return False
    is_kept = _is_kept(future, node, control)
    if is_kept and not getattr(node.memory.runtime, "has_held", bool)():
        node.gaps.add(KEPT_GAP)
    return is_kept


def _is_kept(future: Any, node: Node, control: Control) -> bool:
    """Check whether an object, a global variable or a thread of *node* may lead to *future*."""
    snapshotter = Snapshotter()
    snapshotter.statics = control.finder.statics
    variables = control.variables.read()[0]
    control.variables.forget_reading()
    try:
        with GUARD.paused():
            snapshotter.take([vars(node.memory), variables], node.now)
    except (CannotSnapshot, RecursionError):
        return True
    return snapshotter.is_opaque or snapshotter.has_visited(future)
