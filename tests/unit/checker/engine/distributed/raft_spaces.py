"""Spaces and properties of Raft for searches in shares."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checker.explore import Limits
from checker.model.properties import Predicate
from checker.model.system import ActorId, Bounds, State
from examples.raft_core import Role, Server, election_safety


def nobody_leads_term_two(states: Mapping[ActorId, State]) -> str | None:
    """A property that does not hold."""
    leading = [state for state in states.values() if isinstance(state, Server) and state.role is Role.LEADER]
    return "a leader of term 2" if any(server.term == 2 for server in leading) else None


def two_lead(states: Mapping[ActorId, State]) -> bool:
    """Check whether two servers believe that they lead."""
    return sum(isinstance(state, Server) and state.role is Role.LEADER for state in states.values()) == 2


TWO_TIMEOUTS = {"properties": [election_safety], "bounds": Bounds({"timeouts": 2})}
OPTIONS: dict[str, dict[str, Any]] = {
    "the whole space": TWO_TIMEOUTS,
    "heartbeats": {"properties": [election_safety], "bounds": Bounds({"timeouts": 1, "commands": 1, "heartbeats": 1})},
    "ever-sent": {**TWO_TIMEOUTS, "network": "ever-sent"},
    "fifo": {**TWO_TIMEOUTS, "network": "fifo"},
    "drops": {"bounds": Bounds({"timeouts": 1, "drops": 1, "duplicates": 1}), "properties": [election_safety]},
    "a violation": {**TWO_TIMEOUTS, "properties": [election_safety, nobody_leads_term_two]},
    "all violations": {**TWO_TIMEOUTS, "properties": [nobody_leads_term_two], "stop_at_first": False},
    "a goal": {**TWO_TIMEOUTS, "goal": two_lead},
    "sometimes": {**TWO_TIMEOUTS, "sometimes": [two_lead, Predicate("never", lambda views, _history: False)]},
    "prune": {**TWO_TIMEOUTS, "prune": [two_lead]},
    "max_depth": {**TWO_TIMEOUTS, "limits": Limits(depth=8)},
}
