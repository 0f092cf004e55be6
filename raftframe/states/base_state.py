"""The events that every server handles, whatever its role.

The state class of a role combines the topics of `raftframe.states.rules`. Methods named `on_...` handle an event. Each
other public method decides one thing; override it in a subclass to change that rule, or to plant a bug.
"""

from __future__ import annotations

from collections.abc import Sequence

from attrs import evolve

from raftframe.completions import ApplyCompleted, StorageCompleted
from raftframe.effects import Redirected, Timer
from raftframe.entries import Command
from raftframe.events import (
    ClientRead,
    ClientRequest,
    ClientRequests,
    ElectionTimeout,
    Event,
    ForgetLeader,
    HeartbeatTimeout,
    LeaseTimeout,
    LeaveJoint,
    MessageReceived,
    Reconfigure,
    ReportUnreachable,
    SendSnapshot,
    TakeSnapshot,
    TransferLeadership,
    WriteFailed,
)
from raftframe.ids import ServerId
from raftframe.marks import Mark
from raftframe.messages import (
    AppendEntries,
    AppendEntriesResponse,
    InstallSnapshot,
    InstallSnapshotResponse,
    Message,
    PreVote,
    PreVoteResponse,
    ReadIndex,
    ReadIndexResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
    is_of_a_term_to_come,
    problem_with,
)
from raftframe.server_state import Role, ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.async_storage import AsyncStorage
from raftframe.states.rules.configuration import ConfigurationRules
from raftframe.states.rules.linearizable_reads import LinearizableReads
from raftframe.states.rules.prevote import PreVoting
from raftframe.states.rules.snapshots import SnapshotRules


