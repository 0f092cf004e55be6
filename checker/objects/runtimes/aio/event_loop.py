"""An asyncio event loop for one node. Time stands still in it.

A step runs turns of the loop until all tasks wait. What they wait for comes with a later event: a message, or a timer
that the search fires. In another outcome of the step, the loop stops between two turns (`turns.py`), a function in a
thread takes longer (`executors.py`), or data is read later (`sockets.py`). Any other event can come then, and the event
`loop_turn` continues the unfinished work. In an extra outcome, a turn is held back, so that a second callback joins the
last one. A timeout has such outcomes too, because it cancels a future some turns before its task runs.
"""

from __future__ import annotations

import asyncio
import bisect
import gc
import itertools
import sys
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from types import AsyncGeneratorType, MethodType
from typing import Any, Final, NoReturn

from checker.model.caveats import untried
from checker.model.exclusive import without_logs
from checker.model.preemption import HELD_TASK, HELD_TIMER, HELD_TURN
from checker.model.support.own_code import top_level
from checker.objects.ground.choices import Unfinished, option_texts
from checker.objects.ground.clock import NEVER_S, Instant
from checker.objects.ground.libraries import is_service_module
from checker.objects.ground.redirects import RUNNING
from checker.objects.memory.awaitables import coroutine_of
from checker.objects.runtimes.aio.executors import AWAIT_GAP, Threads
from checker.objects.runtimes.aio.failed_tasks import can_be_awaited, forget_read_failures
from checker.objects.runtimes.aio.loop_network import LoopNetwork
from checker.objects.runtimes.aio.spinning import LEAST_READS, TURNS_PER_READ, Spin
from checker.objects.runtimes.aio.stand_ins import STAND_INS
from checker.objects.runtimes.aio.turns import (
    STEP,
    is_service_callback,
    name_of,
    place_of,
    position_of,
    surely_runs_service,
    task_of,
)
from checker.objects.world.guard import GUARD, StepInterrupted
from checker.objects.world.lifecycle import is_clean_exit, is_injected, is_tolerated
from checker.objects.world.network.sockets import SPLIT_GAP, Sockets
from checker.objects.world.node import Node
from checker.objects.world.replacements import LoopTimer
from checker.objects.world.signals import set_handler
from checker.objects.world.swallowed import exception_of, is_connection_failure, watching_failure

_SAID_BY_GARBAGE: Final = ("was never retrieved", "was destroyed but it is pending!")  # when it is collected: any time
PAUSED: Final = "the loop pauses"
TURN_GAP: Final = untried(
    "tasks and callbacks started or woke each other, and other events were not interleaved at every loop iteration: "
    'the argument interleave="all" tries that'
)
MAX_TURNS: Final = 100  # of one step; a task that spins with `sleep(0)` is left for `loop_turn` then
# The turns before which a timeout can be held. No hold comes before turn 1: a real loop runs timers last in their
# turn, so no callback comes between turns 0 and 1.
_TIMEOUT_HOLDS: Final = {0: HELD_TIMER, 2: HELD_TASK}
_END_SLEEP: Final = vars(asyncio.futures)["_set_result_unless_cancelled"]
MAX_CLOSES: Final = 100  # a coroutine that goes on waiting after so many calls of `close` is left alone


class NumberedFuture(asyncio.Future[Any]):
    """A future whose hash is no address, so the order of a set of futures is the same in every run."""

    __slots__ = ("_number",)
    _result: Any  # private to asyncio
    set_exception = watching_failure(asyncio.Future.set_exception)
    exception = exception_of

    def __init__(self, loop: VirtualLoop) -> None:
        self._number = next(loop.node.numbers)
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self._number

    def __repr__(self) -> str:
        if self.cancelled():
            return "cancelled future"
        return f"future: {self._exception or self._result!r}" if self.done() else "pending future"


