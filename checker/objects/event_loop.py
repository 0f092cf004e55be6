"""An asyncio event loop for one node. Time stands still in it.

A step runs everything that is ready, until all tasks wait. What they wait for comes with a later event: a message, or
a timer that the search fires.
"""

from __future__ import annotations

import asyncio
import bisect
import contextvars
import gc
import itertools
import socket
import types
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NoReturn

from attrs import frozen

from checker.objects.clock import Instant
from checker.objects.node import Node
from checker.objects.replacements import LoopTimer
from checker.objects.sockets import Sockets

_CONTAINERS: Final = (list, tuple, set, frozenset, dict, types.CoroutineType, types.GeneratorType)
_SAID_BY_GARBAGE: Final = ("was never retrieved", "was destroyed but it is pending!")  # when it is collected: any time
_ASYNCIO: Final = str(Path(asyncio.__file__).parent)
LOOP_TURN: Final = "loop_turn"
MAX_CLOSES: Final = 100  # a coroutine that goes on waiting after so many calls of `close` is left alone


class NumberedFuture(asyncio.Future[Any]):
    """A future whose hash is no address, so the order of a set of futures is the same in every run."""

    __slots__ = ("_number",)
    _result: Any  # private to asyncio

    def __init__(self, loop: VirtualLoop) -> None:
        self._number = next(loop.node.numbers)
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self._number

    def __repr__(self) -> str:
        return f"future: {self._exception or self._result!r}" if self.done() else "pending future"


class NumberedTask(asyncio.Task[Any]):
    """The same for tasks."""

    __slots__ = ("_number",)
    _log_destroy_pending: bool  # private to asyncio

    def __init__(self, loop: VirtualLoop, coroutine: Any, name: str, context: Any) -> None:
        self._number = next(loop.node.numbers)
        super().__init__(coroutine, loop=loop, name=name, context=context)

    def __hash__(self) -> int:
        return self._number

    def __repr__(self) -> str:
        return f"{self.get_name()} {'has ended' if self.done() else 'waits'}"


@frozen(repr=False)
class PendingTimer:
    """A timer that can fire next, at its place in the order of deadlines."""

    name: str
    place: int

    def __repr__(self) -> str:
        return self.name


_AnyLoop: Any = asyncio.AbstractEventLoop  # its abstract methods that are missing here raise NotImplementedError


