"""A system whose events have several outcomes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from attrs import frozen

from checker.model.system import ActorId, Deliver, Event, EventKind, Send, State, Step, Steps


@frozen
class Dispatcher:
    """Gives each job to any worker that has none. A state is the set of busy workers, or the number of jobs."""

    actors: tuple[str, ...] = ("dispatcher", "ann", "bob")
    local_kinds: tuple[EventKind, ...] = (EventKind("job", "jobs"),)

    def initial(self, actor: ActorId) -> State:
        """Nobody works."""
        return () if actor == "dispatcher" else 0

    def step(self, actor: ActorId, state: State, event: Event) -> Step | Steps | None:
        """See the class."""
        if isinstance(event, Deliver):
            assert isinstance(state, int)
            return Step(state + 1)
        if actor != "dispatcher" or not isinstance(state, tuple):
            return None
        idle = [worker for worker in self.actors[1:] if worker not in state]
        return tuple(Step((*state, one), (Send(one, "job"),), choice=one) for one in idle) or None


def bob_has_no_job(states: Mapping[ActorId, Any]) -> bool:
    """Holds until the dispatcher chooses bob."""
    return bool(states["bob"] == 0)
