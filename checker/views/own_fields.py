"""Adds the user's own fields to a trace whose system shows only a view of its actors, as a `RaftAdapter` does."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.describing.description import Description, differences
from checker.model.system import State, System
from checker.traces.trace import FieldChange, OwnFields, Trace

PREFIX: Final = "self."  # of each such field; page/run.js knows it too
_MOST_CHARACTERS: Final = 400  # of a field


def with_own_fields(trace: Trace) -> Trace:
    """Return *trace* with the own fields of each actor beside the others, and with their changes in each step."""
    first: dict[str, Mapping[str, str]] = {}
    latest: dict[str, Description] = {}
    steps = []
    for step in trace.steps:
        if step.own is None or step.actor not in step.after:
            steps.append(step)
            continue
        actor = str(step.actor)
        was, now = latest.get(actor) or step.own[0].description(), step.own[1].description()
        if not (now.text or now.parts):  # These were skipped, so the fields of other steps would show wrong changes.
            return trace
        latest[actor] = now
        first.setdefault(actor, field_texts(was))
        after = {**step.after, actor: {**step.after[actor], **field_texts(now)}}
        steps.append(evolve(step, after=after, changes=(*step.changes, *own_changes(actor, was, now))))
    before = {actor: {**fields, **first.get(actor, {})} for actor, fields in trace.before.items()}
    return evolve(trace, before=before, steps=tuple(steps)) if first else trace


def own_description(system: System, state: State) -> Description:
    """Return the own fields of *state*. They are empty if *system* shows its states in full."""
    describe = abilities_of(system).describe_own_state
    return Description("") if describe is None else OwnFields(partial(describe, state)).description()


def own_changes(actor: str, was: Description, now: Description) -> tuple[FieldChange, ...]:
    """Return the parts of the own fields of *actor* that differ."""
    found = differences(was, now) if was.parts or now.parts else ()
    return tuple(FieldChange(actor, PREFIX + path, old, new) for path, old, new in found)


def field_texts(own: Description) -> dict[str, str]:
    """Return each own field as a string, by the name that pages show.

    An attribute that is an object is opened, since a server often keeps its whole Raft in one.
    """
    parts = dict(pair for path, part in own.parts.items() for pair in _opened(path, part))
    texts = Description("", parts).fields(_MOST_CHARACTERS) if parts else {}
    return {PREFIX + name: text for name, text in texts.items()}


def _opened(path: str, value: Description) -> Iterator[tuple[str, Description]]:
    """Yield the attributes of nested objects with their paths, or *value* itself if it is no object."""
    if value.parts and all(name[0] == path[0] == "." for name in value.parts):
        for name, part in value.parts.items():
            yield from _opened(path + name, part)
    else:
        yield path, value
