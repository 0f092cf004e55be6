"""Chooses the server to which a stopping leader hands its leadership (dissertation §3.10)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from raftframe.ids import ServerId
from raftframe.server_state import LeaderData, ServerState

HAND_OVER_S: Final = 1.0
"""The longest that a stop waits for the successor. A transfer takes one and a half round trips."""


def successor_of(state: ServerState, heard_s: Mapping[ServerId, float], since_s: float) -> ServerId | None:
    """Return the voter with the longest log among those whose last message, by *heard_s*, came after *since_s*.

    Return None if *state* does not lead, or if these voters are too few to elect one of them.
    """
    if not isinstance(state.data, LeaderData):
        return None
    alive = [
        one for one in state.data.progress if one.server in state.electors and heard_s.get(one.server, 0) > since_s
    ]
    if not alive or 2 * (len(alive) + 1) <= len(state.configuration.voters):
        return None
    return max(alive, key=lambda one: (one.match_index, heard_s[one.server])).server
