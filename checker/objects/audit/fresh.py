"""Judges steps by a replay of the node's own events in a fresh process.

A step that is repeated in the process of the search sees the same polluted variable again, and agrees with itself. So
a copy of the process is set aside before the first step. For each step of a sample, one of its `children.py` makes the
node and takes its events, and nothing else. If the result differs from that of the search, state has escaped.

The child takes the step first. If a C extension crashes or hangs there, the search reports that and goes on.
"""

from __future__ import annotations

import collections
import gc
import os
import pickle
import select
import signal
import socket
import weakref
from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from typing import Any, BinaryIO, Final, NoReturn

from checker.model.caveats import Remedy, untried
from checker.model.determinism.second_process import SWITCH
from checker.model.introspection import is_main_thread
from checker.objects.audit.children import Children, ChildRequest, fork
from checker.objects.ground.redirects import outside
from checker.objects.world.guard import GUARD, BlockingCallError

FIRST_STEPS: Final = 24  # all are judged; later the first, second, fourth, eighth ... of each kind
SPARE_S: Final = 20.0  # to fork and to import libraries, beyond the time of a step
IDLE_S: Final = 5.0  # without a request; the waiting children then end, which frees their memory
END_S: Final = 1.0  # for the copy to end its children, before all are killed
NO_FORK_GAP: Final = untried("this system cannot fork, so no step was replayed in a fresh process", Remedy.OWN_TEST)


class NoAnswer(Exception):
    """The fresh process cannot be asked."""


class FreshProcess:
    """A copy of this process as it is now. It answers each request in a child, with *answer*.

    Before that, the copy itself calls prepare(needs), whose effects last.
    """

    _silence = ""  # why a copy gave no answer in time; later copies of this process would hang in the same way

    def __init__(self, answer: Callable[..., Any], prepare: Callable[[Any], object]) -> None:
        self._owner = os.getpid()
        self.end_reason = "it has ended"
        self.is_superseded = False  # it has ended, and another one judges the same code
        self._count = 0
        self._counts: collections.Counter[Hashable] = collections.Counter()
        requests, answers = os.pipe(), os.pipe()
        self._control, control = socket.socketpair()
        self._pid = fork()
        if not self._pid:
            _serve(requests[0], answers[1], control, answer, prepare)
        with suppress(OSError):  # it may have ended
            os.setpgid(self._pid, self._pid)  # so that its children end with it
        control.close()
        self._use_pipes(requests, answers)

    def _use_pipes(self, requests: tuple[int, int], answers: tuple[int, int]) -> None:
        self._client = os.getpid()
        os.close(requests[0])
        os.close(answers[1])
        os.set_blocking(requests[1], False)
        self._requests, self._answers = os.fdopen(requests[1], "wb", buffering=0), os.fdopen(answers[0], "rb")
        self.end = weakref.finalize(self, _end, self._owner, self._pid, self._control, self._requests, self._answers)

    def _reconnect(self) -> None:
        """Ask the fresh process to fork a copy for this process, which is a fork of its owner, such as a worker.

        This process cannot make one itself, since it is no longer fresh.
        """
        requests, answers = os.pipe(), os.pipe()
        with suppress(OSError):  # if it has ended, the first request fails
            socket.send_fds(self._control, [b"."], [requests[0], answers[1]])
        self.end.detach()
        self._requests.close()
        self._answers.close()
        self._use_pipes(requests, answers)

    def is_due(self, kind: Hashable) -> bool:
        """Count a new step of a *kind*, and check whether it belongs to the sample."""
        self._count += 1
        self._counts[kind] += 1
        return self._count <= FIRST_STEPS or self._counts[kind].bit_count() == 1

    def ask(self, request: Any, needs: Any = None, events: Sequence[Any] | None = None) -> Any:
        """Return answer(request). Raise BlockingCallError if the child dies.

        With *events*, the call is answer(request, events, reply). That may give its result to `reply` instead, which
        returns the further events of a later call with equal arguments.
        """
        if self._silence or not self.end.alive:
            raise NoAnswer(self._silence or self.end_reason)
        if os.getpid() != self._client:
            self._reconnect()
        try:
            packed = pickle.dumps(request, pickle.HIGHEST_PROTOCOL)
            each = None if events is None else tuple(map(pickle.dumps, events))
        except Exception as error:
            raise NoAnswer(f"an event cannot be pickled: {error}") from error
        try:
            unsent = memoryview(pickle.dumps(ChildRequest(packed, needs, GUARD.limit_s, each)))
            while unsent:
                self._await(self._requests, select.POLLOUT)
                unsent = unsent[self._requests.write(unsent) or 0 :]
            self._await(self._answers, select.POLLIN)
            code, data = pickle.load(self._answers)
        except BaseException as error:  # also Ctrl-C: its answer must not be taken for that to the next request
            self.end()
            if isinstance(error, OSError | EOFError):
                raise NoAnswer("it has ended") from error
            raise
        if code < 0:
            raise BlockingCallError(_cause_of_death(signal.Signals(-code)))
        if not data:
            raise NoAnswer("it cannot take the events")
        return pickle.loads(data)

    def _await(self, pipe: BinaryIO, event: int) -> None:
        """Wait until *pipe* is ready. Raise NoAnswer if the copy hangs outside of a step, where no alarm ends it."""
        ready, limit_s = select.poll(), 2 * GUARD.limit_s + SPARE_S
        ready.register(pipe, event)
        if not ready.poll(min(limit_s * 1000, 2**31 - 1)):
            FreshProcess._silence = (
                f"it gave no answer for {limit_s:g} s; a library with threads, such as a gRPC channel that is created "
                f"at import, can hang in a fork: create it in make=, or set {SWITCH}=off"
            )
            raise NoAnswer(self._silence)


