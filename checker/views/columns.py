"""Chooses the fields that a narrow picture shows of each actor."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from checker.model.support.grouping import grouped

Fields = Mapping[str, str]
Moment = tuple[Mapping[str, Fields], Mapping[str, Collection[str]]]  # by actor: its fields, and those that changed

LONGEST: Final = 18  # characters of a field in a column
_MOST: Final = 3
_PREFERRED: Final = (
    ("role",),
    ("term",),
    ("commit", "commit_index"),
    ("last", "last_index", "log"),
)


def choose_columns(actors: Iterable[str], moments: Sequence[Moment], *, described: bool) -> dict[str, tuple[str, ...]]:
    """Return up to four fields of each actor, the most important first.

    With a role, these are role, term, commit index and log. Otherwise they are the first three, if the system has
    *described* its states. If not, they are those that changed last, and of these first the one that changed least
    often: it has most to do with a violation. Actors with the same fields are of one kind, and have the same columns.
    """
    fields = {
        actor: tuple(dict.fromkeys(name for states, _ in moments for name in states.get(actor, {}))) for actor in actors
    }
    kinds = grouped((names, actor) for actor, names in fields.items())
    chosen = {names: _choose(names, [] if described else members, moments) for names, members in kinds.items()}
    return {actor: chosen[names] for actor, names in fields.items()}


def _choose(fields: tuple[str, ...], actors: Sequence[str], moments: Sequence[Moment]) -> tuple[str, ...]:
    """Return the columns of actors with *fields*. Those of them that are in *actors* show which fields change."""
    if "role" in fields:
        found = (next((name for name in names if name in fields), None) for names in _PREFERRED)
        return tuple(name for name in found if name is not None)
    steps = grouped(
        (name, number)
        for number, (_, changed) in enumerate(moments)
        for actor in actors
        for name in changed.get(actor, ())
        if name in fields
    )
    seen = [states.get(actor, {}) for states, _ in moments for actor in actors]
    short = [name for name in steps if all(len(state.get(name, "")) <= LONGEST for state in seen)]
    latest = sorted(short or steps, key=lambda name: (-steps[name][-1], len(steps[name]), fields.index(name)))
    return tuple(latest[:_MOST]) or fields[:_MOST]
