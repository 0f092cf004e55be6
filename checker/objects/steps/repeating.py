"""Takes a known step once more, for the user to watch. Its result is not kept."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from types import FrameType
from typing import Any

from checker.model.describing.source_lines import LineTracer, PythonLine, checked_frames, is_checked_code
from checker.model.forward import FORWARD
from checker.model.network import segment_kind
from checker.objects.ground.choices import NodeEvent
from checker.objects.memory.awaitables import frames_of_task
from checker.objects.memory.messages import unpack
from checker.objects.steps.runner import History, ObjectRunner
from checker.objects.world.node import Node, survival_mark
from checker.objects.world.shown_step import ShownStep


def repeat(runner: ObjectRunner, before: History, event: NodeEvent, after: History | None, stops: bool) -> list[str]:
    """Return what the node prints and logs on *event*. If *stops*, open the debugger before its first line.

    The step is known to end in the state of *after*, unless it raises.
    """
    shown = ShownStep(stops=stops)

    def act(node: Node, _reaction: object = None) -> None:
        node.begin_step()
        with shown:
            runner.driver.handle(node, event, unpack)
        if shown.has_stopped:
            raise SystemExit  # The user may have changed the node, so no later step must continue from it.

    _take_again(runner, before, after, act)
    return shown.lines


def trace_lines(
    runner: ObjectRunner, before: History, event: NodeEvent, after: History | None, tracer: LineTracer
) -> None:
    """Let *tracer* follow the node's code on *event*, and tell it where that code waits afterwards."""

    def act(node: Node, _reaction: object = None) -> None:
        node.begin_step()
        resumed = [frame for stack in _thread_stacks(node) for frame in stack]
        handle = partial(runner.driver.handle, node, event, unpack)
        tracer.has_crashed = lambda: node.crash_image is not None or node.memory.is_dead
        tracer.run(handle, partial(_count_messages, node), resumed)
        stacks = (*_thread_stacks(node), *_task_stacks(node))
        tracer.waits = tuple(PythonLine.of_stack(stack) for stack in stacks if stack)
        tracer.dead_tasks = tuple(survival_mark(task._exception) for task in _tasks(node) if task._log_traceback)

    outer = sys.gettrace()
    try:
        _take_again(runner, before, after, act)
    finally:
        sys.settrace(outer)  # after an interruption, the guard puts *tracer* back


def _count_messages(node: Node) -> int:
    """Count what *node* has sent and answered in its step. A line that closes a connection sends no message."""
    return len(node.replies) + sum(segment_kind(send.message) not in ("end", "reset") for send in node.sends)


def _take_again(runner: ObjectRunner, before: History, after: History | None, act: Callable[..., None]) -> None:
    with suppress(Exception, SystemExit):  # the run has reported it
        if before.snapshot.can_put_back and not runner.always_replays:
            runner.read_node(before, act)
        elif after is not None:
            with FORWARD:  # the next step of this node is shown next, so a replay for each would take quadratic time
                runner.read_node(before, act, leads_to=after)
        else:
            runner.replay(before.actor, before.events, act)


def _thread_stacks(node: Node) -> list[list[FrameType]]:
    """Return the user's frames of each waiting thread, the innermost first."""
    return [[*checked_frames(thread.stack.gr_frame)] for thread in getattr(node.memory.runtime, "threads", ())]


def _task_stacks(node: Node) -> Iterator[list[FrameType]]:
    """Yield the user's frames of each waiting task, the innermost first."""
    for task in _tasks(node):
        yield [frame for _, frame, _ in frames_of_task(task) if is_checked_code(frame)][::-1]


def _tasks(node: Node) -> Iterator[Any]:
    runtime = node.memory.runtime
    for loop in getattr(runtime, "loops", [runtime]):
        yield from sorted(getattr(loop, "tasks", ()), key=hash)
