"""Runs each node with a scheduler of its own."""

from __future__ import annotations

import itertools
import sys
import threading
import types
from collections.abc import Callable, Hashable, Mapping
from functools import partial
from typing import Any, Final

from greenlet import getcurrent

from checker.errors import UsageError
from checker.model.caveats import Caveat, CaveatKind, Remedy, untried
from checker.model.exclusive import owns_process, without_logs
from checker.model.preemption import ADAPTER_GAP, CONTINUES, LOCK_GAP
from checker.objects.ground.choices import Unfinished
from checker.objects.ground.clock import LateInstant
from checker.objects.ground.loans import LOCK
from checker.objects.ground.redirects import RUNNING
from checker.objects.memory.holders import Holder
from checker.objects.memory.places import PlaceFinder
from checker.objects.runtimes.aio.event_loop import HandlerTask
from checker.objects.runtimes.aio.stand_ins import STAND_INS
from checker.objects.runtimes.aio.turns import STEP
from checker.objects.runtimes.base import LOOP_TURN, TIMER, Action
from checker.objects.runtimes.threads import loop, primitives
from checker.objects.runtimes.threads.deadlocks import raise_for_deadlock
from checker.objects.runtimes.threads.polling import MOST_POLLS, Fingerprint
from checker.objects.runtimes.threads.scheduler import ENDED, Claim, Scheduler, SchedulerStep
from checker.objects.runtimes.threads.spinning import note_empty_read
from checker.objects.runtimes.threads.thread import NodeThread
from checker.objects.runtimes.threads.tracing import Follower
from checker.objects.runtimes.threads.usage import ThreadUsage
from checker.objects.world.clocks import SERIAL_GAP
from checker.objects.world.node import Node

MAX_TIMERS_OF_MAKE: Final = 1_000  # no event can come before the object exists, so only time can end a wait of `make`
_OVERSLEEP_S: Final = 0.1  # of the later ones, so that a `make` which polls fast outlasts a stale lock file
MAX_OVERTAKERS: Final = 2  # events without a budget while threads are held: a queue could grow for ever meanwhile
_SWITCH_GAPS: Final = {
    "lines": "threads were switched at locks, blocking calls and before each line of your code, but not within a line",
    "none": (
        "threads were switched only where they wait, and in one order, so no race between two waits was looked for: "
        'the argument interleave="awaits" does that'
    ),
}
GRANULARITY_GAPS: Final = (LOCK_GAP, ADAPTER_GAP, *_SWITCH_GAPS.values())  # They say where threads were switched.
_OVERTAKING_GAP: Final = untried(
    f"at most {MAX_OVERTAKERS} timers or other events without a budget occurred while threads were preempted: a "
    "budget, such as timer_budget=, lifts that limit"
)
_SENDER_GAP: Final = untried(
    "the handler of a message did not overtake a preempted one of the same sender: if your server handles each "
    "request in a thread, let on_message start it"
)
_OVERLAP_GAP: Final = (
    "an event could overlap other code while {}, although the program has one thread: to rule that out, let the event "
    "send the program a message"
)
_BOUND_EARLY: Final = (
    "{} is a method of a lock, a condition or a queue that was looked up before the search, so the node's threads did "
    "not see its calls: look it up where it is called"
)
_EXCEPTHOOK: Final = Holder(
    lambda module: (module.excepthook,), lambda module, items: setattr(module, "excepthook", *items)
)
_LOOP_ORDER_GAP: Final = "the timers of a program's event loop fired only in the order of their deadlines"
_MAKE_GAP: Final = untried(
    "while a node started, only one thread was preempted, and only until all others waited", Remedy.NONE
)


