"""Bugs of pre-votes, check quorum and leadership transfer. Most violate no property, but prevent progress.

Such a mutant has a goal. The correct rules reach it within the bounds, in `steps` actions. With the bug, no reachable
state satisfies it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from attrs import evolve

from checker.model.properties import Predicate, StepRule
from checker.model.system import ActorId, Deliver, Event, State, Step
from checker.raft.builtin.properties import RAFT_PROPERTIES, server_of
from checker.raft.mutants.base import S1_LEADS, Mutant
from raftframe import Options, Role, ServerState
from raftframe.effects import Timer
from raftframe.entries import Entry
from raftframe.ids import Index, ServerId
from raftframe.log import Log
from raftframe.marks import Mark
from raftframe.messages import (
    AppendEntries,
    AppendEntriesResponse,
    Message,
    PreVote,
    PreVoteResponse,
    RequestVote,
    Response,
)
from raftframe.server_state import PreCandidateData
from raftframe.states import BaseState, LeaderState, PreCandidateState
from raftframe.states.pending_step import PendingStep

PLAIN = Options(noop=False, announce_commit=False)
PREVOTE = evolve(PLAIN, prevote=True)
CHECKED = evolve(PLAIN, check_quorum=True)
BOTH = evolve(PLAIN, prevote=True, check_quorum=True)


# Step rules


def _no_command_during_transfer(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    server = server_of(before).state
    transferring = server is not None and getattr(server.data, "successor", None) is not None
    return (
        f"{actor} accepted a command during a leadership transfer"
        if transferring and "accepted_command" in step.marks
        else None
    )


def _no_pre_vote_of_a_leader(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    server = server_of(before).state
    if server is None or server.role is not Role.LEADER or not isinstance(event, Deliver):
        return None
    sent = [send.message for send in step.sends if isinstance(send.message, PreVoteResponse)]
    return f"{actor} granted a pre-vote while it was leader" if any(one.granted for one in sent) else None


transfer_is_quiet = StepRule("transfer_is_quiet", _no_command_during_transfer)
leader_gives_no_pre_vote = StepRule("leader_gives_no_pre_vote", _no_pre_vote_of_a_leader)


# Goals


def _goal(name: str, holds: Callable[[Mapping[Any, ServerState | None]], bool]) -> Predicate:
    return Predicate(name, lambda views, _history: holds(views), lambda _actor, state: server_of(state).state)


def _goal_of(server: str, name: str, holds: Callable[[ServerState], bool]) -> Predicate:
    """Return the goal that *server* is up, in a state for which *holds* is true."""
    return _goal(name, lambda servers: (state := servers[server]) is not None and holds(state))


def _is(state: ServerState | None, role: Role, term: int | None = None) -> bool:
    return state is not None and state.role is role and term in (None, state.term)


somebody_leads = _goal("somebody_leads", lambda servers: any(_is(one, Role.LEADER) for one in servers.values()))
s1_leads_again = _goal("s1_leads_again", lambda servers: _is(servers["s1"], Role.LEADER, 2))
s2_takes_over = _goal("s2_takes_over", lambda servers: _is(servers["s2"], Role.LEADER, 2))
s1_gives_up = _goal("s1_gives_up", lambda servers: _is(servers["s1"], Role.FOLLOWER, 1))
s1_learns_the_term = _goal_of("s1", "s1_learns_the_term", lambda state: state.term == 2)

s1_commits_again = _goal_of("s1", "s1_commits_again", lambda state: state.commit_index > 1)
s1_has_committed = _goal_of("s1", "s1_has_committed", lambda state: state.commit_index > 0)
s1_has_the_entry = _goal_of("s1", "s1_has_the_entry", lambda state: state.log.last_index > 0)
s2_follows_s1 = _goal_of("s2", "s2_follows_s1", lambda state: state.leader == "s1")

S2_FOLLOWS = (S1_LEADS, "AppendEntries s1 s2 ; AppendEntriesResponse s2 s1")
STUCK_CANDIDATE = (
    "timeout s1 ; RequestVote s1 s2 ; RequestVote s1 s3 ; RequestVoteResponse s2 s1",
    "AppendEntries s1 s2 ; timeout s3",
)


@Mutant(catalogue="F4", options=PREVOTE, breaks="election_safety", steps=6, bounds={"timeouts": 2})
class CountsPreVotesAsVotes(BaseState):
    """A candidate begins with the pre-votes that it had."""

    def first_votes(self, state: ServerState) -> tuple[ServerId, ...]:
        return state.data.votes if isinstance(state.data, PreCandidateData) else super().first_votes(state)


@Mutant(catalogue="F1", options=PREVOTE, goal=somebody_leads, steps=5, bounds={"timeouts": 2})
class GrantsPreVotesForItsOwnTerm(BaseState):
    """A granted pre-vote names the term of the voter and not the next one, so it never counts."""

    def on_pre_vote(self, step: PendingStep, message: PreVote) -> PendingStep:
        step = super().on_pre_vote(step, message)
        return evolve(step, sends=tuple(evolve(response, term=step.term) for response in step.sends))


@Mutant(
    catalogue="F2",
    options=PREVOTE,
    goal=somebody_leads,
    steps=8,
    servers=2,
    initial_logs={"s1": (), "s2": (1,)},
    initial_terms={"s1": 5, "s2": 1},
    bounds={"timeouts": 4},
)
class IgnoresStalePreVotes(BaseState):
    """A server behind in term, with the longer log, never learns the term, and no leader is elected."""

    def on_stale_message(self, step: PendingStep, message: Message) -> PendingStep:
        return step if isinstance(message, PreVote) else super().on_stale_message(step, message)


@Mutant(
    catalogue="F3",
    options=BOTH,
    goal=somebody_leads,
    steps=4,
    servers=2,
    prelude=("timeout s1", "timeout s2"),
    bounds={"timeouts": 2},
)
class RefusesAmongPreCandidates(PreCandidateState):
    """Two pre-candidates reject each other because they stick to a dead leader."""

    def pre_vote_objection(self, state: ServerState, message: PreVote) -> Mark | None:
        return Mark.STUCK_TO_LEADER


@Mutant(
    catalogue="F6",
    options=CHECKED,
    goal=s1_learns_the_term,
    steps=2,
    prelude=STUCK_CANDIDATE,
    bounds={"heartbeats": 1},
)
class IgnoresStaleAppends(BaseState):
    """A candidate with a higher term ignores the leader, and is ignored by everybody."""

    def on_stale_message(self, step: PendingStep, message: Message) -> PendingStep:
        return step if isinstance(message, AppendEntries) else super().on_stale_message(step, message)


@Mutant(catalogue="F7", options=CHECKED, goal=somebody_leads, steps=3, bounds={"timeouts": 2})
class SticksToNoLeader(BaseState):
    """A server that knows no leader refuses to vote, and no leader is elected."""

    def sticks_to_leader(self, state: ServerState, candidate: ServerId) -> bool:
        return self.states.options.check_quorum and state.leader != candidate


@Mutant(
    catalogue="A19",
    options=CHECKED,
    goal=s1_leads_again,
    steps=5,
    servers=2,
    prelude=S2_FOLLOWS,
    bounds={"timeouts": 1, "crashes": 1, "restarts": 1},
)
class RefusesItsOwnLeader(BaseState):
    """A restarted leader cannot be elected again, because its followers stick to it."""

    def sticks_to_leader(self, state: ServerState, candidate: ServerId) -> bool:
        return self.states.options.check_quorum and state.leader is not None


@Mutant(
    catalogue="F12",
    options=evolve(CHECKED, transfer=True),
    goal=s2_takes_over,
    steps=4,
    servers=2,
    prelude=S2_FOLLOWS,
    bounds={"transfers": 1},
)
class RefusesTheSuccessor(BaseState):
    """The target of a leadership transfer gets no votes, because the others stick to the leader."""

    def is_disruptive(self, state: ServerState, message: Message) -> bool:
        return isinstance(message, RequestVote) and self.sticks_to_leader(state, message.source)


@Mutant(
    catalogue="F9",
    options=CHECKED,
    goal=s1_gives_up,
    steps=1,
    prelude=(S1_LEADS,),
    bounds={"timeouts": 1},
)
class NeverLosesQuorum(LeaderState):
    """A leader that reaches no follower does not step down."""

    def has_active_majority(self, state: ServerState) -> bool:
        return True


@Mutant(
    catalogue="F11",
    options=evolve(PLAIN, transfer=True),
    breaks="transfer_is_quiet",
    steps=5,
    bounds={"timeouts": 1, "transfers": 1, "commands": 1},
    properties=(*RAFT_PROPERTIES, transfer_is_quiet),
)
class TakesCommandsMeanwhile(LeaderState):
    """A leader accepts commands during a transfer, and its successor's log is behind again."""

    def takes_commands(self, state: ServerState) -> bool:
        return True


