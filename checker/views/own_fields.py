"""Adds the user's own fields to a trace whose system shows only a view of its actors, as a `RaftAdapter` does."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from attrs import evolve

from checker.model.description import Description, differences
from checker.traces.trace import FieldChange, Trace

PREFIX: Final = "self."  # of each such field; page/run.js knows it too
_MOST_CHARACTERS: Final = 200  # of a field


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
        latest[actor] = now
        first.setdefault(actor, _fields(was))
        found = differences(was, now) if was.parts or now.parts else ()
        changes = (FieldChange(actor, PREFIX + path, old, new) for path, old, new in found)
        after = {**step.after, actor: {**step.after[actor], **_fields(now)}}
        steps.append(evolve(step, after=after, changes=(*step.changes, *changes)))
    before = {actor: {**fields, **first.get(actor, {})} for actor, fields in trace.before.items()}
    return evolve(trace, before=before, steps=tuple(steps)) if first else trace


def _fields(own: Description) -> dict[str, str]:
    return {PREFIX + name: text for name, text in own.fields(_MOST_CHARACTERS).items()} if own.parts else {}
