"""Runs each node with a scheduler of its own."""

from __future__ import annotations

import itertools
import types
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from greenlet import getcurrent

from checker.errors import UsageError
from checker.objects.runtimes.aio.event_loop import PendingTimer
from checker.objects.runtimes.aio.stand_ins import STAND_INS
from checker.objects.runtimes.base import LOOP_TURN, TIMER, Action
from checker.objects.runtimes.threads import loop, primitives
from checker.objects.runtimes.threads.scheduler import NodeThread, Scheduler
from checker.objects.world.node import Node

MAX_TIMERS_OF_MAKE: Final = 1_000  # no event can come before the object exists, so only time can end a wait of `make`
_LOCALS: Final = (
    "has threads and uses threading.local, whose values all of them would share here: use a contextvars.ContextVar"
)


class ThreadRuntime:
    """The `Runtime` of code that starts threads. `node.memory.runtime` is the scheduler.

    With *is_threaded*, `make` is known to start threads. Otherwise a process becomes threaded with its first one.
    """

    kinds = (TIMER, LOOP_TURN)
    has_sockets = False

    def __init__(self, *, timers_in_order: bool, is_threaded: bool, has_locals: bool) -> None:
        self._timers_in_order, self.is_threaded = timers_in_order, is_threaded
        self._refusal = _LOCALS if has_locals else None
        primitives.install()
        loop.install()

    def start(self, node: Node, make: Action) -> Any:
        """Return the object that *make* gives. Raise UsageError if that waits for a later event."""
        scheduler = node.memory.runtime = Scheduler(node, is_threaded=self.is_threaded, refusal=self._refusal)
        node.numbers, node.on_clock = itertools.count(), _poll
        with STAND_INS:
            main = self._call(scheduler, make, "make")
            scheduler.run()
            for _ in range(MAX_TIMERS_OF_MAKE):
                if main.stack.dead or not scheduler.timers():
                    break
                scheduler.fire(scheduler.timers()[0])
                scheduler.run()
        if not main.stack.dead:
            raise UsageError(
                f"make({node.name!r}, node) waits for something that comes later: let it start what runs for long in "
                f"a thread, and return the object"
            )
        return main.result

    def handle(self, node: Node, act: Action, name: str | None) -> Any:
        """Call *act*, on a thread if it is the user's code. An event that waits has been possible."""
        scheduler: Scheduler = node.memory.runtime
        node.numbers = itertools.count()
        with STAND_INS:
            if (act() if name is None else self._call(scheduler, act, name).result) is False:
                return False
            scheduler.run()
        return None

    def _call(self, scheduler: Scheduler, act: Action, name: str) -> NodeThread:
        thread = scheduler.add(act)
        thread.stack.gr_context = getcurrent().gr_context  # events share the context variables of their node
        scheduler.switch_to(thread)
        if type(thread.result) is types.CoroutineType:
            thread.result.close()
            raise UsageError(
                f"{name} returned a coroutine, but the code runs on threads: hand it to the loop of one of them with "
                f"asyncio.run_coroutine_threadsafe"
            )
        return thread

    def pending_events(self, node: Node) -> Mapping[str, Action]:
        """Return `timer` if a thread has a deadline, and `loop_turn` if the last step has left one ready."""
        scheduler: Scheduler = node.memory.runtime
        pending: dict[str, Action] = {TIMER: partial(self._fire, scheduler)} if scheduler.timers() else {}
        if scheduler.can_run():
            pending[LOOP_TURN] = scheduler.wake_dozers
        return pending

    def _fire(self, scheduler: Scheduler) -> None:
        threads = scheduler.timers()[: 1 if self._timers_in_order else None]
        options = [PendingTimer(thread.timer_name, place) for place, thread in enumerate(threads)]
        scheduler.fire(threads[scheduler.node.choose(options).place])

    def crash(self, node: Node) -> bool:
        """Unwind the threads. Return whether there were any."""
        scheduler = node.memory.runtime
        if not isinstance(scheduler, Scheduler) or not (scheduler.threads or scheduler.loops):
            return False
        with STAND_INS:
            scheduler.end()
        return True


def _poll(node: Node) -> None:
    if type(node.memory.runtime) is Scheduler:
        node.memory.runtime.poll()
