"""Turns an execution into a `Trace`: texts and numbered messages, for views and files."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol, runtime_checkable

from attrs import evolve

from checker.model.channels import ExactMessage
from checker.model.description import Description, describe_as_message, differences
from checker.model.state_space import (
    Delivery,
    Disconnect,
    Drop,
    Duplication,
    EverSent,
    GlobalState,
    LocalEvent,
    Transition,
)
from checker.model.step_differences import describe_fields
from checker.model.step_runner import describe_error
from checker.model.system import (
    ActorId,
    Disconnected,
    Message,
    State,
    Step,
    SupportsStateDescription,
    System,
)
from checker.traces.trace import ActorLog, FieldChange, SentMessage, StepKind, Trace, TraceStep, Violation


@runtime_checkable
class SupportsLogs(Protocol):
    """Optional: a system whose actors have replicated logs. Pages draw them side by side."""

    def log_of(self, actor: ActorId, state: State) -> ActorLog | None:
        """Return the log of *actor*, or None if it has none, as a client."""


OWN_KINDS = {"crash": StepKind.CRASH, "restart": StepKind.RESTART}


def make_trace(
    system: System,
    states: Sequence[GlobalState],
    transitions: Sequence[Transition],
    *,
    title: str,
    violation: Violation | None = None,
    others: Sequence[Violation] = (),
    about: Mapping[str, str] | None = None,
) -> Trace:
    """Return the trace of the execution through *states*. *transitions* lead from each state to the next."""
    flight = _MessagesInFlight(system)
    in_flight = flight.begin(states[0])
    return evolve(
        empty_trace(system, dict(zip(system.actors, states[0].states, strict=True)), title),
        steps=tuple(
            _step(system, flight, before, transition) for before, transition in zip(states, transitions, strict=False)
        ),
        violation=violation,
        about=dict(about or {}),
        in_flight=in_flight,
        others=tuple(others),
    )


def empty_trace(system: System, states: Mapping[ActorId, State], title: str) -> Trace:
    """Return the trace of an execution that begins in *states*, before its first step."""
    return Trace(
        title=title,
        actors=tuple(map(str, system.actors)),
        before={str(actor): describe_state(system, actor, state) for actor, state in states.items()},
        described=isinstance(system, SupportsStateDescription),
        logs=_logs(system, states.items()),
    )


def _logs(system: System, states: Iterable[tuple[ActorId, State]]) -> dict[str, ActorLog]:
    """Return the log of each actor that has one. If the system's own method raises, there are none."""
    if not isinstance(system, SupportsLogs):
        return {}
    try:
        logs = {str(actor): system.log_of(actor, state) for actor, state in states}
    except (Exception, SystemExit):
        return {}
    return {actor: log for actor, log in logs.items() if log is not None}


def describe_state(system: System, actor: ActorId, state: State) -> Mapping[str, str]:
    """Return texts by field name, from the system's own `describe_state` or from the fields of *state*."""
    return _fields(system, _description(system, actor, state))


def _fields(system: System, description: Description) -> dict[str, str]:
    """Return texts by field name. Those of the system itself are never shortened."""
    return description.fields(sys.maxsize) if hasattr(system, "describe_state") else description.fields()


def _description(system: System, actor: ActorId, state: State) -> Description:
    """Describe *state*. If the system's own method raises, the text says so."""
    if not hasattr(system, "describe_state"):
        return describe_fields(system, state)
    try:
        fields = system.describe_state(actor, state)
        return Description("", {f".{name}": Description(str(text)) for name, text in fields.items()})
    except (Exception, SystemExit) as error:
        return Description(f"describe_state raised {describe_error(error)}")


def describe_message(system: System, message: Message) -> str:
    """Return one line, the message's type first. If `describe_message` raises, the text says so."""
    if isinstance(message, Disconnected):
        return "disconnected"
    if not hasattr(system, "describe_message"):  # much faster than `isinstance` with a protocol
        return describe_as_message(message)
    try:
        return str(system.describe_message(message))
    except (Exception, SystemExit) as error:
        return f"{type(message).__name__}: describe_message raised {describe_error(error)}"


