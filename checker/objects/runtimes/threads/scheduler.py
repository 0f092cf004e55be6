"""The threads of one process. They take turns in the order of their numbers, each until it waits.

An event runs on a thread too, so its handler can wait for what a later event brings. That is the main thread, or a
further one while an earlier handler has not returned. If a program has only its main thread, the real process would
run each event on that one. There, nothing else runs while a handler or the main thread is preempted, or waits in the
middle of its work.
"""

from __future__ import annotations

import asyncio
import itertools
import sys
import threading
import types
from collections import Counter
from collections.abc import Callable, Container, Hashable
from contextlib import suppress
from functools import partial
from typing import Any, Final, NamedTuple, cast

from attrs import Factory, define
from greenlet import GreenletExit, getcurrent

from checker.model.caveats import Remedy, untried
from checker.model.preemption import BEFORE_LINE, HELD
from checker.objects.ground.clock import NEVER_S
from checker.objects.ground.redirects import RUNNING, real_thread
from checker.objects.memory.paths import identity
from checker.objects.runtimes.threads.call_sites import caller, is_logging, is_preemptible, service_frames
from checker.objects.runtimes.threads.idle_waits import RECEIVE, SLEEP
from checker.objects.runtimes.threads.polling import MAX_POLLS, Fingerprint, PollVerdict, PollWatch
from checker.objects.runtimes.threads.silence import are_constant, lookups_since, only_returns
from checker.objects.runtimes.threads.thread import ALARM, NodeThread, always, never, place_of
from checker.objects.runtimes.threads.tracing import Follower
from checker.objects.runtimes.threads.usage import ThreadUsage
from checker.objects.runtimes.threads.windows import WindowSurvey
from checker.objects.world.clocks import SERIAL_GAP
from checker.objects.world.guard import GUARD, refuse
from checker.objects.world.lifecycle import is_clean_exit, is_tolerated, run_exit_hooks
from checker.objects.world.node import Node
from checker.objects.world.signals import BESIDE_HANDLER_GAP

DOZE_S: Final = 0.01  # so that a loop which polls the clock sees it move
MAX_ROUNDS: Final = 1_000  # of one step; threads that keep waking each other are left for `loop_turn` then
MOST_LINE_VISITS: Final = 2  # that are points in one step, or a loop would use up the points of the lines after it
ENDED: Final = -1  # in place of the number of a lock's owner
_FILE_LOCK: Final = "file lock"  # in place of the lock that a thread awaits
_BUSY_GAP: Final = untried("no thread was preempted for as long as the busy timeout of SQLite", Remedy.NONE)
_SPIN_ADVICE: Final = (
    "; only one thread runs at a time, so a loop that waits for another one needs a call: time.sleep(0), or "
    "threading.Event.wait"
)


class Claim(NamedTuple):
    """A lock is taken `depth` times by the thread `owner`. Unless it `is_kept`, another thread may release it."""

    owner: int
    depth: int = 1
    is_kept: bool = False
    is_inner: bool = False  # it is part of a queue, an event or the like


@define(eq=False, repr=False)
class SchedulerStep:
    """The settings of a system, and notes on the step that runs now. They are no part of a state."""

    IS_ENVIRONMENT = True

    gap: str  # tells the user where threads are switched
    fingerprint: Fingerprint
    follower: Follower
    shown: Callable[[Any], object] | None  # no thread is held while it has half changed shown(object)
    usage: ThreadUsage
    statics: Container[int]  # the addresses of the user's objects that exist before the search
    has_serial_handlers: bool  # the node has threads only for its jobs, so each handler waits for the last one
    is_ticked: bool  # an adapter fires the user's events in place of the node's timers

    line_visits: Counter[Hashable] = Factory(Counter)
    is_open: bool = False  # else the node is read, or its process is over
    is_over: bool = False
    is_stopped: bool = False
    could_race: bool = False  # a thread has come to a point beside another one, as behind a call of `start`
    may_hold: bool = False
    traces_lines: bool = False
    chooses_line: Callable[[types.FrameType], bool] | None = None  # see `Node.line_chooser`
    survey: WindowSurvey | None = None
    skips_library: bool = False  # the first thread that wakes is not held if it runs only a library
    maker: NodeThread | None = None  # the thread of `make`, until the object exists
    awaits_program: bool = False  # the maker goes on when all other threads wait
    clock_reads: int = 0
    rounds: int = 0  # of `Scheduler.run`
    watches_shown: bool = False
    whole: object = None  # what was shown when the running thread began, or when it last let go of its locks
    was_whole: bool = False  # when it took the first of these


