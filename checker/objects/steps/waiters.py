"""Finds the place at which a node keeps a value, such as the request of a call that it has not answered."""

from __future__ import annotations

import gc
import types
from collections.abc import Iterable
from typing import Any

from checker.model.describing.tracebacks import OUR_FOLDERS, lines_of
from checker.model.introspection import frames_from
from checker.objects.ground.redirects import RUNNING, outside
from checker.objects.memory.awaitables import frames_of_task
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads.stacks import read_stack


def stack_with(value: object, _object: object) -> list[str] | None:
    """Return the stack of a task or thread that has *value* in a variable, in the node that is being read.

    Return no lines if the node keeps the value elsewhere, and None if it does not have it.
    """
    memory = RUNNING.node.memory
    stacks: list[tuple[list[types.FrameType], list[Any]]] = []  # the frames, and their variables
    with outside():
        for loop in getattr(memory.runtime, "loops", [memory.runtime]):
            for calls in ([*frames_of_task(task)] for task in getattr(loop, "tasks", ())):
                stacks.append(([call[1] for call in calls], gc.get_referents(*(call[0] for call in calls))))
        for frame in (thread.stack.gr_frame for thread in getattr(memory.runtime, "threads", ())):
            stacks.append(([*frames_from(frame)][::-1], read_stack(frame)[0]))
        if memory.has_exited or not _reaches([vars(memory), stacks], value, object):
            return None
        frames = next((frames for frames, held in stacks if _reaches(held, value, types.CellType | tuple)), [])
        shown = [frame for frame in frames if not frame.f_code.co_filename.startswith((*OUR_FOLDERS, "<"))]
        return lines_of([(frame, frame.f_lineno) for frame in shown])


def _reaches(roots: Iterable[Any], value: object, through: Any) -> bool:
    """Check whether references lead from *roots* to *value*, *through* the node's objects of these classes."""
    pending, seen = list(roots), set()
    while pending:
        kind = type(thing := pending.pop())
        if kind is type(value) and thing == value:
            return True
        is_foreign = issubclass(kind, type | types.ModuleType | types.FrameType) or hasattr(kind, "IS_ENVIRONMENT")
        if identity(thing) not in seen and issubclass(kind, through) and not is_foreign:
            seen.add(identity(thing))
            is_function = kind is types.FunctionType
            pending += (thing.__closure__, thing.__defaults__) if is_function else gc.get_referents(thing)
    return False