class NumberedTask(asyncio.Task[Any]):
    """The same for tasks."""

    __slots__ = ("_number", "_title")
    LATER_FIELDS = "_title"
    _log_destroy_pending: bool  # private to asyncio
    exception = exception_of

    def __init__(self, loop: VirtualLoop, coroutine: Any, **named: Any) -> None:
        self._number, self._title = next(loop.node.numbers), str(getattr(coroutine, "__qualname__", "task"))
        try:
            loop.tasks.add(self)  # first: an eager task begins to run in the next line
            super().__init__(coroutine, loop=loop, **named)
        except BaseException as error:  # The loop is closed, it is no coroutine, or a time limit ends the step here.
            if isinstance(error, RuntimeError) or (coroutine_of(self) is None and not self.done()):
                loop.tasks.discard(self)
            raise

    def __hash__(self) -> int:
        return self._number

    def get_name(self) -> str:
        """Return the name. Without one, the service gets `Task-N`, and all other callers that of the coroutine.

        A counter makes every state a new one. So it counts only when the service asks, and not for `logging` or traces.
        """
        if not super().get_name() and RUNNING.is_here and is_service_module(sys._getframe(1).f_globals.get("__name__")):
            RUNNING.node.memory.task_names += 1
            self.set_name(f"Task-{RUNNING.node.memory.task_names}")
        return super().get_name() or self._title

    def __repr__(self) -> str:
        if RUNNING.is_here and RUNNING.node.choices.is_open:  # the running code asks, and not a trace
            return super().__repr__()
        return f"{self.get_name()} {'has ended' if self.done() else 'waits'}"


class HandlerTask(NumberedTask):
    """Runs the coroutine that the handler of an event has returned. It counts as the main thread of its process."""

    __slots__ = ()


_AnyLoop: Any = asyncio.AbstractEventLoop  # its abstract methods that are missing here raise NotImplementedError