class BaseState(PreVoting, AsyncStorage, LinearizableReads, SnapshotRules, ConfigurationRules):
    """The rules that all roles share. The class of a role may override them."""

    # Events

    def handle(self, step: PendingStep, event: Event) -> PendingStep:
        """Handle *event*. Raises TypeError if it is not an event, which is a mistake of the driver and not of a
        peer.
        """
        if isinstance(event, MessageReceived):  # most events are, and a pattern takes several times as long
            return self.on_arrival(step, event.message)
        match event:
            case ElectionTimeout():
                return self.on_election_timeout(step)
            case HeartbeatTimeout():
                return self.on_heartbeat_timeout(step)
            case ClientRequest() | ClientRequests() | ClientRead():
                return self.on_client_event(step, event)
            case LeaseTimeout():
                return self.on_lease_timeout(step)
            case TransferLeadership(successor):
                return self.on_transfer(step, successor)
            case ForgetLeader():
                return self.on_forget_leader(step)
            case ReportUnreachable(follower):
                return self.on_unreachable(step, follower)
            case Reconfigure() | LeaveJoint():
                return self.on_reconfigure(step, event)
            case TakeSnapshot() | SendSnapshot():
                return self.on_snapshot_request(step, event)
            case StorageCompleted() | ApplyCompleted() | WriteFailed():
                return self._on_storage_event(step, event)
            case _:
                raise TypeError(f"{event!r} is not an event: see raftframe.events")

    def _on_storage_event(
        self, step: PendingStep, event: StorageCompleted | ApplyCompleted | WriteFailed
    ) -> PendingStep:
        if not isinstance(event, WriteFailed):
            return self.on_completion(step, event)
        if step.state.role is not Role.LEADER:  # the undone step may have been that of the election timer
            step = step.start_timer(Timer.ELECTION)
        return self.on_write_failed(step, event)

    def on_arrival(self, step: PendingStep, message: Message) -> PendingStep:
        """Handle a message from the network: drop it if it is malformed, update the term (§5.1), then let the resulting
        role handle it.
        """
        if self.is_malformed(step.state, message):
            return step.mark(Mark.DROPPED_MALFORMED)
        if self.is_stranger(step.state, message):
            return step.mark(Mark.IGNORED_STRANGER if self.states.options.membership else Mark.DROPPED_MALFORMED)
        if self.is_newer(step.state, message):
            if self.is_disruptive(step.state, message):
                return step.mark(Mark.STUCK_TO_LEADER)
            step = self.states.step_down(step.mark(Mark.SAW_HIGHER_TERM), message.term)
        elif self.is_stale(step.state, message):
            return self.on_stale_message(step, message)
        after: PendingStep = self.states.rules(step.state).on_message(step, message)
        return after

    def on_message(self, step: PendingStep, message: Message) -> PendingStep:
        """Handle a message of the server's own term."""
        match message:
            case RequestVote():
                return self.on_request_vote(step, message)
            case RequestVoteResponse():
                return self.on_request_vote_response(step, message)
            case AppendEntries():
                return self.on_append_entries(step, message)
            case AppendEntriesResponse():
                return self.on_append_entries_response(step, message)
            case PreVote():
                return self.on_pre_vote(step, message)
            case PreVoteResponse():
                return self.on_pre_vote_response(step, message)
            case TimeoutNow():
                return self.on_timeout_now(step, message)
            case ReadIndex():
                return self.on_read_index(step, message)
            case ReadIndexResponse():
                return self.on_read_index_response(step, message)
            case InstallSnapshot():
                return self.on_install_snapshot(step, message)
            case InstallSnapshotResponse():
                return self.on_install_snapshot_response(step, message)

    def on_stale_message(self, step: PendingStep, message: Message) -> PendingStep:
        """Handle a message of an earlier term. Requests are rejected, with the current term for the sender to learn;
        responses and TimeoutNow are ignored (§5.1).
        """
        state = step.state
        match message:
            case RequestVote():
                answer: Message = RequestVoteResponse(state.identity, message.source, state.term, granted=False)
            case AppendEntries():
                answer = AppendEntriesResponse(state.identity, message.source, state.term, success=False, index=0)
            case PreVote():
                answer = PreVoteResponse(state.identity, message.source, state.term, granted=False)
            case TimeoutNow():
                return step.mark(Mark.IGNORED_ORDER)
            case ReadIndex():
                answer = self.read_refused(state, message)
            case InstallSnapshot():
                answer = InstallSnapshotResponse(state.identity, message.source, state.term, installed=False, index=0)
            case _:
                return step.mark(Mark.IGNORED_RESPONSE)
        return step.send(answer).mark(Mark.REJECTED_STALE_TERM)

    def on_election_timeout(self, step: PendingStep) -> PendingStep:
        """Start an election (§5.2), or with the option `prevote` a pre-vote (dissertation §9.6)."""
        if not self.may_campaign(step.state):
            return step.start_timer(Timer.ELECTION).mark(Mark.KEPT_FROM_CAMPAIGN)
        step = self.stop_lease_timer(step)
        return (
            self.start_pre_vote(step)
            if self.states.options.prevote
            else self.campaign(self.states.become_candidate(step))
        )

    def campaign(self, step: PendingStep, *, transfer: bool = False) -> PendingStep:
        """Ask every other voter for a vote. This server has just become a candidate (§5.2)."""
        step = step.start_timer(Timer.ELECTION)
        requests = [self.request_for(step.state, voter) for voter in step.state.electors]
        if transfer:
            requests = [evolve(request, transfer=True) for request in requests]
        after: PendingStep = self.states.candidate.count_votes(step.send(*requests))
        return after

    def on_heartbeat_timeout(self, step: PendingStep) -> PendingStep:
        """Ignore the timeout: only a leader has a heartbeat timer."""
        return step.mark(Mark.IGNORED_TIMEOUT)

    def on_client_request(self, step: PendingStep, command: Command) -> PendingStep:
        """Redirect the client to the leader, which alone accepts commands (§8)."""
        return self.reply(step, command, Redirected(step.state.leader)).mark(Mark.REDIRECTED_CLIENT)

    def on_client_event(self, step: PendingStep, event: ClientRequest | ClientRequests | ClientRead) -> PendingStep:
        """Handle commands of clients. Without the option `linearizable_reads`, a read is a command like any other."""
        match event:
            case ClientRequests(commands):
                return self.on_client_requests(step, commands)
            case ClientRead(command) if self.states.options.linearizable_reads:
                return self.on_client_read(step, command)
        return self.on_client_request(step, event.command)

    def on_client_requests(self, step: PendingStep, commands: Sequence[Command]) -> PendingStep:
        """Handle several commands one after the other."""
        for command in commands:
            step = self.on_client_request(step, command)
        return step

    def on_transfer(self, step: PendingStep, wanted: ServerId | None) -> PendingStep:
        """Refuse the transfer: only a leader can transfer leadership."""
        return step.mark(Mark.REFUSED_TRANSFER)

    def on_timeout_now(self, step: PendingStep, message: TimeoutNow) -> PendingStep:
        """Ignore the order: only a follower takes over leadership."""
        return step.mark(Mark.IGNORED_ORDER)

    def on_unreachable(self, step: PendingStep, follower: ServerId) -> PendingStep:
        """Ignore the report: only a leader sends to followers."""
        return step.mark(Mark.IGNORED_ORDER)

    def on_request_vote_response(self, step: PendingStep, message: RequestVoteResponse) -> PendingStep:
        """Ignore the response: only a candidate counts votes."""
        return step.mark(Mark.IGNORED_RESPONSE)

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        """Follow the leader of this term (§5.2), then handle the entries as a follower (§5.3)."""
        step = self.states.follow_leader(step, message.source)
        after: PendingStep = self.states.follower.on_append_entries(step, message)
        return after

    def on_install_snapshot(self, step: PendingStep, message: InstallSnapshot) -> PendingStep:
        """Follow the leader of this term, then handle the snapshot as a follower (§7)."""
        step = self.states.follow_leader(step, message.source)
        after: PendingStep = self.states.follower.on_install_snapshot(step, message)
        return after

    def on_append_entries_response(self, step: PendingStep, message: AppendEntriesResponse) -> PendingStep:
        """Ignore the response: only a leader sends entries."""
        return step.mark(Mark.IGNORED_RESPONSE)

    # Rules: terms

    def is_malformed(self, state: ServerState, message: Message) -> bool:
        """Return whether *message* is invalid, or addressed to another server."""
        return problem_with(message) is not None or message.target != state.identity

    def is_newer(self, state: ServerState, message: Message) -> bool:
        """Return whether *message* is of a later term, which this server must adopt (§5.1)."""
        return message.term > state.term and not is_of_a_term_to_come(message)

    def is_stale(self, state: ServerState, message: Message) -> bool:
        """Return whether *message* is of an earlier term (§5.1)."""
        return message.term < state.term
