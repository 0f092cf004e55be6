"""The rules of a pre-candidate: find out whether it would win an election (dissertation §9.6)."""

from __future__ import annotations

from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import PreVoteResponse
from raftframe.server_state import PreCandidateData, Role, ServerState
from raftframe.states.base_state import BaseState
from raftframe.states.pending_step import PendingStep


class PreCandidateState(BaseState):
    """The rules of a pre-candidate, which waits for pre-votes.

    It becomes a candidate with a majority, follows a leader of its term, and asks again after a timeout.
    """

    role = Role.PRE_CANDIDATE

    def on_pre_vote_response(self, step: PendingStep, message: PreVoteResponse) -> PendingStep:
        """Count the pre-vote, if it was granted for the next term."""
        if not message.granted:
            return step
        if not self.is_about_next_term(step.state, message):
            return step.mark(Mark.IGNORED_RESPONSE)
        votes = self.votes_with(self.pre_votes(step.state), message.source)
        return self.count_pre_votes(step.change(data=PreCandidateData(votes)).mark(Mark.COUNTED_PREVOTE))

    def count_pre_votes(self, step: PendingStep) -> PendingStep:
        """Start an election if a majority would vote for this server."""
        supported = self.is_quorum(self.pre_votes(step.state), step.state.configuration)
        return self.campaign(self.states.become_candidate_after_pre_vote(step)) if supported else step

    # Rules

    def pre_votes(self, state: ServerState) -> tuple[ServerId, ...]:
        """Return the servers that would vote for this one."""
        assert isinstance(state.data, PreCandidateData)
        return state.data.votes

    def is_about_next_term(self, state: ServerState, message: PreVoteResponse) -> bool:
        """Return whether the pre-vote is for the term in which this server would become a candidate now. It may be of
        an earlier round.
        """
        return message.term == state.term + 1
