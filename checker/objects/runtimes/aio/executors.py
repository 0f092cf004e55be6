"""Runs the functions of `to_thread` and `run_in_executor` without a thread.

A function runs in one go. The search tries it at once, and later, when other events have come first. Its result may
arrive later still.
"""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from checker.errors import USER_ERRORS
from checker.model.caveats import untried
from checker.objects.ground.choices import Unfinished
from checker.objects.ground.redirects import RUNNING
from checker.objects.runtimes.aio.turns import STEP, name_of
from checker.objects.world.node import Node
from checker.objects.world.swallowed import note_swallowed

AWAIT_GAP: Final = untried(
    "no other event was interleaved while a task waited for a thread, for another task or in `sleep(0)`: "
    'the argument interleave="awaits" tries that'
)
THREAD_GAP: Final = untried("each function in a thread ran atomically, so races inside it were not tried")


class ThreadCall:
    """A call that an executor has accepted. `outcome` has its result and exception once it has run."""

    def __init__(self, executor: Any, function: Callable[[], Any], future: asyncio.Future[Any]) -> None:
        self.executor, self.function, self.future = executor, function, future
        self.outcome: tuple[Any, BaseException | None] | None = None
        self.is_ready = False  # it runs in the next turn of the loop

    def __repr__(self) -> str:
        return f"{name_of(self.function).replace('.<locals>', '')} in a thread"


class Threads:
    """The calls of one node that have not returned, in the order in which they were made."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._calls: list[ThreadCall] = []
        self.default_executor: Any = None

    def submit(self, executor: Any, function: Callable[[], Any], *, may_defer: bool) -> asyncio.Future[Any]:
        """Return the future of a call. Raise RuntimeError if *executor* was shut down."""
        loop, executor = asyncio.get_running_loop(), executor or self.default_executor
        if getattr(executor, "_shutdown", False):
            raise RuntimeError("cannot schedule new futures after shutdown")
        call = ThreadCall(executor, function, loop.create_future())
        if may_defer and self._node.interleave == "none":
            self._node.gaps.add(AWAIT_GAP)
            may_defer = False
        must_wait = (
            may_defer
            and executor is not None
            and any(one.executor is executor and not one.is_ready for one in self._calls)
        )
        if may_defer:
            self._node.gaps.add(THREAD_GAP)
            STEP.thread_futures.append(call.future)
            count = len(STEP.thread_futures)
            text = f"{call!r}{f' #{count}' if count > 1 else ''} waits"
            # If one call waits, so do the next ones. `loop_turn` tries their orders.
            STEP.has_deferred_call = must_wait or STEP.has_deferred_call or self._node.choices.decide(text)
        self._calls.append(call)
        if not STEP.has_deferred_call:
            call.is_ready = True
            loop.call_soon(self._run_at_once, call)
        return call.future

    def unfinished(self) -> Iterator[Unfinished]:
        """Yield each call that has a thread. An executor with few threads keeps the later calls waiting."""
        for place, call in enumerate(self._calls):
            before = sum(other.executor is call.executor for other in self._calls[:place])
            if not call.is_ready and before < getattr(call.executor, "_max_workers", place + 1):
                yield Unfinished(f"{call!r} {'runs' if call.outcome is None else 'returns'}", partial(self._go, call))

    def _run_at_once(self, call: ThreadCall) -> None:
        self._calls.remove(call)
        _run(call)
        _hand_over(call)

    def _go(self, call: ThreadCall) -> None:
        if call.outcome is None:
            _run(call)
            if not call.future.done() and self._node.choices.decide("returns later"):
                return
        self._calls.remove(call)
        _hand_over(call)


def _run(call: ThreadCall) -> None:
    """Run the function as a thread does: without the context variables of the loop."""
    STEP.has_run_service = True
    try:
        with RUNNING.node.in_thread():
            call.outcome = contextvars.Context().run(call.function), None
    except StopIteration as error:  # a future cannot carry it
        call.outcome = None, RuntimeError(f"{call!r} raised {error!r}")
    except USER_ERRORS as error:
        call.outcome = None, error


def _hand_over(call: ThreadCall) -> None:
    assert call.outcome is not None, "the call has run"
    result, error = call.outcome
    if call.future.done():  # it was cancelled, which stops no thread
        note_swallowed(error)
        return
    if error is None:
        call.future.set_result(result)
    else:
        call.future.set_exception(error)
