"""Bugs of leaders: match indexes, and which entries are committed."""

from __future__ import annotations

from collections.abc import Collection

from attrs import evolve

from checker.raft.builtin.properties import match_index_is_true
from checker.raft.mutants.base import S1_LEADS, Mutant
from raftframe import Command, Configuration, ServerState
from raftframe.effects import AppendToLog, Write
from raftframe.entries import Noop
from raftframe.ids import Index, ServerId
from raftframe.messages import Acknowledgement, AppendEntriesResponse, Message
from raftframe.server_state import Progress
from raftframe.states import BaseState, LeaderState
from raftframe.states.pending_step import PendingStep


@Mutant(
    catalogue="C1",
    breaks="leader_completeness",
    steps=11,
    bounds={"timeouts": 2},
    initial_logs={"s1": (1,), "s2": (2,)},
    initial_term=2,
)
class CommitsOldTermByCounting(LeaderState):
    """An entry of an older term is committed by counting, then overwritten (figure 8)."""

    def may_commit(self, state: ServerState, index: Index) -> bool:
        return True


@Mutant(catalogue="C4", breaks="monotonic_match", steps=8, bounds={"timeouts": 1, "commands": 1})
class MatchIndexGoesBack(LeaderState):
    """A late acknowledgement lowers a match index."""

    def match_index_after(self, progress: Progress, message: Acknowledgement) -> Index:
        return message.index


@Mutant(
    catalogue="C7",
    breaks="match_index_is_true",
    steps=5,
    bounds={},
    servers=5,
    properties=(match_index_is_true,),
    prelude=(
        S1_LEADS,
        "RequestVote s1 s3; RequestVoteResponse s3 s1",
        "command s1; AppendEntries s1 s2 1",  # s2 has the entry; its acknowledgement is late
        "timeout s5; timeout s5; RequestVote s5 s4 1; RequestVoteResponse s4 s5",
        "RequestVote s5 s3 1; RequestVoteResponse s3 s5",
        "command s5; AppendEntries s5 s2 1",  # s2 has lost it again
        "RequestVote s5 s1 1; timeout s1",  # s1 stands for election once more
    ),
)
class CountsStaleAcknowledgements(BaseState):
    """An acknowledgement from an earlier term counts for an entry that the follower has lost since."""

    def is_stale(self, state: ServerState, message: Message) -> bool:
        return not isinstance(message, AppendEntriesResponse) and super().is_stale(state, message)


@Mutant(
    breaks="no_handler_error",
    steps=8,
    bounds={"timeouts": 1, "heartbeats": 2},
    initial_logs={"s1": (1,)},
    initial_term=1,
)
class BacksUpWithoutFloor(LeaderState):
    """The next index falls to 0, and the entry before it does not exist."""

    def is_fresh_rejection(self, progress: Progress, message: AppendEntriesResponse) -> bool:
        return True


@Mutant(
    breaks="progress_in_order",
    steps=10,
    bounds={"timeouts": 1, "heartbeats": 1},
    initial_logs={"s1": (1,)},
    initial_term=1,
)
class BelievesLateRejections(LeaderState):
    """A late rejection lowers the next index to what is already acknowledged."""

    def is_fresh_rejection(self, progress: Progress, message: AppendEntriesResponse) -> bool:
        return message.index == progress.next_index - 1


@Mutant(breaks="commit_on_majority", steps=6, bounds={"timeouts": 1, "commands": 1})
class CountsEntriesNotCarried(LeaderState):
    """The answer to a heartbeat commits an entry that was not in it."""

    def match_index_after(self, progress: Progress, message: Acknowledgement) -> Index:
        return max(progress.match_index, progress.next_index)


@Mutant(breaks="commit_on_majority", steps=6, bounds={"timeouts": 1, "commands": 1})
class CountsOwnEntryBeforeSync(LeaderState):
    """A leader commits an entry that is on the disks of a minority."""

    def must_sync(self, writes: Collection[Write]) -> bool:
        return any(not isinstance(write, AppendToLog) for write in writes)


@Mutant(
    breaks="match_index_is_true",
    steps=3,
    bounds={"timeouts": 1},
    properties=(match_index_is_true,),
    initial_logs={"s1": (1,)},
    initial_term=1,
)
class AssumesFollowersAreEqual(LeaderState):
    """A new leader initialises matchIndex to its own last index."""

    def initial_progress(self, state: ServerState, follower: ServerId) -> Progress:
        return evolve(super().initial_progress(state, follower), match_index=state.log.last_index)


@Mutant(breaks="commit_on_majority", steps=4, bounds={"timeouts": 1, "commands": 1})
class CommitsAlone(LeaderState):
    """A leader commits what only it has stored."""

    def index_on_quorum(self, state: ServerState) -> Index:
        return self.own_acknowledged_index(state)


@Mutant(breaks="leader_append_only", steps=5, bounds={"timeouts": 1, "commands": 2})
class OverwritesItsOwnLog(LeaderState):
    """A leader replaces an entry of its own log."""

    def append(self, step: PendingStep, *commands: Command | Noop | Configuration) -> PendingStep:
        committed = step.state.log.up_to(step.state.commit_index)
        return super().append(step.store(log=committed), *commands)


@Mutant(breaks="applied_states_match", steps=12, bounds={"timeouts": 1, "commands": 2})
class AppliesOnlyTheLast(BaseState):
    """Of entries that are committed together, only the last is applied."""

    def apply_committed(self, step: PendingStep, last_index: Index) -> PendingStep:
        return super().apply_committed(step.change(applied_index=last_index - 1), last_index)
