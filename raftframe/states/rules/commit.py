"""Commit: which entries a leader may take for committed (Raft §5.3, §5.4.2)."""

from __future__ import annotations

from raftframe import quorum
from raftframe.entries import Entry
from raftframe.ids import Index, ServerId
from raftframe.marks import Mark
from raftframe.server_state import LeaderData, ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.applying import LogApplication


class Commitment(LogApplication):
    """Rules by which a leader counts acknowledgements."""

    def advance_commit(self, step: PendingStep) -> PendingStep:
        """Commit the entries that a majority has stored, if §5.4.2 allows it."""
        index = self.index_on_quorum(step.state)
        if index <= step.state.commit_index:
            return step
        if not self.may_commit(step.state, index):
            return step.mark(Mark.HELD_OLD_TERM_ENTRY)
        return self.commit_to(step, index)

    def index_on_quorum(self, state: ServerState) -> Index:
        """Return the highest index that a majority has stored, including this server (§5.3). A joint configuration
        takes a majority of both halves (dissertation §4.3).
        """
        acked = match_indexes(state)
        acked[state.identity] = self.own_acknowledged_index(state)
        return quorum.jointly_committed_index(acked, state.configuration.electorates)

    def own_acknowledged_index(self, state: ServerState) -> Index:
        """Return the last index of the leader's own log that counts. All of it does, because a step writes and syncs
        before it sends. With `async_storage` only the stored part counts (dissertation §10.2.1).
        """
        return state.log.last_index if state.stable is None else state.stable.index

    def may_commit(self, state: ServerState, index: Index) -> bool:
        """Return whether the entry at *index* is of the leader's own term. Entries of earlier terms are only committed
        together with such an entry (§5.4.2, figure 8).
        """
        return state.log.term_at(index) == state.term

    def must_reply(self, state: ServerState, entry: Entry) -> bool:
        """Return whether this leader accepted the command: it accepted all entries of its own term."""
        return entry.term == state.term


def leader_data(state: ServerState) -> LeaderData:
    """Return the leader's part of *state*."""
    assert isinstance(state.data, LeaderData), f"{state.identity} does not lead"
    return state.data


def match_indexes(state: ServerState) -> dict[ServerId, Index]:
    """Return a leader's `matchIndex` of each follower."""
    return {progress.server: progress.match_index for progress in leader_data(state).progress}
