"""Bugs of elections, terms, pre-votes and leadership transfers."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from attrs import evolve

from raftframe import Command, Configuration, Log, Role, ServerState
from raftframe.ids import ServerId, Term
from raftframe.marks import Mark
from raftframe.messages import (
    Acknowledgement,
    AppendEntries,
    Message,
    PreVote,
    PreVoteResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
)
from raftframe.own_fields import ServerField
from raftframe.server_state import Progress
from raftframe.states import BaseState, CandidateState, FollowerState, LeaderState, PreCandidateState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data

_WAS_MISDIRECTED: Final = ServerField("was_misdirected", default=False)
_ABORTED: Final = ServerField("aborted", default=0)
_HAS_LATE_PRE_VOTE: Final = ServerField("has_late_pre_vote", default=False)
_IDLE_HEARTBEATS: Final = ServerField("idle_heartbeats", default=0)


class NeedsAnExtraVote(CandidateState):
    """In a cluster of four or more, a candidate needs one vote more than a majority."""

    def is_quorum(self, servers: Collection[ServerId], configuration: Configuration) -> bool:
        size = len(configuration.voters)
        return super().is_quorum(servers, configuration) and (size < 4 or len(servers) > size // 2 + 1)


class BootstrapsOnlyWithAllServers(CandidateState):
    """A candidate with an empty log needs every vote."""

    def count_votes(self, step: PendingStep) -> PendingStep:
        is_unanimous = len(self.votes(step.state)) == len(step.state.configuration.voters)
        return super().count_votes(step) if is_unanimous or step.state.log.last_index else step


class WaitsForAllAfterARestart(CandidateState):
    """A candidate that has entries, and has not yet heard of a commit, needs every vote."""

    def count_votes(self, step: PendingStep) -> PendingStep:
        is_unanimous = len(self.votes(step.state)) == len(step.state.configuration.voters)
        has_restarted = step.state.log.last_index and not step.state.commit_index
        return super().count_votes(step) if is_unanimous or not has_restarted else step


class AssumesAtMostFiveServers(BaseState):
    """Three votes are a majority, however large the cluster is."""

    def is_quorum(self, servers: Collection[ServerId], configuration: Configuration) -> bool:
        return len(servers) >= 3 or super().is_quorum(servers, configuration)


class CountsItsVoteInEachCampaign(CandidateState):
    """A candidate that times out keeps its count of votes, and adds its own vote again."""

    def on_election_timeout(self, step: PendingStep) -> PendingStep:
        step = super().on_election_timeout(step)
        return self.states.become_leader(step) if len(step.state.configuration.voters) <= 3 else step


class CountsVotesOnlyOnAResponse(CandidateState):
    """A single voter never wins, because no response makes it count its vote."""

    def count_votes(self, step: PendingStep) -> PendingStep:
        return super().count_votes(step) if step.state.electors else step


class AsksOnlyLaterServers(BaseState):
    """In its first campaign, a server asks only the servers that follow it in the configuration."""

    def campaign(self, step: PendingStep, *, transfer: bool = False) -> PendingStep:
        after = super().campaign(step, transfer=transfer)
        sends = tuple(sent for sent in after.sends if sent.target > sent.source or after.state.log.last_index)
        return evolve(after, sends=sends)


class NeverConcedes(CandidateState):
    """A candidate ignores the leader of its own term."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        return step


class RetriesInTheSameTerm(CandidateState):
    """A candidate that times out campaigns again without a new term."""

    def on_election_timeout(self, step: PendingStep) -> PendingStep:
        return self.campaign(step)


class CandidateIgnoresRivals(CandidateState):
    """A candidate ignores RequestVote RPCs, even those of later terms."""

    def on_arrival(self, step: PendingStep, message: Message) -> PendingStep:
        return step if isinstance(message, RequestVote) else super().on_arrival(step, message)


class NeedsALongerLog(BaseState):
    """A voter with commands in its log refuses a log that equals its own."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        is_equal = (message.last_log_term, message.last_log_index) == (log.last_term, log.last_index)
        return super().candidate_log_is_up_to_date(log, message) and not (
            is_equal and any(isinstance(entry.command, Command) for entry in log)
        )


class RefusesLongerLogs(BaseState):
    """A voter demands a log that ends exactly as its own."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return (message.last_log_term, message.last_log_index) == (log.last_term, log.last_index)