class VirtualLoop(_AnyLoop):  # type: ignore[misc]  # a base class of type Any
    """Runs the tasks of one node, and keeps its timers, the next one first."""

    def __init__(self, node: Node, sockets: Sockets) -> None:
        self.node, self.sockets = node, sockets
        self.timers: list[asyncio.TimerHandle] = []
        self.tasks: set[NumberedTask] = set()  # those that run, or whose exception may still be awaited
        self._ready: deque[asyncio.Handle] = deque()
        self._errors: list[BaseException] = []
        self._exception_handler: Callable[[Any, dict[str, Any]], object] | None = None

    # --- what the search calls ----------------------------------------------------------------------------------------

    def run(self, act: Callable[[], Any]) -> Any:
        """Call *act*, then run everything that is ready. If *act* returned a coroutine, return its task.

        Raise the first exception that nobody handles: in a callback, or in a task that nobody awaits.
        """
        self.node.numbers = itertools.count()
        outside = asyncio._get_running_loop()
        asyncio._set_running_loop(self)
        try:
            result = contextvars.Context().run(self._run_until_idle, act)
        finally:
            asyncio._set_running_loop(outside)
        if self._errors:
            raise self._errors[0]
        return result

    def _run_until_idle(self, act: Callable[[], Any]) -> Any:
        result = act()
        if asyncio.iscoroutine(result):
            result = self.create_task(result)
        while True:
            while self._ready:
                handle = self._ready.popleft()
                if not handle.cancelled():
                    handle._run()
            self._forget_finished_tasks()
            if not self._ready:
                return result

    def fire(self, in_order: bool) -> bool:
        """Advance the clock to the deadline of a timer, and make its callback ready. Return False if there is none.

        It is the next timer if they fire *in_order*. Otherwise the search chooses.
        """
        if not self.timers:
            return False
        possible = self.timers[:1] if in_order else self.timers
        chosen = self.node.choose([PendingTimer(_name_of(timer), place) for place, timer in enumerate(possible)])
        timer = self.timers.pop(chosen.place)
        self.node.now = max(self.node.now, float(timer.when()))
        self._ready.append(timer)
        return True

    def proceed(self) -> bool:
        """Continue what an earlier step has left unfinished. Return False if there is nothing."""
        return bool(self._ready)

    def close_tasks(self) -> bool:
        """End all tasks, because the search continues elsewhere. Return whether there were any.

        Python would end them when it finds that nobody needs them any more, and run their `finally` blocks then. This
        must not happen in the middle of another step.
        """
        had_tasks = bool(self.tasks)
        self.sockets.forget()
        outside = asyncio._get_running_loop()
        asyncio._set_running_loop(self)
        try:
            while self.tasks:
                tasks, self.tasks = self.tasks, set()
                for task in tasks:
                    asyncio.tasks._unregister_task(task)
                    task._log_destroy_pending = False
                    _close(task.get_coro())
        finally:
            asyncio._set_running_loop(outside)
        return had_tasks

    # --- tasks --------------------------------------------------------------------------------------------------------

    def create_task(self, coro: Any, *, name: str | None = None, context: Any = None, **_named: Any) -> Any:
        """Return a task. Its name is that of the coroutine: a number would differ from run to run."""
        task = NumberedTask(self, coro, name or str(getattr(coro, "__qualname__", "task")), context)
        self.tasks.add(task)
        return task

    def create_future(self) -> asyncio.Future[Any]:
        """Return a future of this loop."""
        return NumberedFuture(self)

    def _forget_finished_tasks(self) -> None:
        """Forget the tasks that are done, and hand on the exceptions that nobody can await any more."""
        done = [task for task in self.tasks if task.done()]
        failed: list[Any] = [task for task in done if not task.cancelled() and task._log_traceback]
        self.tasks.difference_update(done)
        for task in sorted(failed, key=lambda one: (one.get_name(), repr(one._exception))):
            if self._is_in_a_frame(task):
                self.tasks.add(task)
            else:
                message = f"{task.get_name()} raised, and nobody awaits it"
                self.call_exception_handler({"message": message, "exception": task.exception(), "task": task})

    def _is_in_a_frame(self, wanted: asyncio.Task[Any]) -> bool:
        """Check whether a coroutine that still runs has *wanted* in a variable, or in a list there."""
        found: list[Any] = [task.get_coro() for task in self.tasks if not task.done()]
        known = set(map(id, found))
        while found:
            for part in gc.get_referents(found.pop()):
                if part is wanted:
                    return True
                if isinstance(part, _CONTAINERS) and id(part) not in known:
                    known.add(id(part))
                    found.append(part)
        return False

    # --- callbacks and timers -----------------------------------------------------------------------------------------

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
        """Call *callback* in this step, after everything that is ready now."""
        handle = asyncio.Handle(callback, args, self, context)
        self._ready.append(handle)
        return handle

    call_soon_threadsafe = call_soon

    def call_later(self, delay: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:
        """Call *callback* after *delay* seconds."""
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:
        """Call *callback* when the search fires the timer, or in this step if it is due."""
        timer = asyncio.TimerHandle(Instant(when), callback, args, self, context)
        if when <= self.time():
            self._ready.append(timer)
        else:
            bisect.insort_right(self.timers, timer, key=lambda one: one.when())
        return timer

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        self.timers = [timer for timer in self.timers if timer is not handle]

    def time(self) -> float:
        """Return the time of the node's clock."""
        return self.node.time()

    def run_in_executor(self, _executor: Any, func: Any, *args: Any) -> Any:
        """Run *func* in this step, in one go. Return a future."""

        async def call() -> Any:
            return func(*args)

        return self.create_task(call(), name=getattr(func, "__qualname__", "function"))

    # --- exceptions ---------------------------------------------------------------------------------------------------

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Hand an exception that nobody handles to the handler of the user's code, or let the step fail."""
        error, message = context.get("exception"), str(context.get("message"))
        if isinstance(error, asyncio.CancelledError) or message.endswith(_SAID_BY_GARBAGE):
            return
        if self._exception_handler is not None and isinstance(error, Exception | None):
            self._exception_handler(self, context)
        elif not (isinstance(error, ConnectionError) and "client_connected_cb" in message):  # a client may go away
            self._errors.append(error or RuntimeError(message))

    default_exception_handler = call_exception_handler

    def set_exception_handler(self, handler: Any) -> None:
        """Let *handler* decide about exceptions that nobody handles."""
        self._exception_handler = handler

    def get_exception_handler(self) -> Any:
        """Return the handler that was set."""
        return self._exception_handler

    # --- network ------------------------------------------------------------------------------------------------------

    async def create_datagram_endpoint(
        self, protocol_factory: Any, local_addr: Any = None, remote_addr: Any = None, **_named: Any
    ) -> Any:
        """Open a datagram endpoint on the network of the search."""
        return self.sockets.open_endpoint(protocol_factory(), local_addr, remote_addr)

    async def create_server(self, protocol_factory: Any, host: Any = None, port: Any = None, **_named: Any) -> Any:
        """Listen for connections on the network of the search."""
        return self.sockets.listen(protocol_factory, host, port)

    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **_named: Any) -> Any:
        """Connect to a node. Raise ConnectionRefusedError if it does not listen on *port*."""
        connection = self.sockets.connect(host, port)
        await connection.established
        protocol = protocol_factory()
        connection.begin(protocol)
        return connection, protocol

    async def getaddrinfo(self, host: Any, port: Any, **_named: Any) -> Any:
        """Return *host* as it is: nodes have names, and no other addresses."""
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (host, port))]

    # --- settings that other loops have -------------------------------------------------------------------------------

    def get_debug(self) -> bool:
        """Return False."""
        return False

    def is_running(self) -> bool:
        """Return True."""
        return True

    def is_closed(self) -> bool:
        """Return False."""
        return False

    def get_task_factory(self) -> None:
        """Return None: tasks are those of asyncio."""

    def add_signal_handler(self, *_given: Any) -> None:
        """Do nothing: no signal comes."""

    def remove_signal_handler(self, _signal: int) -> bool:
        """Return False: there was no handler."""
        return False


