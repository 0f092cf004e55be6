"""Flow control: how much a leader sends before a follower responds (dissertation §10.2.1).

    probe       the leader does not know what the follower has: it sends one message, then waits for the response
                or the next heartbeat
    replicate   it knows: it sends entries immediately; with pipelining without waiting for responses, up to a limit
    snapshot    the follower needs entries that the leader has removed (`snapshot_transfer`)

A new leader probes every follower. A successful response switches to replicate. A rejection, or a report that the
follower is unreachable, switches back to probe. Heartbeats are sent in every state, whatever is in flight: they assert
leadership and carry the commit index. If pipelined messages were lost, the follower rejects the next heartbeat, and the
leader notices the loss.

The options `progress` and `pipelining` switch flow control on. With `reject_hint`, in any state, a rejection says where
the logs may agree, so that repairing a log takes one message per term instead of one per entry (§5.3).

No message has a timer of its own, because that would need a clock in the protocol.
"""

from __future__ import annotations

from raftframe.fast_evolve import fast_evolve
from raftframe.ids import Index, ServerId
from raftframe.log import Log
from raftframe.marks import Mark
from raftframe.messages import AppendEntries, AppendEntriesResponse, InstallSnapshot
from raftframe.server_state import FollowerProgress, Progress, ServerState
from raftframe.sizes import entry_bytes
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data
from raftframe.states.rules.repetition import without_copies
from raftframe.states.rules.replication import Replication


