"""Compares the states and responses that the servers of the Go package `hashicorp` have recorded.

Each line of their field `replica_records` has a subject such as `the state after entry 5`, a value, and the call that
gave it, with tabs between them. The lines survive a crash, so a server is also compared with its earlier lives.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from itertools import takewhile
from operator import eq
from typing import Any, Final

from checker.model.properties import Invariant, Property, Reason
from checker.model.system import ActorId, State, System
from checker.pipes.system import PipeSystem
from checker.raft.adapter.views import AdaptedServer

FIELD: Final = "replica_records"
_LONGEST_VALUE: Final = 300  # in a message
_CONTEXT: Final = 100  # characters before the first difference


def replica_properties(system: System) -> tuple[Property, ...]:
    """Return the property `replicas_match` if the nodes of *system* show their records."""
    if not isinstance(system, PipeSystem):
        return ()
    first: Any = system.initial(system.actors[0])
    return (Invariant("replicas_match", _replicas_match, _records),) if FIELD in first else ()


def _records(_actor: ActorId, state: State) -> str:
    fields: Any = state.state if isinstance(state, AdaptedServer) else state
    try:
        return str(fields[FIELD])
    except (KeyError, TypeError):  # a client, or a server that compares nothing
        return ""


def _replicas_match(views: Mapping[ActorId, str], _history: object) -> Reason:
    return _first_difference(tuple(views.items()))


@lru_cache(maxsize=256)  # most steps apply nothing
def _first_difference(records: tuple[tuple[ActorId, str], ...]) -> Reason:
    seen: dict[str, tuple[str, ActorId, str]] = {}
    for actor, lines in records:
        for line in lines.split("\n")[:-1]:
            subject, value, call = line.split("\t")
            other_value, other, other_call = seen.setdefault(subject, (value, actor, call))
            if value != other_value:
                start = len(list(takewhile(bool, map(eq, value, other_value)))) - _CONTEXT
                first, second = _excerpt(other_value, start), _excerpt(value, start)
                return f"{subject} is {first} at {other} ({other_call}), but {second} at {actor} ({call})"
    return None


def _excerpt(value: str, start: int) -> str:
    if len(value) <= _LONGEST_VALUE:
        return value
    start = max(start, 0)
    end = start + _LONGEST_VALUE
    return "..." * (start > 0) + value[start:end] + "..." * (end < len(value))
