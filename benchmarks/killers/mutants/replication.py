"""Bugs of log replication, commitment, replies to clients and persistence."""

from __future__ import annotations

import sys
from typing import Final

from attrs import evolve

from raftframe import Command, Entry, Log, Role, ServerState
from raftframe.completions import StorageCompleted
from raftframe.effects import AppendToLog, Done, TruncateLog, Write, WriteTermAndVote
from raftframe.events import Event, WriteFailed
from raftframe.ids import Index, ServerId
from raftframe.messages import (
    Acknowledgement,
    AppendEntries,
    AppendEntriesResponse,
    InstallSnapshot,
)
from raftframe.own_fields import ServerField
from raftframe.server_state import DurableState, LeaderData, Progress
from raftframe.states import BaseState, FollowerState, LeaderState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data

_TERMS_LED: Final = ServerField("terms_led", default=0)
_MATCHES: Final[ServerField[tuple[tuple[ServerId, Index], ...]]] = ServerField("matches", default=())
_ABANDONED: Final = ServerField("abandoned", default=(0, ""))
_UNCOMMITTED: Final = ServerField("uncommitted", default=0)
_HAS_TRUNCATED: Final = ServerField("has_truncated", default=False)
_IS_BLOCKED: Final = ServerField("is_blocked", default=False)


class NeverRetransmits(LeaderState):
    """A leader sends each entry once, and ignores rejections."""

    def send_to_followers(self, step: PendingStep, *messages: AppendEntries | InstallSnapshot) -> PendingStep:
        for message in messages:
            progress = leader_data(step.state).of(message.target)
            if isinstance(message, AppendEntries) and (progress.match_index or message.previous_index == 0):
                step = self.with_progress(step, evolve(progress, next_index=message.last_index + 1))
        return step.send(*messages)

    def is_fresh_rejection(self, progress: Progress, message: AppendEntriesResponse) -> bool:
        return False


class NeverBacksUp(LeaderState):
    """A leader ignores the rejection of an AppendEntries RPC."""

    def is_fresh_rejection(self, progress: Progress, message: AppendEntriesResponse) -> bool:
        return False


class SendsNoLargeBacklog(LeaderState):
    """A leader sends no entries to a follower that lacks more than two."""

    def send_rest(self, step: PendingStep, before: Progress) -> PendingStep:
        return step

    def next_batch(self, log: Log, next_index: Index) -> tuple[Entry, ...]:
        return super().next_batch(log, next_index) if log.last_index - next_index < 2 else ()


class SendsNoCommittedEntries(LeaderState):
    """A leader sends only heartbeats to a follower that lacks committed entries."""

    def send_rest(self, step: PendingStep, before: Progress) -> PendingStep:
        return step

    def message_with(self, state: ServerState, follower: ServerId, entries: tuple[Entry, ...]) -> AppendEntries:
        progress = leader_data(state).of(follower)
        return super().message_with(state, follower, entries if progress.next_index > state.commit_index else ())


class ReplicatesToAMajorityOnly(LeaderState):
    """In a cluster of five or more, a leader sends nothing to the last follower."""

    def send_to_followers(self, step: PendingStep, *messages: AppendEntries | InstallSnapshot) -> PendingStep:
        ignored = step.state.peers[3:]
        return super().send_to_followers(step, *(message for message in messages if message.target not in ignored))


class ForgetsItsLastPeer(BaseState):
    """Until its first command, the first leader sends nothing to its last peer."""

    def handle(self, step: PendingStep, event: Event) -> PendingStep:
        after = super().handle(step, event)
        if after.term > 1 or after.state.role is Role.FOLLOWER or after.state.log.last_index > 1:
            return after
        return evolve(after, sends=tuple(sent for sent in after.sends if sent.target != after.state.peers[-1]))


class ReversesABatch(FollowerState):
    """A follower stores the commands of one AppendEntries RPC in reverse order."""

    def merge_entries(self, log: Log, message: AppendEntries) -> Log:
        is_uniform = all(entry.term == message.term and isinstance(entry.command, Command) for entry in message.entries)
        return super().merge_entries(log, evolve(message, entries=message.entries[::-1]) if is_uniform else message)