class Scheduler:
    """The threads of one process that have not ended, and the locks that are taken.

    Until the process `is_threaded`, its events sleep and time out as those of a plain object do.
    """

    next_hash = 0  # see `hashes.py`
    failed_tasks: tuple[Any, ...] = ()  # of loops that have stopped; a thread may still read their exceptions
    has_started_thread = False  # only noted for a program or a `line_chooser`, since it tells states apart
    has_input = False  # something was written to the standard input of its program
    is_armed = False  # by the event `preempt`

    def __init__(self, node: Node, step: SchedulerStep) -> None:
        self.node, self.step, self.sockets = node, step, node.memory.sockets
        self.is_threaded = False
        self.threads: list[NodeThread] = []
        self.current: NodeThread | None = None
        self.claims: dict[Any, Claim] = {}
        self.loops: list[Any] = []  # that were not closed
        self.main_loop: Any = None  # in which the handlers of an asyncio service run
        self.main_locals: list[tuple[Any, dict[str, Any]]] = []
        self.overtakers = 0  # events without a budget since no thread was held

    # --- what the runtime calls ---------------------------------------------------------------------------------------

    def begin_step(self) -> None:
        """Let the threads run, and be held."""
        step, node = self.step, self.node
        step.is_open, step.is_stopped, step.skips_library = True, False, False
        step.may_hold = node.interleave != "none" and node.choices.can_hold
        step.watches_shown = step.shown is not None and step.may_hold and not node.choices.is_plain
        step.chooses_line = None if node.line_chooser is None else node.line_chooser(node)
        step.survey = WindowSurvey.active
        step.traces_lines = node.interleave == "lines" or bool(step.chooses_line or step.survey) or self.is_armed
        step.line_visits.clear()
        for thread in self.threads:
            thread.polls, thread.empty_reads, thread.poll_watch, thread.has_read_clock = 0, 0, None, False
            if thread.is_held:  # chosen preemptions must not add up to a timeout
                step.chooses_line = None

    def end_step(self) -> None:
        """Hold the threads that could go on."""
        self.step.is_open = is_any_held = False
        for thread in self.threads:
            thread.is_held = thread.can_run() and not self._waits_for_worker(thread)
            is_any_held |= thread.is_held
        if not is_any_held:
            self.overtakers = 0
        if len(self.claims) > 1:
            self.claims = dict(sorted(self.claims.items(), key=lambda item: item[1].owner))

    def become_threaded(self) -> None:
        """Let every later wait take a step of its own."""
        if not self.is_threaded:
            self.is_threaded = True
            self.node.gaps.add(self.step.gap)

    def add(self, function: Callable[[], Any], thread: threading.Thread | None = None) -> NodeThread:
        """Return a new thread, which is ready."""
        if thread is not None and thread is not ALARM:
            self.become_threaded()
            if self.node.line_chooser is not None or self.node.memory.process is not None:
                self.has_started_thread = True
        new = NodeThread(function, self.free_number(0 if thread is None else 1), thread)
        if not new.number:
            new.locals = self.main_locals
        self.threads.insert(sum([one.number < new.number for one in self.threads]), new)
        return new

    def free_number(self, least: int) -> int:
        """Return the lowest number that no thread has. A counter would make every state a new one."""
        taken = {thread.number for thread in self.threads}
        return next(number for number in itertools.count(least) if number not in taken)

    def arm(self) -> bool:
        """Take the event `preempt`. Return False if the last one has yet to hold a thread."""
        was_armed, self.is_armed = self.is_armed, True
        return not was_armed

    @property
    def is_interrupted(self) -> bool:
        """True if code has stopped at a place at which only the fault `preemptions` stops it."""
        if self.step.has_serial_handlers and not self.node.memory.has_exited:
            return bool(self._handlers()) or self.has_held()
        return any(thread.is_at_line and thread.is_held for thread in self.threads)

    @property
    def has_queued_event(self) -> bool:
        """True if only jobs have threads, and the handler of an event waits for an earlier one to end."""
        return self.step.has_serial_handlers and len(self._handlers()) > 1

    def has_held(self) -> bool:
        """Check whether any thread is held."""
        return True in [thread.is_held for thread in self.threads]

    @property
    def has_one_thread(self) -> bool:
        """True if the node runs a program that has never started a thread. A real gRPC has threads of its own."""
        return self.node.memory.process is not None and not (self.has_started_thread or self.sockets.has_grpc)

    def may_run(self, thread: NodeThread | None = None) -> bool:
        """Check whether *thread*, or else a new event, would not run inside other code of a program's only thread."""
        if not self.is_serial:
            return True
        own = (thread, thread.host) if thread else ()  # the handler of a signal does run inside other code
        is_preempted = any(one.is_preempted and one.is_ready is always for one in self.threads if one not in own)
        return not is_preempted and not self._waits_for_worker(thread)

    @property
    def is_serial(self) -> bool:
        """True if events take turns with the only thread of a program. These modes ask for overlapping handlers."""
        return self.has_one_thread and self.node.interleave not in ("lines", "locks")

    def timed_worker(self) -> NodeThread | None:
        """Return the thread that waits with a deadline in the middle of its work, if there is one."""
        return next((one for one in self.threads if one.is_working and one.deadline and not one.is_held), None)

    def run_after_work(self, handler: NodeThread, sender: Hashable) -> None:
        """End the waits of the `timed_worker` until *handler* starts. After a call or a preemption, it starts later."""
        self.queue_behind(handler, sender)
        while (worker := self.timed_worker()) and not (handler.stack or handler.stack.dead):
            self.fire(worker)
            self.run()

    def _waits_for_worker(self, thread: NodeThread | None) -> bool:
        is_signal = thread is not None and (thread.host or thread.pending_exit or thread.thread is ALARM)
        return any(one.is_working and one is not thread for one in self.threads) and not is_signal

    def _handlers(self) -> list[NodeThread]:
        return [] if self.main_loop else [one for one in self.threads if one.thread is None and not one.is_main]

    def queue_behind(self, handler: NodeThread, sender: Hashable) -> bool:
        """Keep *handler* from overtaking earlier ones of its *sender*, if it has one. Return whether it waits.

        No handler overtakes one that `preempt` holds at a line, because the real server may run them all on one thread.
        """
        earlier = [one for one in self.threads if sender is not None and one.sender == sender]
        earlier += [one for one in self._handlers() if one.is_at_line]
        if self.step.has_serial_handlers:
            earlier = [one for one in self._handlers() if one is not handler]
        handler.sender = sender
        if earlier:
            handler.is_ready = partial(self._are_waiting, earlier)
        return not handler.can_run()

    def _are_waiting(self, threads: list[NodeThread]) -> bool:
        """Check whether each of *threads* has ended, or needs another event. A lock's owner may just be held."""
        for first in threads:
            thread: NodeThread | None = first
            for _ in self.threads:
                if thread is None or thread.stack.dead:
                    break
                if thread.can_run() or not thread.stack or self.step.has_serial_handlers:
                    return False
                thread = self.owner_of(thread.awaited)
        return True

    def owner_of(self, lock: object) -> NodeThread | None:
        """Return the thread that holds *lock*, if there is one."""
        claim = self.claims.get(lock) if type(lock) is not NodeThread else None
        return claim and next(
            (one for one in self.threads if one.number == claim.owner and not one.awaits_handler), None
        )

    def run(self) -> None:
        """Run threads until all wait, or until one is held. Raise the first exception that ends one."""
        step, clock_reads = self.step, self.step.clock_reads
        step.rounds = 0
        while step.rounds < MAX_ROUNDS:
            step.rounds, has_run = step.rounds + 1, False
            for thread in self.threads[:]:
                if step.is_stopped:
                    return
                if not thread.is_held and thread.can_run() and self.may_run(thread):
                    has_run = True
                    if not self._holds_at_wake(thread):
                        self.switch_to(thread)
            if not has_run:
                return
        # A loop that gives way and reads the clock waits for time. `PollWatch` misses it if C code hides its stack.
        for thread in self.threads if step.clock_reads - clock_reads >= MAX_ROUNDS else ():
            if thread.poll_watch is not None and thread.is_ready is always and not thread.is_held:
                thread.is_ready, thread.deadline = never, self.deadline_in(DOZE_S)

    def _holds_at_wake(self, thread: NodeThread) -> bool:
        step = self.step
        is_skipped, step.skips_library = step.skips_library, False
        if not step.may_hold or self.is_armed:  # `preempt` must not be spent before the user's code runs
            return False
        if is_skipped and not thread.own_frames():
            thread.is_marked = False
            return False
        return self._holds(thread, None)

    def _holds(
        self, thread: NodeThread, innermost: types.FrameType | None, word: str = "at", *, is_extra: bool = False
    ) -> bool:
        """Let the search decide whether *thread* is held. Then the step ends, unless `make` has yet to return."""
        if self.step.awaits_program and not self._has_rivals():
            return False
        is_allowed = always if innermost is None else self._is_whole
        text_of = partial(_text_of_extra_hold if is_extra else _text_of_hold, thread, innermost, word)
        site = partial(thread.site, innermost)
        if not self.node.choices.holds(text_of, is_allowed, site, is_extra=is_extra, is_armed=self.is_armed):
            return False
        vars(self).pop("is_armed", None)
        thread.is_held, thread.is_preempted, self.step.may_hold = True, innermost is not None, False
        self.step.is_stopped = self.step.maker is None or self.step.maker.stack.dead
        return True

    def _has_rivals(self) -> bool:
        return len(self.threads) > (2 if self.step.awaits_program else 1)

    def _is_whole(self) -> bool:
        return not self.step.watches_shown or self._shown() == self.step.whole

    def _shown(self) -> object:
        assert self.step.shown is not None, "the step watches it"
        thread, self.current, self.step.is_open = self.current, None, False
        try:
            return self.node._read(self.step.shown)
        except Exception:
            return object()
        finally:
            self.current, self.step.is_open = thread, True

    def note_lock(self, *, is_taken: bool) -> None:
        """Note that the running thread is about to take a lock, or has released one.

        A change that lies wholly within a lock is complete when the thread has let go of all its locks.
        """
        step = self.step
        if self.current is not None and step.may_hold and not self.holds_lock():
            if is_taken:
                step.was_whole = self._is_whole()
            elif step.was_whole:
                step.whole = self._shown()

    def switch_to(self, thread: NodeThread) -> None:
        """Run *thread* until it waits or ends."""
        thread.is_held = thread.is_at_line = thread.is_preempted = False
        if self.step.watches_shown and self.step.may_hold:
            self.step.whole, self.step.was_whole = self._shown(), True
        if self.step.traces_lines:
            self.step.follower.adopt(thread.own_frames())
        if self.step.survey:
            self.step.survey.forget_reads()
        was_spinning = thread.spins_until is not None
        self._enter(thread, thread.stack.switch)
        if thread.stack.dead:
            self._remove(thread)
            if thread.error is not None and thread.thread is not None and is_tolerated(self.node, thread.error):
                thread.error = None
        if GUARD.interruption is not None or thread.error is not None:
            GUARD.overdue_advice = _SPIN_ADVICE if self.is_threaded else ""
            raise GUARD.interruption or thread.error  # type: ignore[misc]  # one of them is set
        # Two loops over `sleep(0)` would wake each other for ever. So one that goes on in this step wakes others later.
        watch, goes_on = thread.poll_watch, thread.is_ready is always and not (thread.is_held or thread.stack.dead)
        is_idle = watch is not None and (watch.is_idle_since_doze or (goes_on and watch.is_undecided))
        is_idle |= was_spinning and thread.spins_until is not None and thread.is_dozing
        if not is_idle and (thread.result is not False or thread.thread is not None):
            self.wake_dozers(thread)

    def _remove(self, thread: NodeThread) -> None:
        """Forget a thread that has ended. The main thread never does, and a later handler may release a lock."""
        self.threads.remove(thread)
        thread.stop_spinning()
        for lock, claim in self.claims.items() if thread.host is None else ():
            if claim.owner == thread.number and (thread.number or type(lock).__name__ != "RLock"):
                self.claims[lock] = claim._replace(owner=ENDED, is_kept=claim.is_kept and thread.thread is not None)

    def wake_dozers(self, other_than: NodeThread | None = None) -> None:
        """Let the threads that poll look again, since something may have changed."""
        for thread in self.threads:
            if thread.is_dozing and thread is not other_than:
                thread.is_due = True

    def _enter(self, thread: NodeThread, switch: Callable[[], Any]) -> None:
        node, outer, thread.stack_contents = self.node, asyncio._get_running_loop(), None
        thread.stack.parent, self.current, node.is_in_thread = getcurrent(), thread, thread.number
        thread.own_functions, thread.is_entered = None, True
        hooks = sys.get_asyncgen_hooks()
        if outer is not thread.running_loop:
            asyncio._set_running_loop(thread.running_loop)
            sys.set_asyncgen_hooks(None, thread.running_loop and thread.running_loop._close_generator)
        try:
            if sys.gettrace() is None:
                switch()
            else:
                self.step.follower.follow(thread.stack, switch)
        finally:
            thread.running_loop, self.current, node.is_in_thread = asyncio._get_running_loop(), None, 0
            thread.stack_contents = None  # a thread that polls takes snapshots while it runs
            thread.is_entered = False
            if GUARD.interruption is not None:  # the thread has set a trace function
                self.step.follower.resume()
            if outer is not thread.running_loop:
                asyncio._set_running_loop(outer)
                sys.set_asyncgen_hooks(*hooks)

    def timers(self) -> list[NodeThread]:
        """Return the threads that wait with a deadline, the next one first."""
        waiting = [thread for thread in self.threads if thread.deadline is not None and not thread.is_held]
        if _FILE_LOCK in [thread.awaited for thread in waiting] and self.has_held():
            self.node.gaps.add(_BUSY_GAP)  # or any two threads that write would get "database is locked"
            waiting = [thread for thread in waiting if thread.awaited is not _FILE_LOCK]
        return sorted(waiting, key=_deadline_of)

    def timer_names(self) -> tuple[str, ...]:
        """Return what each pending timer is for, the next one first."""
        if self.node.memory.process is None:
            return tuple([thread.timer_name for thread in self.timers()])
        named: list[tuple[float, str]] = []
        for thread in self.timers():
            named.append((_deadline_of(thread), thread.timer_name))
            if (loop := thread.idle_loop) is not None:
                named += zip(loop.deadlines()[1:], loop.timer_names()[1:], strict=True)
        return tuple([name for _, name in sorted(named, key=lambda pair: pair[0])])

    def deadlines(self) -> list[float]:
        """Return the monotonic time of each timer, the next one first."""
        threads = self.timers()
        later = [deadline for thread in threads if (loop := thread.idle_loop) for deadline in loop.deadlines()[1:]]
        return sorted([*map(_deadline_of, threads), *later])

    def next_timer_choice(self) -> str:
        """Return the `choice` that fires the next timer."""
        return self.timer_names()[0]

    def fire(self, thread: NodeThread) -> None:
        """Advance the clock to the deadline of *thread*, and end its wait."""
        self.node.sleep_until(_deadline_of(thread))
        thread.is_due, thread.deadline = True, None

    def end(self) -> None:
        """Unwind all threads, and close the tasks of their loops. A greenlet of another real thread is left alone."""
        self.step.is_open, self.step.is_over, interrupt = False, True, None
        while self.threads:
            thread = self.threads.pop()
            if thread.stack and thread.real_thread == real_thread():
                with GUARD.unwinding(), suppress(BaseException):
                    self._enter(thread, partial(_unwind, thread))
                interrupt = thread.error if isinstance(thread.error, KeyboardInterrupt) else interrupt
        while self.loops:
            self.loops.pop().close_tasks()
        self.step.is_over = False  # a snapshot from before the first thread may bring this object back
        if interrupt is not None:
            raise interrupt  # its class tells a command to print its results

    # --- what the threads call ----------------------------------------------------------------------------------------

    def deadline_in(self, timeout_s: float | None) -> float | None:
        """Return the moment in *timeout_s* seconds, or None if that is never."""
        if timeout_s is None or timeout_s >= NEVER_S:
            return None
        return self.node.monotonic_now() + max(0.0, float(timeout_s))

    def wait(
        self,
        is_ready: Callable[[], Any] = never,
        deadline: float | None = None,
        awaited: object = None,
        kind: str | None = None,
    ) -> bool:
        """Let the running thread wait until is_ready(). Return False if *deadline* has come first.

        The thread can be held before this returns. `idle_waits.py` has the values of *kind*.
        """
        self.become_threaded()
        self.poll()
        is_poll = deadline is not None and deadline <= self.node.monotonic_now()
        if is_poll or is_ready():
            if kind == RECEIVE and not is_poll and self.current:
                self.current.work_waits = 0  # each message of a backlog may bring its own sleeps
            is_held = self.step.may_hold and caller()[0] and self.is_held_here()
            if not is_held:
                return bool(is_ready())
            if is_poll:
                return self.suspend() and bool(is_ready())
        return self.block(is_ready, deadline, awaited, kind)

    def block(
        self, is_ready: Callable[[], Any], deadline: float | None, awaited: object = None, kind: str | None = None
    ) -> bool:
        """Do what `wait` does for a condition that is false, or for a thread that was just held."""
        if deadline is not None and not self.is_threaded:
            if self.node.choices.is_open:
                self.node.gaps.add(SERIAL_GAP)
            self.node.sleep_until(deadline)
            return False
        self.become_threaded()
        # The events of a program with input only fill its pipe, which they can do at any time.
        if self.is_serial and not (self.loops or self.has_input) and (thread := self.current) and thread.host is None:
            thread.begin_wait(kind, sys._getframe(), is_timed=deadline is not None, is_over=bool(is_ready()))
            if thread.is_working and not thread.is_main:  # the test may mean its handlers as concurrent clients
                self.node.gaps.add(SERIAL_GAP)
            if self.step.is_ticked and thread.is_working and kind == SLEEP and deadline:
                thread.is_working = False  # no timer would end this sleep, and nothing else may run during it
                self.node.sleep_until(deadline)
                return False
        may_get_work = awaited is None or type(awaited) is NodeThread  # a lock brings none, nor does a preemption
        if self.current is not None and may_get_work and not (self.current.spin_place and is_ready()):
            self.current.stop_spinning()
        is_in_time = self.suspend(is_ready, deadline, awaited)
        assert self.current is not None, "`suspend` refuses any other caller"
        self.current.polls, self.current.poll_watch = 0, None
        return is_in_time

    def wait_for_program(self) -> None:
        """Let `make` wait until the threads of its program do."""
        self.step.awaits_program = True
        self.suspend(never)

    def fail(self, error: BaseException) -> None:
        """End the step with *error*, which the running thread cannot catch."""
        if self.current is None:
            raise error
        self.current.error = error
        self.suspend(never)

    def has_only_daemons(self) -> bool:
        """Check whether no thread delays the exit of the process."""
        return not any(thread.delays_exit() for thread in self.threads)

    def begin_exit(self, end: SystemExit) -> bool:
        """Let a handler that has raised *end* wait for the threads that are no daemons.

        In a program, return True instead: its main thread raises *end*, as it would after the handler of a signal.
        """
        memory = self.node.memory
        if not self.step.is_open or self.step.maker or memory.has_failed_write:
            return False
        if memory.process is not None and not memory.process.has_main_ended:
            memory.process.main_thread.pending_exit, memory.process.main_thread.is_due = end, True
            return True
        if memory.process is None and is_clean_exit(self.node, end):
            memory.has_main_exited = True
            if memory.is_stopping and any(one.stack and one is not self.current for one in self._handlers()):
                self.node._note_run_gap(BESIDE_HANDLER_GAP)
            if not self.has_only_daemons():
                self.block(self.has_only_daemons, None)
            run_exit_hooks(self.node)  # here, where they can wait for threads
        return False

    def pass_signal(self, handle: Callable[[], None], *, is_raised: bool) -> bool:
        """Let the main thread call *handle*, the handler of a signal. Return False if the running thread is as good.

        In a node without a program, the main thread is the first handler that waits, or else a new one.
        """
        current, process = self.current, self.node.memory.process
        assert current is not None, "a thread receives the signal"
        is_main = current.thread is None if process is None else current.is_main or current.host is not None
        waiting = [one for one in self._handlers() if one.stack and not one.is_held and one is not current]
        host = next(iter(waiting), None) if process is None else process.main_thread
        if (is_main and (is_raised or host is None)) or (host is not None and host.awaits_handler):
            return False
        handler = self.add(handle)
        if host is not None:
            handler.interrupt(host)
        return True

    def set_alarm(self, ring: partial[None], seconds: float) -> tuple[float, float]:
        """Replace the alarm, or cancel it with 0 *seconds*. Return the time and the interval that the old one had."""
        left = 0.0, 0.0
        for old in [one for one in self.threads if one.thread is ALARM and not one.stack]:
            self.threads.remove(old)
            left = max(0.0, float((old.deadline or 0) - self.node.monotonic_now())), cast(Any, old.function).args[0]
        if seconds:
            new = self.add(ring, ALARM)
            new.is_ready, new.deadline = never, self.deadline_in(seconds)
        return left

    def halt(self) -> None:
        """Stop all threads for ever, as the exit of a process does. No `finally` block runs."""
        for thread in self.threads:
            thread.is_ready, thread.deadline, thread.awaited, thread.condition = never, None, None, None
            thread.is_due = thread.is_held = thread.is_dozing = thread.is_working = thread.may_be_working = False
        if self.current is not None:
            self.suspend(never)

    def is_held_here(self, word: str = "at") -> bool:
        """Let the search decide whether the running thread is held. Then the caller has to suspend it."""
        thread = self.current
        if thread is None or thread.inner_locks or not self.is_threaded:
            return False
        self.step.could_race |= self._has_rivals()
        thread.is_marked, thread.mark = False, None
        return self._holds(thread, sys._getframe(1), word)

    def is_held_before_line(self, frame: types.FrameType) -> bool:
        """Do the same before the next line of *frame*. If the node chooses its lines, the other threads go on."""
        thread, step = self.current, self.step
        if step.survey and thread is not None and len(self.threads) > (thread.thread is None):
            step.survey.see_line(thread, frame, holds_lock=self.holds_lock())
        if self.is_armed:
            return step.may_hold and thread is not None and self._preempts(thread, frame)
        if step.chooses_line is None:
            return step.may_hold and self.node.interleave == "lines" and self.is_held_here()
        if thread is None or thread.inner_locks or not step.is_open:
            return False
        if step.chooses_line(frame) and is_preemptible(frame, is_direct=True):
            thread.is_held, step.chooses_line = True, None
            self.node.choices.texts += (_text_of_hold(thread, frame, "at"),)
            return True
        return False

    def _preempts(self, thread: NodeThread, frame: types.FrameType) -> bool:
        """Do the same after `preempt`. As in PCT, the thread gets the lowest priority, so the others go on."""
        step, line = self.step, (thread.number, frame.f_code.co_filename, frame.f_lineno)
        if len(self.threads) == 1 and (thread.thread is None or thread.is_main):
            return False
        step.line_visits[line] += 1
        if step.line_visits[line] > MOST_LINE_VISITS or not self.is_held_at_extra(BEFORE_LINE, frame, is_direct=True):
            return False
        thread.is_at_line, step.is_stopped = True, False
        return True

    def is_held_before_lock(self) -> bool:
        """Do the same before the service takes a lock, unless the last point is as good."""
        thread = self.current
        if thread is not None and thread.is_marked:
            mark, thread.is_marked, thread.mark = thread.mark, False, None
            frames = service_frames(sys._getframe(1), mark and mark[0])
            lookups = lookups_since(frames, mark) if frames else None
            if lookups is not None:
                is_as_good = are_constant(lookups, self.step.usage)
                return not is_as_good and self.is_held_at_extra("before a lock", sys._getframe(1))
        return self.is_held_here()

    def point_behind_call(self) -> None:
        """Let the running thread be held where a call of the service returns, unless only its end follows."""
        thread = self.current
        if thread is None or not self.step.may_hold:
            return
        frames = service_frames(sys._getframe(1), None) if thread.thread is None and not self.step.maker else []
        if not (frames and only_returns(frames)) and self.is_held_here("after"):
            self.suspend()
        self.mark()

    def mark(self) -> None:
        """Note that the running thread could have been held just now, where its call returns to the service."""
        thread = self.current
        if thread is not None and self.step.may_hold and not thread.inner_locks:
            frame = service_frames(sys._getframe(1), None, most=1)
            thread.is_marked, thread.mark = bool(frame), (frame[0], frame[0].f_lasti) if frame else None

    def point(self) -> None:
        """Let other threads and events come here, in another outcome of the step."""
        if self.step.may_hold and self.is_held_here():
            self.suspend()

    def continue_later(self) -> None:
        """End the step here in all outcomes, if the running thread may be held."""
        thread, step = self.current, self.step
        if thread and not (thread.inner_locks or step.maker or step.shown) and self.node.interleave != "none":
            thread.is_held = thread.is_preempted = step.is_stopped = True
            self.suspend()

    def is_held_at_extra(self, words: str, site: types.FrameType, *, is_direct: bool = False) -> bool:
        """Do what `is_held_here` does at an extra point, which leaves the names and marks of the others alone."""
        thread, step = self.current, self.step
        if thread is None or thread.inner_locks or not (step.may_hold and step.is_open and self.is_threaded):
            return False
        if thread is step.maker and len(self.threads) == 1:  # nothing else could run
            return False
        return is_preemptible(site, is_direct=is_direct) and self._holds(thread, site, words, is_extra=True)

    def io_point(self, words: str, *, is_direct: bool = False) -> None:
        """Let the running thread be held beside a system call. An adapted Raft's I/O under a lock is atomic."""
        is_wanted = self.step.may_hold and (self.step.shown is None or not self.holds_lock())
        if is_wanted and self.is_held_at_extra(words, sys._getframe(1), is_direct=is_direct):
            self.suspend()

    def fine_point(self, words: str, *, is_behind_call: bool = False) -> None:
        """Let the running thread be held beside a call that the service has made, unless that is an adapted Raft."""
        if not self.step.may_hold or self.step.shown is not None:
            return
        frames = service_frames(sys._getframe(1), None) if is_behind_call and not self.step.maker else []
        if not (frames and only_returns(frames)) and self.is_held_at_extra(words, sys._getframe(1), is_direct=True):
            self.suspend()

    def holds_lock(self) -> bool:
        """Check whether the running thread holds a lock."""
        return self.current is not None and self.current.number in [claim.owner for claim in self.claims.values()]

    @property
    def ident(self) -> int:
        """Return the number of the running thread. All event handlers count as the main thread, 0."""
        return 0 if self.current is None or self.current.thread is None else self.current.number

    def wait_for_file_lock(self, is_free: Callable[[], Any], deadline: float | None) -> bool:
        """Wait until is_free(). Return False if *deadline* has come first, which it does not while a thread is held."""
        return self.block(is_free, deadline, None if deadline is None else _FILE_LOCK)

    def give_way(self) -> None:
        """Let the other threads that are ready run first."""
        if self.current is not None and self.is_threaded:
            self.poll()
            self.suspend()

    def poll(self, *, reads_clock: bool = False) -> None:
        """Count a look at something that another thread may change. A thread that only looks dozes.

        The locks and times of `logging` depend on its caches and levels. They would move the place of the doze.
        """
        thread = self.current
        if thread is not None and not is_logging():
            if reads_clock:
                self.step.clock_reads += 1
                thread.has_read_clock = True
            thread.polls += 1
            if thread.polls > MAX_POLLS and self.is_threaded and self.step.is_open:
                self._watch(thread)

    def _watch(self, thread: NodeThread) -> None:
        if thread.empty_reads and thread.polls - thread.last_empty_poll <= MAX_POLLS:
            return  # `spinning.py` counts the rounds of this loop
        thread.stop_spinning()
        step = self.step
        watch = thread.poll_watch = thread.poll_watch or PollWatch(step.fingerprint, thread)
        holds_lock = self.holds_lock()
        while (verdict := self._judge(watch, holds_lock)) is not PollVerdict.GOES_ON:
            if verdict is PollVerdict.ENDLESS:
                thread.is_held = True
                self.suspend()
                thread.poll_watch = None
                return
            thread.is_dozing = True
            self.suspend(never, self.deadline_in(DOZE_S) if verdict is PollVerdict.WAITS_FOR_TIME else None)
            watch = thread.poll_watch = PollWatch(step.fingerprint, thread, has_dozed=True)
            thread.is_dozing, thread.polls = False, MAX_POLLS

    def _judge(self, watch: PollWatch, holds_lock: bool) -> PollVerdict:
        thread, self.current, self.step.is_open = self.current, None, False  # a snapshot may call the user's code
        try:
            return watch.judge(self, self.step.clock_reads, holds_lock=holds_lock)
        finally:
            self.current, self.step.is_open = thread, True

    def suspend(self, is_ready: Callable[[], Any] = always, deadline: float | None = None, awaited: Any = None) -> bool:
        """Leave the running thread until is_ready(). Return False if *deadline* has come first."""
        thread = self.current
        if self.step.is_over:
            refuse("goes on after the end of its process")  # no `except` can catch this, and nobody reads it
        if thread is None:
            refuse("waits for a thread where none can run, as in a property: let it read attributes")
        if thread.poll_watch is not None:
            thread.poll_watch.stop_trace()
        if thread.is_main:
            self.node.memory.process.keep_last_call()
        thread.is_ready, thread.deadline, thread.awaited, thread.handled = is_ready, deadline, awaited, sys.exception()
        thread.is_marked, thread.mark = False, None
        self._leave(thread)
        while thread.awaits_handler and self.current is not None:
            self.current.run_on_host()
            if self.step.is_over:  # A crash has unwound the handler.
                raise GreenletExit
            self._leave(thread)
        is_in_time = not thread.is_due
        thread.is_ready, thread.deadline, thread.awaited, thread.handled = always, None, None, None
        thread.is_due = thread.is_working = thread.may_be_working = False
        if thread.pending_exit is not None:
            raise vars(thread).pop("pending_exit")
        return is_in_time

    def _leave(self, thread: NodeThread) -> None:
        """Return when the stack of *thread* runs again."""
        loop: Any = asyncio._get_running_loop()
        task: Any = loop and asyncio.current_task(loop)
        if task is not None:  # the real thread has the current task, and not the loop
            asyncio.tasks._leave_task(loop, task)
        try:
            thread.stack.parent.switch()
        finally:
            if task is not None:
                asyncio.tasks._enter_task(loop, task)
        if sys.gettrace() is not None:
            self.step.follower.resume()
        if self.step.is_over:
            raise GreenletExit