@Mutant(
    catalogue="F10",
    options=PREVOTE,
    breaks="leader_gives_no_pre_vote",
    steps=7,
    bounds={"timeouts": 2},
    properties=(*RAFT_PROPERTIES, leader_gives_no_pre_vote),
)
class LeaderGivesPreVotes(LeaderState):
    """A leader gives a pre-vote to another server."""

    def pre_vote_objection(self, state: ServerState, message: PreVote) -> Mark | None:
        return super(LeaderState, self).pre_vote_objection(state, message)


@Mutant(options=evolve(PLAIN, transfer=True), goal=s2_takes_over, steps=4, prelude=S2_FOLLOWS, bounds={"transfers": 1})
class NeverHandsOver(LeaderState):
    """A leader whose successor is ready sends no TimeoutNow."""

    def is_ready_to_lead(self, state: ServerState, server: ServerId) -> bool:
        return False


@Mutant(
    catalogue="A21",
    goal=s1_learns_the_term,
    options=CHECKED,
    steps=2,
    prelude=STUCK_CANDIDATE,
    bounds={"heartbeats": 1},
)
class IgnoresTheTermOfAnswers(LeaderState):
    """A leader does not step down although every response has a later term."""

    def is_newer(self, state: ServerState, message: Message) -> bool:
        return not isinstance(message, Response) and super().is_newer(state, message)