def _refuse(name: str) -> Any:
    def refuse(*_given: Any, **_named: Any) -> NoReturn:
        raise NotImplementedError(f"an event loop in a search has no {name}(): replace the call while it is checked")

    return refuse


for _name in dir(asyncio.AbstractEventLoop):
    if not _name.startswith("_") and _name not in vars(VirtualLoop):
        setattr(VirtualLoop, _name, _refuse(_name))


def _close(coroutine: Any) -> None:
    """End a coroutine, however often it waits in its `finally` blocks."""
    for _ in range(MAX_CLOSES):
        try:
            coroutine.close()
        except RuntimeError:  # it waits again
            continue
        except BaseException:  # nobody would hear of it in a real process either
            with suppress(BaseException):
                coroutine.close()
        return


def _name_of(timer: asyncio.TimerHandle) -> str:
    """Return what a timer is for: `sleep in Lease.hold`, `timeout in Lease.ask`, or the name of its callback."""
    callback: Any = timer._callback  # type: ignore[attr-defined]  # private to asyncio
    owner = getattr(callback, "__self__", None)
    name = getattr(callback, "__qualname__", type(callback).__name__)
    if isinstance(owner, asyncio.Timeout):
        return f"timeout in {_place_of(owner._task)}"  # type: ignore[attr-defined]  # private to asyncio
    if isinstance(owner, LoopTimer):
        return str(getattr(owner.function, "__qualname__", "timer"))
    if getattr(callback, "__module__", "").partition(".")[0] != "asyncio":
        return str(name)
    futures = [one for one in timer._args if isinstance(one, asyncio.Future)]
    tasks = [getattr(waiting, "__self__", None) for future in futures for waiting, _ in future._callbacks or ()]
    places = [_place_of(task) for task in tasks if isinstance(task, asyncio.Task)]
    return " in ".join(["sleep" if "set_result" in name else "timeout", *places[:1]])


def _place_of(task: Any) -> str:
    """Return the name of the innermost function of the user's code in which *task* waits."""
    coroutine, name = task.get_coro(), task.get_name()
    while isinstance(coroutine, types.CoroutineType):
        if not coroutine.cr_code.co_filename.startswith(_ASYNCIO):
            name = coroutine.__qualname__
        coroutine = coroutine.cr_await
    return str(name)
