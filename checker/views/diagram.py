"""Prepares a trace for drawing: the complete state after each step, and the fate of each message.

A `Trace` records only changes. Views also need the complete state of every actor after each step, which actors are down
or paused, what became of each message, and one line of text for each step. This module computes them once, so that all
views agree.

It does not know Raft. Only two field names have a meaning: `role` sets the colour and is shown as a letter, and `term`
is shown beside it. All other fields are text.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from enum import StrEnum
from itertools import accumulate
from typing import Final

from attrs import frozen

from checker.model.describing.description import ABSENT
from checker.traces.hangs import with_losses
from checker.traces.lines import event_line, messages_of, one_line
from checker.traces.recording import changed_fields
from checker.traces.trace import FieldChange, SentMessage, StepKind, Trace, TraceStep
from checker.views.columns import Fields, choose_columns
from checker.views.plain_words import plain_change, plain_fields

_WELL_KNOWN_ROLES: Final = ("follower", "candidate", "leader")


class Condition(StrEnum):
    """The ability of an actor to take steps."""

    UP = "up"
    DOWN = "down"
    PAUSED = "paused"


@frozen
class Flight:
    """A message, from the step that sent it to its endings. `sent_at` is 0 if it was sent before the first step.

    A message without ending is still in flight. On networks that deliver a message repeatedly, it has several endings.
    """

    message: SentMessage
    sent_at: int
    endings: tuple[int, ...] = ()  # the steps that deliver or lose it


@frozen
class DrawnStep:
    """The state after step `number`. The initial state has number 0 and no `step`."""

    number: int
    step: TraceStep | None
    text: str  # "deliver RequestVote s1 -> s3 term=1"
    states: Mapping[str, Fields]
    conditions: Mapping[str, Condition]
    changed: Mapping[str, tuple[str, ...]]  # the actors that changed, and which of their fields
    changes: tuple[FieldChange, ...] = ()  # the same part by part, from what to what


@frozen
class Diagram:
    """A trace with the complete state after each step.

    `lanes` has the actors, then other senders and targets, such as clients.
    """

    trace: Trace
    lanes: tuple[str, ...]
    steps: tuple[DrawnStep, ...]
    flights: Mapping[int, Flight]
    roles: Mapping[str, str]  # every role that occurs, and its letter
    columns: Mapping[str, tuple[str, ...]]  # by actor: the fields to show first

    def headline(self, actor: str, fields: Fields) -> str:
        """Return the short form of a state, such as `L 4`. Without a role, it is the text of the first column."""
        role = fields.get("role")
        if role:
            return " ".join(part for part in (self.roles.get(role, role[:1].upper()), fields.get("term")) if part)
        shown = (fields[name] for name in self.columns.get(actor, ()) if name in fields)
        return next(shown, next(iter(fields.values()), ""))


def build_diagram(trace: Trace) -> Diagram:
    """Return the diagram of *trace*. Steps are numbered from 1. Unknown message numbers are ignored."""
    marked = with_losses(trace)
    flights = _flights(marked)
    steps = tuple(_moments(marked))
    moments = [(moment.states, moment.changed) for moment in steps]
    ends = [end for flight in flights.values() for end in (flight.message.source, flight.message.target)]
    named = [step.actor for step in trace.steps if step.actor is not None]
    return Diagram(
        trace=trace,
        lanes=tuple(dict.fromkeys([*trace.actors, *named, *ends])),
        steps=steps,
        flights=flights,
        roles=_role_letters(trace),
        columns=choose_columns(trace.actors, moments, described=trace.described),
    )


def opening_step(trace: Trace) -> int:
    """Return the step that a view shows first: the violation, or the end."""
    return len(trace.steps) if trace.violation is None else trace.violation.step


def _flights(trace: Trace) -> dict[int, Flight]:
    endings: dict[int | None, tuple[int, ...]] = defaultdict(tuple)
    for number, step in enumerate(trace.steps, 1):
        if step.kind in (StepKind.DELIVER, StepKind.DROP):
            endings[step.message] += (number,)
        for lost in step.lost:
            endings[lost] += (number,)
    sends = enumerate([trace.in_flight, *(step.sent for step in trace.steps)])
    return {
        message.number: Flight(message, number, endings[message.number]) for number, sent in sends for message in sent
    }


def _moments(trace: Trace) -> Iterator[DrawnStep]:
    messages = messages_of(trace)
    states: dict[str, Fields] = {actor: plain_fields(trace.before.get(actor, {})) for actor in trace.actors}
    conditions: dict[str, Condition] = {}
    yield DrawnStep(0, None, "initial state", states, conditions, {})
    for number, step in enumerate(trace.steps, 1):
        before, after = states, {actor: plain_fields(fields) for actor, fields in step.after.items()}
        changed = {actor: changed_fields(fields, before.get(actor, {})) for actor, fields in after.items()}
        states = states | after
        if step.actor is not None and step.kind in _CONDITION_AFTER:
            conditions = conditions | {step.actor: _CONDITION_AFTER[step.kind]}
        text = one_line(event_line(step, messages))
        if not trace.described:  # texts alone do not tell: long ones are shortened, and times go by
            changed = dict.fromkeys(step.after, ())
        for change in step.changes:
            if change.actor in changed:
                fields = step.after[change.actor]  # those of a program can have points in their names
                owners = (name for name in fields if f"{change.field}.".startswith((f"{name}.", f"{name}[")))
                name = change.name if change.name in fields else next(owners, change.name)
                changed[change.actor] = tuple(dict.fromkeys((*changed[change.actor], name)))
        really = {actor: names for actor, names in changed.items() if names}
        changes = tuple(map(plain_change, step.changes)) or tuple(_changes(before, after, really))
        yield DrawnStep(number, step, text, states, conditions, really, changes)


_CONDITION_AFTER = {
    StepKind.CRASH: Condition.DOWN,
    StepKind.RESTART: Condition.UP,
    StepKind.PAUSE: Condition.PAUSED,
    StepKind.RESUME: Condition.UP,
}


def _changes(
    before: Mapping[str, Fields], after: Mapping[str, Fields], changed: Mapping[str, tuple[str, ...]]
) -> Iterator[FieldChange]:
    """Yield the changes of whole fields, for steps that do not name smaller parts."""
    for actor, names in changed.items():
        old, new = before.get(actor, {}), after[actor]
        yield from (FieldChange(actor, name, old.get(name, ABSENT), new.get(name, ABSENT)) for name in names)


def _role_letters(trace: Trace) -> dict[str, str]:
    """Return a letter for each role.

    If two roles begin alike, the later one gets more letters: leader L, learner LE.
    """
    states = [*trace.before.values(), *(after for step in trace.steps for after in step.after.values())]
    seen = dict.fromkeys(fields["role"] for fields in states if fields.get("role"))
    letters: dict[str, str] = {}
    well_known = (role for role in _WELL_KNOWN_ROLES if role in seen)
    for role in dict.fromkeys([*well_known, *seen]):
        free = (prefix for prefix in map(str.upper, accumulate(role)) if prefix not in letters.values())
        letters[role] = next(free, role)
    return letters