class _MessagesInFlight:
    """The numbers of the messages on each channel. Of equal messages, the oldest leaves first."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._last = 0
        self._numbers: dict[tuple[ActorId, ActorId, ExactMessage], list[int]] = {}

    def begin(self, state: GlobalState) -> tuple[SentMessage, ...]:
        """Number the messages that are in flight already."""
        return tuple(
            self.send(source, target, message)
            for (source, target), content in state.channels
            for message in content.messages()
        )

    def send(self, source: ActorId, target: ActorId, message: Message) -> SentMessage:
        """Number one more message."""
        self._last += 1
        self._numbers.setdefault((source, target, ExactMessage(message)), []).append(self._last)
        return SentMessage(self._last, str(source), str(target), describe_message(self._system, message))

    def number_of(self, event: Delivery | Drop | Duplication) -> int:
        """Return the number of the message of *event*, which stays in flight."""
        return self._numbers[event.source, event.target, ExactMessage(event.message)][0]

    def take(self, event: Delivery | Drop) -> int:
        """Remove the message of *event*, and return its number."""
        return self._numbers[event.source, event.target, ExactMessage(event.message)].pop(0)

    def lose_last(self, source: ActorId, target: ActorId, message: Message) -> int:
        """Remove the message that was sent last, and return its number."""
        return self._numbers[source, target, ExactMessage(message)].pop()

    def lose(self, *ends: ActorId) -> tuple[int, ...]:
        """Remove every message between two actors, in both directions, and return their numbers."""
        between = [numbers for (source, target, _), numbers in self._numbers.items() if {source, target} == {*ends}]
        lost = sorted(number for numbers in between for number in numbers)
        for numbers in between:
            numbers.clear()
        return tuple(lost)


def disconnect_text(source: ActorId, target: ActorId) -> str:
    """Return the event that the connection between two actors is lost."""
    return f"disconnect {source} {target}"


def choice_text(choice: str) -> str:
    """Return what a step has chosen, to be written behind its event."""
    return f" ({choice})" if choice else ""


def _step(system: System, flight: _MessagesInFlight, before: GlobalState, transition: Transition) -> TraceStep:
    match transition.action:
        case LocalEvent(actor, kind, choice):
            what = OWN_KINDS.get(kind, StepKind.LOCAL)
            bare = TraceStep(what, f"{kind}{choice_text(choice)}", str(actor))
            return _with_step(system, flight, before, transition, actor, bare)
        case Delivery(source, target, _message, choice) as event:
            stays = isinstance(dict(before.channels)[source, target], EverSent)
            number = flight.number_of(event) if stays else flight.take(event)
            return _with_step(
                system,
                flight,
                before,
                transition,
                target,
                TraceStep(StepKind.DELIVER, f"deliver{choice_text(choice)}", str(target), number),
            )
        case Disconnect(source, target):
            lost = flight.lose(source, target)
            notices = [flight.send(*ends, Disconnected(ends[0])) for ends in ((source, target), (target, source))]
            name = disconnect_text(source, target)
            return TraceStep(StepKind.NETWORK, name, lost=lost, sent=tuple(notices))
        case Drop() as event:
            return TraceStep(StepKind.DROP, "drop", message=flight.take(event))
        case Duplication() as event:
            copy = flight.send(event.source, event.target, event.message)
            return TraceStep(StepKind.DUPLICATE, "duplicate", message=flight.number_of(event), sent=(copy,))


def _with_step(
    system: System,
    flight: _MessagesInFlight,
    before: GlobalState,
    transition: Transition,
    actor: ActorId,
    bare: TraceStep,
) -> TraceStep:
    """Return *bare* with the actor's reaction added."""
    step: Step | None = transition.step
    assert step is not None
    sent, lost = _sent(flight, transition.state, actor, step)
    was = before.states[system.actors.index(actor)]
    recorded = evolve(bare, sent=sent, marks=step.marks, outputs=tuple(map(str, step.outputs)), lost=lost)
    return recorded if step.state == was else with_change(system, recorded, actor, was, step.state)


def with_change(system: System, step: TraceStep, actor: ActorId, was: State, now: State) -> TraceStep:
    """Return *step* with the fields, the changes and the log of *actor*, whose state it changed."""
    old, new = (_description(system, actor, state) for state in (was, now))
    changes = tuple(FieldChange(str(actor), *difference) for difference in differences(old, new))
    logs = _logs(system, [(actor, now)])
    logs = {} if logs == _logs(system, [(actor, was)]) else logs
    return evolve(step, after={str(actor): _fields(system, new)}, changes=changes, logs=logs)


def _sent(
    flight: _MessagesInFlight, after: GlobalState, actor: ActorId, step: Step
) -> tuple[tuple[SentMessage, ...], tuple[int, ...]]:
    """Return the messages that *actor* sends in *step*, and the numbers of those that are lost in it.

    A connection loses what it carries when the actor disconnects, and what the actor sends before it is told.
    """
    sent: list[SentMessage] = []
    lost: list[int] = []
    channels = {ends: content.messages() for ends, content in after.channels}
    notices = [ends for ends, queue in channels.items() if queue and isinstance(queue[0], Disconnected)]
    if step.disconnects:
        for _actor, peer in (ends for ends in notices if ends[0] == actor):
            lost += flight.lose(actor, peer)
            sent.append(flight.send(actor, peer, Disconnected(actor)))
    for send in step.sends:
        one = flight.send(actor, send.target, send.message)
        sent.append(one)
        if (send.target, actor) in notices:
            lost.append(flight.lose_last(actor, send.target, send.message))
    return tuple(sent), tuple(lost)