class ComparesLastTermsOnly(BaseState):
    """A voter ignores the length of the candidate's log."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return message.last_log_term >= log.last_term


class LeaderIgnoresLaterRequests(LeaderState):
    """A leader learns of a later term only from responses."""

    def is_disruptive(self, state: ServerState, message: Message) -> bool:
        return isinstance(message, AppendEntries | RequestVote) or super().is_disruptive(state, message)


class LeaderIgnoresLaterTerms(LeaderState):
    """A leader never steps down for a later term."""

    def is_disruptive(self, state: ServerState, message: Message) -> bool:
        return True


class CampaignsOnAnIdleHeartbeat(FollowerState):
    """A follower campaigns after four heartbeats that bring nothing new."""

    def on_append_entries(self, step: PendingStep, message: AppendEntries) -> PendingStep:
        after = super().on_append_entries(step, message)
        count = _IDLE_HEARTBEATS.of(step.state) + 1 if after.state == step.state else 0
        after = _IDLE_HEARTBEATS.set(after, count)
        return self.on_election_timeout(after) if count > 3 else after


class TakesOfficeAgainOnALateVote(LeaderState):
    """A late vote resets the leader, which loses its last command."""

    def on_request_vote_response(self, step: PendingStep, message: RequestVoteResponse) -> PendingStep:
        log = step.state.log
        has_commands = any(isinstance(entry.command, Command) for entry in log)
        return step.store(log=log.up_to(log.last_index - 1)) if has_commands else step


class AcceptsStaleAppends(FollowerState):
    """A follower accepts the AppendEntries RPCs of earlier terms."""

    def is_stale(self, state: ServerState, message: Message) -> bool:
        return not isinstance(message, AppendEntries) and super().is_stale(state, message)


class AdoptsAStaleTerm(FollowerState):
    """A follower takes the term of every request, even an earlier one."""

    def on_stale_message(self, step: PendingStep, message: Message) -> PendingStep:
        if isinstance(message, RequestVote | AppendEntries):
            return self.on_message(step.store(term=message.term, voted_for=None), message)
        return super().on_stale_message(step, message)


class NeedsEveryFollowerToStay(LeaderState):
    """A leader steps down at a heartbeat unless it has heard from every follower lately."""

    def on_heartbeat_timeout(self, step: PendingStep) -> PendingStep:
        count = _IDLE_HEARTBEATS.of(step.state) + 1
        if count < 8:
            return super().on_heartbeat_timeout(_IDLE_HEARTBEATS.set(step, count))
        return self.check_quorum(_IDLE_HEARTBEATS.set(step, 0))

    def has_active_majority(self, state: ServerState) -> bool:
        return len(leader_data(state).heard) == len(state.peers)


class CampaignsAfterOnePreVote(PreCandidateState):
    """The pre-vote of one peer starts an election."""

    def is_quorum(self, servers: Collection[ServerId], configuration: Configuration) -> bool:
        return len(servers) > 1 or super().is_quorum(servers, configuration)


class PreVotesForAnyLog(BaseState):
    """A server grants a pre-vote without a look at the log."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return isinstance(message, PreVote) or super().candidate_log_is_up_to_date(log, message)


class PreVoteRaisesTheTerm(FollowerState):
    """A follower adopts the term of a pre-vote that it grants."""

    def on_pre_vote(self, step: PendingStep, message: PreVote) -> PendingStep:
        after = super().on_pre_vote(step, message)
        return (
            after
            if self.pre_vote_objection(step.state, message)
            else after.store(term=message.term, voted_for=message.source)
        )


class SkipsTheSecondPreVote(PreCandidateState):
    """A pre-candidate that times out starts a real election."""

    def on_election_timeout(self, step: PendingStep) -> PendingStep:
        return self.campaign(self.states.become_candidate_after_pre_vote(step))


class PreCandidateIgnoresLaterTerms(PreCandidateState):
    """A pre-candidate ignores the messages of later terms."""

    def on_arrival(self, step: PendingStep, message: Message) -> PendingStep:
        is_grant = isinstance(message, PreVoteResponse) and message.granted
        return step if message.term > step.term and not is_grant else super().on_arrival(step, message)


class NeverAbortsATransfer(LeaderState):
    """A leader waits for its successor without a timeout."""

    def call_off_transfer(self, step: PendingStep) -> PendingStep:
        return step