class ThreadRuntime:
    """The `Runtime` of code that starts threads. `node.memory.runtime` is the scheduler.

    If it `is_threaded`, a `make` is known to start threads. Otherwise a process becomes threaded with its first one.
    The nodes in `with_loop` are asyncio services, whose `make` needs a running loop. *free_kinds* have no budget.
    """

    kinds = (TIMER, LOOP_TURN)
    has_sockets = True

    def __init__(
        self,
        finder: PlaceFinder,
        fingerprint: Fingerprint,
        *,
        interleave: str,
        timers_in_order: bool,
        free_kinds: frozenset[str],
        shown: Callable[[Any], object] | None,
        has_serial_handlers: bool,
        is_ticked: bool,
    ) -> None:
        self._finder, self._timers_in_order, self._free_kinds = finder, timers_in_order, free_kinds
        follower = Follower(finder.is_tracked)
        gap = _SWITCH_GAPS.get(interleave, LOCK_GAP if shown is None else ADAPTER_GAP)
        usage = ThreadUsage(finder.code.initial)
        self._new_step = partial(
            SchedulerStep, gap, fingerprint, follower, shown, usage, finder.statics, has_serial_handlers, is_ticked
        )
        self.is_threaded = interleave == "lines"
        self.with_loop: set[Hashable] = set()
        self.loan = primitives.install()
        loop.install()

    def start(self, node: Node, make: Action) -> Any:
        """Return the object that *make* gives. Raise UsageError if that waits for a later event."""
        scheduler = node.memory.runtime = Scheduler(node, self._new_step())
        node.on_clock, node.on_sleep, node.can_start_threads = _poll, _sleep, True
        node.on_send, node.reading, node.on_empty_read = _point_behind_send, LateInstant, note_empty_read
        if self.is_threaded:
            scheduler.become_threaded()
        if "excepthook" in scheduler.step.usage.names:
            RUNNING.watch(threading, "threading.excepthook", _EXCEPTHOOK)
        for way in self._finder.bound_waits:
            node._note_run_gap(Caveat(_BOUND_EARLY.format(way.text), CaveatKind.INCONCLUSIVE))
        for place in self._finder.places:
            if type(place.thing) is LOCK and place.first == (True,):  # its module has taken it
                scheduler.claims[place.thing] = Claim(ENDED)
        return self._step(scheduler, partial(self._make, scheduler, make))

    def _make(self, scheduler: Scheduler, make: Action) -> Any:
        step, needs_loop = scheduler.step, scheduler.node.name in self.with_loop
        step.may_hold = scheduler.node.interleave != "none"  # to learn whether there are points
        maker = step.maker = self._add_handler(scheduler, partial(loop.make_object, scheduler, make, needs_loop))
        scheduler.switch_to(maker)
        for fired in range(2 * MAX_TIMERS_OF_MAKE):
            scheduler.run()
            held = [thread for thread in scheduler.threads if thread.is_held]
            if step.awaits_program and all(thread.polls > MOST_POLLS for thread in held):  # those never wait
                step.awaits_program = False
                scheduler.switch_to(maker)
                continue
            if maker.stack.dead or not (held or scheduler.timers()):
                break
            if held:
                scheduler.node.gaps.add(_MAKE_GAP)
                scheduler.switch_to(min(held, key=lambda thread: step.awaits_program and thread.polls > MOST_POLLS))
            else:
                scheduler.fire(scheduler.timers()[0])
                if fired >= MAX_TIMERS_OF_MAKE and maker.is_due:
                    scheduler.node.advance(_OVERSLEEP_S)
        step.maker = None
        if not maker.stack.dead:
            raise_for_deadlock(scheduler)
            raise UsageError(
                f"make({scheduler.node.name!r}, node) waits for a later event: start long-running work in a thread, "
                "connect to a server only at its first use, and return the object"
            )
        return maker.result

    def races_at_start(self, node: Node) -> bool:
        """Check whether the threads of a process that has just started could have run in another order."""
        scheduler: Scheduler = node.memory.runtime
        return scheduler.step.could_race and node.interleave != "none"

    def handle(self, node: Node, act: Action, name: str | None, sender: Hashable = None) -> Any:
        """Call *act*, on a thread if it is the user's code. An event that waits or is held has been possible."""
        scheduler: Scheduler = node.memory.runtime
        is_overtaker = name in self._free_kinds and scheduler.has_held()
        if is_overtaker and not self._may_overtake(scheduler):
            return False
        may_overlap = scheduler.is_serial and not scheduler.loops and (name is not None or len(scheduler.threads) > 1)
        if may_overlap and scheduler.may_run():
            waits = [thread.describe_wait() for thread in scheduler.threads if thread.may_be_working]
            waits += ["one of them waited for a peer"] * bool(scheduler.sockets.call_events())
            node.gaps.update(map(_OVERLAP_GAP.format, waits))
        return self._step(scheduler, partial(self._react, scheduler, act, name, sender, is_overtaker))

    def _react(self, scheduler: Scheduler, act: Action, name: str | None, sender: Hashable, overtakes: bool) -> Any:
        process = scheduler.node.memory.process
        main_loop = scheduler.main_loop if process is None else process.loop_for(is_coroutine=False)
        if name is None:
            scheduler.step.skips_library = True
            if act() is False:
                return False
            scheduler.wake_dozers()
        elif scheduler.node.memory.has_exited:
            return None if name == "on_message" else False
        elif main_loop is not None:
            if loop.call_handler(scheduler, main_loop, act) is False:
                return False
        elif self.is_busy(scheduler.node):
            if name != "on_message":
                return False
            self.queue(scheduler, act, sender)
        elif scheduler.timed_worker() is not None:
            scheduler.run_after_work(self._add_handler(scheduler, act), sender)
        else:
            handler = self._add_handler(scheduler, act)
            if not _start_handler(scheduler, handler, sender):
                return False
        scheduler.overtakers += overtakes
        scheduler.run()
        return None

    def is_busy(self, node: Node) -> bool:
        """Check whether the only thread of a program rules out the user's events.

        An event loop queues them instead. If time alone ends the thread's wait, an event lets that time pass first.
        """
        scheduler: Scheduler = node.memory.runtime
        if scheduler.may_run() or scheduler.timed_worker() is not None:
            return False
        return node.memory.process.loop_for(is_coroutine=False) is None

    def queue(self, scheduler: Scheduler, act: Action, sender: Hashable) -> None:
        """Let the handler *act* wait for its turn."""
        scheduler.queue_behind(self._add_handler(scheduler, act), sender)

    def _add_handler(self, scheduler: Scheduler, act: Action) -> NodeThread:
        handler = scheduler.add(partial(_call_handler, scheduler, act))
        context = getcurrent().gr_context  # events share the context variables of their node
        handler.stack.gr_context = context if handler.number == 0 else context.copy()
        return handler

    def _step(self, scheduler: Scheduler, act: Callable[[], Any]) -> Any:
        scheduler.node.numbers = itertools.count()
        STEP.begin()
        scheduler.begin_step()
        try:
            with STAND_INS:
                if scheduler.step.traces_lines:
                    with scheduler.step.follower.tracing_lines():
                        result = act()
                else:
                    result = act()
                if scheduler.failed_tasks:
                    loop.judge_failed_tasks(scheduler)
        finally:
            scheduler.step.is_open = scheduler.step.may_hold = False
        scheduler.end_step()
        raise_for_deadlock(scheduler)
        return result

    # --- events of the runtime ----------------------------------------------------------------------------------------

    def pending_events(self, node: Node) -> Mapping[str, Action]:
        """Return `timer` if a thread has a deadline, and `loop_turn` if one is held or data is unread."""
        scheduler: Scheduler = node.memory.runtime
        pending: dict[str, Action] = {}
        has_held = scheduler.has_held()
        if has_held or any(True for _ in node.memory.sockets.unfinished()):
            pending[LOOP_TURN] = partial(self._proceed, scheduler)
        overtakes = has_held and TIMER in self._free_kinds
        if scheduler.timers() and (not overtakes or self._may_overtake(scheduler)):
            pending[TIMER] = partial(self._fire, scheduler, overtakes)
        return pending

    def _may_overtake(self, scheduler: Scheduler) -> bool:
        if scheduler.overtakers >= MAX_OVERTAKERS:
            scheduler.node.gaps.add(_OVERTAKING_GAP)
        return scheduler.overtakers < MAX_OVERTAKERS

    def _fire(self, scheduler: Scheduler, overtakes: bool) -> None:
        threads = scheduler.timers()[: 1 if self._timers_in_order else None]
        if not self._timers_in_order and len(scheduler.deadlines()) > len(threads):
            scheduler.node.gaps.add(_LOOP_ORDER_GAP)
        scheduler.overtakers += overtakes
        scheduler.step.skips_library = False
        scheduler.fire(threads[scheduler.node.choices.select([thread.timer_name for thread in threads])])

    def _proceed(self, scheduler: Scheduler) -> None:
        work = [
            Unfinished(thread.title(thread.own_frames()) + CONTINUES, partial(scheduler.switch_to, thread))
            for thread in scheduler.threads
            if thread.is_held and scheduler.may_run(thread)
        ]
        work += scheduler.node.memory.sockets.unfinished()
        scheduler.step.skips_library = False
        work[scheduler.node.choices.select([one.name for one in work])].finish()

    def crash(self, node: Node) -> bool:
        """Unwind the threads. Return whether there were any."""
        scheduler = node.memory.runtime
        if not isinstance(scheduler, Scheduler) or not (scheduler.threads or scheduler.loops):
            return False
        scheduler.sockets.forget()
        hook = sys.unraisablehook  # a thread may stand in a `__del__`
        sys.unraisablehook = lambda error: None if owns_process() else hook(error)
        try:
            with STAND_INS, without_logs():
                scheduler.end()
        finally:
            sys.unraisablehook = hook
        return True


