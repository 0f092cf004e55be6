"""Tells the rules of a simulated server that its disk has refused writes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from attrs import evolve

from raftframe import StandardStateMap, StepResult
from raftframe.api.storage import StorageError
from raftframe.effects import Effect, Write
from raftframe.events import WriteFailed
from raftframe.states import BaseState

if TYPE_CHECKING:
    from checker.raft.system import RaftServer, RaftSystem

FAIL_WRITE: Final = "fail write"
"""The local event in which the pending writes of a server with `async_storage` fail. Its budget is `failed_writes`."""


def handles_failed_writes(states: StandardStateMap) -> bool:
    """Return whether *states* overrides `on_write_failed`. Otherwise a failed write is only a crash."""
    roles = (states.follower, states.pre_candidate, states.candidate, states.leader)
    return any(type(rules).on_write_failed is not BaseState.on_write_failed for rules in roles)


def after_failed_write(
    system: RaftSystem, server: RaftServer, reason: str, effects: Iterable[Effect] = ()
) -> tuple[RaftServer, StepResult] | None:
    """Return the running *server* and its step after its writes have failed, or None if its rules end it.

    The writes are its pending ones, or without `async_storage` those among the *effects* of a step that it has not
    taken.
    """
    pending = [write for store in server.stores for write in store.writes]
    writes = tuple(pending or (effect for effect in effects if isinstance(effect, Write)))
    try:
        return system.take(evolve(server, stores=()), WriteFailed(writes, reason))
    except StorageError:
        return None
