"""Controls a server's process step by step, so that a test decides everything that happens.

    cluster = ProcessCluster(
        3, states, data=directory, timing=ControlledTiming(), monitors=step_collectors, prepare=with_clock
    )
    cluster.start_all()
    for name in cluster.names:
        cluster.ask(name, hold_messages)
    result = cluster.ask("s1", fire, 150.0, Timer.ELECTION, True)      # `result.steps` has the step

Theory of operation
-------------------
`ProcessCluster.ask` calls the functions of this module in a server's process, on its main thread (see
`clusters.agent`). Without such calls, nothing happens in the cluster.

* **Messages.** `hold_messages` holds everything on the switchboard, in both directions. The messages of a step wait in
  front of the source's socket until `release`. Then they travel as datagrams, and wait behind the target's socket until
  `handle`. Messages are found by their content, since equal messages have equal effects.
* **Time.** The timers use a clock in milliseconds that moves only when a function sets it: each function gets the
  current time as *now*. Timers run `LATE_MS` longer than their drawn duration, so setting the clock fires no timer, not
  even one that is due at exactly that time. `fire` lets this rest pass for one timer, and then the timers' thread fires
  it.
* **Steps.** A `StepCollector`, the last monitor of each step, records what the server did. `handle`, `fire`, `order`
  and `wait_for_steps` return when it has recorded the requested step, or when an exception has ended the server.

Nothing of the real server is replaced. Its thread, queue, store, timers, codec and socket work as always, but none of
them acts by itself.
"""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future
from functools import partial
from typing import Final

from attrs import define, field, frozen

from raftframe.clusters import calls
from raftframe.clusters.agent import Agent
from raftframe.clusters.gates import GatedServer
from raftframe.comms.memory import MessagePattern, WireMessage
from raftframe.effects import Outcome, StartTimer, Timer
from raftframe.entries import Command
from raftframe.events import Event
from raftframe.ids import ServerId
from raftframe.messages import Message
from raftframe.protocol import StepResult
from raftframe.server import Order, Timing
from raftframe.server_state import ServerState
from raftframe.server_status import Phase
from raftframe.timers import ManualClock

LATE_MS: Final = 0.5
"""Extra duration of each timer, so that an event at some time is handled before the timers that are due at that
time."""
STEP_TIMEOUT_S: Final = 8.0
"""Longest duration of a step. Shorter than the timeout of a call (`clusters.control`), so that the error arrives."""
_LOOK_EVERY_S: Final = 0.0002
_HOLD: Final = "controlled"


@frozen
class LogicalTiming(Timing):
    """Timing in whole milliseconds instead of seconds. Heartbeats may be longer than election timeouts."""

    def __attrs_post_init__(self) -> None:
        """Skip the checks of `Timing`: tests may use any durations."""

    def duration_s(self, effect: StartTimer, rng: random.Random) -> float:
        """Return the duration, in milliseconds, of the timer that *effect* starts."""
        if effect.timer is not Timer.ELECTION or effect.longest:
            return float(int(super().duration_s(effect, rng)))
        low, high = self.election_timeout_s
        return float(rng.randint(int(low), int(high)))


@frozen
class ControlledTiming(LogicalTiming):
    """`LogicalTiming` with `LATE_MS` added to each duration."""

    def duration_s(self, effect: StartTimer, rng: random.Random) -> float:
        """Return the duration, in milliseconds, of the timer that *effect* starts."""
        return super().duration_s(effect, rng) + LATE_MS


def clock_at(now: float) -> ManualClock:
    """Return a manual clock that shows *now*."""
    clock = ManualClock()
    clock.advance(now)
    return clock


@frozen
class ControlledResult:
    """The steps that a server took because of one call, and the remaining time of its running timers.

    If `failed` is set, an exception has ended the server, and it took no step.
    """

    steps: tuple[tuple[Event, StepResult], ...]
    timers: Mapping[Timer, float]
    failed: bool = False


@define(eq=False)
class StepCollector:
    """Records the steps of this process's server. Implements `raftframe.api.monitor.StateChangeMonitorAPI`."""

    _steps: list[tuple[Event, StepResult]] = field(factory=list)
    _changed: threading.Condition = field(factory=threading.Condition)

    def stepped(self, before: ServerState, event: Event, step: StepResult) -> None:
        """Record a step. Runs on the server's thread."""
        with self._changed:
            self._steps.append((event, step))
            self._changed.notify_all()

    def wait(self, server: GatedServer) -> tuple[tuple[Event, StepResult], ...]:
        """Return the recorded steps as soon as there is one; none if *server* has ended. Raise TimeoutError."""
        end_s = time.monotonic() + STEP_TIMEOUT_S
        with self._changed:
            while not self._steps and server.phase.is_up:
                if time.monotonic() > end_s:
                    raise TimeoutError(f"{server.identity} has not taken its step in {STEP_TIMEOUT_S:g} s")
                self._changed.wait(0.02)
            taken, self._steps = tuple(self._steps), []
        return taken


def step_collectors(agent: Agent) -> Iterable[StepCollector]:
    """Return the monitors of a controlled server. Pass this function as `monitors` to `ProcessCluster`."""
    return (StepCollector(),)


# Calls: holding, pausing and resuming


