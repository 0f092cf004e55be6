"""The rules of a candidate: count votes (Raft §5.2)."""

from __future__ import annotations

from raftframe.completions import StorageCompleted
from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import RequestVoteResponse
from raftframe.server_state import CandidateData, Role, ServerState
from raftframe.states.base_state import BaseState
from raftframe.states.pending_step import PendingStep


class CandidateState(BaseState):
    """The rules of a candidate, which waits for votes.

    It becomes leader with a majority, follows another leader of its term, and tries again after a timeout.
    """

    role = Role.CANDIDATE

    def on_request_vote_response(self, step: PendingStep, message: RequestVoteResponse) -> PendingStep:
        """Count the vote, if it was granted."""
        if not message.granted:
            return step
        votes = self.votes_with(self.votes(step.state), message.source)
        return self.count_votes(step.change(data=CandidateData(votes)).mark(Mark.COUNTED_VOTE))

    def count_votes(self, step: PendingStep) -> PendingStep:
        """Become leader if a majority has voted for this server."""
        won = self.is_quorum(self.votes(step.state), step.state.configuration)
        return self.states.become_leader(step) if won and not self.waits_for_own_vote(step.state) else step

    def on_stored(self, step: PendingStep, completion: StorageCompleted) -> PendingStep:
        """Record what is stored, and count the votes again if the candidate has waited for its own."""
        waited = self.waits_for_own_vote(step.state)
        step = super().on_stored(step, completion)
        return self.count_votes(step) if waited else step

    # Rules

    def votes(self, state: ServerState) -> tuple[ServerId, ...]:
        """Return the servers that have voted for this one in this term."""
        assert isinstance(state.data, CandidateData)
        return state.data.votes

    def waits_for_own_vote(self, state: ServerState) -> bool:
        """Return whether this candidate's only vote is its own, and is not stored yet (dissertation §10.2.1).

        A crash would undo that vote, and the server could give it to a former or future voter, which would lead the
        same term. The votes of others prove that the own one is stored, because requests leave only after it.
        """
        return state.stable is not None and len(self.votes(state)) == 1 and not self.has_stored_leadership(state)