def running_scheduler() -> Scheduler | None:
    """Return the scheduler of the node whose step runs, or None if that node has another runtime."""
    runtime = RUNNING.node.memory.runtime
    return runtime if type(runtime) is Scheduler else None


def count_queued_items(_object: object) -> int:
    """Return the number of items that the sleeping threads of the node that is read will find in their queues."""
    scheduler = running_scheduler()
    sleepers = [thread for thread in scheduler.timers() if thread.is_ready is never] if scheduler else []
    polled = {identity(one): one() for thread in sleepers for one in thread.polled.values()}
    return sum(len(getattr(items, "queue", ())) for items in polled.values())


def _unwind(thread: NodeThread) -> None:
    try:
        thread.stack.switch()
    finally:
        GUARD.interruption = None  # at once, or a signal handler, such as a profiler's, would raise it in our code


def _deadline_of(thread: NodeThread) -> float:
    assert thread.deadline is not None, "it is one of `timers`"
    return thread.deadline


def _text_of_hold(thread: NodeThread, innermost: types.FrameType | None, word: str) -> str:
    frames = thread.own_frames(innermost)
    place = f"{word} {place_of(frames[0])}" if frames else "in a library" if thread.stack else "at its start"
    return f"{thread.title(frames)}{HELD}{place}"


def _text_of_extra_hold(thread: NodeThread, innermost: types.FrameType | None, words: str) -> str:
    frames = thread.own_frames(innermost)
    return f"{thread.title(frames)}{HELD}{words}{f' at {place_of(frames[0])}' if frames else ''}"