_LIVING: Final[weakref.WeakKeyDictionary[FreshProcess, str]] = weakref.WeakKeyDictionary()
MAX_LIVING: Final = 4


def start(answer: Callable[..., Any], prepare: Callable[[Any], object] = bool, code: str = "") -> FreshProcess | None:
    """Return a fresh process for a system with this *code*, or None if there can be none.

    If there are too many, the oldest one of other code ends. Without such a one, a size or a setting of this code gives
    up its own, and the first one goes on judging that code.
    """
    if os.environ.get(SWITCH) == "off" or not hasattr(os, "fork"):
        return None
    if len(living := [process for process in _LIVING if process.end.alive]) >= MAX_LIVING:
        old = next((process for process in living if _LIVING[process] != code), living[1])
        old.end_reason = (
            f"only the {MAX_LIVING} newest systems keep one; to check for hidden state, run this test alone"
        )
        old.is_superseded = _LIVING[old] == code
        old.end()
    try:
        with outside():
            process = FreshProcess(answer, prepare)
    except OSError:  # the system has no room for one more
        return None
    _LIVING[process] = code
    return process


def _end(owner: int, pid: int, control: socket.socket, *pipes: BinaryIO) -> None:
    with outside():
        for pipe in pipes:
            with suppress(OSError):
                pipe.close()
        if os.getpid() == owner:
            with suppress(OSError):  # The copy reaps its children. In a container, nobody else may do that.
                control.shutdown(socket.SHUT_WR)
                control.settimeout(END_S)
                control.recv(1)
            with suppress(OSError):
                os.killpg(pid, signal.SIGKILL)
            with suppress(OSError):
                os.waitpid(pid, 0)
        control.close()


def _cause_of_death(number: signal.Signals) -> str:
    advice = "replace the call into the C extension during the test"
    if number == signal.SIGALRM:
        return f"has not returned for {GUARD.limit_s:g} seconds, and is blocked in C code: {advice}"
    if number == signal.SIGXFSZ:
        return f"writes a real file from C code, which bypasses the node's files: {advice}"
    return f"crashes the process ({number.name}): {advice}"


# --- in the fresh process ---------------------------------------------------------------------------------------------


def _serve(
    requests: int, answers: int, control: socket.socket, answer: Callable[..., Any], prepare: Callable[[Any], object]
) -> NoReturn:
    """Answer requests until the search ends. Nothing that was inherited is flushed, finalized or kept open."""
    children = Children(answer, requests)
    try:
        gc.disable()
        gc.freeze()
        for number in signal.valid_signals():
            if callable(signal.getsignal(number)) and is_main_thread():
                signal.signal(number, signal.SIG_IGN if number == signal.SIGINT else signal.SIG_DFL)
        nothing = os.open(os.devnull, os.O_RDWR)
        for name in os.listdir("/dev/fd"):  # noqa: PTH208  # the names are numbers
            if int(name) not in (requests, answers, control.fileno(), nothing):
                os.dup2(nothing, int(name))
        source, target = os.fdopen(requests, "rb"), os.fdopen(answers, "wb")
        ready = select.poll()
        ready.register(source, select.POLLIN)
        ready.register(control, select.POLLIN)
        while True:
            files = dict(ready.poll(IDLE_S * 1000 if children.living else None))
            if requests in files:
                request = pickle.load(source)
                GUARD.limit_s = request.limit_s
                prepare(request.needs)
                pickle.dump(children.ask(request), target)
                target.flush()
                continue
            children.end()  # a copy for a worker must not inherit them either
            if files and _fork_copy(control, requests, answers):
                ready.unregister(control)
                control.close()
    finally:
        try:
            children.end()
        finally:
            os._exit(0)


def _fork_copy(control: socket.socket, requests: int, answers: int) -> bool:
    """Fork a copy whose *requests* and *answers* are the two pipes that arrive on *control*. Return True in it."""
    new_requests, new_answers = socket.recv_fds(control, 1, 2)[1]
    is_copy = fork() == 0
    if is_copy:
        os.dup2(new_requests, requests)
        os.dup2(new_answers, answers)
    os.close(new_requests)
    os.close(new_answers)
    return is_copy