@Mutant(
    catalogue="F15",
    goal=somebody_leads,
    steps=3,
    initial_logs={"s1": (1,), "s2": (1,), "s3": (1,)},
    initial_term=1,
    bounds={"timeouts": 2},
)
class StandsWithoutItsTerm(BaseState):
    """Candidates claim logs that end in term 0, and servers with entries do not vote for them."""

    def request_for(self, state: ServerState, voter: ServerId) -> RequestVote:
        return evolve(super().request_for(state, voter), last_log_term=0)


@Mutant(
    catalogue="F14",
    options=Options(announce_commit=False),
    goal=s1_has_committed,
    steps=5,
    initial_logs={"s1": (1,), "s2": (1,), "s3": (1,)},
    initial_term=1,
    bounds={"timeouts": 1, "heartbeats": 1},
)
class BeginsWithoutAnEntry(LeaderState):
    """A new leader appends nothing, and an entry that a majority has is never committed."""

    def on_elected(self, step: PendingStep) -> PendingStep:
        return self.replicate(self.begin_quorum_check(step).start_timer(Timer.HEARTBEAT))


@Mutant(
    catalogue="C3",
    goal=s1_has_committed,
    steps=6,
    initial_logs={"s1": (1,), "s2": (1,), "s3": (1,)},
    initial_term=1,
    bounds={"timeouts": 1, "commands": 1},
)
class StopsAtAnOldEntry(LeaderState):
    """An entry of an earlier term keeps those of this one from being committed."""

    def may_commit(self, state: ServerState, index: Index) -> bool:
        fresh = range(state.commit_index + 1, index + 1)
        return all(state.log.term_at(one) == state.term for one in fresh)


