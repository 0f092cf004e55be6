"""One thread of a node, and the words by which traces name it.

It is a greenlet. With threads of the operating system, every context switch would go through the kernel.
"""

from __future__ import annotations

import concurrent.futures.thread
import os
import re
import threading
import types
from collections.abc import Callable, Hashable
from typing import Any, Final

from greenlet import GreenletExit, greenlet

from checker.model.introspection import frames_from
from checker.model.preemption import HELD
from checker.objects.ground.libraries import is_service_module
from checker.objects.ground.raw_memory import CAN_READ_FRAMES, UNREADABLE_FRAMES
from checker.objects.ground.redirects import RUNNING, real_thread
from checker.objects.memory.awaitables import read_only_attributes
from checker.objects.runtimes.aio.spinning import end_doubt
from checker.objects.runtimes.aio.turns import name_of
from checker.objects.runtimes.threads.call_sites import all_service_frames
from checker.objects.runtimes.threads.idle_waits import CALL, MOST_WORK_WAITS, SLEEP, WaitPlace, place_of_wait
from checker.objects.runtimes.threads.stacks import read_stack
from checker.objects.world.lifecycle import is_injected

_DEFAULT_NAME: Final = re.compile(r"(Thread|ThreadPoolExecutor)-\d|asyncio_\d")
ALARM: Final = threading.Thread(name="of the alarm", daemon=True)  # sends SIGALRM; the service never sees it
vars(ALARM).update(_stderr=None, _invoke_excepthook=None)  # they belong to the real process


def never() -> bool:
    """Return False: only its deadline ends this wait."""
    return False


def always() -> bool:
    """Return True: the thread can go on."""
    return True


class _Stack(greenlet):  # type: ignore[misc]  # greenlet has no types
    WHY_UNREADABLE = (
        "a thread waits inside a C function, as in `sum(ask(peer) for peer in peers)`, whose state cannot be read, so "
        "every order of the node's events is a separate state, and there are too many: lower the bounds, or write a "
        "loop or a list comprehension"
        if CAN_READ_FRAMES
        else UNREADABLE_FRAMES
    )


# From Python 3.15 on, the garbage collector would unwind the threads of a forgotten node, outside of any step.
_UNFINISHED: Final = set[_Stack]()
_USED_UP: Final = _Stack(bool)
_USED_UP.switch()


