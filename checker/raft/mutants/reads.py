"""Bugs of reads without a log entry: when a read is confirmed, and when it is answered."""

from __future__ import annotations

from typing import Final

from attrs import evolve

from checker.raft.builtin.system import Request
from checker.raft.mutants.base import S1_LEADS, S2_LEADS, Mutant
from raftframe import Command, Options, ServerState
from raftframe.ids import Index
from raftframe.messages import Acknowledgement, AppendEntriesResponse, Message
from raftframe.server_state import LeaderData, Lease, PendingRead, ReadRound
from raftframe.states import BaseState, FollowerState, LeaderState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.commit import leader_data

_OPTIONS: Final = Options(noop=True, announce_commit=False, linearizable_reads=True)
_ASKED: Final = (Request("c1", "x", "x"), Request("c2", "read", "read"))
_FIRST_LEADER: Final = (
    S1_LEADS,
    "AppendEntries s1 s2; AppendEntriesResponse s2 s1",  # its no-op is committed
)

_LEASES: Final = evolve(_OPTIONS, check_quorum=True, transfer=True, lease_reads=True)
_ALL_FOLLOW: Final = (*_FIRST_LEADER, "AppendEntries s1 s3; AppendEntriesResponse s3 s1")
_HEARD: Final = "heartbeat s1; AppendEntries s1 s2"  # s2's answer is on its way
_OTHER_LEADER: Final = ("expire s2; expire s3", S2_LEADS)


@Mutant(
    catalogue="G1",
    breaks="linearizable",
    steps=9,
    bounds={"timeouts": 1, "commands": 2},
    options=_OPTIONS,
    requests=_ASKED,
    prelude=(S1_LEADS,),
)
class ReadsBeforeItsOwnCommit(LeaderState):
    """A new leader answers a read without what an earlier leader has committed."""

    def knows_commit_index(self, state: ServerState) -> bool:
        return True


@Mutant(
    catalogue="G3",
    breaks="linearizable",
    steps=7,
    bounds={"timeouts": 1, "commands": 2},
    options=_OPTIONS,
    requests=_ASKED,
)
class ReadsAtAnyFollower(FollowerState):
    """A follower answers a read from its local state, without a read index."""

    def on_client_read(self, step: PendingStep, command: Command) -> PendingStep:
        return self.set_read_index(self.add_read(step, command), command.client, command.serial, 0)


@Mutant(
    catalogue="G3",
    breaks="linearizable",
    steps=6,
    bounds={"commands": 2},
    options=_OPTIONS,
    requests=_ASKED,
    prelude=(*_FIRST_LEADER, S2_LEADS),
)
class ReadsWithoutAQuorum(LeaderState):
    """A deposed leader answers a read with an old value."""

    def is_confirmed(self, state: ServerState, read: ReadRound) -> bool:
        return read.number > 0


@Mutant(
    breaks="linearizable",
    steps=5,
    bounds={"commands": 3},
    options=_OPTIONS,
    requests=_ASKED,
    prelude=(
        *_FIRST_LEADER,
        "client c2 read s1; AppendEntries s1 s2; AppendEntries s1 s3 1; AppendEntriesResponse s3 s1",
        S2_LEADS,
    ),
)
class CountsEarlierRounds(LeaderState):
    """A late answer to an earlier round confirms a read of a deposed leader."""

    def counts_for(self, message: Acknowledgement, read: ReadRound) -> bool:
        return read.number > 0


@Mutant(
    breaks="linearizable",
    steps=5,
    bounds={"commands": 2},
    options=_OPTIONS,
    requests=(Request("c1", "x", "x"), Request("c3", "read", "read", serial=1)),
    prelude_requests=(Request("c2", "read", "read", serial=1),),
    prelude=(
        *_FIRST_LEADER,
        "client c2 read s1; AppendEntries s1 s2; AppendEntries s1 s3 1; AppendEntriesResponse s3 s1",
        S2_LEADS,
    ),
)
class NumbersRoundsByTheRequest(LeaderState):
    """The first reads of two clients share a round, so a late answer for one confirms the other."""

    def round_number(self, data: LeaderData, read: ReadRound) -> int:
        return read.serial


@Mutant(
    breaks="linearizable",
    steps=5,
    bounds={"commands": 2},
    options=_OPTIONS,
    requests=_ASKED,
    prelude_requests=(Request("c3", "read", "read"),),
    prelude=(
        *_ALL_FOLLOW,
        "client c3 read s1; AppendEntries s1 s2",  # s2's answer is late
        "timeout s2; RequestVote s2 s1",
        S1_LEADS,  # s1 leads again, in term 3
        "AppendEntries s1 s2; AppendEntriesResponse s2 s1 1; AppendEntries s1 s3 1",
        "timeout s2; RequestVote s2 s3 1; RequestVoteResponse s3 s2",
    ),
)
class ConfirmsReadsByAnEarlierTerm(LeaderState):
    """A late answer from an earlier term confirms a read of a leader that was elected again, and deposed."""

    def on_stale_message(self, step: PendingStep, message: Message) -> PendingStep:
        step = super().on_stale_message(step, message)
        return self.acknowledge_rounds(step, message) if isinstance(message, AppendEntriesResponse) else step


@Mutant(
    breaks="linearizable",
    steps=8,
    bounds={"timeouts": 1, "commands": 2},
    options=_OPTIONS,
    requests=_ASKED,
    prelude=_FIRST_LEADER,
)
class AnswersBeforeItIsApplied(BaseState):
    """A follower answers a confirmed read from an application that lags behind."""

    def may_answer(self, state: ServerState, read: PendingRead) -> bool:
        return read.index is not None


@Mutant(
    breaks="linearizable",
    steps=8,
    bounds={"timeouts": 1, "commands": 2},
    options=_OPTIONS,
    requests=_ASKED,
    prelude=_FIRST_LEADER,
)
class ReadsFromTheBeginning(LeaderState):
    """A follower gets a read index that is too low."""

    def read_index(self, state: ServerState) -> Index:
        return 0


@Mutant(
    catalogue="G5",
    breaks="linearizable",
    steps=8,
    bounds={"commands": 2, "transfers": 1},
    options=_LEASES,
    requests=_ASKED,
    prelude=(*_ALL_FOLLOW, _HEARD, "AppendEntriesResponse s2 s1"),
)
class KeepsItsLeaseInATransfer(LeaderState):
    """A leader answers from its lease while its successor has taken over."""

    def revoke_lease(self, step: PendingStep) -> PendingStep:
        return step


@Mutant(
    catalogue="G6",
    breaks="linearizable",
    steps=5,
    bounds={"commands": 2},
    options=_LEASES,
    requests=_ASKED,
    prelude=(*_ALL_FOLLOW, _HEARD, "heartbeat s1", *_OTHER_LEADER),
)
class RenewsItsLeaseByLateAnswers(LeaderState):
    """A late answer to an earlier heartbeat renews an expired lease."""

    def counts_for_lease(self, message: Acknowledgement, lease: Lease) -> bool:
        return lease.number > 0 and message.read_round > 0


@Mutant(
    breaks="linearizable",
    steps=4,
    bounds={"commands": 2},
    options=_LEASES,
    requests=_ASKED,
    prelude=(*_ALL_FOLLOW, *_OTHER_LEADER, "heartbeat s1"),
)
class LeasesWithoutAQuorum(LeaderState):
    """A deposed leader renews its lease by itself."""

    def has_lease(self, state: ServerState) -> bool:
        return leader_data(state).lease.number > 0
