"""A cluster of real servers on threads, controlled line by line: the `threads` mode.

Theory of operation
-------------------
A `ThreadCluster` keeps the same view as every `Cluster`: messages, pauses, clients, trace, property monitor.
Real servers of a `PausingCluster` take the steps. Each server thread takes an event out of its queue, writes to its
store, starts its timers, and hands its messages to the network.

Three kinds of threads take part:

* The **scenario thread** runs the scenario. It alone moves messages, sends the clients' requests, closes and opens
  gates, starts and ends servers, and moves the clock. It gives the servers one event, or all events that are due at one
  moment, and waits until they are idle. Only then does it read or change the view.
* A **server thread** takes its step and records it in the view, as a monitor (`_StepObserver`), under `_lock`. This
  updates the trace and checks properties, pause points, `always` and `never`. At a pause point the server thread closes
  its own gate.
* A **timer thread** fires only after the scenario thread has moved the clock (`threads_time`).

The interceptor takes every sent message off the network. From then on the message is in the view: in the outbox, on the
wire, or in the inbox, as in `sim` mode. To have it handled, the scenario thread puts it back onto the network. So
nothing moves between two lines of the scenario. No server can see a message before the step that sent it is recorded,
and the recorded order is one in which the steps can have happened.

How the scenario thread knows that a server is idle: it sends a marker message behind the events. The interceptor drops
the marker when its handling is about to begin. By then the server has handled and recorded everything before it. This
needs servers that take one step at a time, which they do while a pause point is armed; so one is always armed that no
state reaches. A paused server is idle as soon as it answers a call, and its unhandled messages are withdrawn from its
queue. A server that raises an exception has crashed, and the exception is a violation. Every wait ends with an error
after `IDLE_TIMEOUT_S`.

A restarted server reads its own store, not the view. If the two disagree, the run stops with an error.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from concurrent.futures import Future
from typing import Literal

from attrs import frozen

from checker.model.properties import Property
from checker.model.step_runner import describe_raised
from checker.model.system import Event as CheckerEvent
from checker.model.system import Local
from checker.raft.builtin.system import RaftServer, ServerDisk
from raftframe import effects as fx
from raftframe import events as ev
from raftframe import messages as msg
from raftframe.api.storage import LogStoreAPI
from raftframe.clusters.gates import GatedServer
from raftframe.clusters.pause_points import OnCondition, Pause
from raftframe.clusters.pausing import PausingCluster, memory_stores
from raftframe.comms.memory import PASS, Decision, FixedDecision, MessageStage
from raftframe.effects import Outcome
from raftframe.protocol import StepResult as ProtocolStep
from raftframe.server import Order
from raftframe.server_state import ServerState
from raftframe.server_status import Phase
from raftframe.storage.memory import MemoryLogStore
from scenarios.raft.builtin.real import TIMER_OF, RealCluster
from scenarios.raft.builtin.setup import RaftParts
from scenarios.raft.builtin.threads_time import DrawnTiming, SharedClock, ThreadClock
from scenarios.raft.cluster import TIMER_VERBS
from scenarios.raft.setup import RaftSetup
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.pauses import ScenarioPausePoint
from scenarios.runner.cluster.scheduler import MOST_STEPS
from scenarios.runner.cluster.trace_recorder import StepCause
from scenarios.runner.errors import ActionError

IDLE_TIMEOUT_S = 10.0
"""The time in which a server must handle its queue. After it, the run ends with an error."""
_POLL_INTERVAL_S = 0.05


@frozen
class _RequestedStep:
    """A timeout, client request or order that the scenario thread has given to a server, with its name in the trace."""

    event: ev.Event
    checker_event: CheckerEvent
    label: str


@frozen
class _StepOutput:
    """Output of a recorded step that the scenario thread has not forwarded yet."""

    fresh: list[Envelope]
    replies: list[fx.Reply]
    marks: tuple[str, ...]


@frozen
class _StepObserver:
    """Records the steps of one server, on its thread. Implements `raftframe.api.monitor.StateChangeMonitorAPI`."""

    cluster: ThreadCluster
    name: str

    def stepped(self, before: ServerState, event: ev.Event, step: ProtocolStep) -> None:
        """Record the step in the cluster's view."""
        self.cluster.record_step(self.name, event, step)


def _never(state: ServerState) -> bool:
    """Return False: the condition of the pause point that no state reaches."""
    return False


