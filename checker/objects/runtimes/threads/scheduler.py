"""The threads of one process. They run in the order in which they began to wait, each until it waits again.

An event runs on a thread too, so its handler can wait for what a later event brings. That is the main thread, or a
further one while an earlier handler still waits.
"""

from __future__ import annotations

import asyncio
import itertools
import sys
import threading
import types
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from greenlet import GreenletExit, getcurrent, greenlet

from checker.objects.ground.clock import NEVER_S
from checker.objects.ground.libraries import is_service_module
from checker.objects.ground.redirects import RUNNING, real_thread
from checker.objects.memory.awaitables import read_only_attributes
from checker.objects.runtimes.threads.stacks import frames_of, read_stack
from checker.objects.world.guard import GUARD, refuse
from checker.objects.world.node import Node

MAX_POLLS: Final = 200  # looks at a lock, an event or the clock without a wait between them; then the thread dozes
DOZE_S: Final = 0.01  # so that a loop which polls the clock sees it move
MAX_ROUNDS: Final = 1_000  # of one step; threads that keep waking each other are left for `loop_turn` then
SWITCH_GAP: Final = (
    "threads were switched only where they wait, and in one order: races between two waits, and threads that wait for "
    "each other's locks, were not looked for"
)
_MAY_DOZE_IN: Final = ("checker", "threading", "queue")  # another library may hold a lock that all nodes share


def _never() -> bool:
    return False


def _always() -> bool:
    return True


class _Stack(greenlet):  # type: ignore[misc]  # greenlet has no types
    WHY_UNREADABLE = (
        "a thread waits in a `for` loop or within an expression, where its state cannot be read, so every order of "
        "the node's events is a state of its own, and these are too many: lower the bounds, or let it wait in a "
        "`while` loop, in a statement of its own"
    )


class NodeThread:
    """One thread. It waits until `is_ready()`, or until it `is_due` because the search has fired its `deadline`.

    `thread` is the user's object, or None for the handler of an event. The main thread has the `number` 0.
    """

    def __init__(self, function: Callable[[], Any], number: int, thread: threading.Thread | None) -> None:
        self.function, self.number, self.thread = function, number, thread
        self.is_ready: Callable[[], Any] = _always
        self.lock: object = None  # that it waits for
        self.deadline: float | None = None  # on the monotonic clock
        self.is_due = self.is_dozing = self.has_waited = False
        self.polls = 0
        self.result: Any = None
        self.error: BaseException | None = None
        self.running_loop: Any = None
        self.stack, self.real_thread = _Stack(self._run), real_thread()

    def _run(self) -> None:
        try:
            self.result = self.function()
        except GreenletExit:
            pass
        except BaseException as error:
            if self.thread is None or not isinstance(error, SystemExit):  # `sys.exit()` only ends a thread
                self.error = error

    @property
    def contents(self) -> tuple[Any, ...]:
        """Return all that decides what this thread does next, for a snapshot."""
        waits = self.is_ready, self.deadline, self.is_due, self.is_dozing, self.polls
        return self.function, self.number, self.thread, waits, read_stack(self.stack)

    @property
    def timer_name(self) -> str:
        """Return what the deadline is for: `sleep in Server.run`, or `timeout in Server.ask`."""
        own = (one.f_code.co_qualname for one in frames_of(self.stack) if is_service_module(_module_of(one)))
        place = next(own, None)
        if place is None and isinstance(self.thread, threading.Timer):
            return str(getattr(self.thread.function, "__qualname__", "timer"))
        kind = "poll" if self.is_dozing else "sleep" if self.is_ready is _never else "timeout"
        return kind if place is None else f"{kind} in {place}"


read_only_attributes(NodeThread, "contents")


