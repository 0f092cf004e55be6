"""Replication: a leader makes its followers' logs equal to its own (Raft §5.3)."""

from __future__ import annotations

from raftframe.configuration import Configuration
from raftframe.entries import Command, Entry, Noop
from raftframe.fast_evolve import fast_evolve
from raftframe.ids import Index, ServerId
from raftframe.log import Log
from raftframe.marks import Mark
from raftframe.messages import Acknowledgement, AppendEntries, AppendEntriesResponse, InstallSnapshot
from raftframe.server_state import Progress, ServerState
from raftframe.sizes import LEAST_ENTRY_BYTES, count_within
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data
from raftframe.states.rules.configuration import ConfigurationRules
from raftframe.states.rules.repetition import Repetition
from raftframe.states.rules.snapshot_transfer import SnapshotTransfer


class Replication(SnapshotTransfer, Repetition, ConfigurationRules):
    """Rules by which a leader sends entries and records what each follower has."""

    def append(self, step: PendingStep, *commands: Command | Noop | Configuration) -> PendingStep:
        """Append *commands* to the log. A leader never changes or removes its entries (leader append-only, §5.3)."""
        log, term = step.state.log, step.term
        appended = log.followed_by([Entry(term, command) for command in commands])
        return self.replace_log(step, appended, kept=log.last_index)

    def replicate_new(self, step: PendingStep) -> PendingStep:
        """Send the entries that were just appended. A server that is a majority by itself commits them immediately."""
        step = self.replicate(step)
        return self.advance_commit(step.mark(Mark.SENT_NEW_ENTRIES) if step.state.peers else step)

    def replicate(self, step: PendingStep) -> PendingStep:
        """Send every follower the entries that it lacks, or an empty heartbeat."""
        return self.send_to_followers(step, *(self.message_for(step.state, peer) for peer in step.state.peers))

    def send_entries(self, step: PendingStep, follower: ServerId) -> PendingStep:
        """Send *follower* the entries that it lacks, or an empty heartbeat."""
        return self.send_to_followers(step, self.message_for(step.state, follower))

    def send_to_followers(self, step: PendingStep, *messages: AppendEntries | InstallSnapshot) -> PendingStep:
        """Send *messages* without the entries that were sent twice, and count the others."""
        trimmed: list[AppendEntries | InstallSnapshot] = []
        for message in messages:
            if isinstance(message, AppendEntries) and message.entries:
                before = leader_data(step.state).of(message.target)
                shorter = self.without_repeated(before, message)
                after = self.progress_after_copy(before, shorter)
                step = step if after is before else self.with_progress(step, after)
                trimmed.append(shorter)
            else:
                trimmed.append(message)
        return super().send_to_followers(step, *trimmed)

    def send_rest(self, step: PendingStep, before: Progress) -> PendingStep:
        """Send the remaining entries, if any, to the follower that has just responded. *before* is its progress before
        that.
        """
        progress = leader_data(step.state).of(before.server)
        if progress.next_index > step.state.log.last_index and not progress.snapshot:
            return step
        return step if self.has_only_repeated(step.state, progress) else self.send_entries(step, before.server)

    def has_only_repeated(self, state: ServerState, progress: Progress) -> bool:
        """Return whether the next message for the follower would carry only entries that were sent twice."""
        if progress.repeated < progress.next_index or self.needs_snapshot(state, progress):
            return False
        return self.entries_for(state, progress.server).last_index <= progress.repeated

    def message_for(self, state: ServerState, follower: ServerId) -> AppendEntries | InstallSnapshot:
        """Return the next message for *follower*: entries, or a part of the snapshot (§7)."""
        progress = leader_data(state).of(follower)
        if self.needs_snapshot(state, progress):
            return self.part_for(state, progress, self.round_for(state, progress))
        return self.entries_for(state, follower)

    def entries_for(self, state: ServerState, follower: ServerId) -> AppendEntries:
        """Return a message with the next entries for *follower*, up to the batch size."""
        next_index = leader_data(state).of(follower).next_index
        return self.message_with(state, follower, self.next_batch(state.log, next_index))

    def message_with(self, state: ServerState, follower: ServerId, entries: tuple[Entry, ...]) -> AppendEntries:
        """Return a message with *entries*, which are the next ones for *follower*. Without entries it is a
        heartbeat.
        """
        progress = leader_data(state).of(follower)
        previous = progress.next_index - 1
        return AppendEntries(
            state.identity,
            follower,
            state.term,
            previous,
            state.log.term_at(previous),
            entries,
            state.commit_index,
            self.round_for(state, progress),
        )

    def next_batch(self, log: Log, next_index: Index) -> tuple[Entry, ...]:
        """Return the entries from *next_index* on that fit into one message: at least one, if there are any."""
        options, last = self.states.options, log.last_index
        if options.batch is not None:
            last = min(last, next_index - 1 + options.batch)
        if not options.batch_bytes:
            return log.between(next_index, last)
        last = min(last, next_index + options.batch_bytes // LEAST_ENTRY_BYTES)  # more entries cannot fit
        entries = log.between(next_index, last)
        return entries if len(entries) < 2 else entries[: count_within(entries, options.batch_bytes)]

    def latest_read_round(self, state: ServerState) -> int:
        """Return the number of the latest heartbeat round that a read waits for, or 0. Every message to a follower
        carries it.
        """
        rounds = leader_data(state).rounds
        return max(one.number for one in rounds) if rounds else 0

    def round_for(self, state: ServerState, progress: Progress) -> int:
        """Return the round that a message to the follower carries, and that its response repeats."""
        return max(self.latest_read_round(state), progress.first_round)

    def progress_after_storing(self, state: ServerState, progress: Progress, match_index: Index) -> Progress:
        """Return *progress* after the follower has stored the entries up to *match_index*."""
        next_index = max(progress.next_index, match_index + 1)
        progress = fast_evolve(progress, next_index=next_index, match_index=match_index)
        return self.progress_after_snapshot(state, progress) if progress.snapshot else progress

    def with_progress(self, step: PendingStep, progress: Progress) -> PendingStep:
        """Replace what the leader knows of one follower by *progress*."""
        return step.change(data=leader_data(step.state).with_progress(progress))

    def initial_progress(self, state: ServerState, follower: ServerId) -> Progress:
        """Return the progress that a new leader assumes: the follower needs no entries, and has acknowledged none
        (figure 2, "reinitialized after election").
        """
        return Progress(follower, next_index=state.log.last_index + 1, match_index=0)

    def acknowledges_unsent_entries(self, state: ServerState, message: AppendEntriesResponse) -> bool:
        """Return whether *message* names an index that this leader has never sent. Its log only grows, so the message
        is malformed (§5.3).
        """
        return message.index > state.log.last_index

    def is_fresh_rejection(self, progress: Progress, message: AppendEntriesResponse) -> bool:
        """Return whether *message* rejects the latest attempt. An older rejection is no news, and says nothing about
        what is stored now.
        """
        return progress.match_index < message.index == progress.next_index - 1

    def next_index_after_rejection(self, progress: Progress, message: AppendEntriesResponse) -> Index:
        """Go one entry back (§5.3). A fresh rejection is above the match index, so the result is never below the first
        entry.
        """
        return progress.next_index - 1

    def match_index_after(self, progress: Progress, message: Acknowledgement) -> Index:
        """Return the match index after *message*. A late acknowledgement never lowers it."""
        return max(progress.match_index, message.index)