class NodeThread:
    """It waits until `is_ready()`, or until it `is_due` because the search has fired its `deadline`.

    `thread` is the user's object, or None for the handler of an event. The main thread has the `number` 0.

    The handler of a signal runs on the stack of its `host`, and has that thread's number and variables. It is a
    `NodeThread` of its own because it can wait too, while the host keeps its place in the wait that was interrupted.
    """

    host: NodeThread | None = None

    is_at_line = False  # the event `preempt` holds it there
    is_preempted = False  # it is held in the middle of its work, and not where it has waited
    is_main = False  # of a program
    is_working = False  # it waits in the middle of its work; see `idle_waits.py`
    may_be_working = False  # its wait counts as idle, but looks like work
    doubtful_wait: WaitPlace | None = None  # the last such one
    idle_wait: WaitPlace | None = None  # its last one
    work_waits = 0  # since then, without the calls
    awaits_handler = False  # it stands still while the handler of SIGTERM runs
    pending_exit: BaseException | None = None  # it raises this when it wakes
    spins_until: float | None = None  # it keeps reading a stream that has ended; see `spinning.py`
    spin_s = 0.0  # the length of the doze that ends then
    spin_place = ""  # of its first doze in that loop
    has_read_clock = False  # since the step began, or since it last dozed in that loop

    def __init__(self, function: Callable[[], Any], number: int, thread: threading.Thread | None) -> None:
        self.function, self.number, self.thread = function, number, thread
        self.is_ready: Callable[[], Any] = always
        self.deadline: float | None = None  # on the monotonic clock
        self.awaited: object = None  # a lock, or a thread that it joins
        self.condition: object = None  # whose `notify` it waits for
        self.ticket = 0  # so many threads wait there before it
        self.is_due = self.is_held = self.is_dozing = False
        self.sender: Hashable = None  # of the message that it handles
        self.inner_locks = 0  # that it holds within a queue, an event or the like
        self.handled: BaseException | None = None  # the exception of the `except` block in which it waits
        self.locals: list[tuple[Any, dict[str, Any]]] = []  # its values in each `threading.local`
        self.running_loop: Any = None
        # The rest decides nothing after the step.
        self.before_end: Callable[[], None] | None = None
        self.stack_contents: tuple[list[Any], bool] | None = None  # valid until the thread runs again
        self.own_functions: list[types.FrameType] | None = None  # the same; see `running_objects`
        self.is_entered = False  # it runs, or has switched to a thread that does
        self.polls = 0
        self.empty_reads = self.last_empty_poll = 0  # of such a stream in this step, and `polls` at the last one
        self.is_marked = True  # it could be held at `mark` or at its start, and has met no point since
        self.mark: tuple[types.FrameType, int] | None = None
        self.poll_watch: Any = None
        self.polls_read_only = False  # when it last dozed, its loop wrote nothing
        self.polled: dict[int, Any] = {}  # weak references to the queues that it may poll, by their addresses
        self.result: Any = None
        self.error: BaseException | None = None
        self.stack, self.real_thread = _Stack(self._run), real_thread()

    def _run(self) -> None:
        _UNFINISHED.add(stack := self.stack)
        try:
            self.result = self._call()
            if self.before_end is not None:
                self.before_end()
        except GreenletExit:
            pass
        except BaseException as error:
            if self.thread is None or not isinstance(error, SystemExit):  # `sys.exit()` only ends a thread
                self.error = error
        finally:
            _UNFINISHED.discard(stack)

    def interrupt(self, host: NodeThread) -> None:
        """Become the handler of a signal on *host*."""
        self._own_number, self._outer_frames = self.number, len(host.own_frames())
        self.host, self.number, self.stack, self.locals = host, host.number, host.stack, host.locals
        self.running_loop, host.awaits_handler = host.running_loop, True

    def run_on_host(self) -> None:
        """Call the handler of the signal. Its host raises its exception."""
        host = self.host
        assert host is not None, "only the handler of a signal shares a stack"
        try:
            self.function()
        except BaseException as error:
            host.pending_exit, host.is_due = error, True
        del host.awaits_handler
        self.stack, host.stack_contents, host.own_functions = _USED_UP, None, None

    def _call(self) -> Any:
        """Call the function. If a thread dies of a failed write, the service's `excepthook` may stop the process."""
        try:
            return self.function()
        except SystemExit as end:
            if self.thread is not None or not RUNNING.node.memory.runtime.begin_exit(end):
                raise
            return None
        except Exception as error:
            hook = threading.excepthook
            module = str(getattr(hook, "func", hook).__module__)
            is_own = is_service_module(module) and not module.startswith("_pytest.")
            if self.thread is not None and is_own and is_injected(RUNNING.node, error):
                hook(threading.ExceptHookArgs((type(error), error, error.__traceback__, self.thread)))
            raise

    @property
    def contents(self) -> tuple[Any, ...]:
        """Return all that decides what this thread does next, for a snapshot."""
        if self.awaits_handler:  # The handler has the whole stack.
            self.stack_contents = [], True
        parts, is_complete = self.stack_contents = self.stack_contents or read_stack(self.stack.gr_frame)
        waits = self.is_ready, self.deadline, self.condition, self.ticket, self.is_due, self.is_held, self.is_dozing
        own = self.pending_exit or self.handled, self.stack.gr_context or None, *self.locals
        if self.is_working or self.is_preempted:  # any other thread stands at its `idle_wait`
            own += (self.idle_wait, self.work_waits)
        if self.spins_until is not None:
            own += (self.spins_until, self.spin_s)
        return self.function, self.number, self.thread, self.sender, waits, own, (*parts,), is_complete or self.stack

    def begin_wait(self, kind: str | None, innermost: types.FrameType, *, is_timed: bool, is_over: bool) -> None:
        """Note whether the only thread of a program waits in the middle of its work.

        If the wait `is_over` already, the thread is only held. Such a place never becomes its idle wait.
        """
        place = place_of_wait(self.own_frames(innermost), is_sleep=kind == SLEEP or (is_over and kind is None))
        if kind == CALL or is_over:
            self.is_working = place.depth > 0 and (kind == CALL or not self.is_main or place.lies_below(self.idle_wait))
            return
        is_inside = place.lies_below(self.idle_wait) if self.is_main else bool(kind and place.depth and not place.loops)
        self.is_working = is_inside and is_timed and self.work_waits < MOST_WORK_WAITS
        if self.is_working:
            self.work_waits += 1
            return
        is_pause = not self.is_main or len(place.loops) > 1 or (self.idle_wait and not self.idle_wait.is_sleep)
        if (is_inside and is_timed) or (is_pause and kind == SLEEP and place.depth) or place == self.doubtful_wait:
            self.may_be_working, self.doubtful_wait = True, place
        if self.is_main:
            self.idle_wait, self.work_waits = place, 0

    def stop_spinning(self) -> None:
        """Note that the thread does more than to read a stream that has ended."""
        if self.spin_place:
            end_doubt(RUNNING.node, self.spin_place)
        self.empty_reads, self.spins_until, self.spin_s, self.spin_place = 0, None, 0.0, ""

    def can_run(self) -> bool:
        """Check whether its wait is over."""
        return bool(self.is_due or self.is_ready()) and not self.awaits_handler

    def delays_exit(self) -> bool:
        """Check whether Python would wait for this thread before it exits. It ends the idle workers of pools."""
        if self.thread is None or self.thread.daemon:
            return False
        if getattr(self.thread, "_target", None) is not vars(concurrent.futures.thread)["_worker"]:
            return True
        frames = frames_from(self.stack.gr_frame)
        return self.can_run() or any(frame.f_code.co_qualname == "_WorkItem.run" for frame in frames)

    def own_frames(self, innermost: types.FrameType | None = None) -> list[types.FrameType]:
        """Return the frames of the service, the innermost first. A running thread needs its *innermost* frame."""
        frames = all_service_frames(innermost or self.stack.gr_frame)
        return frames if self.host is None else frames[: len(frames) - self._outer_frames]

    def site(self, innermost: types.FrameType | None) -> str:
        """Return the chooser that holds any thread where this one stands. A decorator's lock needs the callers too."""
        return HELD + " ".join(map(place_of, self.own_frames(innermost)))

    def title(self, frames: list[types.FrameType]) -> str:
        """Return `thread 2 in Server.serve`, or the name that the user has given it. *frames* are its own ones."""
        if self.is_main:
            return "the main thread"
        if self.thread is not None and not _DEFAULT_NAME.match(self.thread.name):
            return f"thread {self.thread.name}"
        number = self.number if self.host is None else self._own_number  # saved scenarios name a handler by this one
        return f"thread {number} in {self._entry_name(frames).rpartition('<locals>.')[2]}"

    def describe_wait(self) -> str:
        """Return a line of a report about this waiting thread."""
        frames = self.own_frames()
        title = self.title(frames) if self.host is None else "the handler of SIGTERM"
        return f"{title} waits {f'at {place_of(frames[0])}' if frames else 'in a library'}"

    def _entry_name(self, frames: list[types.FrameType]) -> str:
        for frame in reversed(frames):
            if (code := frame.f_code).co_name != "<lambda>":
                return code.co_qualname
        return name_of(getattr(self.thread, "function", None) or getattr(self.thread, "_target", None) or self.function)

    @property
    def idle_loop(self) -> Any:
        """Return the event loop of a program in which this thread waits for work, or None."""
        loop = self.running_loop
        is_idle = self.is_ready == getattr(loop, "has_work", None)
        return loop if is_idle and loop.node.memory.process is not None else None

    @property
    def timer_name(self) -> str:
        """Return what the deadline is for: `sleep in Server.run`, `timeout in Server.ask`, or a timer's function."""
        if (loop := self.idle_loop) is not None and loop.timers:
            return str(loop.next_timer_name())
        if self.thread is ALARM:
            return "alarm"
        frame = self.stack.gr_frame
        while frame is not None and not is_service_module(frame.f_globals.get("__name__")):
            frame = frame.f_back
        if frame is None and isinstance(self.thread, threading.Timer):
            return str(getattr(self.thread.function, "__qualname__", "timer"))
        kind = "poll" if self.is_dozing else "sleep" if self.is_ready is never else "timeout"
        return kind if frame is None else f"{kind} in {frame.f_code.co_qualname}"


def place_of(frame: types.FrameType) -> str:
    """Return the file and the line at which *frame* stands."""
    return f"{frame.f_code.co_filename.rpartition(os.sep)[2]}:{frame.f_lineno}"


read_only_attributes(NodeThread, "contents")
