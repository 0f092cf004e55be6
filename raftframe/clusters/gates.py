"""Gates, and `GatedServer`, a server that a test can stop between any two steps or messages.

Theory of operation
-------------------
Each `GatedServer` has a gate. Its thread checks the gate before each step and before each message or reply leaves the
outbox, and nowhere else. While the gate is closed, the thread *rests* there: it takes no step and sends nothing, but it
still runs functions passed to `Server.call`. A pause never interrupts a step, though `crash` can, before the sync: the
step computes, writes, syncs and publishes the new state, and its messages wait in the outbox. A resting server is
therefore either between two steps, or has a published state and an outbox that can be read.

`Gates` closes and opens the gates of one server or of all. Closing has four phases, in this order: all timers stop, at
the same instant; the gates close; the network stalls the servers, so that no message arrives; the threads are woken, so
that they notice the closed gates. Opening does the reverse.

A `Pause` is one request to close gates. It is *complete* when every thread concerned rests.
The last thread that comes to rest completes it: this thread runs the callbacks and wakes everybody who waits for the
pause. Callbacks and waiting threads therefore see a cluster in which nothing moves. Opening a gate before its server
rests ends the pause without completing it.

If pause points are armed, a server takes one step at a time. Otherwise it works in batches, and a closed gate ends the
batch.

Pause points
------------
The thread that *reaches* a pause point closes the gates. Sending, handling, timers and steps are reached on the
server's own thread. Receiving is reached on the thread that delivers the message, which closes the gates and continues.
For the points *after* sending and *after* receiving, the gates close first and the message then advances by one stage:
it ends on a stalled wire, or in the inbox behind a closed gate.

Each point triggers once, and from then on no server may pass it. Example: two followers reach "before handling
AppendEntries" at the same time, on two threads. With scope "all" only one of them triggers the pause, but the other one
must not handle its message either. Two orders guarantee this:

    the thread that reaches the point:   under `_switch`, close the gates, then disarm the point
    every thread, before it continues:   look for a point, then look at the gate

A thread that still finds the point waits for `_switch`, and then finds its gate closed. A thread that no longer finds
the point also finds its gate closed. If the point were disarmed before the gates close, or if a thread looked at its
gate before it looks for points, then for a moment neither of the two would stop the thread.

Threads read their gate without a lock. A thread that found no point and an open gate may therefore still take one step,
or send one message, after the gates have closed. The message ends on a stalled wire, and the pause is not complete
before the thread rests.

Locks
-----
Locks are taken in this order: `Gates._switch`, then the condition of a timer thread, the condition of a gate, or the
lock of the network. `_switch` makes closing and opening atomic: no thread sees only some of the gates closed. While a
thread holds `_switch`, it neither waits nor calls user code. A resting thread waits on the condition of its own gate
and holds no lock.

If a timer fired before the pause, its timeout waits in the inbox like a message and is handled after resuming. Resuming
causes no other timeout, because timers continue with their remaining time.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Any, Final

from attrs import define, field

from raftframe.batches import CompletedStep, coalesce_effects
from raftframe.clusters.pause_points import AtMessage, OnTimer, Pause, PausePoint, PauseTrigger, is_reached
from raftframe.comms.memory import (
    PASS,
    Decision,
    Duplicate,
    FixedDecision,
    InterceptorAPI,
    MemoryNetwork,
    MessageStage,
)
from raftframe.effects import Effect, SendMessage, StartTimer, StopTimer, Timer
from raftframe.events import MessageReceived
from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import Message
from raftframe.server import Item, Server, ServerStopped, TimerFired
from raftframe.server_state import Role, ServerState
from raftframe.server_status import Phase
from raftframe.timers import PausableTimers, pause_together, resume_together


@define(eq=False)
class Gate:
    """The gate of one server. It changes under `Gates._switch`.

    The server's thread reads `closed` without a lock before each step and each message, because a lock there would cost
    every step of a cluster that is never paused.
    """

    closed: bool = False
    resting: bool = False
    reason: str = ""
    final_phase: Phase | None = None
    changed: threading.Condition = field(factory=threading.Condition)

    def set(self, *, closed: bool, why: str = "") -> None:
        """Close or open the gate, and wake the thread that rests at it."""
        with self.changed:
            self.closed, self.reason = closed, why
            if not closed:
                self.resting = False
            self.changed.notify_all()


class Gates:
    """All gates and pause points of one cluster. Implements `InterceptorAPI`, for the points at receiving."""

    def __init__(self, network: MemoryNetwork, interceptor: InterceptorAPI | None = None) -> None:
        self.network = network
        self.interceptor = interceptor
        self.points: tuple[PausePoint, ...] = ()
        self.on_pause: list[Callable[[Pause], None]] = []
        self.on_resume: list[Callable[[tuple[ServerId, ...]], None]] = []
        self._switch = threading.RLock()
        self._servers: dict[ServerId, GatedServer] = {}
        self._pauses: list[Pause] = []  # not complete
        self._watch_network()

    # Adding and removing servers

    def add(self, server: GatedServer, *, paused: bool) -> None:
        """Register *server*, which is about to start. If *paused*, its gate is closed."""
        with self._switch:
            self._servers[server.identity] = server
            if paused:
                self.close([server.identity], "started paused")
            else:
                self.network.unstall(server.identity)

    def remove(self, server: GatedServer) -> None:
        """Forget *server*, which has ended, and complete the pauses that only waited for it.

        If the server was paused, its messages stay on the wire until it restarts. Otherwise they are lost.
        """
        with self._switch:
            if self._servers.get(server.identity) is not server:
                return
            del self._servers[server.identity]
            complete = self._completed_by(server.identity)
        for pause in complete:
            self._complete(pause)

    # Closing and opening

    def close(self, servers: Iterable[ServerId], why: str) -> Pause:
        """Pause those of *servers* that are up. Return at once; `Pause.wait` waits until they rest."""
        with self._switch:
            pause = self._close_gates(servers, why)
            at_rest = not pause.moving
        self._wake(pause.servers)
        if at_rest:
            self._complete(pause)
        return pause

    def _close_gates(self, servers: Iterable[ServerId], why: str) -> Pause:
        """Close the gates of those of *servers* that are up. The caller holds `_switch`, and wakes the threads
        afterwards.
        """
        stopping = [self._servers[name] for name in servers if name in self._servers]
        pause = Pause(tuple(server.identity for server in stopping), why)
        pause_together(server.timers for server in stopping)
        for server in stopping:
            server.gate.set(closed=True, why=why)
        for server in stopping:
            self.network.stall(server.identity)
            if not server.gate.resting:
                pause.moving.add(server.identity)
        if pause.moving:
            self._pauses.append(pause)
        return pause

    def _wake(self, servers: Iterable[ServerId]) -> None:
        for name in servers:
            if (server := self._servers.get(name)) is not None:
                server.wake()

    def open(self, servers: Iterable[ServerId]) -> tuple[ServerId, ...]:
        """Resume those of *servers* that are paused and return their names. Timers keep their remaining time."""
        with self._switch:
            paused = [s for name in servers if (s := self._servers.get(name)) is not None and s.gate.closed]
        names = tuple(server.identity for server in paused)
        for callback in self.on_resume:
            callback(names)
        with self._switch:
            self._cancel_pauses_of(names)
            for name in names:
                self.network.unstall(name)
            for server in paused:  # a server that is being crashed keeps its gate closed, so that it ends there
                server.gate.set(closed=server.gate.final_phase is not None)
            resume_together(server.timers for server in paused)
        for name in names:  # without `_switch`: delivery may reach a pause point and call the user's interceptor
            self.network.flush(name)
        return names

    def record_resting(self, server: GatedServer) -> None:
        """Note that the thread of *server*, which makes this call, rests at its closed gate."""
        with self._switch:
            if not server.gate.closed:
                return
            server.gate.resting = True
            complete = self._completed_by(server.identity)
        for pause in complete:
            self._complete(pause)

    def _completed_by(self, server: ServerId) -> list[Pause]:
        """Remove and return the pauses that are complete now that *server* rests."""
        for pause in self._pauses:
            pause.moving.discard(server)
        complete = [pause for pause in self._pauses if not pause.moving]
        self._pauses = [pause for pause in self._pauses if pause.moving]
        return complete

    def _cancel_pauses_of(self, servers: Collection[ServerId]) -> None:
        for pause in self._pauses:
            pause.resumed_early = tuple(sorted(pause.moving.intersection(servers)))
            if pause.resumed_early:
                pause.end()
        self._pauses = [pause for pause in self._pauses if not pause.resumed_early]

    def _complete(self, pause: Pause) -> None:
        try:
            for callback in self.on_pause:
                callback(pause)
        finally:
            pause.end()

    # Points

    def arm(self, point: PausePoint) -> None:
        """Stop servers at *point* from now on."""
        with self._switch:
            self.points = (*self.points, point)
            self._watch_network()

    def disarm(self, points: Collection[PausePoint]) -> None:
        """Stop no server at *points* any more."""
        with self._switch:
            self.points = tuple(point for point in self.points if point not in points)
            self._watch_network()

    def pause_at(
        self,
        server: ServerId,
        reached: Callable[[PauseTrigger], bool],
        *,
        message: Message | None = None,
        marks: tuple[Mark, ...] = (),
        recurs: bool = False,
    ) -> bool:
        """Pause at the first armed point of *server* that is *reached*, and disarm it. Return whether there was one.

        *message* and *marks* are stored in the `Pause`. *recurs* says that the server gets here again after it is
        resumed. In that case a server that is already paused does not reach the point yet.
        """
        for point in self.points:
            if point.server not in (None, server) or not reached(point.trigger):  # user code, so without `_switch`
                continue
            with self._switch:  # look again: another thread may have triggered the point in the meantime
                pausing = self._servers.get(server)
                if point not in self.points or pausing is None or (recurs and pausing.gate.closed):
                    continue
                self.close_at(point, server)
                assert point.pause is not None
                point.pause.message, point.pause.marks = message, marks
                self.disarm([point])  # after closing the gates: see "Pause points" above
            self._wake(point.pause.servers)
            point.begin()  # `server` still runs this code, so the pause cannot be complete yet
            return True
        return False

    def pause_at_message(
        self, server: ServerId, moment: MessageStage, message: Message, *, marks: tuple[Mark, ...] = ()
    ) -> bool:
        """Pause at the first point of *server* at *moment* of *message*. See `pause_at`."""
        return self.pause_at(
            server,
            lambda trigger: isinstance(trigger, AtMessage) and trigger.moment is moment and trigger.matches(message),
            message=message,
            marks=marks,
            recurs=moment not in (MessageStage.AFTER_SENDING, MessageStage.AFTER_HANDLING),
        )

    def close_at(self, point: PausePoint, server: ServerId) -> None:
        """Close the gates in the scope of *point*, which *server* has reached. The caller holds `_switch`."""
        servers = tuple(self._servers) if point.scope == "all" else [server]
        pause = self._close_gates(servers, f"{server} {point.text}")
        pause.point, pause.server = point, server
        point.pause = pause

    def set_interceptor(self, interceptor: InterceptorAPI | None) -> None:
        """Call *interceptor* at every moment of every message from now on."""
        with self._switch:
            self.interceptor = interceptor
            self._watch_network()

    def intercept(self, moment: MessageStage, message: Message) -> Decision:
        """Handle the points at receiving, then call the user's interceptor. The network makes this call."""
        target, receiving = message.target, moment is MessageStage.BEFORE_RECEIVING
        if receiving and self.pause_at_message(target, MessageStage.BEFORE_RECEIVING, message):
            return PASS  # the message stays on the wire, because the target is now stalled
        decision = PASS if self.interceptor is None else self.interceptor.intercept(moment, message)
        if receiving and decision is PASS and self.pause_at_message(target, MessageStage.AFTER_RECEIVING, message):
            return FixedDecision.ARRIVE  # into the inbox behind the closed gate, although the target is stalled
        return decision

    def _watch_network(self) -> None:
        """Intercept messages only if somebody is interested: without an interceptor the network has a fast path."""
        receiving = (MessageStage.BEFORE_RECEIVING, MessageStage.AFTER_RECEIVING)
        points = any(isinstance(p.trigger, AtMessage) and p.trigger.moment in receiving for p in self.points)
        self.network.set_interceptor(self if points or self.interceptor is not None else None)


