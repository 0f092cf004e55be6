"""Assigns a state class to each role, and makes every change of role.

    follower ──election timeout──▶ candidate ──majority of votes──▶ leader
      ▲  │ ▲                       ▲  ▲   │                           │
      │  │ └── a leader of its term ──────┤                           │
      │  │                         │  └───┘ election timeout          │
      │  │                  majority of pre-votes                     │
      │  └─election timeout─▶ pre-candidate                           │
      └─ a higher term; for a leader, also no quorum or its removal ◀─┘

With the option `prevote` an election timeout leads to a pre-candidate, otherwise to a candidate. The target of a
leadership transfer becomes a candidate directly. `TRANSITIONS` is this drawing as data; every change of role is checked
against it.

To change a rule for one role, subclass its state class. To change it for every role, pass a mixin:

    class Generous:                                    # votes for every candidate
        def may_vote_for(self, state, candidate):
            return True

    states = StandardStateMap(app, mixin=Generous)

A method that overrides nothing is refused if its name is close to a rule's (`misspelled_rules`).
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Final, Self, TypeVar

from raftframe.api import AppAPI, SupportsChunkedState, SupportsReadOnlyOperations
from raftframe.effects import Reply, Timer, Unknown
from raftframe.entries import Command
from raftframe.events import ClientRead, ClientRequest
from raftframe.ids import ServerId, Term
from raftframe.marks import Mark
from raftframe.options import Options
from raftframe.server_state import (
    CandidateData,
    FollowerData,
    LeaderData,
    PreCandidateData,
    Role,
    RoleData,
    ServerState,
    follower_data,
)
from raftframe.states.base_state import BaseState
from raftframe.states.candidate import CandidateState
from raftframe.states.follower import FollowerState
from raftframe.states.leader import LeaderState
from raftframe.states.misspelled_rules import refuse_misspelled_rules
from raftframe.states.pending_step import PendingStep
from raftframe.states.pre_candidate import PreCandidateState
from raftframe.states.rules.base import Guard


class Cause(Enum):
    """The reasons for a change of role."""

    ELECTION_TIMEOUT = "election timeout"
    PRE_VOTE = "election timeout, with pre-votes"
    PRE_VOTE_QUORUM = "a majority of pre-votes"
    TIMEOUT_NOW = "a leadership transfer"
    VOTE_QUORUM = "a majority of votes"
    CURRENT_LEADER = "a leader of its term"
    HIGHER_TERM = "a higher term"
    NO_QUORUM = "no response from a majority"
    REMOVED = "its removal"


TRANSITIONS: Final[Mapping[tuple[Role, Cause], Role]] = {
    (Role.FOLLOWER, Cause.ELECTION_TIMEOUT): Role.CANDIDATE,
    (Role.PRE_CANDIDATE, Cause.ELECTION_TIMEOUT): Role.CANDIDATE,
    (Role.CANDIDATE, Cause.ELECTION_TIMEOUT): Role.CANDIDATE,
    **{(role, Cause.PRE_VOTE): Role.PRE_CANDIDATE for role in (Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE)},
    (Role.PRE_CANDIDATE, Cause.PRE_VOTE_QUORUM): Role.CANDIDATE,
    (Role.FOLLOWER, Cause.TIMEOUT_NOW): Role.CANDIDATE,
    (Role.CANDIDATE, Cause.VOTE_QUORUM): Role.LEADER,
    (Role.CANDIDATE, Cause.CURRENT_LEADER): Role.FOLLOWER,
    (Role.PRE_CANDIDATE, Cause.CURRENT_LEADER): Role.FOLLOWER,
    (Role.LEADER, Cause.NO_QUORUM): Role.FOLLOWER,
    (Role.LEADER, Cause.REMOVED): Role.FOLLOWER,
    **{(role, Cause.HIGHER_TERM): Role.FOLLOWER for role in Role},
}


MAX_APPLIED_PER_STEP: Final = 2_000
"""The most entries that a real server applies in one step. More are only due after a restart; the server then applies
them in several steps.
"""

_STATE_CLASSES = (FollowerState, PreCandidateState, CandidateState, LeaderState)
_S = TypeVar("_S", bound=BaseState)


class StandardStateMap:
    """The rules of each role, together with the application and the options. It has one instance of each state class.

    The methods of *mixin* replace those of every role. If the mixin extends the state class of one role, they replace
    those of that role only.
    """

    follower_state: type[FollowerState] = FollowerState
    pre_candidate_state: type[PreCandidateState] = PreCandidateState
    candidate_state: type[CandidateState] = CandidateState
    leader_state: type[LeaderState] = LeaderState
    guard: Guard | None = None  # only real servers have one

    def __init__(self, app: AppAPI, options: Options | None = None, *, mixin: type | None = None) -> None:
        classes = (self.follower_state, self.pre_candidate_state, self.candidate_state, self.leader_state)
        refuse_misspelled_rules(type(self), classes, mixin)
        self.app = app
        self.options = options if options is not None else Options()
        self.max_applied_per_step: int | None = None  # the most entries in one step; None: all
        self.chunker: SupportsChunkedState | None = (
            app if isinstance(app, SupportsChunkedState) else None
        )  # splits the application's state into the parts of a snapshot
        self.follower = _with_mixin(self.follower_state, mixin)(self)
        self.pre_candidate = _with_mixin(self.pre_candidate_state, mixin)(self)
        self.candidate = _with_mixin(self.candidate_state, mixin)(self)
        self.leader = _with_mixin(self.leader_state, mixin)(self)

    def for_server(self, chunker: Callable[[int], SupportsChunkedState] | None = None) -> Self:
        """Return the same rules with the options of real servers, for a driver that sends `ApplyCompleted`. If the
        application does not split its state into parts, *chunker* makes an object that does, for a given maximum of
        bytes per part.
        """
        states = self.with_options(self.options.for_servers())
        states.max_applied_per_step = MAX_APPLIED_PER_STEP
        if states.chunker is None and chunker is not None and states.options.batch_bytes:
            states.chunker = chunker(states.options.batch_bytes)
        return states

    def with_options(self, options: Options) -> Self:
        """Return the same rules with other *options*."""
        return self._copy_with(options=options)

    def with_guard(self, guard: Guard) -> Self:
        """Return the same rules with the *guard* of a real server."""
        return self._copy_with(guard=guard)

    def with_app(self, app: AppAPI) -> Self:
        """Return the same rules for another *app*."""
        return self._copy_with(app=app, chunker=app if isinstance(app, SupportsChunkedState) else None)

    def _copy_with(self, **changed: object) -> Self:
        states = copy.copy(self)
        vars(states).update(changed)
        states.follower, states.leader = type(self.follower)(states), type(self.leader)(states)
        states.pre_candidate, states.candidate = type(self.pre_candidate)(states), type(self.candidate)(states)
        return states

    def rules(self, state: ServerState) -> BaseState:
        """Return the rules for the role of *state*."""
        kind = type(state.data)  # each step asks several times, and members of an enumeration are slow to look up
        if kind is FollowerData:
            return self.follower
        if kind is LeaderData:
            return self.leader
        return self.candidate if kind is CandidateData else self.pre_candidate

    def event_for(self, command: Command) -> ClientRequest | ClientRead:
        """Return the event that hands *command* to a server: a `ClientRead` if it only reads and reads need no log
        entry, a `ClientRequest` otherwise. The first command of a client opens its session, which needs an entry.
        """
        app = self.app
        if self.options.sessions and command.serial == 1:
            return ClientRequest(command)
        reads = (
            self.options.linearizable_reads
            and isinstance(app, SupportsReadOnlyOperations)
            and app.only_reads(command.operation)
        )
        return ClientRead(command) if reads else ClientRequest(command)

    # Changes of role

    def become_pre_candidate(self, step: PendingStep) -> PendingStep:
        """Become a pre-candidate, or start another round of pre-votes. Term and vote stay (dissertation §9.6)."""
        data = PreCandidateData(votes=self.rules(step.state).first_votes(step.state))
        return _become(step, Cause.PRE_VOTE, data).mark(Mark.BECAME_PRECANDIDATE)

    def become_candidate(self, step: PendingStep) -> PendingStep:
        """Become a candidate of the next term, and vote for itself (§5.2)."""
        return self._become_candidate(step, Cause.ELECTION_TIMEOUT)

    def become_candidate_after_pre_vote(self, step: PendingStep) -> PendingStep:
        """Become a candidate, because a majority would vote for this server (dissertation §9.6)."""
        return self._become_candidate(step, Cause.PRE_VOTE_QUORUM)

    def become_candidate_on_timeout_now(self, step: PendingStep) -> PendingStep:
        """Become a candidate, because the leader transfers its leadership (dissertation §3.10)."""
        return self._become_candidate(step, Cause.TIMEOUT_NOW)

    def _become_candidate(self, step: PendingStep, cause: Cause) -> PendingStep:
        rules = self.rules(step.state)
        data = CandidateData(votes=rules.first_votes(step.state))
        step = rules.redirect_reads(step, None).store(term=step.term + 1, voted_for=step.state.identity)
        return _become(step, cause, data).mark(Mark.BECAME_CANDIDATE)

    def step_down(self, step: PendingStep, term: Term) -> PendingStep:
        """Become a follower of a later term, whose leader is not known yet (§5.1)."""
        return self._become_follower(step, Cause.HIGHER_TERM, term, leader=None)

    def follow_leader(self, step: PendingStep, leader: ServerId) -> PendingStep:
        """Become a follower of *leader*, because a candidate has found the leader of its term (§5.2)."""
        return self._become_follower(step.mark(Mark.CONCEDED_TO_LEADER), Cause.CURRENT_LEADER, step.term, leader)

    def step_down_without_quorum(self, step: PendingStep) -> PendingStep:
        """Become a follower in the same term, because a majority of followers is silent (dissertation §6.2)."""
        return self._become_follower(step, Cause.NO_QUORUM, step.term, leader=None)

    def step_down_when_removed(self, step: PendingStep) -> PendingStep:
        """Become a follower, because the committed configuration gives this leader no vote (dissertation §4.2.2)."""
        return self._become_follower(step, Cause.REMOVED, step.term, leader=None)

    def become_leader(self, step: PendingStep) -> PendingStep:
        """Become the leader, because a majority has voted for this candidate (§5.2)."""
        state = step.state
        progress = tuple(self.leader.initial_progress(state, peer) for peer in state.peers)
        step = _become(step, Cause.VOTE_QUORUM, LeaderData(progress)).mark(Mark.BECAME_LEADER)
        return self.leader.on_elected(step)

    def _become_follower(self, step: PendingStep, cause: Cause, term: Term, leader: ServerId | None) -> PendingStep:
        state, role, rules = step.state, step.state.role, self.rules(step.state)
        if role is Role.LEADER:
            step = _reply_unknown_to_pending(step).stop_timer(Timer.HEARTBEAT).start_timer(Timer.ELECTION)
        step = rules.redirect_reads(step, leader)
        if role is not Role.FOLLOWER:
            step = step.mark(Mark.BECAME_FOLLOWER)
        elif state.leader is not None:
            step = self.follower.stop_lease_timer(step)
        vote = rules.vote_after_step_down(state, term)
        return _become(step.store(term=term, voted_for=vote), cause, follower_data(leader))


def _become(step: PendingStep, cause: Cause, data: RoleData) -> PendingStep:
    """With the role whose own *data* is, which `TRANSITIONS` must allow."""
    after = step.change(data=data)
    before = step.state.role
    assert TRANSITIONS.get((before, cause)) is after.state.role, f"{cause.value} makes no {before} a {after.state.role}"
    return after


def _reply_unknown_to_pending(step: PendingStep) -> PendingStep:
    """Answer `Unknown` to the clients whose commands are not applied. A leader that steps down cannot know what becomes
    of them.
    """
    state = step.state
    pending = state.log.between(state.applied_index + 1, state.log.last_index)
    replies = tuple(
        Reply(entry.command.client, entry.command.serial, Unknown())
        for entry in pending
        if entry.term == state.term and isinstance(entry.command, Command)
    )
    waiting = state.data.pending_reconfiguration if isinstance(state.data, LeaderData) else None
    if waiting is not None:
        replies += (Reply(waiting.client, waiting.serial, Unknown()),)
    return step.reply(*replies).mark(Mark.LOST_PENDING_COMMANDS) if replies else step


def _with_mixin(rules: type[_S], mixin: type | None) -> type[_S]:
    """Add the methods of *mixin* to *rules*, unless *mixin* extends only state classes of other roles."""
    if mixin is None:
        return rules
    extended = [role for role in _STATE_CLASSES if issubclass(mixin, role)]
    if extended and not any(issubclass(rules, role) for role in extended):
        return rules
    return type(f"{mixin.__name__}{rules.__name__}", (mixin, rules), {"__reduce__": _reduce_mixed})


def _reduce_mixed(self: BaseState) -> tuple[object, ...]:
    """Pickle an instance by the two classes that its own was made of, because pickle finds classes by name."""
    mixin, rules = type(self).__bases__
    return _new_mixed, (mixin, rules), vars(self)


def _new_mixed(mixin: type, rules: type[_S]) -> _S:
    mixed = _with_mixin(rules, mixin)
    return mixed.__new__(mixed)
