"""The failure of a write as an event of a search."""

from __future__ import annotations

from typing import Final

from raftframe import StandardStateMap
from raftframe.states import BaseState

FAIL_WRITE: Final = "fail write"
"""The local event in which the pending writes of a server with `async_storage` fail. Its budget is `failed_writes`."""


def handles_failed_writes(states: StandardStateMap) -> bool:
    """Return whether *states* overrides `on_write_failed`. Otherwise a failed write is only a crash."""
    roles = (states.follower, states.pre_candidate, states.candidate, states.leader)
    return any(type(rules).on_write_failed is not BaseState.on_write_failed for rules in roles)
