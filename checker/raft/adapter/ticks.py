"""Lets a part of an election timeout pass at a follower, to see that a heartbeat restarts its timer.

A *tick* is a short time. A Raft that counts has an event for it. For an `ObjectSystem` that reads its clock or waits
for timers, a tick is a fraction of the time that a follower takes to stand:

* If the next timer is due within the tick, it fires.
* If the event sleeps for a fixed time and then looks at the clock, the clock is set back by the excess first.
* Otherwise the event would wait for its deadline, so only the clock moves.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator
from typing import Any, Final, cast

from attrs import evolve, frozen

from checker.model.system import ActorId, Event, Local, Send, State, Step, Steps, as_steps
from checker.objects.steps.timed_event import TimedEvent
from checker.objects.system import ObjectSystem
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.events import has_plain_event
from checker.raft.adapter.fault_free import first_leader, live_leader
from checker.raft.adapter.steps import Stepper
from checker.raft.adapter.timers import MOST_TICKS, sequences
from checker.raft.adapter.views import AdaptedServer
from checker.raft.features import FAIL_CALL, PARTIAL_EXPIRE
from checker.raft.features import PASS_TIME as PASS_TIME
from checker.raft.view import FOLLOWER

LEAST_TICKS_TO_STAND: Final = 3  # one event may end a lease, and the next one be the whole timeout
_FRACTIONS: Final = tuple(4**-power for power in range(1, 8))  # an event may sleep much longer than it needs to
_PRECISION_S: Final = 1e-5
_TIMERS_TO_CONNECT: Final = 3  # of a candidate whose requests wait in a queue


@frozen
class Ticker:
    """The system of *stepper*, in which each event is a tick: the event *kind*, or *length_s* seconds of it."""

    stepper: Stepper
    kind: str
    length_s: float | None = None

    def step(self, actor: ActorId, state: State, _event: Event) -> Step | None:
        """Return the next tick of *actor*."""
        if self.length_s is None:
            return next(iter(as_steps(self.stepper.system.step(actor, state, Local(self.kind)))), None)
        step, taken_s = self.timed(actor, state, self.kind)
        # Clocks round. A tick that stopped just short of a timer would leave it due, and any message would fire it.
        if step is None or taken_s <= self.length_s + _PRECISION_S:
            return step
        if self.kind != "timer":
            step, again_s = self.timed(actor, state, self.kind, self.length_s - taken_s)
            if abs(again_s - taken_s) < _PRECISION_S:
                return step
        return self.timed(actor, state, "", self.length_s)[0]

    def timed(self, actor: ActorId, state: State, kind: str, shift_s: float = 0.0) -> tuple[Step | None, float]:
        """Return the step of a `TimedEvent`, and the seconds that it has taken."""
        for step in as_steps(self.stepper.system.step(actor, state, TimedEvent(kind, shift_s=round(shift_s, 6)))):
            taken_s: Any = step.outputs[-1]
            return evolve(step, outputs=step.outputs[:-1]), taken_s
        return None, 0.0

    def until_election(self, name: str, server: AdaptedServer) -> list[tuple[int, Step, Step]]:
        """Return the number of ticks after which *server* stands, all but the last as one step, and the last."""
        ticking: Any = self
        actor = self.stepper.actor_of(name)
        return sequences(ticking, actor, server.state, self.kind, self.stepper.campaigns, MOST_TICKS)

    def pass_time(self, name: str, server: AdaptedServer) -> Steps:
        """Return the step in which the follower *name* ticks until its next tick would start an election."""
        if server.role != FOLLOWER:
            return ()
        steps = self.stepper.until_last_polls(name, server, 1)
        if steps is None and self.length_s is None:
            steps = self.stepper.until_last_tick(name, server, self.kind)
        if steps is None:
            steps = tuple(idle for ticks, idle, _ in self.until_election(name, server) if ticks > 1)
        return tuple(self.stepper.checked(server, Local(PASS_TIME), step) for step in steps)


def find_tick(stepper: Stepper) -> tuple[str, float | None] | None:
    """Return the kind and the length of a tick of which a follower takes several before it stands, or None."""
    if len(stepper.reader.founders) < 2:
        return None
    name = stepper.names[1]
    with live_leader(stepper) as (cluster, live):
        follower = cluster.server(name)
        for ticker in _tickers(live, name, follower):
            ticks = next((ticks for ticks, _, _ in ticker.until_election(name, follower)), 0)
            is_only_a_tick = ticker.kind not in stepper.events.values()  # so a follower that stands at once has a bug
            if ticks >= (1 if is_only_a_tick else LEAST_TICKS_TO_STAND):
                return ticker.kind, ticker.length_s
    return None


def count_timers_to_forget(assuming: Callable[[int], Stepper], most: int) -> int:
    """Return `Facts.timers_to_forget`, up to *most*. *assuming* returns a stepper that assumes a number of them."""

    def forgets_after(count: int) -> bool:
        with live_leader(assuming(count)) as (cluster, live):
            cluster.isolated, voter, candidate = live.names[:3]
            before = cluster.server(voter).state
            cluster.run.fire_event(1, Local(PARTIAL_EXPIRE))
            sends = tuple(Send(candidate, packet.message) for packet in cluster.run.sent)
            if live.campaigns(before, Step(cluster.server(voter).state, sends)):
                too_many.add(count)
                return True
            for kind in "timeout", FAIL_CALL:  # it may ask the isolated server first
                cluster.take(candidate, kind)
                cluster.settle()
            return cluster.view(voter).term > cluster.view(cluster.isolated).term

    too_many: set[int] = set()
    count = bisect_left(range(most), True, lo=1, key=forgets_after)
    return count - (count in too_many)


def count_timers_to_poll(stepper: Stepper) -> int:
    """Return `Facts.timers_to_poll`, from the first request that a new voter gets."""
    if not stepper.times_out_by_timer or len(stepper.reader.founders) < 2:
        return 0
    candidate, voter = stepper.names[:2]
    with live_leader(stepper, ["timeout"], stepper.untimed_kinds) as (cluster, live):
        for _ in range(_TIMERS_TO_CONNECT * stepper.facts.connects_later):
            cluster.take(candidate, "timer")
            cluster.settle()
        server = cluster.server(voter)

        def is_response(message: object) -> bool:
            return bool(live.reader.message(message).type.endswith("Response"))

        def ends(before: State, step: Step) -> bool:
            has_changed = live.reader.server(step.state) != server.view
            return has_changed or any(is_response(send.message) for send in step.sends) or live.campaigns(before, step)

        has_responded = any(is_response(packet.message) for packet in cluster.run.arrived if packet.source == 1)
        if has_responded or server.view.term >= cluster.view(candidate).term > 0:
            return 0
        found = sequences(live.system, live.actor_of(voter), server.state, live.timer, ends, stepper.facts.patience)
        return next((timers for timers, idle, last in found if not live.campaigns(idle.state, last)), 0)


def check_countdown(stepper: Stepper) -> bool:
    """Compare `ticks_left` with the ticks of a follower of a first leader. Raise AdapterError if they differ.

    A number that is too small would end `pass_time` early, and a timer that is never reset could then pass.
    """
    if (countdown := stepper.countdown) is None:
        return True
    name = stepper.names[:2][-1]
    follower = first_leader(stepper).server(name)
    ticker, state = Ticker(stepper, countdown.kind), follower.state
    for ticks in range(next((ticks for ticks, _, _ in ticker.until_election(name, follower)), 0), 0, -1):
        if (told := countdown.ticks_left(stepper.reader, state)) != ticks:
            fact = f"the follower {name} campaigns after {ticks} more of its events {countdown.kind!r}"
            raise AdapterError(f"the adapter's ticks_left= returned {told}, but {fact}; count these, or leave it out")
        state = cast(Step, ticker.step(stepper.actor_of(name), state, Local(countdown.kind))).state
    return True


def election_timeout_s(stepper: Stepper) -> float:
    """Return the seconds after which the follower of a first leader campaigns, or 0. Only objects have seconds."""
    name = stepper.names[:2][-1]
    with live_leader(stepper) as (cluster, live):
        return _time_to_stand(Ticker(live, live.events["timeout"]), live.actor_of(name), cluster.server(name).state)


def _tickers(stepper: Stepper, name: str, server: AdaptedServer) -> Iterator[Ticker]:
    own = Ticker(stepper, stepper.events["timeout"])
    system = stepper.facts.stated.system
    if own.kind != "tick" and has_plain_event(system, "tick"):
        yield Ticker(stepper, "tick")
    timeout_s = _time_to_stand(own, stepper.actor_of(name), server.state) if isinstance(system, ObjectSystem) else 0
    if timeout_s:
        yield from (evolve(own, length_s=timeout_s * fraction) for fraction in _FRACTIONS)
    elif own.kind == stepper.timer or own.kind not in ("timeout", "election_timeout"):  # else it is a whole timeout
        yield own


def _time_to_stand(ticker: Ticker, actor: ActorId, state: State) -> float:
    """Return the seconds that pass until a server in *state* stands, or 0."""
    total_s = 0.0
    for _ in range(MOST_TICKS):
        step, taken_s = ticker.timed(actor, state, ticker.kind)
        total_s += taken_s
        if step is None or ticker.stepper.campaigns(state, step):
            return 0.0 if step is None else total_s
        state = step.state
    return 0.0
