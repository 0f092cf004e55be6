"""The rules of a follower: store the leader's entries (Raft §5.3)."""

from __future__ import annotations

from raftframe.entries import Entry
from raftframe.ids import Index, Term
from raftframe.log import Log
from raftframe.marks import Mark
from raftframe.messages import AppendEntries, AppendEntriesResponse, TimeoutNow
from raftframe.server_state import FollowerData, Role, ServerState
from raftframe.states.base_state import BaseState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.flow import last_index_up_to_term
from raftframe.states.rules.leader_stickiness import may_back_lease
from raftframe.states.rules.linearizable_reads import FollowerReads
from raftframe.states.rules.snapshots import SnapshotInstallation


class FollowerState(FollowerReads, SnapshotInstallation, BaseState):
    """The rules of a follower, which responds to the leader and to candidates. If they are silent, it campaigns."""

    role = Role.FOLLOWER

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        """Append the entries if the entry before them matches. Answer with the last index at which both logs are known
        to be equal.
        """
        step = self.hear_from_leader(step, message.source)
        if step.state.reads:
            step = self.retry_read_index(step, message)
        log = step.state.log
        if message.previous_index < log.base_index:
            if message.last_index <= log.base_index:
                return self._answer(step, message, True, message.last_index)
            message = self.without_covered(log, message)
        if not self.previous_entry_matches(log, message):
            return self.reject(step.mark(Mark.REJECTED_PREVIOUS_ENTRY), message)
        merged = self.merge_entries(log, message)
        if not merged.starts_with(log.up_to(step.state.commit_index)):
            # No correct leader sends a message that would truncate committed entries, so the follower ignores it.
            return step.mark(Mark.REFUSED_TO_CUT_COMMITTED)
        step = self._store(step, log, merged, kept=message.previous_index)
        commit_index = self.learned_commit_index(step.state, message)
        if commit_index != step.state.commit_index:
            step = self.commit_to(step, commit_index)
        return self._answer(step, message, True, self.acknowledged_index(step.state, message))

    def on_timeout_now(self, step: PendingStep, message: TimeoutNow) -> PendingStep:
        """Start an election immediately, without pre-votes, because the leader transfers its leadership (dissertation
        §3.10).
        """
        if not self.states.options.transfer or not self.may_campaign(step.state):
            return step.mark(Mark.IGNORED_ORDER)
        step = self.stop_lease_timer(step.mark(Mark.TOOK_OVER))
        return self.campaign(self.states.become_candidate_on_timeout_now(step), transfer=True)

    def on_lease_timeout(self, step: PendingStep) -> PendingStep:
        """Forget the leader, which has been silent for the shortest election timeout (dissertation §4.2.3)."""
        if step.state.leader is None and not may_back_lease(step.state):
            return super().on_lease_timeout(step)
        return self.forget_leader(step, Mark.LEASE_ENDED)

    def on_election_timeout(self, step: PendingStep) -> PendingStep:
        """End the wait after a restart, which is never longer than an election timeout, and go on as any server."""
        return super().on_election_timeout(step.change(data=FollowerData()) if may_back_lease(step.state) else step)

    def on_forget_leader(self, step: PendingStep) -> PendingStep:
        """Forget the leader because an operator says so. Term and election timer stay, and the next message makes the
        leader known again.
        """
        if step.state.leader is None or not self.may_forget_leader():
            return super().on_forget_leader(step)
        return self.forget_leader(step, Mark.FORGOT_LEADER)

    def forget_leader(self, step: PendingStep, why: Mark) -> PendingStep:
        """Become a follower without a known leader."""
        return self.stop_lease_timer(step).change(data=FollowerData()).mark(why)

    def reject(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        """Reject the entries, and name the index that did not match. With the option `reject_hint`, also name the last
        entry that may be equal in both logs (§5.3).
        """
        hint = (0, 0)
        if self.states.options.reject_hint:
            index = self.hinted_index(step.state.log, message)
            hint = index, step.state.log.term_at(index)
        return self._answer(step, message, False, message.previous_index, hint)

    def _store(self, step: PendingStep, log: Log, merged: Log, kept: Index) -> PendingStep:
        if merged is log:
            return step
        if not merged.starts_with(log):
            step = step.mark(Mark.TRUNCATED_SUFFIX)
        return self.replace_log(step, merged, kept).mark(Mark.APPENDED_ENTRIES)

    def _answer(
        self, step: PendingStep, message: AppendEntries, success: bool, index: Index, hint: tuple[Index, Term] = (0, 0)
    ) -> PendingStep:
        state = step.state
        return step.send(
            AppendEntriesResponse(state.identity, message.source, state.term, success, index, message.read_round, *hint)
        )

    # Rules

    def hinted_index(self, log: Log, message: AppendEntries) -> Index:
        """Return the last entry that may be in the leader's log too. Entries of later terms than the leader's cannot be
        (§5.3).
        """
        return last_index_up_to_term(log, message.previous_index, message.previous_term)

    def may_forget_leader(self) -> bool:
        """Return whether an operator may make this server forget its leader. With `lease_reads` that is unsafe, because
        the leader's lease relies on leader stickiness (dissertation §6.4.1).
        """
        return self.states.options.forget_leader and not self.states.options.lease_reads

    def previous_entry_matches(self, log: Log, message: AppendEntries) -> bool:
        """Return whether the log contains the entry before the new ones, with the same term: the consistency check
        (§5.3).
        """
        index = message.previous_index
        return index <= log.last_index and log.term_at(index) == message.previous_term

    def merge_entries(self, log: Log, message: AppendEntries) -> Log:
        """Add the new entries to *log*. Remove old entries only from the first conflict on, because a late message must
        not undo a later one (figure 2, rules 3 and 4).
        """
        for offset, entry in enumerate(message.entries):
            index = message.previous_index + 1 + offset
            if index > log.last_index or self.conflicts_with(log, index, entry, message):
                return log.up_to(index - 1).followed_by(message.entries[offset:])
        return log

    def conflicts_with(self, log: Log, index: Index, entry: Entry, message: AppendEntries) -> bool:
        """Return whether the entry at *index* has another term than *entry*, and so is another entry (§5.3)."""
        return log.term_at(index) != entry.term

    def learned_commit_index(self, state: ServerState, message: AppendEntries) -> Index:
        """Return the commit index after *message*. It covers only entries that this message has verified, and never
        decreases (figure 2, rule 5).
        """
        return max(state.commit_index, min(message.commit_index, message.last_index))

    def acknowledged_index(self, state: ServerState, message: AppendEntries) -> Index:
        """Return the last index that *message* has verified. Later entries may differ from the leader's log."""
        return message.last_index