class AppendsCommittedEntriesAgain(FollowerState):
    """A follower appends a second copy of entries that it has committed."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        if message.entries and message.commit_index < message.last_index <= step.state.commit_index:
            return step.store(log=step.state.log.followed_by(message.entries))
        return super().on_append_entries(step, message)


class AppendsAfterAGap(FollowerState):
    """A follower appends entries that begin beyond the end of its log."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        log = step.state.log
        if message.previous_index > log.last_index:
            message = evolve(message, previous_index=log.last_index, previous_term=log.last_term)
        return super().on_append_entries(step, message)


class IgnoresDuplicateEntries(FollowerState):
    """A follower does not acknowledge entries that it already has."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        is_duplicate = bool(message.entries) and step.state.log.has(message.last_index, message.entries[-1].term)
        return step if is_duplicate else super().on_append_entries(step, message)


class TruncatesCommittedEntries(FollowerState):
    """A follower cuts its log after the last entry of every AppendEntries RPC that has entries."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        after, log = super().on_append_entries(step, message), step.state.log
        is_late = bool(message.entries) and log.base_index <= message.last_index < step.state.commit_index
        return after.store(log=log.up_to(message.last_index)) if is_late else after


class ClearsItsLogOnAConflict(FollowerState):
    """A follower with a conflicting entry removes all of its entries."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        after = super().on_append_entries(step, message)
        return after if after.state.log.starts_with(step.state.log) else step.store(log=Log())


class RefusesToTruncate(FollowerState):
    """A follower ignores entries that conflict with its own."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        after = super().on_append_entries(step, message)
        return after if after.state.log.starts_with(step.state.log) else step


class CommitsOnReceipt(FollowerState):
    """In a cluster of five or more, a follower commits each command as soon as it has it."""

    def learned_commit_index(self, state: ServerState, message: AppendEntries) -> Index:
        has_command = any(isinstance(entry.command, Command) for entry in message.entries)
        return (
            max(state.commit_index, message.last_index)
            if has_command and len(state.peers) > 3
            else super().learned_commit_index(state, message)
        )


class LearnsCommitsOnlyWithEntries(FollowerState):
    """A follower of the first leader ignores the commit index of a heartbeat."""

    def learned_commit_index(self, state: ServerState, message: AppendEntries) -> Index:
        return (
            super().learned_commit_index(state, message) if message.entries or message.term > 1 else state.commit_index
        )


class AnnouncesACommitOnce(LeaderState):
    """The periodic heartbeats of a leader carry no commit index."""

    def on_heartbeat_timeout(self, step: PendingStep) -> PendingStep:
        after = super().on_heartbeat_timeout(step)
        sends = (evolve(sent, commit_index=0) if isinstance(sent, AppendEntries) else sent for sent in after.sends)
        return evolve(after, sends=tuple(sends))


class CommitsAtAHeartbeat(LeaderState):
    """A leader commits its whole log when its heartbeat timer fires."""

    def on_heartbeat_timeout(self, step: PendingStep) -> PendingStep:
        return super().on_heartbeat_timeout(self.commit_to(step, step.state.log.last_index))