class Scheduler:
    """The threads of one process that have not ended.

    Until the process `is_threaded`, its events sleep and use pools as those of a plain object do.
    """

    def __init__(self, node: Node, *, is_threaded: bool, refusal: str | None) -> None:
        self.node, self.is_threaded, self._refusal = node, is_threaded, refusal
        self.threads: list[NodeThread] = []
        self.current: NodeThread | None = None
        self.owners: dict[Any, int] = {}  # the number of the thread that holds each `RLock`
        self.loops: list[Any] = []  # that were not closed
        self.loop_of: dict[int, Any] = {}  # by the number of the thread, as `asyncio.set_event_loop` has set them
        self._is_over = False

    # --- what the runtime calls ---------------------------------------------------------------------------------------

    def add(self, function: Callable[[], Any], thread: threading.Thread | None = None) -> NodeThread:
        """Return a new thread, which runs behind those that are ready."""
        if thread is not None:
            self._become_threaded()
        self.threads.append(NodeThread(function, self.free_number(0 if thread is None else 1), thread))
        return self.threads[-1]

    def free_number(self, least: int) -> int:
        """Return the lowest number that no thread has. A counter would make every state a new one."""
        taken = {thread.number for thread in self.threads}
        return next(number for number in itertools.count(least) if number not in taken)

    def can_run(self) -> bool:
        """Check whether a thread is ready."""
        return any(thread.is_due or thread.is_ready() for thread in self.threads)

    def run(self) -> None:
        """Run threads until all wait. Raise the first exception that ends one."""
        for _ in range(MAX_ROUNDS):
            if not self.can_run():
                break
            for thread in list(self.threads):
                if thread.is_due or thread.is_ready():
                    self.switch_to(thread)
        self.owners = {lock: number for lock, number in self.owners.items() if lock._is_owned()}

    def switch_to(self, thread: NodeThread) -> None:
        """Run *thread* until it waits or ends."""
        self._enter(thread, thread.stack.switch)
        self.threads.remove(thread)
        if not thread.stack.dead:
            self.threads.append(thread)
        elif thread.number:
            self.loop_of.pop(thread.number, None)
        if GUARD.interruption is not None or thread.error is not None:
            raise GUARD.interruption or thread.error  # type: ignore[misc]  # one of them is set
        if thread.has_waited or (thread.stack.dead and thread.result is not False):
            self.wake_dozers()

    def wake_dozers(self) -> None:
        """Let the threads that poll look again, since something may have changed."""
        for thread in self.threads:
            thread.is_due |= thread.is_dozing

    def _enter(self, thread: NodeThread, switch: Callable[[], Any]) -> None:
        outer = asyncio._get_running_loop()
        thread.stack.parent, thread.has_waited, self.current = getcurrent(), False, thread
        asyncio._set_running_loop(thread.running_loop)
        self.node.is_in_thread = thread.number != 0
        try:
            switch()
        finally:
            thread.running_loop, self.current = asyncio._get_running_loop(), None
            self.node.is_in_thread = False
            asyncio._set_running_loop(outer)

    def timers(self) -> list[NodeThread]:
        """Return the threads that have a deadline, the next one first."""
        waiting = [(thread.deadline, place) for place, thread in enumerate(self.threads) if thread.deadline is not None]
        return [self.threads[place] for _, place in sorted(waiting)]

    def fire(self, thread: NodeThread) -> None:
        """Advance the clock to the deadline of *thread*, and end its wait."""
        assert thread.deadline is not None, "it is one of `timers`"
        self.node.sleep_until(thread.deadline)
        thread.is_due = True

    def end(self) -> None:
        """Unwind all threads, and close the tasks of their loops. A greenlet of another real thread is left alone."""
        self._is_over = True
        while self.threads:
            thread = self.threads.pop(0)
            if thread.stack and thread.real_thread == real_thread():
                with GUARD.unwinding(), suppress(BaseException):
                    self._enter(thread, thread.stack.throw)
        while self.loops:
            self.loops.pop().close_tasks()

    # --- what the threads call ----------------------------------------------------------------------------------------

    def deadline_in(self, timeout_s: float | None) -> float | None:
        """Return the moment in *timeout_s* seconds, or None if that is never."""
        if timeout_s is None or timeout_s >= NEVER_S:
            return None
        return self.node.monotonic_now() + max(0.0, float(timeout_s))

    def wait(self, is_ready: Callable[[], Any] = _never, deadline: float | None = None, lock: object = None) -> bool:
        """Let the running thread wait until is_ready(). Return False if *deadline* has come first."""
        if is_ready():
            return True
        if deadline is not None and deadline <= self.node.monotonic_now():
            self.poll()
        else:
            self._suspend(is_ready, deadline, lock, has_waited=True)
        return bool(is_ready())

    def give_way(self) -> None:
        """Let the other threads that are ready run first."""
        if self.current is not None:
            self._suspend(_always, None, None, has_waited=False)
            self.poll()

    def poll(self) -> None:
        """Count a look at something that another thread may change. A thread that only looks dozes."""
        thread = self.current
        if thread is not None and self.is_threaded:
            thread.polls += 1
            if thread.polls > MAX_POLLS and _may_doze():
                self.doze()

    def doze(self) -> None:
        """Wait until another thread or an event has run, or for DOZE_S. A real thread can be held as long."""
        assert self.current is not None, "a thread calls this"
        thread, self.current.is_dozing, self.current.polls = self.current, True, 0
        self._suspend(_never, self.deadline_in(DOZE_S), None, has_waited=False)
        thread.is_dozing = False

    def _suspend(self, is_ready: Callable[[], Any], deadline: float | None, lock: object, *, has_waited: bool) -> None:
        thread = self.current
        if thread is None:
            refuse("waits for a thread while its node is read: let the property read attributes, and take no lock")
        if self._is_over:
            refuse("goes on after the end of its process")  # no `except` can catch this, and nobody reads it
        self._become_threaded()
        thread.is_ready, thread.deadline, thread.lock, thread.has_waited = is_ready, deadline, lock, has_waited
        if has_waited:
            thread.polls = 0
        thread.stack.parent.switch()
        thread.is_ready, thread.deadline, thread.lock, thread.is_due = _always, None, None, False

    def _become_threaded(self) -> None:
        if self._refusal is not None:
            refuse(self._refusal)
        self.is_threaded = True
        self.node.gaps.add(SWITCH_GAP)


def running_scheduler() -> Scheduler | None:
    """Return the scheduler of the node whose step runs, or None if that node has another runtime."""
    runtime = RUNNING.node.memory.runtime
    return runtime if type(runtime) is Scheduler else None


def _module_of(frame: types.FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _may_doze() -> bool:
    """Check whether the service's own code polls, and not a library that it has called."""
    frame: types.FrameType | None = sys._getframe(1)
    while frame is not None and _module_of(frame).partition(".")[0] in _MAY_DOZE_IN:
        frame = frame.f_back
    return frame is not None and is_service_module(_module_of(frame))
