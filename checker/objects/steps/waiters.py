"""Reads the variables of the tasks and threads of a node, such as the request of a call that it has not answered."""

from __future__ import annotations

import gc
import types
from collections import deque
from collections.abc import Container, Iterable, Iterator
from itertools import islice
from typing import Any, Final

from checker.model.describing.tracebacks import OUR_FOLDERS, lines_of
from checker.model.introspection import frames_from
from checker.model.support.own_code import top_level
from checker.objects.ground.redirects import RUNNING, outside
from checker.objects.memory.awaitables import frames_of_task
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads.stacks import read_stack

MOST_OBJECTS: Final = 20_000


def stack_with(value: object, _object: object) -> list[str] | None:
    """Return the stack of a task or thread that has *value* in a variable, in the node that is being read.

    Return no lines if the node keeps the value elsewhere, and None if it does not have it.
    """
    memory = RUNNING.node.memory
    with outside():
        stacks = [*_stacks_in(memory.runtime)]
        if memory.has_exited or not _reaches([vars(memory), stacks], value, object):
            return None
        frames = next((frames for frames, held in stacks if _reaches(held, value, types.CellType | tuple)), [])
        shown = [frame for frame in frames if not frame.f_code.co_filename.startswith((*OUR_FOLDERS, "<"))]
        return lines_of([(frame, frame.f_lineno) for frame in shown])


def numbers_in(thing: object, kinds: tuple[type, ...], skipped: Container[str] = ()) -> tuple[object, ...]:
    """Return the nearest numbers of these *kinds* in *thing*, and in the tasks and threads of a node that is read.

    The objects of the *skipped* packages are left out.
    """
    with outside():
        node = getattr(RUNNING, "node", None)  # A test of other programs has none.
        stacks = () if node is None else _stacks_in(node.memory.runtime)
        roots = [getattr(thing, "__dict__", None), thing, *(held for _, held in stacks)]
        return tuple(one for one in islice(_reachable(roots, object, skipped), MOST_OBJECTS) if type(one) in kinds)


def _stacks_in(runtime: object) -> Iterator[tuple[list[types.FrameType], list[Any]]]:
    """Yield the frames of each task and thread, and their variables."""
    for loop in getattr(runtime, "loops", [runtime]):
        for calls in ([*frames_of_task(task)] for task in getattr(loop, "tasks", ())):
            yield [call[1] for call in calls], gc.get_referents(*(call[0] for call in calls))
    for frame in (thread.stack.gr_frame for thread in getattr(runtime, "threads", ())):
        yield [*frames_from(frame)][::-1], read_stack(frame)[0]


def _reaches(roots: Iterable[Any], value: object, through: Any) -> bool:
    return any(type(thing) is type(value) and thing == value for thing in _reachable(roots, through))


def _reachable(roots: Iterable[Any], through: Any, skipped: Container[str] = ()) -> Iterator[Any]:
    """Yield the objects to which references lead from *roots*, *through* the node's objects of these classes."""
    pending, seen = deque(roots), set()
    while pending:
        kind = type(thing := pending.popleft())
        yield thing
        is_foreign = issubclass(kind, type | types.ModuleType | types.FrameType) or hasattr(kind, "IS_ENVIRONMENT")
        is_foreign = is_foreign or top_level(kind.__module__) in skipped
        if identity(thing) not in seen and issubclass(kind, through) and not is_foreign:
            seen.add(identity(thing))
            is_function = kind is types.FunctionType
            pending += (thing.__closure__, thing.__defaults__) if is_function else gc.get_referents(thing)
