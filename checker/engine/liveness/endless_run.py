"""Checks temporal properties on a single run that never ends, in plain Python.

The run has a stem, and a loop that repeats for ever. The loop of a run that stops has no actions.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import TypeAlias

from attrs import evolve, frozen

from checker.model.properties import Predicate
from checker.model.state_space import Action, Delivery, GlobalState, LocalEvent, StateSpace
from checker.model.system import ActorId, Bounds, Message
from checker.model.temporal import (
    AlwaysEventually,
    Eventually,
    EventuallyAlways,
    Fairness,
    LeadsTo,
    Strength,
    TemporalProperty,
    WhenQuiet,
    conditions_of,
    describe_violation,
)
from checker.traces.replay import Execution, Properties, actions_of, replay_in_space
from checker.traces.schedule import Schedule
from checker.traces.trace import Trace, Violation

FairEvent: TypeAlias = (
    tuple[ActorId, str] | tuple[ActorId, ActorId, Message]
)  # a local event, or a message that arrives


@frozen
class EndlessRun:
    """The execution *run*, whose transitions from the number *loop* on repeat for ever, and a property to check."""

    given: TemporalProperty
    space: StateSpace
    fairness: Fairness
    run: Execution
    loop: int

    @classmethod
    def replay(
        cls,
        given: TemporalProperty,
        schedule: Schedule,
        *,
        network: str = "unordered",
        bounds: Mapping[str, int] = MappingProxyType({}),
        fairness: Mapping[str, Strength] = MappingProxyType({}),
    ) -> EndlessRun | None:
        """Return the run of *schedule*, or None if one of its lines is impossible."""
        system, monitors = schedule.system, dict.fromkeys(one.monitor for one in conditions_of(given) if one.monitor)
        space = StateSpace(system=system, bounds=Bounds(bounds), network=network, monitors=tuple(monitors))
        actions = actions_of(space, schedule)
        if len(actions) < len(schedule.lines):
            return None
        loop = len(actions) if schedule.loop is None else schedule.loop
        return cls(
            given, space, Fairness(system, fairness, network), replay_in_space(space, Properties(), actions), loop
        )

    @property
    def repeated(self) -> tuple[GlobalState, ...]:
        """The states of the loop. The last one is the first one again."""
        return self.run.states[self.loop :]

    def is_fair(self) -> bool:
        """Check whether the loop can repeat for ever, and has every event that fairness demands."""
        if self.repeated[0] != self.repeated[-1]:
            return False
        possible = [dict(self._fair_events(state)) for state in self.repeated]
        steps = zip(possible, self.run.transitions[self.loop :], strict=False)
        taken = {event for events, transition in steps if (event := _event_of(transition.action)) in events}
        missed = {event: strength for events in possible for event, strength in events.items() if event not in taken}
        return not any(
            strength == "strong" or all(event in events for events in possible) for event, strength in missed.items()
        )

    def is_violation(self) -> bool:
        """Check whether this run violates the property. A run that is not fair violates nothing."""
        given = self.given
        if not isinstance(given, WhenQuiet) and not self.is_fair():
            return False
        match given:
            case Eventually():
                return not any(self._where(given.condition, self.run.states))
            case AlwaysEventually():
                return not any(self._where(given.condition, self.repeated))
            case EventuallyAlways():
                return not all(self._where(given.condition, self.repeated))
            case WhenQuiet():
                end = self.run.states[-1]
                return self._is_quiet(end, given.ignore) and not any(self._where(given.condition, (end,)))
            case LeadsTo():
                effects = [*self._where(given.effect, self.run.states)]
                last = max((place for place, holds in enumerate(effects) if holds), default=-1)
                return last < self.loop and any(self._where(given.cause, self.run.states[last + 1 :]))

    def trace(self) -> Trace:
        """Return the trace of the run, which violates the property."""
        given = self.given
        reason = describe_violation(given)
        run = evolve(self.run, violation=Violation(given.name, reason, len(self.run.transitions)))
        trace = run.trace(f"{given.name}: {reason}", {"network": self.space.network})
        return evolve(trace, loop=None if isinstance(given, WhenQuiet) else self.loop)

    def _where(self, condition: Predicate, states: tuple[GlobalState, ...]) -> Iterator[bool]:
        """Yield for each of *states* whether *condition* holds."""
        for state in states:
            history = None if condition.monitor is None else dict(state.monitors)[condition.monitor.name]
            actors = zip(self.space.system.actors, state.states, strict=True)
            yield condition.holds({actor: condition.view(actor, local) for actor, local in actors}, history)

    def _fair_events(self, state: GlobalState) -> Iterator[tuple[FairEvent, Strength]]:
        """Yield the events that would change *state* and cannot stay away for ever, with their fairness."""
        for transition in self.space.transitions(state):
            event = _event_of(transition.action)
            strength = self._strength(transition.action)
            if event is not None and strength != "none" and transition.state != state:
                yield event, strength

    def _is_quiet(self, state: GlobalState, ignore: tuple[str, ...]) -> bool:
        """Check whether no message can arrive in *state*, and no local event must happen but those of *ignore*."""
        for action in (transition.action for transition in self.space.transitions(state) if transition.state != state):
            if isinstance(action, Delivery) and self.fairness.is_under_way(action.message):
                return False
            if isinstance(action, LocalEvent) and action.kind not in ignore and self._strength(action) != "none":
                return False
        return True

    def _strength(self, action: Action) -> Strength:
        match action:
            case LocalEvent(kind=kind):
                return self.fairness.of_kind(kind)
            case Delivery(message=message):
                return self.fairness.of_message(message)
        return "none"


def _event_of(action: Action) -> FairEvent | None:
    """Return what is fair or not: a kind of event at one actor, or a message on one channel."""
    match action:
        case LocalEvent(actor, kind):
            return actor, kind
        case Delivery(source, target, message):
            return source, target, message
    return None
