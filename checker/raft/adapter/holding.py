"""Takes the steps of an adapted Raft whose threads can be held.

A timeout or a heartbeat is made of many timers, and only the last one does something. So only that one can hold its
thread. The step then ends before the election or the heartbeat, and the background event `loop_turn` brings these.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from checker.model.abilities import abilities_of
from checker.model.caveats import Remedy, untried
from checker.model.preemption import PREEMPTION, holds_thread
from checker.model.system import Event, Local, State, Step, Steps
from checker.objects.runtimes.base import LOOP_TURN
from checker.raft.adapter.steps import Stepper
from checker.raft.adapter.timers import joined
from checker.raft.adapter.views import AdaptedServer
from checker.raft.features import PARTIAL_EXPIRE
from checker.raft.view import LEADER, ServerView

HOLDING_GAP: Final = untried(
    "no thread of a server was preempted while it started and connected, or while it changed the fields that the "
    "adapter reads, and timers other than campaigns and heartbeats were seldom preempted: a search of the "
    "ObjectSystem itself tries that",
    Remedy.NONE,
)
_FIELDS: Final = ("role", "term", "vote", "commit", "applied", "log", "snapshot", "members", "data")
_PLAIN: Final = ("crash", "restart", "start", "expire", PARTIAL_EXPIRE, "timer", "timeout", "heartbeat")


def shown_by(server: Callable[[Any], Any] | None) -> Callable[[Any], str]:
    """Return a function whose text changes with the fields that *server* reads of an object."""
    return partial(_text_of, server)


def _text_of(server: Callable[[Any], Any] | None, thing: Any) -> str:
    return repr([getattr(thing, name, None) for name in _FIELDS] if server is None else server(thing))


class HoldingStepper(Stepper):
    """Adds the outcomes in which a thread is held to the steps that are made of several."""

    def _recovered(self, name: str, server: AdaptedServer, *, stays_down: bool = True) -> Steps:
        with PREEMPTION.only_if(False):
            return super()._recovered(name, server, stays_down=stays_down)

    def step(self, name: str, server: AdaptedServer, event: Event) -> Steps:
        """Return the outcomes of *event* at the server *name*."""
        if not isinstance(event, Local) or event.kind not in _PLAIN or not PREEMPTION.is_on:
            return super().step(name, server, event)
        is_due = server.is_up and event.kind == ("heartbeat" if server.role == LEADER else "timeout")
        wants_hold = abilities_of(self.system).wants_hold  # a live node has to go back for it, so it rarely does
        is_wanted = is_due and (wants_hold is None or wants_hold(server.state))
        held = self._held(name, server, event) if is_wanted else ()
        steps = tuple(self.checked(server, event, step) for step in held)
        if steps and wants_hold is not None:
            return steps
        with PREEMPTION.only_if(False):
            return (*super().step(name, server, event), *steps)

    def _timeout(self, name: str, server: AdaptedServer) -> Steps:
        """Give up early if a thread is held: it may be the one that would campaign, and other timers never end."""
        system: Any = self.system
        if LOOP_TURN in system.idle_kinds(server.state):
            return super()._timeout(name, server)
        if self.election_timer is not None and self.election_timer not in system.pending_timers(server.state):
            return ()
        return self._until(name, server.state, self.events["timeout"], self.campaigns)

    def _until_appended(self, name: str, server: AdaptedServer, step: Step) -> Steps:
        if holds_thread(step.choice):
            return (step,)
        with PREEMPTION.only_if(False):
            return super()._until_appended(name, server, step)

    def adapted(self, server: AdaptedServer, event: Event, step: Step, view: ServerView, state: State) -> Step:
        """Return the adapter's step. Nobody is told of a command whose entry is unknown, since its thread is held."""
        is_early = isinstance(event, Local) and holds_thread(step.choice) and view.log == server.view.log
        return super().adapted(server, Local(LOOP_TURN) if is_early else event, step, view, state)

    def _held(self, name: str, server: AdaptedServer, event: Local) -> list[Step]:
        """Return the steps of the user's system that begin *event*, and hold a thread."""
        leads, state = server.role == LEADER, server.state
        kind = self.events[event.kind]
        found = self._sequences(name, state, kind, self._beats if leads else self.campaigns)
        return [
            joined(idle, step)
            for idle in {id(idle): idle for idle, _ in found}.values()
            for step in self._own(name, idle.state, Local(kind))
            if holds_thread(step.choice)
        ]
