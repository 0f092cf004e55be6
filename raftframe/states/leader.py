"""The rules of a leader: accept commands, replicate them, commit them (Raft §5.3, §5.4.2)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from raftframe.completions import StorageCompleted
from raftframe.effects import Done, Refused, Timer
from raftframe.entries import NOOP, Command, FirstCommand, problem_with_command
from raftframe.events import SendSnapshot, TakeSnapshot
from raftframe.fast_evolve import fast_evolve
from raftframe.marks import Mark
from raftframe.messages import (
    Acknowledgement,
    AppendEntries,
    AppendEntriesResponse,
    InstallSnapshot,
    InstallSnapshotResponse,
    PreVote,
)
from raftframe.server_state import Progress, Role, ServerState
from raftframe.states.base_state import BaseState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.check_quorum import CheckQuorum
from raftframe.states.rules.client_sessions import UnappliedCommands
from raftframe.states.rules.commit import leader_data
from raftframe.states.rules.flow import FlowControl
from raftframe.states.rules.leases import LeaseReads
from raftframe.states.rules.reconfiguration import Reconfiguration
from raftframe.states.rules.repetition import without_copies

SNAPSHOT_DELAY_FACTOR: Final = 10  # times as many entries until the next snapshot


class LeaderState(FlowControl, LeaseReads, CheckQuorum, Reconfiguration, BaseState):
    """The rules of a leader, which accepts commands, replicates its log, and decides which entries are committed."""

    role = Role.LEADER

    # Events

    def on_elected(self, step: PendingStep) -> PendingStep:
        """Assert leadership immediately, with a no-op entry or an empty heartbeat (§5.2)."""
        step = self.begin_quorum_check(step).start_timer(Timer.HEARTBEAT)
        if self.states.options.noop:
            return self.replicate_new(self.append(step, NOOP))
        return self.advance_commit(self.replicate(step))

    def on_election_timeout(self, step: PendingStep) -> PendingStep:
        """Cancel a leadership transfer that takes too long (dissertation §3.10), and check that a majority responds
        (§6.2). Otherwise the timer was stopped, and the timeout is late.
        """
        handing_over = leader_data(step.state).successor is not None
        step = self.call_off_transfer(step)
        if self.states.options.check_quorum:
            return self.check_quorum(step)
        return step if handing_over else step.mark(Mark.IGNORED_TIMEOUT)

    def on_heartbeat_timeout(self, step: PendingStep) -> PendingStep:
        """Send heartbeats. They also repeat entries that were lost (§5.3)."""
        return self.send_heartbeats(self.begin_lease(step)).start_timer(Timer.HEARTBEAT).mark(Mark.SENT_HEARTBEAT)

    def on_client_request(self, step: PendingStep, command: Command) -> PendingStep:
        """Handle one command."""
        return self.on_client_requests(step, (command,))

    def on_client_requests(self, step: PendingStep, commands: Sequence[Command]) -> PendingStep:
        """Append the commands in order, and replicate them. Clients get their answers when the commands are applied
        (§5.3).
        """
        accepted: list[Command] = []
        options = self.states.options
        unapplied = UnappliedCommands.of(step.state) if options.sessions and options.filter_retries else None
        for command in commands:
            count = len(accepted)
            step = self.admit_command(step, command, accepted)
            if unapplied is not None and len(accepted) > count:
                step = self.withdraw_retry(step, accepted, unapplied)
        if not accepted:
            return step
        step = self.append(step, *accepted)
        return self.replicate_new(step.mark(*(Mark.ACCEPTED_COMMAND for _ in accepted)))

    def admit_command(self, step: PendingStep, command: Command, accepted: list[Command]) -> PendingStep:
        """Add *command* to *accepted*, or answer it immediately if it is invalid or was applied before (dissertation
        §6.3).
        """
        problem = self.problem_with_leadership(step.state) or problem_with_command(command)
        problem = problem or self.states.app.problem_with(command.operation)
        if not self.takes_commands(step.state):
            successor = leader_data(step.state).successor
            problem = f"{step.state.identity} is transferring leadership to {successor}: try again soon"
        if problem is not None:
            return self.reply(step, command, Refused(problem)).mark(Mark.REFUSED_COMMAND)
        known = self.answer_known(step.state.sessions, command)
        if known is not None:
            if (problem := self.problem_with_reuse(step.state, command)) is not None:
                return self.reply(step, command, Refused(problem)).mark(Mark.REFUSED_COMMAND)
            return self.reply(step, command, Done(known[0])).mark(Mark.REPEATED_ANSWER)
        if command.serial == 1 and self.states.options.sessions:
            objection = self.objection_to_opening(step.state, command, accepted)
            if objection is not None:
                return self.reply(step, command, objection).mark(Mark.REFUSED_COMMAND)
        if isinstance(command, FirstCommand):
            command = Command(command.client, command.serial, command.operation)
        accepted.append(command)
        return step

    def withdraw_retry(self, step: PendingStep, accepted: list[Command], unapplied: UnappliedCommands) -> PendingStep:
        """Remove the last command of *accepted* and answer it, if it might be applied twice (dissertation §6.3)."""
        objection = self.objection_to_retry(step.state.sessions, accepted[-1], unapplied)
        if objection is not None:
            return self.reply(step, accepted.pop(), objection).mark(Mark.REFUSED_COMMAND)
        unapplied.append(accepted[-1])
        return step

    def pre_vote_objection(self, state: ServerState, message: PreVote) -> Mark | None:
        """Refuse every pre-vote, because this server leads."""
        return Mark.STUCK_TO_LEADER

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        """Drop the message: a term has only one leader (election safety)."""
        return step.mark(Mark.DROPPED_MALFORMED)

    def on_append_entries_response(self, step: PendingStep, message: AppendEntriesResponse) -> PendingStep:
        """Update the follower's progress, and send what it needs next (§5.3)."""
        if self.acknowledges_unsent_entries(step.state, message):
            return step.mark(Mark.DROPPED_MALFORMED)
        if self.is_of_former_member(step.state, message):
            return step.mark(Mark.IGNORED_RESPONSE)
        step = self.record_response(step, message.source)
        step = self.acknowledge_rounds(step, message) if message.read_round else step
        progress = leader_data(step.state).of(message.source)
        if message.success:
            return self.on_success(step, progress, message)
        if self.reports_lost_copies(progress, message):
            return self.send_again(step, progress)
        if not self.is_fresh_rejection(progress, message):
            return step.mark(Mark.IGNORED_RESPONSE)
        return self.send_entries(self.back_up(step, progress, message), message.source)

    def send_again(self, step: PendingStep, progress: Progress) -> PendingStep:
        """Send the follower all entries that it has not acknowledged, because it lacks some that were sent twice."""
        progress = fast_evolve(without_copies(progress), held_back=False)
        return self.send_entries(self.with_progress(step, progress), progress.server)

    def on_install_snapshot(self, step: PendingStep, message: InstallSnapshot) -> PendingStep:
        """Drop the message: a term has only one leader (election safety)."""
        return step.mark(Mark.DROPPED_MALFORMED)

    def on_snapshot_request(self, step: PendingStep, event: TakeSnapshot | SendSnapshot) -> PendingStep:
        """Take a snapshot. If it is for a follower, send the first part immediately."""
        if isinstance(event, TakeSnapshot):
            return super().on_snapshot_request(step, event)
        step = self.take_snapshot(step, compact_to=0) if self.states.options.snapshots else step
        if step.state.snapshot is None or event.follower not in step.state.peers:
            return step.mark(Mark.IGNORED_ORDER)
        progress = leader_data(step.state).of(event.follower)
        snapshot = step.state.snapshot.last_index
        progress = fast_evolve(progress, snapshot=snapshot, parts=0, held_back=False, in_flight=())
        return self.send_entries(self.with_progress(step, progress), event.follower)

    def on_install_snapshot_response(self, step: PendingStep, message: InstallSnapshotResponse) -> PendingStep:
        """Count an installed snapshot like the entries that it covers, or send the part that the follower needs
        (§7).
        """
        if self.acknowledges_unsent_snapshot(step.state, message):
            return step.mark(Mark.DROPPED_MALFORMED)
        if self.is_of_former_member(step.state, message):
            return step.mark(Mark.IGNORED_RESPONSE)
        step = self.record_response(step, message.source)
        step = self.acknowledge_rounds(step, message) if message.read_round else step
        progress = leader_data(step.state).of(message.source)
        if message.installed:
            return self.on_success(step, progress, message)
        if not self.wants_another_part(step.state, progress, message):
            return step.mark(Mark.IGNORED_RESPONSE)
        progress = fast_evolve(progress, snapshot=message.index, parts=message.offset, held_back=False)
        return self.send_entries(self.with_progress(step, progress), message.source)

    def is_snapshot_due(self, state: ServerState, every: int) -> bool:
        """Wait longer for the next snapshot while a follower receives one, because a new snapshot restarts the
        transfer.
        """
        is_halfway = any(progress.parts for progress in leader_data(state).progress)
        return super().is_snapshot_due(state, SNAPSHOT_DELAY_FACTOR * every if is_halfway else every)

    def on_stored(self, step: PendingStep, completion: StorageCompleted) -> PendingStep:
        """Count what the leader itself has stored, since it is part of the majority (§10.2.1)."""
        before = step.state.commit_index
        step = self.advance_commit(super().on_stored(step, completion))
        announces = step.state.commit_index > before and self.states.options.announce_commit
        return self.replicate(step) if announces else step

    def on_success(self, step: PendingStep, progress: Progress, message: Acknowledgement) -> PendingStep:
        """Count the entries that a follower has stored, commit them if a majority has them, and send the rest."""
        known = self.progress_after_storing(step.state, progress, self.match_index_after(progress, message))
        known = self.progress_after_rejoining(step.state, without_copies(known, known.match_index))
        step = self.with_progress(step, known)
        if progress.snapshot and not known.snapshot:
            step = step.mark(Mark.RESUMED_ENTRIES)
        before = step.state.commit_index
        step = self.advance_commit(step)
        if leader_data(step.state).successor == message.source:
            step = self.transfer_leadership(step)
        if step.state.commit_index > before and self.states.options.announce_commit:
            return self.replicate(step)
        return self.send_rest(step, progress)
