"""The base class of all rules, and what rules may ask of the state map that they belong to."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, ClassVar, Protocol

from raftframe.api.app import AppAPI, SupportsChunkedState
from raftframe.entries import Command
from raftframe.ids import ServerId, Term
from raftframe.options import Options
from raftframe.server_state import Role, ServerState, Snapshot
from raftframe.states.pending_step import PendingStep


class Guard(Protocol):
    """Keeps the application's mistakes from ending a real server. `raftframe.request_guard` implements it."""

    def answer_after(self, error: Exception, command: Command) -> Hashable:
        """Return the answer to *command* in place of the one that *error* has prevented, or raise *error*."""

    def storable(self, snapshot: Snapshot, *, is_encoded: bool) -> Snapshot:
        """Return *snapshot* with only such answers as can be stored and sent."""


class StateMap(Protocol):
    """The way from one rule to the application, the options, changes of role, and the rules of other roles.

    `raftframe.states.state_map.StandardStateMap` implements it. Rules import this protocol and not that class, because
    the class is made of them. The rules of other roles are Any for the same reason.
    """

    app: AppAPI
    options: Options
    chunker: SupportsChunkedState | None
    max_applied_per_step: int | None
    guard: Guard | None
    follower: Any
    pre_candidate: Any
    candidate: Any
    leader: Any

    def rules(self, state: ServerState) -> Any: ...
    def become_pre_candidate(self, step: PendingStep) -> PendingStep: ...
    def become_candidate(self, step: PendingStep) -> PendingStep: ...
    def become_candidate_after_pre_vote(self, step: PendingStep) -> PendingStep: ...
    def become_candidate_on_timeout_now(self, step: PendingStep) -> PendingStep: ...
    def become_leader(self, step: PendingStep) -> PendingStep: ...
    def follow_leader(self, step: PendingStep, leader: ServerId) -> PendingStep: ...
    def step_down(self, step: PendingStep, term: Term) -> PendingStep: ...
    def step_down_without_quorum(self, step: PendingStep) -> PendingStep: ...
    def step_down_when_removed(self, step: PendingStep) -> PendingStep: ...


class Rules:
    """Rules of one topic. Never data: what a server knows is in its `ServerState`, which comes in with the step and
    leaves, changed, with the step that is returned.

    `states` is the map that these rules belong to.
    """

    role: ClassVar[Role]

    def __init__(self, states: StateMap) -> None:
        self.states = states