def hold_messages(agent: Agent) -> ControlledResult:
    """Hold all messages on the switchboard from now on. Call this once the server has started."""
    agent.network.hold(_HOLD, MessagePattern())
    return _result(agent, ())


def known_incarnations(agent: Agent) -> tuple[int, dict[ServerId, int]]:
    """Return the incarnation of this server, and the one that it knows of each other server.

    A server can only send to another one if it knows that one's current incarnation.
    """
    outside = agent.outside
    return outside.incarnation, {
        name: outside.incarnation_of(name) for name in agent.spec.addresses if name != agent.spec.identity
    }


def pause(agent: Agent, now: float) -> None:
    """Close the server's gate."""
    _set_clock(agent, now)
    calls.pause(agent)


def resume(agent: Agent, now: float) -> ControlledResult:
    """Open the server's gate. No timer fires, because timers continue with their remaining time."""
    _set_clock(agent, now)
    calls.resume(agent)
    return _result(agent, ())


# Calls: steps


def handle(agent: Agent, now: float, message: Message) -> ControlledResult:
    """Let the server handle *message*, which its source has released.

    Raise TimeoutError if the message does not arrive, or is not handled.
    """
    _set_clock(agent, now)
    agent.network.deliver(_waiting(agent, agent.spec.identity, message))
    return wait_for_steps(agent)


def fire(agent: Agent, now: float, timer: Timer, due: bool) -> ControlledResult:
    """Let *timer* fire. If *due*, the running timer fires at *now*. Otherwise the timeout occurs whether the timer runs
    or not.
    """
    _set_clock(agent, now)
    if due:
        agent.server.timers.hasten(timer, LATE_MS)
    else:
        agent.server.fire(timer)
    return wait_for_steps(agent)


def order(agent: Agent, now: float, order: Order) -> ControlledResult:
    """Let the server execute *order*."""
    _set_clock(agent, now)
    agent.server.order(order)
    return wait_for_steps(agent)


def submit(agent: Agent, now: float, command: Command) -> Future[Outcome]:
    """Submit *command* to the server. Call `wait_for_steps` afterwards. The outcome arrives when the server replies."""
    _set_clock(agent, now)
    promise: Future[Outcome] = Future()
    agent.server.submit_with_callback(command, promise.set_result)
    return promise


def wait_for_steps(agent: Agent) -> ControlledResult:
    """Return the steps of the server as soon as there is one. Raise TimeoutError."""
    (collector,) = (monitor for monitor in agent.monitors if isinstance(monitor, StepCollector))
    return _result(agent, collector.wait(agent.server))


def replace_state(agent: Agent, now: float, state: ServerState) -> Future[ControlledResult]:
    """Let the server continue from *state*, without a step."""
    _set_clock(agent, now)

    def replaced() -> ControlledResult:
        agent.server.replace_state(state)
        return _result(agent, ())

    return agent.server.call(replaced)


# Calls: timers


def start_timer(agent: Agent, now: float, timer: Timer, duration: float) -> None:
    """Start *timer* with *duration*."""
    _set_clock(agent, now)
    server = agent.server
    server.timers.start(timer, duration + LATE_MS, partial(server.fire, timer))


def advance_timers(agent: Agent, now: float, milliseconds: float) -> None:
    """Let *milliseconds* pass for the timers of this server alone. The caller must then fire those that are due."""
    _set_clock(agent, now)
    for timer in Timer:
        agent.server.timers.hasten(timer, milliseconds)


# Calls: messages


def release(agent: Agent, messages: Sequence[Message]) -> None:
    """Let *messages* leave the outbox through the socket."""
    for message in messages:
        agent.network.deliver(_waiting(agent, message.target, message))


def send_again(agent: Agent, message: Message) -> None:
    """Send a copy of *message* through the socket. The outbox does not change."""
    agent.outside.send(message)


def drop(agent: Agent, message: Message) -> None:
    """Lose *message*: from the outbox if this server sent it, else from behind the socket."""
    agent.network.drop(_waiting(agent, message.target, message))


def inject(agent: Agent, message: Message) -> None:
    """Put *message* behind the socket, as if it had arrived through it."""
    agent.network.send(message)


def _waiting(agent: Agent, target: ServerId, message: Message) -> WireMessage:
    """Return the first envelope to *target* that contains *message*. Wait for it, since the datagram may still be in
    flight.
    """
    end_s = time.monotonic() + STEP_TIMEOUT_S
    while True:
        for envelope in agent.network.wire(target):
            if envelope.message == message:
                return envelope
        if time.monotonic() > end_s:
            lost = {str(why): count for why, count in agent.outside.stats().dropped.items() if count}
            raise TimeoutError(f"did not reach {agent.spec.identity} in {STEP_TIMEOUT_S:g} s: {message} (lost: {lost})")
        time.sleep(_LOOK_EVERY_S)


def _set_clock(agent: Agent, now: float) -> None:
    clock = agent.clock
    assert isinstance(clock, ManualClock), "a controlled server needs a ManualClock"
    clock.advance(max(0.0, now - clock.now_s()))


def _result(agent: Agent, taken: tuple[tuple[Event, StepResult], ...]) -> ControlledResult:
    server = agent.server
    left = {timer: server.timers.left_s(timer) for timer in Timer}
    timers = {timer: ms - LATE_MS for timer, ms in left.items() if ms is not None}
    return ControlledResult(taken, timers, server.phase is Phase.FAILED)
