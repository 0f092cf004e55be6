"""Controls one server's process from the parent process, over the control channel.

A `Remote` has a thread that reads the reports of its `clusters.agent`. Results go to the futures of their calls. News
goes to a callback, which runs on this thread. When the process ends, each future without a result gets a ServerError,
and `ended` is set. Every wait has a timeout.
"""

from __future__ import annotations

import contextlib
import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from itertools import count
from types import ModuleType
from typing import Any, Final, Literal, TypeAlias, TypeVar, TypeVarTuple, cast

from raftframe.clusters import agent
from raftframe.clusters.agent import NEWS, READY, Agent, AgentCall, AgentReport, ServerSpec
from raftframe.clusters.hash_seeds import start_forked, start_spawned
from raftframe.server import ServerError
from raftframe.server_status import ServerStatus

T = TypeVar("T")
Ts = TypeVarTuple("Ts")

START_TIMEOUT_S: Final = 20.0  # a new process imports all modules first, perhaps on a busy machine
CALL_TIMEOUT_S: Final = 10.0
END_TIMEOUT_S: Final = 10.0
MAX_CALLS: Final = 1000  # calls without a result

StartMethod: TypeAlias = Literal["spawn", "forkserver"]
"""`spawn` starts a new interpreter. `forkserver` copies a process that has already imported everything, which takes a
tenth of the time. Such a copy does not have the main module, so its functions and classes cannot be used there.
"""


def _start_without_main(start: Callable[[], None]) -> None:
    """Start a process that does not import the main module. That import would take longer than everything else."""
    main = sys.modules["__main__"]
    sys.modules["__main__"] = ModuleType("__main__")  # multiprocessing looks here for what to import
    try:
        start()
    finally:
        sys.modules["__main__"] = main


class Remote:
    """The process of one server.

    *starter* starts it, on a thread that must live as long as the process; see "No orphans" in `clusters.agent`.
    *on_news* is called with the agent's news.
    """

    def __init__(
        self,
        spec: ServerSpec,
        starter: ThreadPoolExecutor,
        on_news: Callable[[Any], None],
        method: StartMethod = "spawn",
    ) -> None:
        if not hasattr(signal, "SIGSTOP"):
            raise ServerError("a cluster of processes needs Unix: use Linux, macOS, or WSL on Windows")
        self.spec = spec
        self.frozen = False  # stopped by SIGSTOP
        self.ended = threading.Event()
        self._on_news = on_news
        self._lock = threading.Lock()
        self._sending = threading.Lock()
        self._numbers = count(1)
        self._ready: Future[ServerStatus] = Future()
        self._waiting: dict[int, Future[Any]] = {READY: self._ready}
        name = spec.identity
        context = multiprocessing.get_context("spawn") if method == "spawn" else multiprocessing.get_context(method)
        self._connection, theirs = context.Pipe()
        self._process = context.Process(target=agent.main, args=(spec, theirs), name=f"raftframe {name}", daemon=True)
        start = partial(start_spawned, name, self._process.start)
        if method == "forkserver":
            start = partial(start_forked, name, partial(_start_without_main, self._process.start))
        try:
            starter.submit(start).result(START_TIMEOUT_S)
        except BaseException:
            self._connection.close()
            raise
        finally:
            theirs.close()
        self._reader = threading.Thread(target=self._read, name=f"raftframe reports of {name}", daemon=True)
        self._reader.start()

    @property
    def pid(self) -> int | None:
        """Return the process id."""
        return self._process.pid

    @property
    def alive(self) -> bool:
        """Return whether the process exists, even if it is stopped by SIGSTOP."""
        return not self.ended.is_set() and self._process.is_alive()

    @property
    def exit_code(self) -> int | None:
        """Return the exit code, or the negative number of the signal that killed the process; None while it runs."""
        if self.ended.is_set():  # the pipe closes a moment before the exit code is available
            self._process.join(END_TIMEOUT_S)
        return self._process.exitcode

    def wait_ready(self) -> ServerStatus:
        """Return the server's status once it runs. If starting failed, raise that error; the process has then ended."""
        try:
            return self._ready.result(START_TIMEOUT_S)
        except TimeoutError:
            self.kill()
            raise ServerError(f"{self.spec.identity} did not start within {START_TIMEOUT_S:g} s") from None
        except BaseException:
            self.kill()
            raise

    def ask(self, function: Callable[[Agent, *Ts], T], *args: *Ts) -> Future[T]:
        """Call *function*, which must belong to a module, in the process, with the agent and *args*.

        The future gets the result or the exception, or ServerError if the process ends first.
        """
        future: Future[T] = Future()
        with self._lock:
            if self.frozen or self.ended.is_set() or len(self._waiting) >= MAX_CALLS:
                future.set_exception(self._cannot_ask())
                return future
            number = next(self._numbers)
            self._waiting[number] = future
        try:
            with self._sending:
                self._connection.send(AgentCall(number, function, args))
        except OSError:  # the process has ended: the reader sets the error of every future
            self.ended.wait(END_TIMEOUT_S)
        except BaseException:  # the arguments cannot be pickled
            with self._lock:
                self._waiting.pop(number, None)
            raise
        return future

    def ask_for_future(self, function: Callable[[Agent, *Ts], Future[T]], *args: *Ts) -> Future[T]:
        """Call a *function* that returns a future itself. The returned future gets the result of that one."""
        return cast(Future[T], self.ask(function, *args))

    def freeze(self) -> None:
        """Stop the process with SIGSTOP. Its timers stand still too, but real time goes on."""
        self._signal(signal.SIGSTOP)
        self.frozen = True

    def thaw(self) -> None:
        """Continue the process with SIGCONT."""
        self._signal(signal.SIGCONT)
        self.frozen = False

    def kill(self) -> None:
        """Kill the process with SIGKILL and return when it has ended. Raise TimeoutError."""
        self._process.kill()
        self.join()

    def join(self, timeout_s: float = END_TIMEOUT_S) -> None:
        """Return when the process has ended. Raise TimeoutError."""
        self._process.join(timeout_s)
        if self._process.exitcode is None:
            raise TimeoutError(f"the process of {self.spec.identity} has not ended in {timeout_s:g} s")
        self._reader.join(timeout_s)

    def _signal(self, number: int) -> None:
        if self._process.pid is not None and self.alive:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._process.pid, number)

    def _read(self) -> None:
        """Read reports until the process ends. This is the main function of the reading thread."""
        with contextlib.suppress(EOFError, OSError):
            while True:
                self._take(self._connection.recv())
        with self._lock:
            self.ended.set()
            waiting, self._waiting = list(self._waiting.values()), {}
        self._connection.close()
        for future in waiting:
            if not future.done():
                future.set_exception(ServerError(f"the process of {self.spec.identity} has ended"))

    def _take(self, report: AgentReport) -> None:
        if report.number == NEWS:
            self._on_news(report.value)
            return
        with self._lock:
            future = self._waiting.pop(report.number, None)
        if future is None or not future.set_running_or_notify_cancel():
            return
        if report.failed:
            future.set_exception(report.value)
        else:
            future.set_result(report.value)

    def _cannot_ask(self) -> ServerError:
        name = self.spec.identity
        if self.frozen:
            return ServerError(f"the process of {name} is stopped by SIGSTOP: thaw it first")
        if self.ended.is_set():
            return ServerError(f"the process of {name} has ended: restart it")
        return ServerError(f"{MAX_CALLS} calls to {name} have no result yet: wait for some of them first")
