"""Advances the clock of one adapted server by a tick, in any role. This is the event `elapse`.

A tick is the system's own event `elapse`, or else its `tick`. For objects with timers, it is a fixed fraction of their
election timeout. No tick looks ahead, so a live node never replays its history for one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, cast

from attrs import evolve, frozen

from checker.model.preemption import PREEMPTION
from checker.model.system import ActorId, Local, State, Step, Steps, System, as_steps
from checker.objects.steps.timed_event import TimedEvent
from checker.objects.system import ObjectSystem
from checker.raft.adapter.events import has_plain_event
from checker.raft.adapter.timers import MOST_TICKS, Attempt, fire_timers, joined
from checker.raft.features import ELAPSE

TICKS_PER_TIMEOUT: Final = 8  # for objects with timers
NO_CLOCK: Final = "the servers have no clock: add an event `elapse` that lets a fixed, short time pass in every role"


def find_clock_event(system: System, events: Mapping[str, str]) -> str | None:
    """Return the event of *system* that lets time pass in every role, or None."""
    if has_plain_event(system, ELAPSE):
        return ELAPSE
    timer = events["timeout"]
    # The `timer` of a program jumps to its next deadline, and does not tell how far.
    if timer == events["heartbeat"] and (timer != "timer" or isinstance(system, ObjectSystem)):
        return timer
    return "tick" if has_plain_event(system, "tick") else None


def tick_length_s(election_timeout_s: float, rpc_timeout_s: float) -> float:
    """Return a tick that ends before the timeout of an RPC which begins in it. *rpc_timeout_s* is 0 without one."""
    length_s = election_timeout_s / TICKS_PER_TIMEOUT
    if 0 < rpc_timeout_s <= length_s:
        length_s = max(0.9 * rpc_timeout_s, 2 * election_timeout_s / MOST_TICKS)
    return round(length_s, 6)


@frozen
class ServerClock:
    """Ticks with the event `kind`. If that event fires the next timer, `length_s` returns the length of a tick."""

    kind: str
    length_s: Callable[[], float] | None = None

    def tick(self, system: System, actor: ActorId, state: State) -> Steps:
        """Return the outcomes of one tick. The timers that are due within it fire, up to the first that sends."""
        length_s = 0.0 if self.length_s is None else self.length_s()
        with PREEMPTION.only_if(False, keeps_draws=True):
            if not length_s:
                return as_steps(system.step(actor, state, Local(self.kind)))
            tick = TimedEvent(self.kind, shift_s=length_s, due_within_s=length_s)
            attempts = fire_timers(system, actor, Step(state), tick, lambda *_: False, MOST_TICKS)
            return tuple(one.whole if one.last else _to_its_end(system, actor, one) for one in attempts)


def _to_its_end(system: System, actor: ActorId, tick: Attempt) -> Step:
    """Move the clock to the end of a *tick* whose timers wait, as they do behind a held thread."""
    rest = TimedEvent("", shift_s=cast(TimedEvent, tick.event).shift_s)
    (shift,) = as_steps(system.step(actor, tick.idle.state, rest))
    return joined(tick.idle, evolve(shift, outputs=()))
