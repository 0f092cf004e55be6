"""Bugs in elections: votes, terms, and what must survive a restart."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from attrs import evolve

from checker.model.properties import StepRule
from checker.model.system import ActorId, Deliver, Event, State, Step
from checker.raft.builtin.properties import RAFT_PROPERTIES, server_of
from checker.raft.mutants.base import Mutant
from raftframe import Configuration, DurableState, Log, ServerState, quorum
from raftframe.effects import WriteTermAndVote
from raftframe.ids import ServerId, Term
from raftframe.messages import Message, PreVote, RequestVote, RequestVoteResponse
from raftframe.server_state import CandidateData
from raftframe.states import BaseState, CandidateState
from raftframe.states.pending_step import PendingStep


def _won_by_a_majority(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
    server = server_of(before).state
    if server is None or not isinstance(server.data, CandidateData) or "became_leader" not in step.marks:
        return None
    voters = {*server.data.votes, *((event.source,) if isinstance(event, Deliver) else ())}
    if quorum.is_joint_quorum({str(voter) for voter in voters}, server.configuration.electorates):
        return None
    return f"{actor} became leader of term {server.term} with votes from {', '.join(sorted(map(str, voters)))}"


leads_by_a_majority = StepRule("leads_by_a_majority", _won_by_a_majority)


@Mutant(catalogue="A1", breaks="election_safety", steps=7, bounds={"timeouts": 3})
class CountsStaleVotes(BaseState):
    """A candidate counts a vote that was granted to it in an earlier term."""

    def is_stale(self, state: ServerState, message: Message) -> bool:
        return not isinstance(message, RequestVoteResponse) and super().is_stale(state, message)


@Mutant(
    catalogue="A2",
    breaks="leads_by_a_majority",
    steps=4,
    bounds={"timeouts": 1},
    servers=4,
    network="ever-sent",
    properties=(*RAFT_PROPERTIES, leads_by_a_majority),
)
class CountsDuplicateVotes(CandidateState):
    """A candidate counts a duplicated vote twice."""

    def votes_with(self, votes: Iterable[ServerId], voter: ServerId) -> tuple[ServerId, ...]:
        return (*votes, voter)

    def is_quorum(self, servers: Collection[ServerId], configuration: Configuration) -> bool:
        return len(servers) > len(configuration.voters) // 2


@Mutant(catalogue="A3", breaks="one_vote_per_term", steps=6, bounds={"timeouts": 2})
class ForgetsVoteOnStepDown(BaseState):
    """A candidate that concedes to the leader of its term forgets its vote for itself."""

    def vote_after_step_down(self, state: ServerState, term: Term) -> ServerId | None:
        return None


@Mutant(catalogue="A4", breaks="one_vote_per_term", steps=5, bounds={"timeouts": 2, "crashes": 1, "restarts": 1})
class ForgetsVoteOnRestart(BaseState):
    """A restarted server has forgotten whom it voted for."""

    def write_of_term_and_vote(self, state: ServerState) -> WriteTermAndVote:
        return WriteTermAndVote(state.term, None)


@Mutant(catalogue="A5", breaks="one_vote_per_term", steps=5, bounds={"timeouts": 2, "crashes": 1, "restarts": 1})
class ForgetsOwnVoteOnRestart(BaseState):
    """A restarted candidate has forgotten that it voted for itself."""

    def write_of_term_and_vote(self, state: ServerState) -> WriteTermAndVote:
        return WriteTermAndVote(state.term, None if state.voted_for == state.identity else state.voted_for)


@Mutant(catalogue="A6", breaks="monotonic_term", steps=3, bounds={"timeouts": 1, "crashes": 1, "restarts": 1})
class ForgetsTermOnRestart(BaseState):
    """A restarted server begins with term 0."""

    def restore_durable_state(self, stored: DurableState) -> DurableState:
        return evolve(stored, term=0, voted_for=None)


@Mutant(catalogue="A7", breaks="leader_completeness", steps=9, bounds={"timeouts": 2, "commands": 1})
class IgnoresCandidateLog(BaseState):
    """A candidate without the committed entries is elected."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return True


@Mutant(
    catalogue="A8",
    breaks="leader_completeness",
    steps=10,
    bounds={"timeouts": 2, "commands": 1},
    initial_logs={"s1": (1, 1)},
    initial_term=1,
)
class ComparesLogLengthOnly(BaseState):
    """A longer log of an older term beats a shorter one with committed entries."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return message.last_log_index >= log.last_index


@Mutant(breaks="one_vote_per_term", steps=3, bounds={"timeouts": 2})
class VotesForEverybody(BaseState):
    """A server votes for two candidates of one term."""

    def may_vote_for(self, state: ServerState, candidate: ServerId) -> bool:
        return True


@Mutant(breaks="leader_completeness", steps=9, bounds={"timeouts": 2, "commands": 1})
class ClaimsANewerLog(BaseState):
    """A candidate claims a newer log than it has."""

    def request_for(self, state: ServerState, voter: ServerId) -> RequestVote:
        return evolve(
            super().request_for(state, voter), last_log_index=state.log.last_index + 1, last_log_term=state.term
        )


@Mutant(catalogue="A12", breaks="election_safety", steps=6, bounds={"timeouts": 2}, servers=4)
class LeadsWithHalf(BaseState):
    """Two of four servers count as a majority."""

    def is_quorum(self, servers: Collection[ServerId], configuration: Configuration) -> bool:
        return len(servers) >= len(configuration.voters) // 2


@Mutant(breaks="election_safety", steps=6, bounds={"timeouts": 2})
class CountsRefusals(CandidateState):
    """A refused vote counts as granted."""

    def on_request_vote_response(self, step: PendingStep, message: RequestVoteResponse) -> PendingStep:
        return super().on_request_vote_response(step, evolve(message, granted=True))
