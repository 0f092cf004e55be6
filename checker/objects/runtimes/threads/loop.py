"""An asyncio event loop that a thread runs. While it has nothing to do, that thread waits like any other."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import Any, Final, NoReturn

from checker.objects.runtimes.aio.event_loop import MAX_TURNS, VirtualLoop
from checker.objects.runtimes.threads.primitives import in_threads
from checker.objects.runtimes.threads.scheduler import Scheduler
from checker.objects.world.guard import refuse
from checker.objects.world.network.addresses import AddressBook
from checker.objects.world.network.sockets import Sockets

_NO_SOCKETS: Final = (
    "opens a socket in the event loop of a thread: send with node.send(target, message), or start no thread, and let "
    "make= be a coroutine"
)


class ThreadLoop(VirtualLoop):
    """A loop that runs only within `run_forever` or `run_until_complete`. Its turns are not interrupted."""

    def __init__(self, scheduler: Scheduler) -> None:
        super().__init__(scheduler.node, Sockets(scheduler.node, AddressBook(())))
        self._scheduler = scheduler
        self._is_running = self._is_stopped = self._is_closed = False
        self._executor: Any = None
        scheduler.loops.append(self)

    def run_forever(self) -> None:
        """Run callbacks until `stop`. Raise the first exception that nobody handles."""
        if self._is_closed:
            raise RuntimeError("Event loop is closed")
        if self._is_running or asyncio._get_running_loop() is not None:
            raise RuntimeError("Cannot run the event loop while it or another loop is running")
        self._is_running = True
        asyncio._set_running_loop(self)
        try:
            self._run_until_stopped()
        finally:
            self._is_running = self._is_stopped = False
            asyncio._set_running_loop(None)

    def _run_until_stopped(self) -> None:
        turns = 0  # since the last wait
        while True:
            if not self._has_work():
                turns = 0
                self._scheduler.wait(self._has_work, self.timers[0].when() if self.timers else None)
            elif turns >= MAX_TURNS:
                turns = 0
                self._scheduler.doze()
            turns += 1
            while self.timers and self.timers[0].when() <= self.node.monotonic_now():
                self._due.append(self.timers.pop(0))
            self._run_turn()
            if not self._ready:
                self._forget_finished_tasks()
            if self._errors:
                raise self._errors.pop(0)
            if self._is_stopped:
                return

    def _has_work(self) -> bool:
        return bool(self._ready or self._due or self._is_stopped)

    def run_until_complete(self, future: Any) -> Any:
        """Return the result of *future*."""
        task = asyncio.ensure_future(future, loop=self)
        task.add_done_callback(self._stop_behind)
        self.run_forever()
        if not task.done():
            task.remove_done_callback(self._stop_behind)
            raise RuntimeError("Event loop stopped before Future completed.")
        return task.result()

    def _stop_behind(self, task: Any) -> None:
        if not task.cancelled():
            task.exception()  # the caller gets it, so it is handled
        self.stop()

    def stop(self) -> None:
        """End `run_forever` after its next turn."""
        self._is_stopped = True

    def close(self) -> None:
        """Refuse to run again."""
        self._is_closed = True
        if self._executor is not None:
            self._executor.shutdown(wait=False)
        if self in self._scheduler.loops and all(task.done() for task in self.tasks):
            self._scheduler.loops.remove(self)

    def is_running(self) -> bool:
        """Check whether a thread runs this loop."""
        return self._is_running

    def is_closed(self) -> bool:
        """Check whether `close` was called."""
        return self._is_closed

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:
        """Return the future of func(*args), which runs in a thread of a pool."""
        if executor is None:
            executor = self._executor = self._executor or ThreadPoolExecutor(32, "asyncio")
        return asyncio.wrap_future(executor.submit(func, *args), loop=self)

    def set_default_executor(self, executor: Any) -> None:
        """Use *executor* for the calls that name none."""
        self._executor = executor

    def _refuse_socket(self, *_given: Any, **_named: Any) -> NoReturn:
        refuse(_NO_SOCKETS)

    create_connection = create_server = create_datagram_endpoint = sock_connect = sock_accept = _refuse_socket


def _get_loop(scheduler: Scheduler, _policy: Any) -> Any:
    number = 0 if scheduler.current is None else scheduler.current.number
    if number == 0 and number not in scheduler.loop_of:
        scheduler.loop_of[number] = ThreadLoop(scheduler)
    if scheduler.loop_of.get(number) is None:
        raise RuntimeError("There is no current event loop in this thread.")
    return scheduler.loop_of[number]


def _set_loop(scheduler: Scheduler, _policy: Any, loop: Any) -> None:
    scheduler.loop_of[0 if scheduler.current is None else scheduler.current.number] = loop


@cache
def install() -> None:
    """Let asyncio's policy make these loops, and keep one for each thread."""
    policy = next(kind for name, kind in vars(asyncio.events).items() if name.endswith("BaseDefaultEventLoopPolicy"))
    in_threads(policy.new_event_loop, lambda scheduler, _policy: ThreadLoop(scheduler))
    in_threads(policy.get_event_loop, _get_loop)
    in_threads(policy.set_event_loop, _set_loop)
