"""A running server: one thread that drives the protocol with storage, network, timers and clients.

    server = Server("s1", Configuration(("s1", "s2", "s3")), StandardStateMap(MyApp()),
                    store=SqliteLogStore(path), comms=UdpComms(...), timers=ThreadTimers())
    server.start()
    outcome = server.submit(operation, client="c1", serial=1).result(timeout=5)
    server.stop()

Theory of operation
-------------------
Messages, timeouts and commands enter one queue, from any thread. Only the server's own thread takes them out, and only
it calls the protocol, the store, the monitors, and `start`, `send` and `stop` of timers and network. It repeats:

    1. take the waiting events, at most `BATCH`, and do one `step` for each. Consecutive commands share one step, unless
       a monitor needs to see each of them (`SupportsBatchedSteps`);
    2. store the writes of all steps in order, and sync once if any step asks for it (group commit);
    3. publish the last state: `state` and `status` now show it;
    4. carry out the messages, replies and timers of all steps, in order;
    5. call the monitors, step by step.

This keeps the order of effects within a step, and no message leaves before the writes that it depends on are synced. A
batch sends a message only once if a later one repeats it, merges consecutive entries into one message, and carries out
only the last start or stop of each timer. The protocol tolerates this, because messages may be lost anyway.

A timeout carries the number of the timer's start. If the timer was restarted or stopped meanwhile, the number is
outdated and the timeout is ignored. So a leader's message prevents the election if it is in the queue before the
timeout.

`_lock` guards the data shared with clients: the requests without an answer, and the phase. It is held for a few
instructions, in which only the queue is called. The thread replaces `_state` and `_phase` as a whole, and readers get
immutable values. An application that changes its state in place is the exception: `_publishing` is held from the first
step of a batch until its last state is published, and while `state` makes a copy.

`stop` hands the leadership over, and lets the current batch finish. An exception from the store (`StorageError`), a
monitor or the application's `apply` (see `request_guard`) ends the thread in the phase `failed`. The earlier steps of
the batch are then carried out completely, the failed step not at all. `state` is the last state whose writes are
synced, and no message depends on a later one. In both cases network, timers and store are closed; commands that no step
handled are `Refused`, and others without an answer `Unknown`.

Methods whose docstring says "Gate" are where `raftframe.clusters.gates` pauses a server. A plain server pays nothing
for them.
"""

from __future__ import annotations

import logging
import random
import threading
import time
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Sequence
from concurrent.futures import Future
from functools import partial
from queue import SimpleQueue
from typing import Any, Final, TypeAlias, TypeVar

from attrs import evolve, frozen

from raftframe import protocol
from raftframe.api.comms import CommsAPI, SupportsMembership
from raftframe.api.monitor import StateChangeMonitorAPI, SupportsBatchedSteps
from raftframe.api.storage import LogStoreAPI
from raftframe.api.timers import TimerAPI
from raftframe.batches import BATCH, CompletedStep, coalesce_effects, take_command_batch
from raftframe.comms.parts import StateError, cutting_for, with_current_parts
from raftframe.completions import ApplyCompleted
from raftframe.configuration import Configuration
from raftframe.effects import (
    Effect,
    Outcome,
    Refused,
    Reply,
    SendMessage,
    StartTimer,
    StopTimer,
    Sync,
    Timer,
    Unknown,
    Write,
)
from raftframe.entries import Command
from raftframe.event_log import EventLog
from raftframe.events import (
    TIMEOUTS,
    ClientRead,
    ClientRequest,
    ClientRequests,
    Event,
    ForgetLeader,
    LeaveJoint,
    MessageReceived,
    Reconfigure,
    ReportUnreachable,
    SendSnapshot,
    TakeSnapshot,
    TransferLeadership,
)
from raftframe.hand_over import HAND_OVER_S, successor_of
from raftframe.ids import ClientId, ServerId
from raftframe.membership import Change, ChangeStyle
from raftframe.messages import Message, ReadIndex
from raftframe.pending import OutcomeCallback as OutcomeCallback
from raftframe.pending import PendingCall, PendingRequest, Submission
from raftframe.request_guard import RequestGuard, outcome_for_client
from raftframe.server_log import log_steps
from raftframe.server_state import DurableState, Role, ServerState
from raftframe.server_status import Counters, Phase, ServerStatus
from raftframe.states.state_map import MAX_APPLIED_PER_STEP, StandardStateMap
from raftframe.timing import Timing as Timing
from raftframe.values import copy_of, is_value

