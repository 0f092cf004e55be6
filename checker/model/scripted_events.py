"""The events that a scenario or a replay can ask for, although they are none of a system's `local_kinds`."""

from __future__ import annotations

import re
from collections.abc import Iterable

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.environment import ENVIRONMENT_EVENT
from checker.model.system import EventKind, System, kinds_by_name


def scripted_kinds(system: System, texts: Iterable[str] = ()) -> tuple[EventKind, ...]:
    """Return the events that a run takes only on request. Those that take any number count if *texts* name them."""
    text = "\n".join(texts)
    named = ENVIRONMENT_EVENT.findall(text) if abilities_of(system)._pending_timers else ()
    late: list[EventKind] = []
    for name, fault in dict.fromkeys(re.findall(r"(((?:crash after|power_failure after|fail) write) \d+)", text)):
        declared = kinds_by_name(system)
        if name not in declared and (sibling := declared.get(f"{fault} 2")):  # `fail write` has no number 1
            late.append(evolve(sibling, name=name))
    return (*abilities_of(system).scripted_kinds, *map(EventKind, dict.fromkeys(named)), *late)


def replayable_kinds(system: System, texts: Iterable[str] = ()) -> tuple[EventKind, ...]:
    """Return the `local_kinds` of *system*, and its `scripted_kinds`."""
    return (*system.local_kinds, *scripted_kinds(system, texts))