@Mutant(
    catalogue="A8",
    goal=somebody_leads,
    steps=3,
    servers=2,
    initial_logs={"s1": (1, 1), "s2": (2,)},
    initial_term=2,
    bounds={"timeouts": 2},
)
class RefusesShorterLogs(BaseState):
    """A candidate with the newer log gets no vote from a server with the longer one, and no leader is elected."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return super().candidate_log_is_up_to_date(log, message) and message.last_log_index >= log.last_index


@Mutant(
    goal=s1_has_the_entry,
    steps=6,
    initial_logs={"s2": (1,), "s3": (1,)},
    initial_term=1,
    bounds={"timeouts": 1, "heartbeats": 1},
)
class CreditsTheLastFollower(LeaderState):
    """A leader credits every response to its last follower, and never repairs the log of another."""

    def on_append_entries_response(self, step: PendingStep, message: AppendEntriesResponse) -> PendingStep:
        return super().on_append_entries_response(step, evolve(message, source=step.state.peers[-1]))


@Mutant(
    catalogue="C15",
    options=evolve(PLAIN, progress=True),
    goal=s2_follows_s1,
    steps=2,
    prelude=(S1_LEADS, "crash s2 ; AppendEntries s1 s2 ; restart s2"),
    bounds={"heartbeats": 1},
)
class WaitsForLostProbes(LeaderState):
    """A leader sends no heartbeat to a follower whose response it waits for, and waits forever if that was lost."""

    def send_heartbeats(self, step: PendingStep) -> PendingStep:
        return self.replicate(step)


@Mutant(
    catalogue="C14",
    goal=s1_has_the_entry,
    steps=6,
    initial_logs={"s2": (1,), "s3": (1,)},
    initial_term=1,
    bounds={"timeouts": 1},
)
class NeverSendsTheFirstEntry(LeaderState):
    """A follower that needs the first entry of the leader's log gets empty messages forever."""

    def next_batch(self, log: Log, next_index: Index) -> tuple[Entry, ...]:
        return () if next_index == log.base_index + 1 else super().next_batch(log, next_index)


@Mutant(
    catalogue="A22",
    goal=s1_learns_the_term,
    steps=3,
    servers=2,
    initial_term=2,
    initial_terms={"s1": 0},
    bounds={"timeouts": 1},
)
class IgnoresStaleCandidates(BaseState):
    """A candidate of an earlier term gets no response, and does not learn the term."""

    def on_stale_message(self, step: PendingStep, message: Message) -> PendingStep:
        return step if isinstance(message, RequestVote) else super().on_stale_message(step, message)


@Mutant(
    catalogue="A17",
    breaks="votes_restart_the_timer",
    checks_timers=True,
    steps=2,
    options=PLAIN,
    bounds={"timeouts": 1},
)
class StandsAgainstItsCandidate(BaseState):
    """A voter does not reset its election timer, and soon campaigns against the candidate that it has voted for."""

    def on_request_vote(self, step: PendingStep, message: RequestVote) -> PendingStep:
        return evolve(super().on_request_vote(step, message), timers=step.timers)


@Mutant(
    catalogue="A18",
    breaks="votes_restart_the_timer",
    checks_timers=True,
    steps=2,
    options=PREVOTE,
    bounds={"timeouts": 1},
)
class WaitsForPreCandidates(BaseState):
    """A server restarts its election timer for each pre-vote, and the next election comes later."""

    def on_pre_vote(self, step: PendingStep, message: PreVote) -> PendingStep:
        return super().on_pre_vote(step, message).start_timer(Timer.ELECTION)
