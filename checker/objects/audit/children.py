"""The children of the fresh process, each of which takes the events of one node.

A fork costs as much as a hundred steps. So a child may wait after its answer. If the events of a later request begin
with those that it has taken, it takes only the rest.
"""

from __future__ import annotations

import os
import pickle
import select
import shutil
import signal
import sys
import tempfile
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO, Final, NamedTuple, NoReturn

from checker.model.support.machine import ProcessStopwatch, end_with_parent
from checker.objects.ground import dispatch
from checker.objects.ground.redirects import outside
from checker.objects.world.guard import GUARD, MAX_TICK_S

MOST_WAITING: Final = 8


class ChildRequest(NamedTuple):
    """The arguments of `FreshProcess.ask`. Those for the child are pickled, so that only the child runs their code."""

    subject: bytes
    needs: Any
    limit_s: float
    events: tuple[bytes, ...] | None


class Children:
    """Forks a child for each request, unless a waiting one can continue. A child calls *answer*."""

    def __init__(self, answer: Callable[..., Any], requests: int) -> None:
        self._answer, self._requests = answer, requests
        self.living: list[_Child] = []  # the one that has waited longest comes first

    def ask(self, request: ChildRequest) -> tuple[int, bytes]:
        """Return the exit code of the child that takes *request*, or 0 if it waits, and its answer."""
        fitting = [child for child in self.living if child.can_continue(request)]
        if fitting:
            code, data = self._ask(max(fitting, key=lambda child: len(child.taken.events or ())), request)
            if data or code not in (0, -signal.SIGKILL):  # otherwise it may have ended while it waited
                return code, data
        if len(self.living) == MOST_WAITING:
            self.living.pop(0).end()
        self.living.append(_Child(self._answer, request))
        return self._ask(self.living[-1], request)

    def _ask(self, child: _Child, request: ChildRequest) -> tuple[int, bytes]:
        watch = ProcessStopwatch(child.pid)
        child.send(request)
        ready = select.poll()
        ready.register(child.answers, select.POLLIN)
        ready.register(self._requests, 0)  # only the end of the search is reported
        while not (files := dict(ready.poll(MAX_TICK_S * 1000))):
            watch.add(MAX_TICK_S)
        if self._requests in files:
            raise EOFError
        data, is_waiting = b"", False
        with suppress(EOFError, pickle.UnpicklingError):
            data, is_waiting = pickle.load(child.answers)
        self.living.remove(child)
        if child.folder is not None and any(Path(child.folder).iterdir()):
            child.end()
            return -signal.SIGXFSZ, b""
        if is_waiting:
            self.living.append(child)
            return 0, data
        code = child.reap()
        # The alarm counts real time, of which a busy machine may have given the child too little.
        return (0, b"") if code == -signal.SIGALRM and watch.seconds < GUARD.limit_s else (code, data)

    def end(self) -> None:
        """End all children."""
        while self.living:
            self.living.pop().end()


class _Child:
    """A process that answers *first*, and perhaps requests that continue it. It ends with its parent."""

    def __init__(self, answer: Callable[..., Any], first: ChildRequest) -> None:
        self.folder = None if dispatch.is_available() else tempfile.mkdtemp()
        self.taken = first
        requests, answers, parent = os.pipe(), os.pipe(), os.getpid()
        self.pid = fork()
        if not self.pid:
            _live(answer, first, parent, requests[0], answers[1], self.folder)
        os.close(requests[0])
        os.close(answers[1])
        self._requests, self.answers = os.fdopen(requests[1], "wb"), os.fdopen(answers[0], "rb")

    def can_continue(self, request: ChildRequest) -> bool:
        """Check whether *request* is the last one with further events."""
        count, events = len(self.taken.events or ()), request.events or ()
        return len(events) > count and request._replace(events=events[:count]) == self.taken

    def send(self, request: ChildRequest) -> None:
        """Send those events of *request* that the child has not got."""
        if request is not self.taken:
            with suppress(OSError):  # it has ended
                pickle.dump((request.events or ())[len(self.taken.events or ()) :], self._requests)
                self._requests.flush()
        self.taken = request

    def end(self) -> None:
        os.kill(self.pid, signal.SIGKILL)
        self.reap()

    def reap(self) -> int:
        """Wait for the end of the process, and return its exit code."""
        code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        for pipe in self._requests, self.answers:
            with suppress(OSError):
                pipe.close()
        if self.folder is not None:
            shutil.rmtree(self.folder)
        return code


def fork() -> int:
    """Return the result of `os.fork`."""
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # the copy needs no other thread
        return os.fork()


# --- in a child -------------------------------------------------------------------------------------------------------


def _live(
    answer: Callable[..., Any], first: ChildRequest, parent: int, requests: int, answers: int, folder: str | None
) -> NoReturn:
    import resource

    try:
        end_with_parent(parent)
        sys.dont_write_bytecode = True
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        source, target = os.fdopen(requests, "rb"), os.fdopen(answers, "wb")
        arguments = [pickle.loads(first.subject)]
        if first.events is not None:
            arguments += [[*map(pickle.loads, first.events)], partial(_reply_and_wait, source, target)]
        real_folder = "." if folder is None else str(Path.cwd())
        GUARD.on_pause = lambda is_lifted: _set_limits(is_lifted, real_folder if is_lifted else folder or ".")
        GUARD.on_pause(False)
        _reply(target, answer(*arguments), is_waiting=False)
    finally:
        os._exit(0)


def _reply(target: BinaryIO, result: Any, *, is_waiting: bool) -> None:
    pickle.dump((pickle.dumps(result), is_waiting), target)
    target.flush()


def _reply_and_wait(source: BinaryIO, target: BinaryIO, result: Any) -> list[Any]:
    """Answer with *result*, and return the further events of the next request. The time between does not count."""
    with outside(), GUARD.paused():
        try:
            _reply(target, result, is_waiting=True)
            return [*map(pickle.loads, pickle.load(source))]
        except BaseException:  # it must not look like an exception of the node
            os._exit(0)


@outside()  # A step can pause its guard from within the node, where these calls would be refused.
def _set_limits(is_lifted: bool, folder: str) -> None:
    """Let the operating system end this process if C code hangs, or writes a real file. Imports may do both.

    On a machine that cannot dispatch system calls, the working *folder* of a step is an empty private one.
    """
    import resource

    os.chdir(folder)
    for number in (signal.SIGALRM, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    most = resource.getrlimit(resource.RLIMIT_FSIZE)[1]
    resource.setrlimit(resource.RLIMIT_FSIZE, (most if is_lifted else 0, most))
    signal.setitimer(signal.ITIMER_REAL, 0 if is_lifted else 2 * GUARD.limit_s + 2)