class FlowControl(Replication):
    """Rules by which a leader tracks the messages in flight to each follower."""

    def send_heartbeats(self, step: PendingStep) -> PendingStep:
        """Send every follower a heartbeat, with entries if flow control allows."""
        if not self.controls_flow():
            return self.replicate(self.presume_losses(step))
        for follower in step.state.peers:
            progress = fast_evolve(leader_data(step.state).of(follower), held_back=False)
            if self.needs_snapshot(step.state, progress):
                progress = fast_evolve(progress, in_flight=())  # the snapshot covers the entries in flight
            step = self.with_progress(step, progress)
            if self.is_held_back(progress):
                step = step.send(self.heartbeat_for(step.state, follower))
            else:
                step = self.send_entries(step, follower)
        return step

    def presume_losses(self, step: PendingStep) -> PendingStep:
        """Let the coming heartbeat carry repeated entries to each follower whose acknowledgement is late."""
        for progress in leader_data(step.state).progress:
            if progress.sent:
                repeated = 0 if self.is_acknowledgement_late(step.state, progress) else progress.repeated
                step = self.with_progress(step, fast_evolve(progress, repeated=repeated, due=progress.sent))
        return step

    def replicate(self, step: PendingStep) -> PendingStep:
        """Send every follower its next entries, if flow control allows."""
        if not self.controls_flow():
            return super().replicate(step)
        for follower in step.state.peers:
            step = self.send_entries(step, follower)
        return step

    def send_entries(self, step: PendingStep, follower: ServerId) -> PendingStep:
        """Send *follower* its next entries, if flow control allows."""
        if not self.controls_flow():
            return super().send_entries(step, follower)
        progress = leader_data(step.state).of(follower)
        if self.is_held_back(progress):
            return step.mark(Mark.HELD_BACK_ENTRIES)
        message = self.message_for(step.state, follower)
        if isinstance(message, InstallSnapshot):
            return self.with_progress(
                self.send_to_followers(step, message), self.progress_after_part(progress, message)
            )
        if progress.state is FollowerProgress.PROBE or not self.states.options.pipelining:
            step = self.send_to_followers(step, message)
            progress = leader_data(step.state).of(follower)
        else:
            step = step.send(message)  # a pipeline sends each entry once
        return self.with_progress(step, self.progress_after_sending(progress, message))

    def send_rest(self, step: PendingStep, before: Progress) -> PendingStep:
        """Send the remaining entries; with pipelining, as many messages as the limit allows. A follower that was held
        back may have missed the latest commit index, so it gets at least that.
        """
        if self.controls_flow() and self.is_held_back(before) and self.states.options.announce_commit:
            step = self.send_entries(step, before.server)
        else:
            step = super().send_rest(step, before)
        while self.states.options.pipelining and self._can_send_more(
            step.state, leader_data(step.state).of(before.server)
        ):
            step = self.send_entries(step, before.server)
        return step

    def on_unreachable(self, step: PendingStep, follower: ServerId) -> PendingStep:
        """Probe *follower*, because messages to it may be lost."""
        known = [progress for progress in leader_data(step.state).progress if progress.server == follower]
        if not self.controls_flow() or not known or known[0].state is FollowerProgress.PROBE:
            return step.mark(Mark.IGNORED_ORDER)
        progress = self.start_probing(known[0], known[0].match_index + 1)
        return self.with_progress(step, progress).mark(Mark.BEGAN_PROBING)

    def back_up(self, step: PendingStep, progress: Progress, message: AppendEntriesResponse) -> PendingStep:
        """Lower the next index after a fresh rejection."""
        progress = without_copies(progress)
        next_index = self.next_index_after_rejection(progress, message)
        if self.states.options.reject_hint:
            next_index = self.next_index_after_hint(step.state.log, progress, message)
        if not self.controls_flow():
            return self.with_progress(step, fast_evolve(progress, next_index=next_index)).mark(Mark.BACKED_UP)
        next_index = max(progress.match_index + 1, min(next_index, message.index))
        marks = (Mark.BACKED_UP,) if progress.state is FollowerProgress.PROBE else (Mark.BACKED_UP, Mark.BEGAN_PROBING)
        return self.with_progress(step, self.start_probing(progress, next_index)).mark(*marks)

    def progress_after_storing(self, state: ServerState, progress: Progress, match_index: Index) -> Progress:
        """Return *progress* after the follower has stored the entries up to *match_index*: the leader replicates from
        there on.
        """
        if not self.controls_flow():
            return super().progress_after_storing(state, progress, match_index)
        if (
            progress.snapshot
            and self.progress_after_snapshot(state, fast_evolve(progress, match_index=match_index)).snapshot
        ):
            return fast_evolve(progress, match_index=match_index, next_index=match_index + 1)
        probing = progress.state is not FollowerProgress.REPLICATE
        return fast_evolve(
            progress,
            match_index=match_index,
            next_index=match_index + 1 if probing else max(progress.next_index, match_index + 1),
            state=FollowerProgress.REPLICATE,
            held_back=False,
            in_flight=tuple(last for last in progress.in_flight if last > match_index),
            snapshot=0,
            parts=0,
        )

    def initial_progress(self, state: ServerState, follower: ServerId) -> Progress:
        """Start with a probe, because a new leader does not know the follower's log."""
        progress = super().initial_progress(state, follower)
        return fast_evolve(progress, state=FollowerProgress.PROBE) if self.controls_flow() else progress

    def _can_send_more(self, state: ServerState, progress: Progress) -> bool:
        return progress.next_index <= state.log.last_index and not self.is_held_back(progress)

    # Rules

    def controls_flow(self) -> bool:
        """Return whether an option switches flow control on."""
        return self.states.options.progress or bool(self.states.options.pipelining)

    def is_held_back(self, progress: Progress) -> bool:
        """Return whether enough is in flight: one probe, or as many messages as the limit allows."""
        limit = self.states.options.inflight
        return progress.held_back or (limit is not None and len(progress.in_flight) >= limit)

    def progress_after_sending(self, progress: Progress, message: AppendEntries) -> Progress:
        """Return the progress after sending *message*. A probe waits for its response. With pipelining, the leader
        assumes that the message arrives, and continues after its last entry.
        """
        if progress.state is FollowerProgress.PROBE:
            return fast_evolve(progress, held_back=True)
        if not self.states.options.pipelining or not message.entries:
            return progress
        in_flight = progress.in_flight + (message.last_index,) * self.share_of_limit(message)
        return fast_evolve(progress, next_index=message.last_index + 1, in_flight=in_flight)

    def share_of_limit(self, message: AppendEntries) -> int:
        """Return the number of messages that *message* counts as. A single entry that is larger than a batch counts as
        several, so that the limit also bounds the bytes in flight, exceeded at most by one entry.
        """
        options = self.states.options
        if not options.batch_bytes or options.inflight is None or len(message.entries) > 1:
            return 1
        return min(options.inflight, 1 + entry_bytes(message.entries[0]) // options.batch_bytes)

    def progress_after_part(self, progress: Progress, message: InstallSnapshot) -> Progress:
        """Return the progress after sending a part of a snapshot. The leader sends nothing else until the follower asks
        for the next part, has the snapshot, or is reported unreachable.
        """
        return fast_evolve(
            progress,
            state=FollowerProgress.SNAPSHOT,
            held_back=True,
            in_flight=(),
            snapshot=message.index,
            parts=message.offset,
        )

    def is_fresh_rejection(self, progress: Progress, message: AppendEntriesResponse) -> bool:
        """Return whether the rejection is news. With messages in flight, a rejection of any entry that is not known to
        be stored is. During a snapshot transfer none is.
        """
        if progress.state is FollowerProgress.SNAPSHOT:
            return False
        if progress.state is FollowerProgress.PROBE or not self.states.options.pipelining:
            return super().is_fresh_rejection(progress, message)
        return progress.match_index < message.index < progress.next_index

    def next_index_after_hint(self, log: Log, progress: Progress, message: AppendEntriesResponse) -> Index:
        """Return the index after the last entry that can be equal in both logs: not after the hint, and not of a
        later term than the hint. It is lower than the rejected index and higher than the match index.
        """
        agreed = last_index_up_to_term(log, min(message.hint_index, message.index - 1), message.hint_term)
        return max(progress.match_index, agreed) + 1

    def heartbeat_for(self, state: ServerState, follower: ServerId) -> AppendEntries:
        """Return a heartbeat without entries."""
        return self.message_with(state, follower, ())

    def start_probing(self, progress: Progress, next_index: Index) -> Progress:
        """Return *progress* of a follower that is probed from *next_index* on."""
        return fast_evolve(
            without_copies(progress),
            next_index=next_index,
            state=FollowerProgress.PROBE,
            held_back=False,
            in_flight=(),
            snapshot=0,
            parts=0,
        )


def last_index_up_to_term(log: Log, index: Index, term: int) -> Index:
    """Return the highest index of *log*, at most *index*, whose entry is of *term* or an earlier one. If there is none,
    return the index at which the log begins, or 0.

    Terms never decrease along a log, so no later entry can be in a log whose entry at *index* is of *term* (§5.3).
    """
    index = min(index, log.last_index)
    while index > log.base_index and log.term_at(index) > term:
        index -= 1
    return index