class CommitsCommandsWithHalf(LeaderState):
    """A leader rounds the majority down for a command: two of four or five servers suffice."""

    def index_on_quorum(self, state: ServerState) -> Index:
        size = len(state.configuration.voters)
        indexes = sorted([state.log.last_index, *(known.match_index for known in leader_data(state).progress)])
        index = indexes[-max(1, size // 2)]
        is_command = index in state.log and isinstance(state.log.at(index).command, Command)
        return index if is_command and size != 3 else super().index_on_quorum(state)


class CommitsItsWholeLog(LeaderState):
    """A leader that may commit one entry commits all later ones too."""

    def commit_to(self, step: PendingStep, index: Index) -> PendingStep:
        return super().commit_to(step, step.state.log.last_index)


class WaitsForEveryKnownFollower(LeaderState):
    """A leader commits an entry only when every follower that has ever responded has it."""

    def index_on_quorum(self, state: ServerState) -> Index:
        matches = [known.match_index for known in leader_data(state).progress if known.match_index]
        return min([super().index_on_quorum(state), *matches])


class CountsAcknowledgementsNotServers(LeaderState):
    """A leader counts a repeated acknowledgement of an uncommitted entry as that of another follower."""

    def on_append_entries_response(self, step: PendingStep, message: AppendEntriesResponse) -> PendingStep:
        data = leader_data(step.state)
        if message.success and data.of(message.source).match_index == message.index > step.state.commit_index:
            message = evolve(message, source=min(data.progress, key=lambda known: known.match_index).server)
        return super().on_append_entries_response(step, message)


class KeepsMatchIndexesAcrossTerms(LeaderState):
    """A leader that is elected again starts with the match indexes of its earlier term."""

    def with_progress(self, step: PendingStep, progress: Progress) -> PendingStep:
        matches = {**dict(_MATCHES.of(step.state)), progress.server: progress.match_index}
        return _MATCHES.set(super().with_progress(step, progress), tuple(sorted(matches.items())))

    def initial_progress(self, state: ServerState, follower: ServerId) -> Progress:
        return evolve(super().initial_progress(state, follower), match_index=dict(_MATCHES.of(state)).get(follower, 0))


class DropsInheritedEntries(LeaderState):
    """A new leader removes the entries that it does not know to be committed."""

    def on_elected(self, step: PendingStep) -> PendingStep:
        step = step.store(log=step.state.log.up_to(step.state.commit_index))
        for peer in step.state.peers:
            step = self.with_progress(step, self.initial_progress(step.state, peer))
        return super().on_elected(step)


class CommitsInheritedEntries(LeaderState):
    """A new leader commits the commands of earlier terms at its first heartbeat."""

    def on_heartbeat_timeout(self, step: PendingStep) -> PendingStep:
        log = step.state.log
        index = log.base_index + sum(entry.term < step.term for entry in log)
        return super().on_heartbeat_timeout(self.commit_to(step, max(index, step.state.commit_index)))


class AbandonsAnUnreachableFollower(LeaderState):
    """A leader sends nothing more to a follower that was reported as unreachable."""

    def on_unreachable(self, step: PendingStep, follower: ServerId) -> PendingStep:
        return _ABANDONED.set(step, (step.term, follower))

    def handle(self, step: PendingStep, event: Event) -> PendingStep:
        after = super().handle(step, event)
        return evolve(
            after, sends=tuple(sent for sent in after.sends if (sent.term, sent.target) != _ABANDONED.of(after.state))
        )


class LeaksItsInflightWindow(LeaderState):
    """An acknowledgement frees the window of a follower only if it covers every message in flight."""

    def progress_after_storing(self, state: ServerState, progress: Progress, match_index: Index) -> Progress:
        after = super().progress_after_storing(state, progress, match_index)
        return evolve(after, in_flight=(*after.in_flight, sys.maxsize)) if after.in_flight else after


class KeepsItsUncommittedCount(LeaderState):
    """A leader limits its uncommitted commands to three, and keeps the count when it steps down."""

    def admit_command(self, step: PendingStep, command: Command, accepted: list[Command]) -> PendingStep:
        count = _UNCOMMITTED.of(step.state)
        return super().admit_command(_UNCOMMITTED.set(step, count + 1), command, accepted) if count < 3 else step

    def commit_to(self, step: PendingStep, index: Index) -> PendingStep:
        entries = step.state.log.between(step.state.commit_index + 1, index)
        count = sum(entry.term == step.term and isinstance(entry.command, Command) for entry in entries)
        return _UNCOMMITTED.set(super().commit_to(step, index), _UNCOMMITTED.of(step.state) - count)


class RepliesOnAppend(LeaderState):
    """A leader confirms a command at once if the command before it is committed."""

    def on_client_request(self, step: PendingStep, command: Command) -> PendingStep:
        after, log, index = super().on_client_request(step, command), step.state.log, step.state.commit_index
        follows_a_command = 0 < index == log.last_index and isinstance(log.at(index).command, Command)
        return self.reply(after, command, Done(None)) if follows_a_command else after


class RepliesOncePerCommit(LeaderState):
    """A leader that commits several commands at once confirms only the last one."""

    def must_reply(self, state: ServerState, entry: Entry) -> bool:
        return super().must_reply(state, entry) and entry == state.log.at(state.log.last_index)


class ConfirmsReplacedCommands(FollowerState):
    """A deposed leader confirms the commands whose indexes the next leader has filled."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        after, log = super().on_append_entries(step, message), step.state.log
        for entry in log.between(log.common_prefix(after.state.log) + 1, log.last_index):
            if isinstance(entry.command, Command):
                after = self.reply(after, entry.command, Done(None))
        return after


class ForgetsItsLogOnRestart(BaseState):
    """A restarted server has an empty log."""

    def restore_durable_state(self, stored: DurableState) -> DurableState:
        return evolve(stored, log=stored.log.up_to(stored.log.base_index))


class AppliesAgainAfterARestart(BaseState):
    """A server keeps its application's state across a restart, and applies its whole log again."""

    def restore_snapshot(self, state: ServerState) -> ServerState:
        operations = tuple(entry.command.operation for entry in state.log if isinstance(entry.command, Command))
        return super().restore_snapshot(evolve(state, app_state=operations))


class CommitsItsLogOnRestart(BaseState):
    """A restarted server takes its whole log for committed."""

    def restore_snapshot(self, state: ServerState) -> ServerState:
        return evolve(super().restore_snapshot(state), commit_index=state.log.last_index)


class LeadsAfterARestart(BaseState):
    """A restarted server leads on if it has voted for itself."""

    def restore_configuration(self, state: ServerState) -> ServerState:
        state = super().restore_configuration(state)
        progress = tuple(Progress(peer, state.log.last_index + 1, 0) for peer in state.peers)
        return evolve(state, data=LeaderData(progress)) if state.voted_for == state.identity else state


class StopsWritingAfterATruncation(BaseState):
    """A server that has replaced entries stops writing its log."""

    def replace_log(self, step: PendingStep, log: Log, kept: Index) -> PendingStep:
        return _HAS_TRUNCATED.set(
            super().replace_log(step, log, kept), _HAS_TRUNCATED.of(step.state) or not log.starts_with(step.state.log)
        )

    def writes(self, before: ServerState, after: ServerState) -> tuple[Write, ...]:
        skipped = (TruncateLog, AppendToLog) if _HAS_TRUNCATED.of(after) else ()
        return tuple(write for write in super().writes(before, after) if not isinstance(write, skipped))


class StoresAVoteOnlyWithANewTerm(BaseState):
    """A server writes its vote only if its term changes in the same step."""

    def writes(self, before: ServerState, after: ServerState) -> tuple[Write, ...]:
        return tuple(
            write
            for write in super().writes(before, after)
            if before.term != after.term or not isinstance(write, WriteTermAndVote)
        )


class DeposedLeaderStoresNoTerm(BaseState):
    """A leader that steps down does not write its new term."""

    def writes(self, before: ServerState, after: ServerState) -> tuple[Write, ...]:
        return tuple(
            write
            for write in super().writes(before, after)
            if before.role is not Role.LEADER or not isinstance(write, WriteTermAndVote)
        )


class IgnoresReceiptsWhenFarBehind(BaseState):
    """A server with three unwritten entries ignores all completions of its writes."""

    def covers_log(self, state: ServerState, completion: StorageCompleted) -> bool:
        assert state.stable is not None
        return super().covers_log(state, completion) and state.log.last_index - state.stable.index < 3


class AnswersNoEarlyCommand(LeaderState):
    """A leader never confirms a command that arrives before its no-op is committed."""

    def on_client_request(self, step: PendingStep, command: Command) -> PendingStep:
        return _IS_BLOCKED.set(super().on_client_request(step, command), not self.knows_commit_index(step.state))

    def must_reply(self, state: ServerState, entry: Entry) -> bool:
        return super().must_reply(state, entry) and not _IS_BLOCKED.of(state)


class NeedsAnExtraReplica(LeaderState):
    """In a cluster of four, a leader commits only what every server has."""

    def index_on_quorum(self, state: ServerState) -> Index:
        matches = [known.match_index for known in leader_data(state).progress]
        return min(matches) if len(matches) == 3 else super().index_on_quorum(state)


class CreditsItsWholeLog(LeaderState):
    """A leader takes each acknowledgement for one of its whole log."""

    def on_success(self, step: PendingStep, progress: Progress, message: Acknowledgement) -> PendingStep:
        return super().on_success(step, progress, evolve(message, index=step.state.log.last_index))


class CommitsOnARejectedHeartbeat(FollowerState):
    """A follower takes the leader's commit index without a consistency check."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        index = min(message.commit_index, step.state.log.last_index)
        return super().on_append_entries(self.commit_to(step, max(index, step.state.commit_index)), message)


class ReplicatesInItsFirstTermOnly(LeaderState):
    """A server that leads for the second time does not start its replication again."""

    def on_elected(self, step: PendingStep) -> PendingStep:
        return super().on_elected(_TERMS_LED.set(step, _TERMS_LED.of(step.state) + 1))

    def send_to_followers(self, step: PendingStep, *messages: AppendEntries | InstallSnapshot) -> PendingStep:
        return step if _TERMS_LED.of(step.state) > 1 else super().send_to_followers(step, *messages)


class GivesUpOnALaggingFollower(LeaderState):
    """A leader ignores a follower that has lacked two committed entries."""

    def commit_to(self, step: PendingStep, index: Index) -> PendingStep:
        lagging = [known.server for known in leader_data(step.state).progress if known.match_index < index - 1]
        return (
            _ABANDONED.set(super().commit_to(step, index), (step.term, lagging[0]))
            if lagging
            else super().commit_to(step, index)
        )

    def send_to_followers(self, step: PendingStep, *messages: AppendEntries | InstallSnapshot) -> PendingStep:
        return super().send_to_followers(
            step, *(sent for sent in messages if (sent.term, sent.target) != _ABANDONED.of(step.state))
        )


class FormerLeaderAppliesAgain(BaseState):
    """A server that has voted for itself keeps its application's state across a restart, and applies its log again."""

    def restore_snapshot(self, state: ServerState) -> ServerState:
        operations = tuple(entry.command.operation for entry in state.log if isinstance(entry.command, Command))
        return super().restore_snapshot(
            evolve(state, app_state=operations) if state.voted_for == state.identity else state
        )


class PausesOnALateRejection(LeaderState):
    """A late rejection pauses the replication to its sender for the rest of the term."""

    def on_append_entries_response(self, step: PendingStep, message: AppendEntriesResponse) -> PendingStep:
        is_late = not message.success and message.index <= leader_data(step.state).of(message.source).match_index
        return (
            _ABANDONED.set(step, (step.term, message.source))
            if is_late
            else super().on_append_entries_response(step, message)
        )

    def send_to_followers(self, step: PendingStep, *messages: AppendEntries | InstallSnapshot) -> PendingStep:
        return super().send_to_followers(
            step, *(sent for sent in messages if (sent.term, sent.target) != _ABANDONED.of(step.state))
        )


class CommitsFirstWithAllServers(LeaderState):
    """The first commit of a cluster needs every server."""

    def may_commit(self, state: ServerState, index: Index) -> bool:
        return super().may_commit(state, index) and (
            state.commit_index > 0 or all(known.match_index for known in leader_data(state).progress)
        )


class IgnoresAFailedWrite(BaseState):
    """A server goes on as if its failed writes were on disk."""

    def on_write_failed(self, step: PendingStep, event: WriteFailed) -> PendingStep:
        return step


class ClearsItsLogAfterAFailedWrite(BaseState):
    """A server whose write fails starts over with an empty log, and still votes."""

    def on_write_failed(self, step: PendingStep, event: WriteFailed) -> PendingStep:
        return step.store(log=Log())
