"""Describes the states, messages and changes of a run as the texts of a `Trace`."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from attrs import evolve

from checker.errors import USER_ERRORS
from checker.model.abilities import abilities_of
from checker.model.describing.description import Description, differences
from checker.model.describing.step_differences import describe_fields
from checker.model.step_runner import describe_error
from checker.model.system import (
    ActorId,
    State,
    System,
)
from checker.traces.trace import ActorLog, FieldChange, StepKind, Trace, TraceStep

_LONG_CHOICE: Final = 80  # characters


OWN_KINDS = {"crash": StepKind.CRASH, "restart": StepKind.RESTART}


def empty_trace(system: System, states: Mapping[ActorId, State], title: str) -> Trace:
    """Return the trace of an execution that begins in *states*, before its first step."""
    return Trace(
        title=title,
        actors=tuple(map(str, system.actors)),
        before={str(actor): describe_state(system, actor, state) for actor, state in states.items()},
        described=abilities_of(system).describe_state is not None,
        logs=_logs(system, states.items()),
    )


def _logs(system: System, states: Iterable[tuple[ActorId, State]]) -> dict[str, ActorLog]:
    """Return the log of each actor that has one. If the system's own method raises, there are none."""
    if (log_of := abilities_of(system).log_of) is None:
        return {}
    try:
        logs = {str(actor): log_of(actor, state) for actor, state in states}
    except USER_ERRORS:
        return {}
    return {actor: log for actor, log in logs.items() if log is not None}


def describe_state(system: System, actor: ActorId, state: State) -> Mapping[str, str]:
    """Return texts by field name, from the system's own `describe_state` or from the fields of *state*."""
    return _fields(system, _description(system, actor, state))


def changed_fields(one: Mapping[str, str], other: Mapping[str, str]) -> tuple[str, ...]:
    """Return the names of the fields that differ, those of *one* first."""
    return tuple(name for name in {**one, **other} if one.get(name) != other.get(name))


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
    except USER_ERRORS as error:
        return Description(f"describe_state raised {describe_error(error)}")


def disconnect_text(source: ActorId, target: ActorId) -> str:
    """Return the event that the connection between two actors is lost."""
    return f"disconnect {source} {target}"


def choice_text(choice: str) -> str:
    """Return what a step has chosen, to be written behind its event."""
    return f" ({choice})" if choice else ""


def short_choice_text(choice: str) -> str:
    """Return `choice_text` for a reader. A timeout can be made of hundreds of timers, which are counted."""
    parts = Counter(choice.split(", ") if len(choice) > _LONG_CHOICE else ())
    if parts.total() > 2 * len(parts):
        choice = ", ".join(part if count == 1 else f"{count} times {part}" for part, count in parts.items())
    return choice_text(choice)


def with_change(system: System, step: TraceStep, actor: ActorId, was: State, now: State) -> TraceStep:
    """Return *step* with the fields, the changes and the log of *actor*, whose state it changed."""
    old, new = (_description(system, actor, state) for state in (was, now))
    changes = tuple(FieldChange(str(actor), *difference) for difference in differences(old, new))
    logs = _logs(system, [(actor, now)])
    logs = {} if logs == _logs(system, [(actor, was)]) else logs
    return evolve(step, after={str(actor): _fields(system, new)}, changes=changes, logs=logs)
