"""Lets a part of an election timeout pass at a follower, to see that a heartbeat restarts its timer."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from attrs import frozen

from checker.model.system import ActorId, Event, Local, State, Step, Steps, as_steps
from checker.raft.adapter.steps import Stepper
from checker.raft.adapter.timers import MOST_TICKS, sequences
from checker.raft.adapter.views import AdaptedServer
from checker.raft.view import FOLLOWER

PASS_TIME: Final = "pass time"  # an event of scenarios only
LEAST_TICKS_TO_STAND: Final = 3  # one event may end a lease, and the next one be the whole timeout


@frozen
class Ticker:
    """The system of *stepper*, in which each event is a tick: the event *kind*."""

    stepper: Stepper
    kind: str

    def step(self, actor: ActorId, state: State, _event: Event) -> Step | None:
        """Return the next tick of *actor*."""
        return next(iter(as_steps(self.stepper.system.step(actor, state, Local(self.kind)))), None)

    def until_election(self, name: str, server: AdaptedServer) -> Iterator[tuple[int, Step, Step]]:
        """Yield the number of ticks after which *server* stands, all of them but the last as one step, and the last."""
        ticking: Any = self
        actor = self.stepper.actor_of(name)
        return sequences(ticking, actor, server.state, self.kind, self.stepper.campaigns, MOST_TICKS)

    def pass_time(self, name: str, server: AdaptedServer) -> Steps:
        """Return the step in which the follower *name* ticks until its next tick would start an election."""
        found = self.until_election(name, server) if server.role == FOLLOWER else ()
        return tuple(self.stepper.checked(server, Local(PASS_TIME), idle) for ticks, idle, _ in found if ticks > 1)


def find_ticker(stepper: Stepper) -> Ticker | None:
    """Return ticks of which the follower of a first leader takes several before it stands, or None."""
    if len(stepper.reader.founders) < 2:
        return None
    servers, (leader, name) = {one: stepper.initial(one) for one in stepper.names}, stepper.names[:2]
    stepper.spread(servers, leader, stepper.step(leader, servers[leader], Local("timeout")))
    stepper.spread(servers, leader, stepper.step(leader, servers[leader], Local("heartbeat")))
    for ticker in _tickers(stepper):
        ticks = next((ticks for ticks, _, _ in ticker.until_election(name, servers[name])), 0)
        if ticks >= LEAST_TICKS_TO_STAND:
            return ticker
    return None


def _tickers(stepper: Stepper) -> Iterator[Ticker]:
    own = Ticker(stepper, stepper.events["timeout"])
    if own.kind != "tick" and any(kind.name == "tick" and not kind.numbered for kind in stepper.system.local_kinds):
        yield Ticker(stepper, "tick")
    if own.kind == stepper.timer or own.kind not in ("timeout", "election_timeout"):  # else it is a whole timeout
        yield own