class VirtualLoop(LoopNetwork, _AnyLoop):  # type: ignore[misc]  # a base class of type Any
    """Runs the tasks of one node, and keeps its timers, the next one first."""

    kept_failures: tuple[Any, ...] = ()  # futures that have raised, and that a variable leads to

    _outer: VirtualLoop | None = None  # of an inner loop
    spin: Spin | None = None
    is_interrupted = False  # its next turn is held back, so no invariant may read what a callback has begun
    _shares_turn = False  # a timeout is held back, and the next event takes its turns together with it

    def __init__(self, node: Node, sockets: Sockets) -> None:
        self.node, self.sockets = node, sockets
        self.timers: list[asyncio.TimerHandle] = []
        self.tasks: set[NumberedTask] = set()  # those that run, or whose exception may still be awaited
        self._ready: deque[asyncio.Handle] = deque()
        self._due: list[asyncio.TimerHandle] = []  # they join the next turn, behind what is ready
        self._threads = Threads(node)
        self._is_made = False  # the first step makes the object, and nothing can come between its turns
        self._task_factory: Any = None
        self._errors: list[BaseException] = []
        self._exception_handler: Callable[[Any, dict[str, Any]], object] | None = None

    # --- what the search calls ----------------------------------------------------------------------------------------

    def run(self, act: Callable[[], Any], *, is_service: bool = True) -> Any:
        """Call *act*, then run everything that is ready. If *act* returned a coroutine, return its task.

        Without *is_service*, *act* belongs to the loop or the sockets.
        Raise the first exception that nobody handles: in a callback, or in a task that nobody awaits.
        """
        self.node.numbers = itertools.count()
        STEP.begin()
        STEP.has_run_service = is_service
        with self._running():
            try:
                result = self._run_step(act)
            except SystemExit as end:
                if not self._postpones_exit(end):
                    raise
                result = None
        self._is_made = True
        if STEP.has_read_unframed:
            self.node.gaps.add(SPLIT_GAP)
        elif STEP.delay_place is not None:
            later = self.node.choices.taken[STEP.delay_place + 1 :]
            if all(count <= 1 for _, count in later):  # else another outcome may read in another way
                self.node.choices.retract(STEP.delay_place)
        STEP.begin()
        if self._errors:
            raise self._errors[0]
        return result

    def _run_step(self, act: Callable[[], Any]) -> Any:
        """Run the event, and the turns after it.

        In a paused loop, the event overtakes what is ready until it has reached code of the service. In a real loop it
        would have come that many turns earlier. In an extra outcome, a timeout overtakes it by one turn only. Nothing
        overtakes a held timeout, except that the first lines of a handler come before any code of the service.
        """
        held, was_paused = list(self._ready), bool(self._ready or self._due)
        STEP.follows_tasks = was_paused or not self._runs_through()
        result = act()
        if result is False and was_paused:
            return result
        if self.is_interrupted:
            del self.is_interrupted
        STEP.is_intruder = was_paused and not STEP.is_continued
        overtakes = STEP.is_intruder and (asyncio.iscoroutine(result) or self.node.interleave != "all")
        if self.__dict__.pop("_shares_turn", False):
            overtakes &= asyncio.iscoroutine(result) and asyncio.TimerHandle not in map(type, held)
        for _ in held if overtakes else ():
            self._ready.popleft()
        if asyncio.iscoroutine(result):
            result = self.create_task(result, kind=HandlerTask, eager_start=False)
            self._run_turn()  # the event has just said that it is possible, so nothing comes before its first lines
        is_late = overtakes and self._has_fired_timeout() and self.node.choices.decide(HELD_TASK)
        for _ in range(1 if is_late else MAX_TURNS if overtakes else 0):
            if self._ready and not STEP.has_run_service:
                self._run_turn()
        self._ready.extendleft(reversed(held) if overtakes else ())
        STEP.has_run_service |= STEP.is_intruder
        self._run_turns(may_pause=self._is_made and result is not False, made=result)
        return result

    def _runs_through(self) -> bool:
        """Check whether a live node takes its plain outcome, so that no pause has to be looked for."""
        return self.node.choices.chooser == "" and self.node.interleave == "awaits"

    def _run_turns(self, *, may_pause: bool, made: Any) -> None:
        """Run turns until nothing is ready, or until the loop pauses.

        One chance to pause is enough for a step: the `loop_turn` after that pause has the next one.
        """
        choices, is_watched = self.node.choices, may_pause and STEP.follows_tasks
        may_hold = self.node.interleave != "none" and not STEP.is_intruder
        times_out = may_hold and is_watched and not STEP.is_continued and self._has_fired_timeout()
        for count in itertools.count():
            if not self._ready and not self._due:
                self._forget_finished_tasks()
                if not self._ready and not self._due:
                    self._end_spin()
                    return
            is_early = times_out and count in _TIMEOUT_HOLDS and not STEP.has_run_service
            if is_early and self._can_share_turn(count) and self._holds_turn(_TIMEOUT_HOLDS[count]):
                self._shares_turn = True
                return
            place, was_before = len(choices.taken), STEP.has_run_service
            is_offered = is_watched and self._is_pause_worthwhile(count)
            if is_offered and self.node.interleave == "none":
                self.node.gaps.add(AWAIT_GAP)
                is_offered = is_watched = False
            is_long = count >= MAX_TURNS and (self._is_made or not asyncio.isfuture(made) or made.done())
            is_long = is_long and not self._follows_spin(count)
            offers_hold = may_hold and is_watched and was_before and not is_offered and self._can_share_turn(count)
            is_paused = is_long or (is_offered and choices.decide(PAUSED, self._is_pause_sure, is_pause=True))
            if is_paused or (offers_hold and self._holds_turn(HELD_TURN, self._is_pause_sure)):
                self._forget([task for task in self.tasks if task.done() and not task._log_traceback])
                return
            STEP.has_run_service = False
            self._run_turn()
            if is_offered and (STEP.has_run_service or self.node.interleave == "all"):
                is_watched = False
            elif offers_hold and STEP.has_run_service:
                may_hold = False
            elif is_offered or offers_hold:
                choices.retract(place)
            elif is_watched and was_before and STEP.has_run_service and (STEP.is_intruder or may_hold):
                self.node.gaps.add(TURN_GAP)
            STEP.has_run_service |= was_before

    def _follows_spin(self, count: int) -> bool:
        """Begin or end the `spin` of a step that has run out of turns. Return True if the step goes on to judge it."""
        if STEP.empty_reads < LEAST_READS:
            self._end_spin()
            return False
        self.spin = self.spin or Spin(self)
        return self.spin.is_overdue and count < MAX_TURNS + TURNS_PER_READ * STEP.empty_reads

    def _end_spin(self) -> None:
        if self.spin is not None:
            self.spin.end()
            del self.spin

    def _has_fired_timeout(self) -> bool:
        """Check whether the event has fired a timeout, or a sleep that ends together with one.

        A Raft's adapter joins a timer with all that follows from it, so its timeouts are never held.
        """
        timer: Any = self._ready[-1] if self._ready else None
        if type(timer) is not asyncio.TimerHandle or self.node.interleave != "awaits" or self.node.keeps_writes_whole:
            return False
        return _is_timeout(timer) or (self._has_tie() and _is_timeout(self.timers[0]))

    def _has_tie(self) -> bool:
        """Check whether the next timer is due together with one that has fired, and has yet to run."""
        fired = [one.when() for one in self._ready if isinstance(one, asyncio.TimerHandle)]
        return any(timer.when() in fired for timer in self.timers[:1])

    def _can_share_turn(self, count: int) -> bool:
        """Check whether the callback of another event could have run in the turn that has just ended."""
        node, sockets = self.node, self.sockets
        if STEP.has_read_datagram and not count and len(sockets.endpoints) == 1 and not sockets.connections:
            return False  # a turn reads one datagram from a socket
        # A crash would lose the withheld messages but keep later writes. A Raft's rules read the step of each message.
        return not (node.sends or node.replies) or not (node.writes or node.keeps_writes_whole)

    def _holds_turn(self, text: str, is_sure: Callable[[], bool] | None = None) -> bool:
        """Let the search decide whether the next turn waits for another callback.

        The messages of the step wait too, because no answer to one can arrive within the same turn.
        """
        node = self.node
        if not node.choices.decide(text, is_sure):
            return False
        self.is_interrupted = True
        if node.sends or node.replies:
            node.memory.withheld, node.sends, node.replies = (node.sends, node.replies), [], []
        return True

    def _is_pause_worthwhile(self, count: int) -> bool:
        """Check whether code of the service has run in this step, and waits for something."""
        if self.node.interleave == "all":
            return count > 0 or not STEP.is_continued
        if STEP.is_intruder:  # a second event in the same pause multiplies states; `sleep(0)` asks for it
            return any(not task.done() and task._fut_waiter is None for task in STEP.waiting)
        # The wait for a thread has outcomes of its own.
        return any(not task.done() and task._fut_waiter not in STEP.thread_futures for task in STEP.waiting)

    def _is_pause_sure(self) -> bool:
        """Check whether the next turn certainly runs code of the service, so that a pause before it matters."""
        return self.node.interleave == "all" or any(map(surely_runs_service, (*self._ready, *self._due)))

    def _run_turn(self) -> None:
        """Run the callbacks that are ready now. Those that they schedule belong to the next turn."""
        if self._due:
            self._due.sort(key=asyncio.TimerHandle.when)
            self._ready += self._due
            self._due.clear()
        for _ in range(len(self._ready)):
            self._run_handle(self._ready.popleft())

    def _run_handle(self, handle: asyncio.Handle) -> None:
        """Run one callback, and note whether code of the service has run in it."""
        if handle.cancelled():
            return
        if not STEP.follows_tasks:
            handle._run()
            return
        task = task_of(handle)
        if task is None:
            STEP.has_run_service |= is_service_callback(handle._callback)  # type: ignore[attr-defined]  # private
            handle._run()
            return
        before = position_of(task)
        handle._run()
        after = position_of(task)
        if before != after:
            STEP.has_run_service = True
            if after is not None:
                STEP.waiting.append(task)

    def timer_names(self) -> tuple[str, ...]:
        """Return what each pending timer is for, the next one first."""
        return tuple(map(_name_of, self.timers))

    def next_timer_name(self) -> str:
        """Return the first of `timer_names`. Each name costs a walk through a task."""
        return _name_of(self.timers[0])

    def deadlines(self) -> list[float]:
        """Return the monotonic time of each timer, the next one first."""
        return [timer.when() for timer in self.timers]

    def next_timer_choice(self) -> str:
        """Return the `choice` that fires the next timer."""
        return option_texts([self._timer_option(0)])[0]

    @property
    def can_fire(self) -> bool:
        """True if the loop has a timer. One with a later deadline waits for a timeout that is held back."""
        return self._has_tie() if self._shares_turn and self._ready else bool(self.timers)

    def fire(self, in_order: bool) -> None:
        """Advance the clock to the deadline of a timer, and make its callback ready.

        It is the next timer if they fire *in_order*. Otherwise the search chooses.
        """
        self.node.choices.pick([*map(self._timer_option, range(1 if in_order else len(self.timers)))]).finish()

    def _timer_option(self, place: int) -> Unfinished:
        return Unfinished(_name_of(self.timers[place]), partial(self._fire_at, place))

    def _fire_at(self, place: int) -> None:
        timer = self.timers.pop(place)
        self.node.sleep_until(timer.when())
        self._ready.append(timer)

    def has_unfinished_work(self) -> bool:
        """Check whether `proceed` has something to do."""
        return bool(self._ready or self._due or [*self._threads.unfinished(), *self.sockets.unfinished()])

    def proceed(self) -> None:
        """Continue what an earlier step has left unfinished."""
        work = [*self._threads.unfinished(), *self.sockets.unfinished()]
        if self._ready or self._due:
            work.append(Unfinished(self._name_of_next_turn(), _continue))
        self.node.choices.pick(work).finish()

    def _name_of_next_turn(self) -> str:
        handles: list[Any] = [*self._ready, *self._due]
        tasks = [task for task in map(task_of, handles) if task is not None]
        return f"continue {place_of(tasks[0]) if tasks else name_of(handles[0]._callback)}"

    def _postpones_exit(self, end: SystemExit) -> bool:
        """Cancel the tasks and close the generators, as `asyncio.run` does.

        Raise any unhandled exception, or the exit would hide it. Return True if a task has yet to end. The loop then
        goes on, and exits again after the last one.
        """
        if not is_clean_exit(self.node, end):
            return False
        tasks = [] if self.node.memory.has_main_exited else [task for task in self.tasks if not task.done()]
        tasks.sort(key=lambda one: (one.get_name(), hash(one)))
        for task in tasks:
            task.cancel()
        for turn in range(2 * MAX_TURNS):
            if turn == MAX_TURNS and all(task.done() for task in tasks):
                tasks += self._close_generators()
            for call in list(self._threads.unfinished()):  # Python joins the threads of pools
                call.finish()
            try:
                self._run_turn()
            except SystemExit as end:  # each task that awaits the exiting one raises it again
                self._errors.append(end)
        self._forget([task for task in self.tasks if isinstance(task._exception, SystemExit) and task.exception()])
        self._forget_finished_tasks()
        self._errors = [error for error in self._errors if not is_clean_exit(self.node, error)]
        if self._errors:
            raise self._errors[0]
        waiting = [task for task in tasks if not task.done()]
        if not waiting or self.node.memory.is_in_make:
            return False
        self.node.memory.has_main_exited = True
        for task in waiting:
            task.add_done_callback(partial(_exit_after, waiting))
        return True

    def halt(self) -> None:
        """Drop all pending work, as the exit of a process does."""
        self.timers, self._due, self._ready, self._threads = [], [], deque(), Threads(self.node)

    def close_tasks(self) -> None:
        """End all tasks, because the search continues elsewhere.

        Python would end them when it finds that nobody needs them any more, and run their `finally` blocks then. This
        must not happen in the middle of another step.
        """
        self.sockets.forget()
        if not self.tasks:
            return
        with self._running(), without_logs():  # no real process would say it
            STEP.is_over = True
            while self.tasks:
                tasks, self.tasks = self.tasks, set()
                for task in tasks:
                    asyncio.tasks._unregister_task(task)
                    task._log_destroy_pending = False
                    with GUARD.unwinding():
                        _close(coroutine_of(task))

    @contextmanager
    def _running(self) -> Iterator[None]:
        """Make this the running loop of the thread. The caller of the search may have a loop and a task of its own."""
        outside, hooks = asyncio._get_running_loop(), sys.get_asyncgen_hooks()
        caller = None if outside is None else asyncio.current_task(outside)
        if outside is not None and caller is not None:
            asyncio.tasks._leave_task(outside, caller)
        asyncio._set_running_loop(self)
        sys.set_asyncgen_hooks(None, self._close_generator)
        try:
            with STAND_INS:
                yield
        finally:
            sys.set_asyncgen_hooks(*hooks)
            asyncio._set_running_loop(outside)
            if outside is not None and caller is not None:
                asyncio.tasks._enter_task(outside, caller)

    def _close_generator(self, generator: Any) -> None:
        """End an asynchronous generator that nobody refers to any more, if this loop still runs."""
        if asyncio._get_running_loop() is self:
            self.create_task(generator.aclose(), name="aclose")

    # --- code that runs a loop by itself, as `asyncio.run` does ------------------------------------------------------

    def make_inner_loop(self) -> VirtualLoop:
        """Return another loop of this node, for a plain function that blocks until a coroutine has ended."""
        inner = VirtualLoop(self.node, self.sockets.for_inner_loop())
        inner._outer, inner._errors = self, self._errors  # the caller of the inner loop must not catch them
        return inner

    def run_until_complete(self, future: Any) -> Any:
        """Return the result of *future*. Timers fire in their order, and no other event comes in the meantime."""
        if asyncio.current_task(self) is not None:
            raise RuntimeError("This event loop is already running")
        with self._running():
            task = asyncio.ensure_future(future, loop=self)
            while not task.done():
                if not self._ready and not self._due:
                    self._wait_for_timer()
                self._run_turn()
        return task.result()

    def _wait_for_timer(self) -> None:
        calls = list(self._threads.unfinished())
        if calls:
            calls[0].finish()
        elif self.timers and not self.sockets.connections and not self.sockets.endpoints:
            self._fire_at(0)
        else:
            self.close_tasks()
            raise StepInterrupted(
                "blocks in asyncio.run() or run_until_complete() for something that a later event brings: let the "
                "event return the coroutine"
            )

    def close(self) -> None:
        """End the tasks and the generators. The outer loop learns whether the exceptions of failed tasks are read."""
        if self._outer is not None:
            self._outer.tasks.update(task for task in self.tasks if task.done() and task._log_traceback)
        tasks = sorted((task for task in self.tasks if not task.done()), key=hash)
        for task in tasks:
            task.cancel()
        if tasks:
            self.run_until_complete(asyncio.wait(tasks))
        if tasks := self._close_generators():
            self.run_until_complete(asyncio.wait(tasks))

    async def shutdown_asyncgens(self) -> None:
        """Close the asynchronous generators that have begun in this loop, and not ended."""
        if tasks := self._close_generators():
            await asyncio.wait(tasks)

    def _close_generators(self) -> list[NumberedTask]:
        """Return a task for each of them. A generator refers to the hook of the loop in which it has begun."""
        return [
            self.create_task(one.aclose(), name="aclose")
            for one in self.node.finalizers.objects()
            if type(one) is AsyncGeneratorType and one.ag_frame and not one.ag_running
            if any(type(part) is MethodType and part == self._close_generator for part in gc.get_referents(one))
        ]

    async def shutdown_default_executor(self, _timeout: float | None = None) -> None:
        """Do nothing: there is no thread."""

    # --- tasks --------------------------------------------------------------------------------------------------------

    def create_task(
        self,
        coro: Any,
        *,
        name: str | None = None,
        context: Any = None,
        kind: type[NumberedTask] = NumberedTask,
        **named: Any,
    ) -> Any:
        """Return a task."""
        is_eager = named.get("eager_start")
        if is_eager is None:
            is_eager = self._task_factory is not None
        task = kind(self, coro, name=name or "", context=context, **({"eager_start": True} if is_eager else {}))
        if is_eager and not task.done() and position_of(task) is not None:
            STEP.has_run_service = True
            STEP.waiting.append(task)
        return task

    def set_task_factory(self, factory: Any) -> None:
        """Start tasks eagerly, if *factory* is that of asyncio. Refuse any other one."""
        if factory is not None and factory is not asyncio.eager_task_factory:
            _refuse("a task factory of its own")()
        self._task_factory = factory

    def get_task_factory(self) -> Any:
        """Return the factory that was set."""
        return self._task_factory

    def create_future(self) -> asyncio.Future[Any]:
        """Return a future of this loop."""
        return NumberedFuture(self)

    def _forget(self, tasks: list[NumberedTask]) -> None:
        """Remove finished *tasks*, also from asyncio's own set of all tasks.

        That set holds a task until it is collected, and the tasks of all runs have the same few hashes. So each task
        that stays would slow down the creation of every later one.
        """
        for task in tasks:
            self.tasks.discard(task)
            asyncio.tasks._unregister_task(task)

    def _forget_finished_tasks(self) -> None:
        """Forget the tasks that are done, and hand on the exceptions that nobody can await any more."""
        if self.kept_failures:
            forget_read_failures(self)
        done = [task for task in self.tasks if task.done()]
        if not done:
            return
        failed: list[Any] = [task for task in done if not task.cancelled() and task._log_traceback]
        self._forget(done)
        for task in sorted(failed, key=lambda one: (one.get_name(), repr(one._exception))):
            if can_be_awaited(task, [one for one in self.tasks if not one.done()], self.node.gaps):
                self.tasks.add(task)
            else:
                self.abandon(task)
                forget_read_failures(self)  # an exception handler may have got it

    def abandon(self, task: asyncio.Task[Any]) -> None:
        """Hand on the exception of a *task* that no other task can await."""
        message = f"{task.get_name()} raised, and nobody awaits it"
        self.call_exception_handler({"message": message, "exception": task.exception(), "task": task})

    # --- callbacks and timers -----------------------------------------------------------------------------------------

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
        """Call *callback* in this step, after everything that is ready now."""
        handle = asyncio.Handle(callback, args, self, context)
        self._ready.append(handle)
        return handle

    call_soon_threadsafe = call_soon

    def call_later(self, delay: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:
        """Call *callback* after *delay* seconds."""
        has_seen_time = self.node.has_seen_time
        timer = self.call_at(self._now() + delay, callback, *args, context=context)
        self.node.has_seen_time = has_seen_time  # these readings are the loop's own
        return timer

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:
        """Call *callback* when the search fires the timer, or in this step if it is due."""
        timer = asyncio.TimerHandle(Instant(when), callback, args, self, context)
        now = float(self._now())
        if when <= now:
            self._due.append(timer)
        elif when < now + NEVER_S:  # else it means "for ever", or is a time of the wall clock
            bisect.insort_right(self.timers, timer, key=asyncio.TimerHandle.when)
        return timer

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        self.timers = [timer for timer in self.timers if timer is not handle]

    def time(self) -> float:
        """Return the time of the node's monotonic clock."""
        return self.node.monotonic()

    def _now(self) -> float:
        """Return the time for a timer. A program that only sets timers does not read the clock."""
        return self.time() if self.node.memory.process is None else self.node.monotonic_now()

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:
        """Return the future of func(*args), which runs in this step or in a later one."""
        return self._threads.submit(executor, partial(func, *args), may_defer=self._is_made)

    def set_default_executor(self, executor: Any) -> None:
        """Let the number of threads of *executor* limit the calls that name no executor."""
        self._threads.default_executor = executor

    # --- exceptions ---------------------------------------------------------------------------------------------------

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Hand an exception that nobody handles to the handler of the user's code, or let the step fail."""
        error, message = context.get("exception"), str(context.get("message"))
        if isinstance(error, asyncio.CancelledError) or message.endswith(_SAID_BY_GARBAGE):
            return
        if error is None and message.startswith("Unclosed "):  # a warning of aiohttp
            return
        if self._exception_handler is not None and isinstance(error, Exception | None):
            self._exception_handler(self, context)
        else:
            self.default_exception_handler(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Let the step fail, unless the client of a connection has gone away."""
        error, message = context.get("exception"), str(context.get("message"))
        if not (is_connection_failure(error) and "client_connected_cb" in message):
            self.report(error or RuntimeError(message), is_main=type(context.get("task")) is HandlerTask)

    def report(self, error: BaseException, *, is_main: bool) -> None:
        """End the step with *error*, unless the process survives it, or the user ignores what asyncio only logs."""
        if (is_main and is_injected(self.node, error)) or not is_tolerated(self.node, error):
            self._errors.append(error)

    def set_exception_handler(self, handler: Any) -> None:
        """Let *handler* decide about exceptions that nobody handles."""
        self._exception_handler = handler

    def get_exception_handler(self) -> Any:
        """Return the handler that was set."""
        return self._exception_handler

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

    def set_debug(self, _enabled: bool) -> None:
        """Do nothing: the debug mode measures real time."""

    def add_signal_handler(self, sig: int, callback: Any, *args: Any) -> None:
        """Call *callback* in this loop when the signal comes."""
        set_handler(sig, partial(self._on_signal, callback, args))

    def _on_signal(self, callback: Any, args: tuple[Any, ...], *_signal: object) -> None:
        if not self.is_closed():
            self.call_soon_threadsafe(callback, *args)

    def remove_signal_handler(self, sig: int) -> bool:
        """Restore the default action. Return False if there was no handler."""
        return callable(set_handler(sig, 0))

    def stop(self) -> None:
        """End the process of a node that has got SIGTERM. Its real loop would return to the main function."""
        if not self.node.memory.is_stopping:
            _refuse("loop.stop()")()
        self.call_soon(sys.exit)

    def remove_reader(self, _file: Any) -> bool:
        """Return False: there was none. anyio removes a reader when it cancels `sock_accept`."""
        return False

    remove_writer = remove_reader


def _refuse(name: str) -> Any:
    def refuse(*_given: Any, **_named: Any) -> NoReturn:
        raise StepInterrupted(f"uses {name}, which the simulated event loop lacks: replace it during the test")

    return refuse


for _name in dir(asyncio.AbstractEventLoop):
    if not _name.startswith("_") and _name not in vars(VirtualLoop) and _name not in vars(LoopNetwork):
        setattr(VirtualLoop, _name, _refuse(f"loop.{_name}()"))


def _exit_after(tasks: list[NumberedTask], _finished: object) -> None:
    if all(task.done() for task in tasks):
        sys.exit()


def _continue() -> None:
    STEP.is_continued = True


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


def _is_timeout(timer: Any) -> bool:
    """Check whether *timer* calls a library, and ends no sleep."""
    callback = timer._callback
    is_own = is_service_callback(callback) or type(getattr(callback, "__self__", None)) is LoopTimer
    return not is_own and callback is not _END_SLEEP


def _name_of(timer: asyncio.TimerHandle) -> str:
    """Return what a timer is for: `sleep in Lease.hold`, `timeout in Lease.ask`, or the name of its callback."""
    callback: Any = timer._callback  # type: ignore[attr-defined]  # private to asyncio
    owner = getattr(callback, "__self__", None)
    name = getattr(callback, "__qualname__", type(callback).__name__)
    if isinstance(owner, asyncio.Timeout):
        return f"timeout in {place_of(owner._task)}"  # type: ignore[attr-defined]  # private to asyncio
    if type(owner).__name__ == "CancelScope" and (host := getattr(owner, "_host_task", None)):  # of anyio
        return f"timeout in {place_of(host)}"
    if isinstance(owner, LoopTimer):
        return str(getattr(owner.function, "__qualname__", "timer"))
    if top_level(getattr(callback, "__module__", "")) != "asyncio":
        return str(name)
    futures = [one for one in timer._args if isinstance(one, asyncio.Future)]
    tasks = [getattr(waiting, "__self__", None) for future in futures for waiting, _ in future._callbacks or ()]
    places = [place_of(task) for task in tasks if isinstance(task, asyncio.Task)]
    return " in ".join(["sleep" if "set_result" in name else "timeout", *places[:1]])
