"""Finds the events with which nodes connect to each other, so that every run can begin behind them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from checker.model.preemption import PREEMPTION
from checker.model.system import ActorId, Deliver, Event, Local, Message, System, as_steps
from checker.objects.steps.driver import START
from checker.objects.world.network.packets import Segment
from checker.objects.world.output import OUTPUT

_MOST_EVENTS: Final = 1_000


def find_opening(system: System, is_greeting: Callable[[Message], bool]) -> dict[ActorId, list[Event]]:
    """Return the events of each node from its start until no message is left.

    Return none unless the nodes send something, and all of it is data of connections that *is_greeting* accepts.
    """
    states = {actor: system.initial(actor) for actor in system.actors}
    waiting: deque[tuple[ActorId, Event]] = deque((actor, Local(START)) for actor in states)
    taken: dict[ActorId, list[Event]] = {actor: [] for actor in states}
    with PREEMPTION.only_if(False), OUTPUT.discarded():
        for count in range(_MOST_EVENTS):
            if not waiting:
                return taken if count > len(states) else {}
            actor, event = waiting.popleft()
            for step in as_steps(system.step(actor, states[actor], event))[:1]:
                if not all(type(send.message) is Segment and is_greeting(send.message) for send in step.sends):
                    return {}
                states[actor] = step.state
                taken[actor].append(event)
                waiting += [(send.target, Deliver(actor, send.message)) for send in step.sends]
    return {}