class ThreadCluster(RealCluster):
    """Real servers on threads, and the messages between them. The caller closes it at the end of the run."""

    mode = "threads"
    clock: ThreadClock

    def __init__(
        self, setup: RaftSetup, parts: RaftParts, *, title: str = "", properties: Iterable[Property] | None = None
    ) -> None:
        self._shared, drawn = SharedClock(), DrawnTiming(parts.timing.election_ms, parts.timing.heartbeat_ms)
        clock = ThreadClock(parts.timing, parts.seed, self._shared, drawn, self._up)
        super().__init__(setup, parts, clock, title=title, properties=properties)
        self._lock = threading.RLock()
        self._requested: dict[str, _RequestedStep] = {}
        self._queued: dict[str, deque[Envelope]] = {name: deque() for name in self.names}
        self._outputs: dict[str, list[_StepOutput]] = {name: [] for name in self.names}
        self._markers: dict[int, msg.Message] = {}
        self._idle = {name: threading.Event() for name in self.names}
        self._errors: list[BaseException] = []
        self._disks: dict[str, MemoryLogStore] = {}
        self.raft = PausingCluster(
            parts.servers,
            parts.states,
            timing=drawn,
            seed=parts.seed,
            clock=self._shared,
            stores=self._store,
            interceptor=self,
            monitors=lambda name: (_StepObserver(self, name),),
            event_logs=parts.event_logs,
            joining=parts.joining,
            learners=parts.learners,
        )
        self.raft.pause_on(OnCondition(_never))  # with a point armed, servers take one step at a time
        self.raft.on_pause(self._paused)
        for name in parts.servers:
            self.raft.start(name)

    def close(self) -> None:
        """Stop every server. A stuck thread remains as a daemon: the run has already failed and reported it."""
        try:
            self.raft.stop_all()
        except TimeoutError:
            if not self._stuck:
                raise

    # Called on the servers' threads

    def intercept(self, moment: MessageStage, message: msg.Message) -> Decision:
        """Take sent messages and markers off the network. Implements `raftframe.comms.memory.InterceptorAPI`."""
        if moment is MessageStage.BEFORE_SENDING:
            return FixedDecision.DROP
        if moment is MessageStage.BEFORE_HANDLING and self._markers.pop(id(message), None) is not None:
            self._idle[message.target].set()
            return FixedDecision.DROP
        return PASS

    def record_step(self, name: str, event: ev.Event, step: ProtocolStep) -> None:
        """Record that *name* has taken *step* on *event*.

        An exception is kept for the scenario thread, which raises it. Here it would end the server, which did no wrong.
        """
        with self._lock:
            try:
                self._record_reported_step(name, event, step)
            except BaseException as error:
                self._errors.append(error)

    def _record_reported_step(self, name: str, event: ev.Event, step: ProtocolStep) -> None:
        if isinstance(event, ev.MessageReceived):
            envelope = self._queued[name].popleft()
            cause = StepCause(self.event_of(envelope), "deliver", envelope)
        else:
            request = self._requested.pop(name, None)
            if request is None or type(request.event) is not type(event):
                request = self._spontaneous(name, event)
            cause = StepCause(request.checker_event, request.label)
        after = RaftServer(step.state, self._disk(name))
        fresh, replies = self._record_protocol_step(name, event, after, step, cause)
        self._outputs[name].append(_StepOutput(fresh, replies, tuple(map(str, step.marks))))

    def _spontaneous(self, name: str, event: ev.Event) -> _RequestedStep:
        """Describe a step that was not requested just now: a timer fired, or an earlier command was taken late."""
        if isinstance(event, ev.ClientRequest | ev.ClientRead):
            command = event.command
            return _RequestedStep(
                event, Local("command", command.serial - 1), f"client {command.client} {command.operation}"
            )
        verb = TIMER_VERBS[TIMER_OF[type(event)]]
        self.recorder.act(verb, name)
        return _RequestedStep(event, Local(verb), verb)

    def _paused(self, pause: Pause) -> None:
        for name in pause.servers:
            self._idle[name].set()

    # Events for the servers

    def _take(self, name: str, event: ev.Event, cause: StepCause) -> tuple[str, ...]:
        self._requested[name] = _RequestedStep(event, cause.checker_event, cause.label)
        if isinstance(event, ev.ClientRequest | ev.ClientRead):
            command = event.command
            self._promises[name, command.client, command.serial] = promise = Future[Outcome]()
            self.raft.server(name).submit_with_callback(command, promise.set_result)
        elif isinstance(event, Order):
            self.raft.order(name, event)
        else:
            self.raft.fire(name, TIMER_OF[type(event)])
        return self.wait_until_idle([name], send_at_once=cause.send_at_once)

    def handle(self, envelope: Envelope, *, send_at_once: bool = True, choice: str | None = None) -> None:
        if not self._pause_at(envelope.target, ("before", "handling"), envelope):
            self._queued[envelope.target].append(envelope)
            self._send_to_server(envelope.message)
            self.wait_until_idle([envelope.target], send_at_once=send_at_once)

    def handle_together(self, envelopes: Collection[Envelope]) -> None:
        """Let all targets handle *envelopes*, which are in their inboxes, at the same time. Each keeps its order."""
        reached: dict[str, ScenarioPausePoint] = {}
        for envelope in envelopes:
            name = envelope.target
            point = None if name in reached else self.pauses.at_message(name, ("before", "handling"), envelope)
            if point is not None:
                reached[name] = point  # the messages in front of the point are handled first
            if name not in reached:
                self._queued[name].append(envelope)
        busy = [name for name, queue in self._queued.items() if queue]
        for name in busy:
            for envelope in tuple(self._queued[name]):
                self._send_to_server(envelope.message)
        self.wait_until_idle(busy, send_at_once=True)
        for name, point in reached.items():
            if self.is_running(name):
                self.pause(name, point.text)
            else:
                self.pauses.points.append(point)  # another pause came first: keep the point armed

    def _send_to_server(self, message: msg.Message) -> None:
        self.raft.network.put_back(message, PASS)
        self.raft.network.flush(message.target)

    def fire_due_timers(self) -> bool:
        """Fire all timers that are due. Return False if there are none."""
        due = self.clock.due()
        for name, timer in due:
            point = self.pauses.at_timer(name, timer)
            if point is not None:
                self.clock.start(name, timer, 0)
                self.pause(name, point.text)
        if not due:
            return False
        self._shared.wake()
        end_s = time.monotonic() + IDLE_TIMEOUT_S
        while self.clock.due() or not self._shared.wait_for_sleepers(len(self._up()), _POLL_INTERVAL_S):
            if time.monotonic() > end_s:
                raise ActionError(f"timers have not fired in {IDLE_TIMEOUT_S:g} s: {self.clock.due()}")
            time.sleep(0)
        self.wait_until_idle(dict.fromkeys(name for name, _ in due), send_at_once=False)
        return True

    # Waiting for idle servers

    def wait_until_idle(self, names: Iterable[str], *, send_at_once: bool) -> tuple[str, ...]:
        """Wait until *names* are idle, forward their output, and return the marks of their steps.

        Raise ActionError if a server does not become idle in time.
        """
        for name in names:
            self._wait_for(name)
        if self._errors:
            raise self._errors.pop(0)
        marks: list[str] = []
        for name in names:
            outputs, self._outputs[name] = self._outputs[name], []
            for step in outputs:
                marks += step.marks
                self._forward(name, step.fresh if send_at_once else [], self._resolve_replies(name, step.replies))
        return tuple(marks)

    def _wait_for(self, name: str) -> None:
        is_idle = self._idle[name]
        if self.raft.phase(name) is Phase.RUNNING:
            is_idle.clear()
            marker = msg.RequestVoteResponse(name, name, 0, False)
            self._markers[id(marker)] = marker
            self._send_to_server(marker)
            end_s = time.monotonic() + IDLE_TIMEOUT_S
            while self.raft.phase(name) is Phase.RUNNING and not is_idle.wait(_POLL_INTERVAL_S):
                if time.monotonic() > end_s:
                    self._stuck = True
                    raise ActionError(f"{name} was not idle within {IDLE_TIMEOUT_S:g} s: {self.raft.describe()}")
        if self.raft.phase(name) is Phase.PAUSED:
            self._withdraw_unhandled(name)
        elif self.raft.phase(name) is Phase.FAILED and self.is_up(name):
            self._record_server_failure(name)
        elif self._queued[name] and not self._errors:
            lost = self._queued[name][0].message
            raise ActionError(f"{name} was given a message and has not handled it: {lost} (please report this)")

    def _withdraw_unhandled(self, name: str) -> None:
        """Remove unhandled messages from the queue of the paused *name*. In the view they are still in its inbox.

        The scenario may then drop or reorder them, and hands them over again after the pause.
        """
        queued = self._queued[name]
        markers = [marker for marker in self._markers.values() if marker.target == name]
        unhandled = [*(envelope.message for envelope in queued), *markers]

        def empty(server: GatedServer) -> None:
            for message in unhandled:
                server.drop_from_inbox(message)

        with self._as_action_errors():
            self.raft.call(name, empty)
        for envelope in self.raft.network.wire(name):
            self.raft.network.drop(envelope)
        self._markers = {key: marker for key, marker in self._markers.items() if marker.target != name}
        queued.clear()

    def _record_server_failure(self, name: str) -> None:
        """Record that an exception has ended *name*. In most cases the rules or the application raised it."""
        error = self.raft.server(name).error
        assert error is not None
        envelope = self._queued[name][0] if self._queued[name] else None
        request = self._requested.pop(name, None)
        self._queued[name].clear()
        label = request.label if request is not None and envelope is None else "deliver"
        self._record_failure(name, describe_raised(error), label, envelope)

    # Pauses, crashes and restarts

    def pause(self, name: str, why: str = "") -> None:
        """Close the gate of the running *name*. Its thread stops when it reaches the gate."""
        super().pause(name, why)
        with self._as_action_errors():
            self.raft.pause(name)

    def resume(self, name: str) -> None:
        """Open the gate of the paused *name*."""
        super().resume(name)
        with self._as_action_errors():
            self.raft.resume(name)
        self.wait_until_idle([name], send_at_once=False)

    def _end_server(self, name: str, how: Literal["crashed", "stopped"], *, losing_unsynced: bool) -> RaftServer:
        if how == "stopped" and self.raft.phase(name).is_up:
            self.raft.stop(name)
        elif self.raft.phase(name).is_up:
            self.raft.crash(name, losing_unsynced=losing_unsynced)
        disk = self._disk(name)
        return RaftServer.down_with(disk.synced if losing_unsynced else disk.written)

    def _start_server(self, name: str, disk: ServerDisk) -> RaftServer:
        self.raft.start(name)
        return RaftServer(self.raft.state(name), self._disk(name))

    def _empty_disk(self, name: str) -> None:
        self.raft.wipe(name)
        self._disks[name] = MemoryLogStore()

    def inject(self, name: str, server: RaftServer, text: str) -> None:
        """Replace the state of *name* on its own thread, or its store if it is down."""
        state = server.state
        if state is None:
            self._disks[name] = MemoryLogStore(server.disk.written)
        else:
            with self._as_action_errors():
                self.raft.call(name, lambda running: running.replace_state(state))
        super().inject(name, server, text)

    # Disks

    def _store(self, server: str, before: LogStoreAPI | None, *, losing_unsynced: bool) -> MemoryLogStore:
        """Return the store that *server* starts with. Implements `raftframe.clusters.pausing.StoreMaker`.

        `_disks` is used instead of *before*, because a line of the scenario may have replaced the disk.
        """
        self._disks[server] = memory_stores(server, self._disks.get(server), losing_unsynced=losing_unsynced)
        return self._disks[server]

    def _disk(self, name: str) -> ServerDisk:
        return ServerDisk(self._disks[name].written, self._disks[name].synced)

    def _up(self) -> Mapping[str, GatedServer]:
        return {name: self.raft.server(name) for name in self.names if self.raft.phase(name).is_up}

    # Time

    def run_until(
        self, condition: Callable[[], bool], *, steps: int | None = None, milliseconds: int | None = None
    ) -> bool:
        """Let the servers run until *condition* holds. Return False if the time is up first.

        The run consists of rounds. In each round all servers act at the same time: due messages arrive, inboxes are
        handled, due timers fire. When nothing is due the clock moves to the next due moment. The condition is checked
        between rounds and after each arrival, so that `run until ... is arrived` stops before the handling.
        """
        assert steps is None, "the loader refuses steps in this mode"
        end = self.clock.now + (milliseconds or 0)
        for _ in range(20 * MOST_STEPS):
            if condition():
                return True
            if self._move_messages(condition) or self._retry_request() or self.fire_due_timers():
                continue
            when = self._next_moment()
            if when is None or when > end:
                self.clock.now = end  # timers fire later, in `fire_due_timers`
                return condition()
            self.clock.now = when
        raise ActionError(f"more than {20 * MOST_STEPS:,} rounds: the cluster is in a livelock")

    def advance(self, milliseconds: int) -> None:
        self.run_until(lambda: False, milliseconds=milliseconds)

    def _move_messages(self, condition: Callable[[], bool]) -> bool:
        """Move all due messages, up to the one that makes *condition* hold. Return whether any moved."""
        moved = [name for name in self.names if self.is_running(name) and self.flush(name)]
        is_timer_due = self.clock.due()
        flying = [e for e in self.messages.live if e.stage == "in-flight"]
        due = [e for e in flying if e.due <= self.clock.now or (is_timer_due and self.is_deliverable(e))]
        for envelope in due:
            if self.may_move(envelope):
                self.arrive(envelope)
                moved.append(envelope.target)
                if condition():
                    return True
        inboxes = [e for e in self.messages.live if e.stage == "arrived" and self.may_move(e)]
        if inboxes:
            self.handle_together(inboxes)
        return bool(moved or inboxes)

    def _retry_request(self) -> bool:
        """Send a client's request again if its retry is due. Return whether one was."""
        retry = self.next_retry()
        if retry is None or retry[0] > self.clock.now:
            return False
        retry[1]()
        return True

    def _next_moment(self) -> int | None:
        """Return the time of the next arrival, timeout or retry."""
        moments = [e.due for e in self.messages.live if e.stage == "in-flight" and self.may_move(e)]
        timer, retry = self.clock.next(), self.next_retry()
        moments += [due[0] for due in (timer, retry) if due is not None]
        return min(moments, default=None)