def _start_handler(scheduler: Scheduler, handler: NodeThread, sender: Hashable) -> bool:
    """Run *handler*, unless it waits behind others. Return False if its event is impossible."""
    if not scheduler.queue_behind(handler, sender):
        scheduler.switch_to(handler)
    elif sender is not None:
        scheduler.node.gaps.add(_SENDER_GAP)
    if handler.result is False:
        return False
    if not scheduler.is_threaded and scheduler.node.interleave == "locks":  # the user expects races
        scheduler.node.gaps.add(SERIAL_GAP)
    return True


def _call_handler(scheduler: Scheduler, act: Action) -> Any:
    """Call a handler. A coroutine that it returns becomes a task of the main loop."""
    result = act()
    if type(result) is types.CoroutineType:
        process = scheduler.node.memory.process
        running = (process and process.loop_for(is_coroutine=True)) or loop.main_loop(scheduler)
        running.create_task(result, kind=HandlerTask)
        return None
    return result


def _poll(node: Node) -> None:
    scheduler = node.memory.runtime
    if type(scheduler) is Scheduler:
        scheduler.poll(reads_clock=True)


def _point_behind_send(node: Node) -> None:
    """Let the response come before the next line of a thread that the service has started."""
    scheduler = node.memory.runtime
    if type(scheduler) is Scheduler and (scheduler.ident or _is_main_beside_others(scheduler)):
        scheduler.fine_point("after a send", is_behind_call=True)


def _is_main_beside_others(scheduler: Scheduler) -> bool:
    return scheduler.current is not None and scheduler.current.is_main and len(scheduler.threads) > 1


def _sleep(node: Node, seconds: float) -> None:
    """Do `Node.sleep`. If only jobs have threads, it takes no further step in a handler, as without them."""
    scheduler = node.memory.runtime
    thread = scheduler.current if type(scheduler) is Scheduler and scheduler.is_threaded else None
    if thread is not None and (thread.thread is not None or not scheduler.step.has_serial_handlers):
        primitives.sleep(scheduler, max(0.0, seconds))
    else:
        node.advance(seconds)