MOST_WAITING: Final = 20_000
"""The maximum length of the queue. Beyond it, messages are dropped and counted, and commands refused."""
END_TIMEOUT_S: Final = 10.0

T = TypeVar("T")
_log = logging.getLogger(__name__)


class ServerError(Exception):
    """The server cannot do what was requested. The message says why, and what to do instead."""


@frozen(eq=False)
class TimerFired:
    """A timeout in the queue. `number` is that of the timer's start, or None if `Server.fire` forces the timeout."""

    timer: Timer
    number: int | None


Order: TypeAlias = (
    TransferLeadership | ForgetLeader | ReportUnreachable | TakeSnapshot | SendSnapshot | Reconfigure | LeaveJoint
)
"""An operator's order to one server."""
Item: TypeAlias = MessageReceived | ClientRequest | ClientRead | ApplyCompleted | TimerFired | Order | None
"""The items of the queue. None only wakes the thread, for a call or to end it."""


class ServerStopped(BaseException):
    """Raised by a gate on the server's thread, to end the thread immediately in *phase*. Only `Server._run` catches
    it.
    """

    def __init__(self, phase: Phase) -> None:
        super().__init__(phase)
        self.phase = phase


class Server:
    """One server of a cluster. The module's docstring describes its thread.

    The server owns *store*, *comms*, *timers* and *event_log*: it starts, uses and closes them. *monitors* observe
    every step. Election timeouts are drawn from *rng*; give each server its own. Options that *states* leaves open get
    the values for real servers (see `raftframe.options`). Raises ValueError if *identity* is not in *configuration*, or
    for the option `async_storage`, which only simulations support.
    """

    def __init__(
        self,
        identity: ServerId,
        configuration: Configuration,
        states: StandardStateMap,
        *,
        store: LogStoreAPI,
        comms: CommsAPI,
        timers: TimerAPI,
        monitors: Sequence[StateChangeMonitorAPI] = (),
        timing: Timing | None = None,
        rng: random.Random | None = None,
        event_log: EventLog | None = None,
    ) -> None:
        if states.options.async_storage:
            raise ValueError("async_storage=on is for simulations: a Server writes synchronously. Switch it off")
        self.identity = identity
        self._guard = RequestGuard(identity, states.app, comms, store)
        self._states = states.for_server(cutting_for(comms)).with_guard(self._guard)
        self._given_states = states
        self._peers = comms if isinstance(comms, SupportsMembership) and states.options.membership else None
        self._heard_s: dict[ServerId, float] = {}  # when the last message of each peer was handled
        self._is_stopping = False
        self._store, self._comms, self._timers = store, comms, timers
        self._monitors, self._event_log = tuple(monitors), event_log
        self._together = all(isinstance(one, SupportsBatchedSteps) and one.shares_steps for one in monitors)
        self._timing = timing or Timing()
        self._rng = rng or random.Random()
        self._in_place = not monitors  # the application may change its state in place: nobody keeps earlier ones
        self._publishing = threading.RLock()
        self._state = self._latest = protocol.start(identity, configuration, states)
        self._queue: SimpleQueue[Item] = SimpleQueue()
        self._waiting: deque[Item] = deque()  # taken out of the queue, not handled; the thread's own, like all below
        self._steps: list[CompletedStep] = []  # taken, not carried out
        self._numbers = dict.fromkeys(Timer, 0)
        self._count = Counters()
        self._calls: deque[PendingCall[Any]] = deque()  # Any: each returns what it likes
        self._lock = threading.Lock()
        self._pending: dict[tuple[ClientId, int], PendingRequest] = {}
        self._phase, self._reason, self._doing = Phase.NEW, "", "starting"
        self._error: BaseException | None = None
        self._ending = False  # set by any thread: end after this batch
        self._begun = threading.Event()
        self._thread = threading.Thread(target=self._run, name=f"raftframe {identity}", daemon=True)
        self._carry_out: dict[type, Callable[..., None]] = {
            SendMessage: self._send,
            Reply: self._reply,
            StartTimer: self._start_timer,
            StopTimer: self._stop_timer,
        }

    # For any thread

    @property
    def state(self) -> ServerState:
        """The latest state whose writes are synced. If the application's part is mutable, this is a copy."""
        state = self._state
        if not self._in_place or is_value(state.app_state):
            return state
        with self._publishing:
            return evolve(self._state, app_state=copy_of(self._state.app_state))

    @property
    def phase(self) -> Phase:
        """The current phase."""
        return self._phase

    @property
    def reason(self) -> str:
        """The reason for the current phase, or an empty text."""
        return self._reason

    @property
    def error(self) -> BaseException | None:
        """The exception that ended a failed server, or None."""
        return self._error

    @property
    def is_stopping(self) -> bool:
        """True from the call of `stop` on."""
        return self._is_stopping

    @property
    def keeps_sessions(self) -> bool:
        """True if a retried command is applied once."""
        return bool(self._states.options.sessions)

    @property
    def configuration(self) -> Configuration:
        """The latest configuration in the log, committed or not."""
        return self._state.configuration

    def status(self) -> ServerStatus:
        """Return the current status."""
        state = self._state
        return ServerStatus(
            self.identity,
            self.phase,
            self.reason,
            state.role,
            state.term,
            state.leader,
            state.commit_index,
            state.applied_index,
            state.log.last_index,
            evolve(self._count),
        )

    def start(self) -> None:
        """Read the storage and start the thread.

        Raises the store's exception, after which the server has failed, and ServerError if the server was started
        before. A thread starts only once, so create a new `Server` on the same storage to restart.
        """
        with self._lock:
            if self._phase is not Phase.NEW:
                raise ServerError(f"{self.identity} was started before; make a new Server to start it again")
            self._phase = Phase.RUNNING
        self._thread.start()
        self._begun.wait()
        if self._error is not None:
            raise self._error

    def submit(self, operation: Hashable, *, client: ClientId, serial: int) -> Future[Outcome]:
        """Submit request *serial* of *client*, which counts its requests from 1. The future always gets an `Outcome`.
        Do not cancel it. Its callbacks run on the server's thread, and must return quickly.

        A command that the store cannot write, or the network cannot carry, is `Refused` with the reason. Submitting a
        waiting request again returns the same future. Raises ValueError if the operation differs. With sessions, a
        later request with the same *client* and *serial* is a retry, also after a restart, and is not applied again.
        """
        return self._submit(Command(client, serial, operation), None).promise()

    def reconfigure(
        self, change: Change, *, client: ClientId, serial: int, transition: ChangeStyle = ChangeStyle.AUTO
    ) -> Future[Outcome]:
        """Ask for *change* of the members, as `submit` does for a command. Needs the option `membership`. The outcome
        is `Done` when the change is committed.
        """
        return self._submit(Reconfigure(client, serial, change, transition), None).promise()

    def submit_with_callback(self, command: Submission, on_outcome: OutcomeCallback) -> None:
        """Submit *command*, and call *on_outcome* exactly once with its outcome. This avoids the future that `submit`
        creates, and its test that the codec can decode the command.

        The callback runs on the server's thread, or inside this call if the server does not accept the command. It must
        return quickly. An exception in it stops the server.
        """
        self._submit(command, on_outcome)

    def _submit(self, submission: Submission, on_outcome: OutcomeCallback | None) -> PendingRequest:
        """Queue or refuse *submission*, unless it waits already. Without *on_outcome*, the request gets a future."""
        event = self._event_for(submission, decode=on_outcome is None)
        name, problem = (submission.client, submission.serial), event if isinstance(event, str) else None
        with self._lock:
            request = None if problem else self._pending.get(name)
            if request is not None:
                request.check(submission)
            else:
                request, problem = PendingRequest(submission), problem or self._problem_with_submitting()
                if problem is None and not isinstance(event, str):
                    self._pending[name] = request
                    self._queue.put(event)
            if on_outcome is None:
                request.promise()
            else:
                request.callbacks.append(on_outcome)
        if problem is not None:
            request.finish(Refused(problem))
        return request

    def _event_for(self, submission: Submission, *, decode: bool) -> Item | str:
        """Return the event that hands *submission* to the protocol, or the reason why it is refused."""
        if not isinstance(submission, Command):
            return (self._peers and self._peers.problem_with_change(submission, self.configuration)) or submission
        # Until a session has closed, any serial opens one. So by default a client's first read needs no entry for that.
        states = self._states if self._state.sessions.some_closed else self._given_states
        try:
            return self._guard.problem_with(submission, decode=decode) or states.event_for(submission)
        except Exception as error:
            if not self._guard.contains_errors:
                raise
            return self._guard.reason_for(error, "only_reads", submission)

    def call(self, function: Callable[[], T]) -> Future[T]:
        """Run *function* on the server's thread, between two batches. The future is cancelled if the server ends
        first.
        """
        call = PendingCall(function)
        with self._lock:
            if self.phase.is_up:
                self._calls.append(call)
                self._wake()
            else:
                call.future.cancel()
        return call.future

    def fire(self, timer: Timer) -> None:
        """Let *timer* fire now, even if it is idle."""
        self._queue.put(TimerFired(timer, None))

    def order(self, order: Order) -> None:
        """Queue an operator's *order*. Like any event, it shows its effect in the server's state and marks."""
        self._queue.put(order)

    def stop(self, timeout_s: float = END_TIMEOUT_S, *, hand_over: bool = True) -> None:
        """Stop after the current batch, and return when the thread has ended. On the server's own thread, return
        immediately.

        With *hand_over*, a leader first makes another server the leader, so that clients need not wait for an election
        timeout. It waits for that at most one election timeout, and at most a second.

        Stopping twice, or before the start, is allowed. Raises TimeoutError if the thread does not end.
        """
        with self._lock:
            never_ran = self._phase is Phase.NEW
            if never_ran:
                self._phase = Phase.STOPPED
        if never_ran:
            self._end(Phase.STOPPED, "")
            return
        self._is_stopping = True
        if hand_over and self._may_hand_over():
            self._hand_over(min(HAND_OVER_S, self._timing.election_timeout_s[1], timeout_s))
        self._ending = True
        self._wake()
        self._join(timeout_s)

    def _may_hand_over(self) -> bool:
        """Gate. Return whether this server can transfer its leadership, and the calling thread can wait for that."""
        return bool(self._states.options.transfer) and self._thread is not threading.current_thread()

    def _hand_over(self, within_s: float) -> None:
        now_s = time.monotonic()
        successor = successor_of(self._state, self._heard_s, now_s - self._timing.election_timeout_s[1])
        if successor is not None:
            self.order(TransferLeadership(successor))
            while self._state.role is Role.LEADER and self.phase.is_up and time.monotonic() < now_s + within_s:
                time.sleep(0.002)

    # The thread

    def _run(self) -> None:
        phase, reason = Phase.STOPPED, ""
        try:
            self._begin()
            while not self._ending:
                self._batch()
        except ServerStopped as ended:
            phase = ended.phase
        except BaseException as error:  # whatever it is, the server must not be left half alive
            phase, reason, self._error = Phase.FAILED, f"{self._doing}: {type(error).__name__}: {error}", error
            if self._begun.is_set() and self._guard.contains_errors:  # `start` raises earlier errors
                _log.error("%s has failed %s", self.identity, reason, exc_info=error)
        finally:
            self._end(phase, reason)
            self._begun.set()

    def _begin(self) -> None:
        durable = self._with_first_members(with_current_parts(self._store.load(), self._states.chunker))
        self._state = self._latest = protocol.recover(self.identity, self._state.configuration, durable, self._states)
        if self._event_log is not None:
            self._event_log.start(self._state)
        timers = protocol.first_timers(self._state)
        self._number_timers(timers)
        for timer in timers:
            self._start_timer(timer)
        if self._peers is not None:
            self._peers.use_members(self._state.configuration)
        self._comms.start(self._receive)
        self._begun.set()

    def _with_first_members(self, durable: DurableState) -> DurableState:
        """Give a snapshot from before any change of members the list that this server was started with. An operator
        may replace that list while all servers are stopped.
        """
        snapshot, members = durable.snapshot, self._state.bootstrap
        if snapshot is None or snapshot.configuration_index or self.identity not in members:
            return durable
        return evolve(durable, snapshot=evolve(snapshot, configuration=members))

    def _batch(self) -> None:
        """Gate. Take the waiting events step by step, then carry out the effects together."""
        self._fill()
        with self._publishing:
            failure = self._take_steps()
            steps, self._steps = self._steps, []
            if steps:
                self._make_durable(steps)
        if steps:
            if self._peers is not None:
                self._peers.use_members(self._state.configuration)
            log_steps(steps)
            self._let_out(steps)
            if self._latest.applied_index < self._latest.commit_index:  # behind what waits: heartbeats go on meanwhile
                self._waiting.append(ApplyCompleted(self._latest.applied_index + MAX_APPLIED_PER_STEP // 4))
        if failure is not None:
            self._doing = "stepping"
            raise failure
        self._run_calls()

    def _take_steps(self) -> BaseException | None:
        """Take steps for the waiting events. Return the exception that ended them, if any: the earlier steps must still
        be carried out.
        """
        self._doing = "stepping"
        try:
            while self._waiting and len(self._steps) < BATCH and self._take(self._waiting.popleft()):
                pass
        except ServerStopped:
            raise
        except BaseException as error:  # the application's: not even an exit may leave the server half alive
            return error
        return None

    def _fill(self) -> None:
        """Wait for the next event, and take all that are queued."""
        if not self._waiting:
            self._waiting.append(self._queue.get())
        self._drain()

    def _drain(self) -> None:
        while not self._queue.empty():
            self._waiting.append(self._queue.get_nowait())

    def _take(self, item: Item) -> bool:
        """Gate. Take one step, if *item* needs one. Return whether the batch may continue."""
        event = self._event(item)
        if type(event) is ClientRequest and self._waiting and self._takes_together():
            event = take_command_batch(event, self._waiting)
        if self._states.options.lease_reads and self._reads_from_ended_lease(event):
            self._step(TIMEOUTS[Timer.HEARTBEAT])
        if event is not None:
            self._step(event)
        return True

    def _reads_from_ended_lease(self, event: Event | None) -> bool:
        """Return whether *event* is a read for a lease whose heartbeat timer is overdue. After a stall of the process,
        a read can enter the queue before that timeout, and another server may lead by then.
        """
        if not isinstance(event.message if isinstance(event, MessageReceived) else event, ClientRead | ReadIndex):
            return False
        left_s = getattr(self._timers, "left_s", None)
        if left_s is None or self._latest.role is not Role.LEADER or not self._states.leader.has_lease(self._latest):
            return False
        return (left_s(Timer.HEARTBEAT) or 0) <= 0

    def _step(self, event: Event) -> None:
        before = self._latest
        may_repeat = isinstance(event, ClientRequests) and not before.electors  # a server alone applies them at once
        take = protocol.step_in_place if self._in_place and not may_repeat else protocol.step
        try:
            step = take(before, event, self._states)
        except StateError as error:  # before the step has applied anything
            self._give_up_snapshots(error)
            self._step(event)
            return
        except BaseException as error:
            if isinstance(event, ClientRequest | ClientRead) and isinstance(error, Exception):
                reason = self._guard.refusal_after(error, event.command)
                if reason is not None:
                    self._reply(Reply(event.command.client, event.command.serial, Refused(reason)))
                    return
            if not isinstance(event, ClientRequests):
                raise
            self._together = False  # one by one, it shows which of them it was
            self._waiting.extendleft(ClientRequest(command) for command in reversed(event.commands))
            return
        self._latest = step.state
        self._steps.append(CompletedStep(before, event, step))
        self._number_timers(step.effects)

    def _give_up_snapshots(self, error: StateError) -> None:
        """Continue without snapshots. The log then grows, which is better than ending every server of the cluster
        here.
        """
        _log.warning(
            "%s takes no snapshots, so its log grows: %s. Give the class to Codec(classes=...)", self.identity, error
        )
        self._states = self._states.with_options(evolve(self._states.options, snapshot_every=0, snapshots=False))

    def _takes_together(self) -> bool:
        """Gate. Return whether consecutive commands may share a step."""
        return self._together

    def _event(self, item: Item) -> Event | None:
        if not isinstance(item, TimerFired):
            if isinstance(item, MessageReceived):
                self._count.messages_received += 1
                self._heard_s[getattr(item.message, "source", "")] = time.monotonic()  # it may be malformed
            return item
        if item.number is None:
            self._timers.cancel(item.timer)
            self._numbers[item.timer] += 1
        elif item.number != self._numbers[item.timer]:
            return None
        self._count.timeouts += 1
        return TIMEOUTS[item.timer]

    def _number_timers(self, effects: Iterable[Effect]) -> None:
        """Invalidate older timeouts as soon as the step is taken, not only when its effects are carried out."""
        for effect in effects:
            if isinstance(effect, StartTimer | StopTimer):
                self._numbers[effect.timer] += 1

    def _make_durable(self, steps: list[CompletedStep]) -> None:
        """Write, sync, and publish the state."""
        self._doing = "storing"
        must_sync = False
        for taken in steps:
            for effect in taken.step.effects:
                if isinstance(effect, Write):
                    self._store.write(effect)
                elif isinstance(effect, Sync):
                    must_sync = True
        if must_sync:
            self._sync()
        if self._event_log is not None:
            self._event_log.write(steps)
        self._count.batches += 1
        self._count.steps += len(steps)
        self._state = steps[-1].step.state

    def _sync(self) -> None:
        """Gate. Sync the store."""
        self._store.sync()
        self._count.syncs += 1

    def _let_out(self, steps: list[CompletedStep]) -> None:
        """Gate. Carry out the effects that others see, then call the monitors."""
        self._doing = "sending"
        for effect in coalesce_effects(steps, self._states.options):
            self._carry_out[type(effect)](effect)
        self._notify_monitors(steps)

    def _notify_monitors(self, steps: list[CompletedStep]) -> None:
        if self._monitors:
            self._doing = "calling the monitors"
            for taken in steps:
                for monitor in self._monitors:
                    monitor.stepped(taken.before, taken.event, taken.step)

    def _send(self, effect: SendMessage) -> None:
        self._comms.send(effect.message)
        self._count.messages_sent += 1

    def _reply(self, effect: Reply) -> None:
        with self._lock:
            request = self._pending.pop((effect.client, effect.serial), None)
        if request is not None:
            self._count.replies += 1
            request.finish(outcome_for_client(effect.outcome))

    def _start_timer(self, effect: StartTimer) -> None:
        timer = effect.timer
        fired = TimerFired(timer, self._numbers[timer])
        self._timers.start(timer, self._timing.duration_s(effect, self._rng), partial(self._queue.put, fired))

    def _stop_timer(self, effect: StopTimer) -> None:
        self._timers.cancel(effect.timer)

    def _run_calls(self) -> None:
        while self._calls:
            self._calls.popleft().run()

    def _end(self, phase: Phase, reason: str) -> None:
        """Close everything, and answer all waiting requests."""
        closing = [self._comms.stop, self._timers.stop, self._store.close]
        for close in closing if self._event_log is None else [*closing, self._event_log.close]:
            try:
                close()
            except Exception as error:
                phase, self._error = Phase.FAILED, self._error or error
                reason = reason or f"closing: {type(error).__name__}: {error}"
        with self._lock:
            self._phase, self._reason = phase, reason
            self._drain()
            untaken = [item.command for item in self._waiting if isinstance(item, ClientRequest | ClientRead)]
            refused = [self._pending.pop((one.client, one.serial)) for one in untaken]
            unknown, self._pending = list(self._pending.values()), {}
            calls, self._calls = self._calls, deque()
        for request in refused:
            request.finish(Refused(f"{self.identity} {phase} before it took the command"))
        for request in unknown:
            request.finish(Unknown())
        for call in calls:
            call.future.cancel()

    # Called by others

    def _receive(self, message: Message) -> None:
        if self._queue.qsize() >= MOST_WAITING:
            with self._lock:
                self._count.messages_dropped += 1
            return
        self._queue.put(MessageReceived(message))

    def _wake(self) -> None:
        self._queue.put(None)

    def _join(self, timeout_s: float) -> None:
        if self._thread is threading.current_thread():
            return
        self._thread.join(timeout_s)
        if self._thread.is_alive():
            raise TimeoutError(f"{self.identity} has not ended in {timeout_s:g} s: it is {self._doing}")

    def _problem_with_submitting(self) -> str | None:
        if self._phase is not Phase.RUNNING:
            return f"{self.identity} is {self._phase}"
        return f"{self.identity} is busy" if self._queue.qsize() >= MOST_WAITING else None