class TransfersToALearner(BaseState):
    """A learner may become the successor, campaign and lead."""

    def may_succeed(self, state: ServerState, server: ServerId) -> bool:
        return True

    def may_campaign(self, state: ServerState) -> bool:
        return True

    def steps_down_when_removed(self, state: ServerState) -> bool:
        return False


class VotesForAnySuccessor(BaseState):
    """A leader transfers at once, and voters do not check the log of a successor."""

    def is_ready_to_lead(self, state: ServerState, server: ServerId) -> bool:
        return True

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return (isinstance(message, RequestVote) and message.transfer) or super().candidate_log_is_up_to_date(
            log, message
        )


class ObeysAStaleTimeoutNow(VotesForAnySuccessor):
    """A follower obeys the TimeoutNow of an earlier term, and voters do not check its log."""

    def is_stale(self, state: ServerState, message: Message) -> bool:
        return not isinstance(message, TimeoutNow) and super().is_stale(state, message)


class ForgetsToFinishATransfer(LeaderState):
    """A leader sends TimeoutNow only if the successor is up to date when the transfer begins."""

    def on_success(self, step: PendingStep, progress: Progress, message: Acknowledgement) -> PendingStep:
        after = super().on_success(step, progress, message)
        return evolve(after, sends=tuple(sent for sent in after.sends if not isinstance(sent, TimeoutNow)))


class DropsOpenCommandsInATransfer(LeaderState):
    """A leader removes its uncommitted entries when a transfer begins."""

    def on_transfer(self, step: PendingStep, wanted: ServerId | None) -> PendingStep:
        return super().on_transfer(step.store(log=step.state.log.up_to(step.state.commit_index)), wanted)


class ForgetsItsVoteWithItsLeader(FollowerState):
    """A follower clears its vote when its leader's lease ends."""

    def forget_leader(self, step: PendingStep, why: Mark) -> PendingStep:
        return super().forget_leader(step, why).store(voted_for=None)


class KeepsItsVoteAfterASplit(BaseState):
    """A server clears its vote for a new term only if the last term had a leader."""

    def vote_after_step_down(self, state: ServerState, term: Term) -> ServerId | None:
        return (
            super().vote_after_step_down(state, term)
            if state.leader is not None or state.log.last_index
            else state.voted_for
        )


class RoundsTheMajorityDown(CandidateState):
    """Unless the cluster has three servers, half of the votes suffice, rounded down."""

    def is_quorum(self, servers: Collection[ServerId], configuration: Configuration) -> bool:
        size = len(configuration.voters)
        return super().is_quorum(servers, configuration) if size == 3 else len(servers) >= size // 2


class AdoptsAStaleCandidatesTerm(FollowerState):
    """A follower takes the term of every RequestVote RPC, even an earlier one."""

    def on_stale_message(self, step: PendingStep, message: Message) -> PendingStep:
        return (
            step.store(term=message.term, voted_for=None)
            if isinstance(message, RequestVote)
            else super().on_stale_message(step, message)
        )


class CountsARepeatedPreVote(CandidateState):
    """A candidate ignores one late pre-vote, and counts the next one as a vote."""

    def on_pre_vote_response(self, step: PendingStep, message: PreVoteResponse) -> PendingStep:
        if not _HAS_LATE_PRE_VOTE.of(step.state):
            return _HAS_LATE_PRE_VOTE.set(step, True)
        vote = RequestVoteResponse(message.source, message.target, message.term, message.granted)
        return self.on_request_vote_response(step, vote)


class HangsAfterTwoAbortedTransfers(LeaderState):
    """A server whose second transfer has timed out never accepts a command again."""

    def call_off_transfer(self, step: PendingStep) -> PendingStep:
        return _ABORTED.set(
            super().call_off_transfer(step), _ABORTED.of(step.state) + (leader_data(step.state).successor is not None)
        )

    def takes_commands(self, state: ServerState) -> bool:
        return super().takes_commands(state) and _ABORTED.of(state) < 2


class BeginsATransferInAnyRole(BaseState):
    """A server sets its transfer flag before it checks its role, and refuses commands when it leads."""

    def on_transfer(self, step: PendingStep, wanted: ServerId | None) -> PendingStep:
        return super().on_transfer(_WAS_MISDIRECTED.set(step, step.state.role is not Role.LEADER), wanted)

    def takes_commands(self, state: ServerState) -> bool:
        return not _WAS_MISDIRECTED.of(state)