class GatedServer(Server):
    """A server of a cluster that can be paused. *gates* belong to the cluster. Everything else is as in `Server`."""

    # Any: the arguments are those of Server.
    def __init__(self, *args: Any, timers: PausableTimers, gates: Gates, **kwargs: Any) -> None:
        super().__init__(*args, timers=timers, **kwargs)
        self._in_place = False  # tests keep the states of paused servers and compare them with later ones
        self.timers = timers
        self.gate: Final = Gate()
        self._gates = gates
        self._outbox: deque[Effect] = deque()

    @property
    def phase(self) -> Phase:
        """Return the server's phase. A server counts as paused as soon as its gate is closed."""
        return Phase.PAUSED if self._phase is Phase.RUNNING and self.gate.closed else self._phase

    @property
    def reason(self) -> str:
        """Return why the server is paused or has failed."""
        return self.gate.reason if self.phase is Phase.PAUSED else self._reason

    @property
    def is_idle(self) -> bool:
        """Return whether the server has handled everything that has arrived."""
        return self._queue.empty() and not self._waiting

    def wake(self) -> None:
        """Make the thread check its gate, wherever it waits."""
        self._queue.put(None)
        with self.gate.changed:
            self.gate.changed.notify_all()

    _wake = wake

    def crash(self, timeout_s: float) -> None:
        """End the server at its next gate and lose its outbox and inbox. Raise TimeoutError if the thread is stuck."""
        with self.gate.changed:
            self.gate.final_phase, self.gate.closed = Phase.CRASHED, True
        self.wake()
        if self._thread.ident is not None:
            self._join(timeout_s)

    # For the server's thread while it rests (`Server.call`)

    def outbox(self) -> tuple[Message, ...]:
        """Return the messages of the last step that have not left the server, in order."""
        return tuple(effect.message for effect in self._outbox if isinstance(effect, SendMessage))

    def inbox(self) -> tuple[Message, ...]:
        """Return the messages that have arrived and were not handled, in order."""
        self._drain()
        return tuple(item.message for item in self._waiting if isinstance(item, MessageReceived))

    def drop_from_inbox(self, message: Message) -> bool:
        """Lose the first *message* in the inbox. Return whether it was there."""
        self._drain()
        if is_there := MessageReceived(message) in self._waiting:
            self._waiting.remove(MessageReceived(message))
        return is_there

    def replace_state(self, state: ServerState) -> None:
        """Continue from *state*, without a step of the protocol.

        The state is stored and synced. If the server becomes leader or stops being leader, its timers change
        accordingly. Raise ValueError if *state* belongs to another server.
        """
        before = self._state
        if state.identity != self.identity:
            raise ValueError(f"this is the state of {state.identity}, not of {self.identity}")
        for write in self._states.rules(state).writes(before, state):
            self._store.write(write)
        self._store.sync()
        self._state = self._latest = state
        if self._event_log is not None:
            self._event_log.replace(state)
        if before.role is not state.role and Role.LEADER in (before.role, state.role):
            leads = state.role is Role.LEADER
            on, off = (Timer.HEARTBEAT, Timer.ELECTION) if leads else (Timer.ELECTION, Timer.HEARTBEAT)
            self._number_timers([StopTimer(off), StartTimer(on)])
            self._stop_timer(StopTimer(off))
            self._start_timer(StartTimer(on))

    # The gates

    def _batch(self) -> None:
        if self.gate.closed:
            self._rest()
        super()._batch()

    def _take(self, item: Item) -> bool:
        gates = self._gates
        if gates.points or self.gate.closed:  # points before the gate, here and below: see "Pause points" above
            if self._steps:  # end the batch: its messages must leave before this item can be handled
                self._waiting.appendleft(item)
                return False
            if item is None or not self._admit(item):
                return True
        if gates.interceptor is not None and isinstance(item, MessageReceived) and not self._passes(item.message):
            return True
        return super()._take(item)

    def _may_hand_over(self) -> bool:
        return super()._may_hand_over() and not self.gate.closed and self.timers.has_real_clock

    def _takes_together(self) -> bool:
        return super()._takes_together() and not self._gates.points and not self.gate.closed

    def _admit(self, item: Item) -> bool:
        """Rest while a gate or a point stops *item*. Return whether it is still to be handled after that."""
        self._waiting.appendleft(item)  # back into the inbox, where a test can see it and drop it during the pause
        while self._pauses_before(item):
            self._rest()
            if not self._waiting or self._waiting[0] is not item:
                return False
        self._waiting.popleft()
        return True

    def _pauses_before(self, item: Item) -> bool:
        """Return whether the thread must rest before it handles *item*."""
        if self.gate.closed:
            return True
        if isinstance(item, MessageReceived):
            self._gates.pause_at_message(self.identity, MessageStage.BEFORE_HANDLING, item.message)
        elif isinstance(item, TimerFired) and item.number in (None, self._numbers[item.timer]):
            timer = item.timer
            self._gates.pause_at(
                self.identity, lambda trigger: isinstance(trigger, OnTimer) and trigger.timer is timer, recurs=True
            )
        return self.gate.closed

    def _passes(self, message: Message) -> bool:
        interceptor = self._gates.interceptor
        decision = PASS if interceptor is None else interceptor.intercept(MessageStage.BEFORE_HANDLING, message)
        if decision is PASS or isinstance(decision, Duplicate):
            return True
        self._gates.network.put_back(message, decision)
        return False

    def _sync(self) -> None:
        if self.gate.final_phase is not None:
            raise ServerStopped(self.gate.final_phase)
        super()._sync()

    def _let_out(self, steps: list[CompletedStep]) -> None:
        gates, outbox = self._gates, self._outbox
        self._doing = "sending"
        outbox.extend(coalesce_effects(steps, self._states.options))
        if gates.points or gates.interceptor is not None:
            self._pause_after(steps)
        while outbox:
            effect = outbox[0]
            if (gates.points or self.gate.closed) and self._pauses_before_sending(effect):
                self._rest()
                continue  # a test may have changed the outbox during the pause
            outbox.popleft()
            if gates.points and isinstance(
                effect, SendMessage
            ):  # before sending, so that the message stays on the wire
                gates.pause_at_message(self.identity, MessageStage.AFTER_SENDING, effect.message)
            self._carry_out[type(effect)](effect)
        self._notify_monitors(steps)

    def _pause_after(self, steps: Sequence[CompletedStep]) -> None:
        gates = self._gates
        for completed in steps:
            message = completed.event.message if isinstance(completed.event, MessageReceived) else None
            if message is not None:
                gates.pause_at_message(self.identity, MessageStage.AFTER_HANDLING, message, marks=completed.step.marks)
                if gates.interceptor is not None:
                    gates.interceptor.intercept(MessageStage.AFTER_HANDLING, message)
            reached = partial(is_reached, completed)
            while gates.pause_at(self.identity, reached, message=message, marks=completed.step.marks):
                pass

    def _pauses_before_sending(self, effect: Effect) -> bool:
        """Return whether the thread must rest before *effect* leaves the outbox."""
        if not self.gate.closed and isinstance(effect, SendMessage):
            self._gates.pause_at_message(self.identity, MessageStage.BEFORE_SENDING, effect.message)
        return self.gate.closed

    def _rest(self) -> None:
        """Wait until the gate is open, and run calls meanwhile. Raise ServerStopped if the server is to end."""
        gate = self.gate
        while gate.closed:
            self._check_end()
            self._drain()
            self._gates.record_resting(self)
            with gate.changed:
                gate.changed.wait_for(self._has_a_reason_to_wake)
            self._check_end()
            self._run_calls()

    def _has_a_reason_to_wake(self) -> bool:
        gate = self.gate
        return bool(self._calls or self._ending or gate.final_phase or not (gate.closed and gate.resting))

    def _check_end(self) -> None:
        if self.gate.final_phase is not None or self._ending:
            raise ServerStopped(self.gate.final_phase or Phase.STOPPED)

    def _end(self, phase: Phase, reason: str) -> None:
        self._outbox.clear()
        try:
            super()._end(phase, reason)
        finally:
            self._gates.remove(self)
