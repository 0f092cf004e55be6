"""Bugs of snapshots: what they contain, what they replace, and how the log continues (Raft §7)."""

from __future__ import annotations

from collections.abc import Hashable, Mapping

from attrs import evolve

from checker.model.properties import Invariant
from checker.model.system import ActorId, State
from checker.raft.builtin.properties import RAFT_PROPERTIES, server_of
from checker.raft.builtin.system import OperatorEvent, Request
from checker.raft.mutants.base import S1_LEADS, Mutant
from checker.raft.mutants.liveness import s1_commits_again, s2_takes_over
from checker.raft.mutants.membership import configuration_is_of_the_log
from raftframe import Configuration, Log, Options, Role, ServerState
from raftframe.api.app import RecordingInParts
from raftframe.effects import Write
from raftframe.events import Reconfigure, SendSnapshot
from raftframe.ids import Index, ServerId
from raftframe.membership import Change
from raftframe.messages import AppendEntries, InstallSnapshot, PreVote, RequestVote
from raftframe.server_state import IncomingSnapshot, Progress, Snapshot
from raftframe.sessions import NO_SESSIONS, Sessions
from raftframe.states import BaseState, FollowerState, LeaderState
from raftframe.states.pending_step import PendingStep

# What must be


def _place(_actor: ActorId, state: State) -> tuple[Index, Index] | None:
    snapshot = server_of(state).durable.snapshot
    return None if snapshot is None else (snapshot.last_index, snapshot.configuration_index)


def _members_are_of_the_snapshot(views: Mapping[ActorId, tuple[Index, Index] | None], _history: object) -> str | None:
    for actor, place in views.items():
        if place is not None and place[1] > place[0]:
            return f"the snapshot of {actor} ends at {place[0]}, and has the members of the entry at {place[1]}"
    return None


members_are_of_the_snapshot = Invariant("members_are_of_the_snapshot", _members_are_of_the_snapshot, _place)

LEADER = frozenset({Role.LEADER})
SEND: tuple[OperatorEvent, ...] = tuple(
    OperatorEvent(f"feed-{server}", SendSnapshot(server), "snapshots", LEADER, f"snapshot {{actor}} -> {server}")
    for server in ("s2", "s3")
)
OPTIONS = Options(noop=False, announce_commit=False, snapshots=True)
_S1_HAS_COMMITTED = (
    S1_LEADS,
    "command s1; AppendEntries s1 s2 -1; AppendEntriesResponse s2 s1 -1",
)
_SHRINK = OperatorEvent(
    "shrink",
    Reconfigure("operator", 1, Change(removed=("s3",))),
    "changes",
    LEADER,
    "reconfigure remove s3 to {actor}",
)


@Mutant(
    catalogue="D1",
    breaks="commit_on_majority",
    steps=7,
    bounds={"commands": 2, "snapshots": 1},
    options=OPTIONS,
    orders=SEND,
    prelude=(S1_LEADS, "command s1"),
)
class DiscardsALongerLog(FollowerState):
    """A late snapshot removes entries that the follower has acknowledged."""

    def has_last_entry(self, log: Log, message: InstallSnapshot) -> bool:
        return False

    def log_after_installing(self, log: Log, snapshot: Snapshot) -> Log:
        return Log((), snapshot.last_index, snapshot.last_term)


@Mutant(
    breaks="log_matching",
    steps=2,
    bounds={"snapshots": 1},
    options=OPTIONS,
    servers=5,
    orders=SEND,
    prelude=(
        S1_LEADS,
        "RequestVote s1 s3; RequestVoteResponse s3 s1",
        "command s1; command s1; AppendEntries s1 s2 -1",
        "timeout s5; timeout s5; RequestVote s5 s4 1; RequestVoteResponse s4 s5",
        "RequestVote s5 s3 1; RequestVoteResponse s3 s5",
        "command s5; AppendEntries s5 s4 -1; AppendEntriesResponse s4 s5",
        "AppendEntries s5 s3 -1; AppendEntriesResponse s3 s5",
    ),
)
class KeepsEntriesThatDiffer(FollowerState):
    """A follower whose log differs from the snapshot keeps the entries after it."""

    def log_after_installing(self, log: Log, snapshot: Snapshot) -> Log:
        kept = log.behind(min(snapshot.last_index, log.last_index)).entries
        return Log(kept, snapshot.last_index, snapshot.last_term)


@Mutant(
    breaks="monotonic_commit",
    steps=8,
    bounds={"commands": 1, "snapshots": 1},
    options=OPTIONS,
    orders=SEND,
    prelude=_S1_HAS_COMMITTED,
)
class TakesOlderSnapshots(FollowerState):
    """A late snapshot rolls a follower back."""

    def is_covered(self, state: ServerState, message: InstallSnapshot) -> bool:
        return False


@Mutant(
    catalogue="D3",
    breaks="no_handler_error",
    steps=8,
    bounds={"timeouts": 1, "commands": 1, "snapshots": 1, "heartbeats": 1},
    options=OPTIONS,
)
class SendsEntriesItHasNoMore(LeaderState):
    """A leader reads a compacted entry for a follower that lacks only the snapshot's last entry."""

    def needs_snapshot(self, state: ServerState, progress: Progress) -> bool:
        return progress.next_index < state.log.base_index or progress.snapshot > 0


@Mutant(
    catalogue="D4",
    breaks="monotonic_term",
    steps=9,
    bounds={"timeouts": 1, "snapshots": 1, "heartbeats": 1},
    options=OPTIONS,
    prelude=_S1_HAS_COMMITTED,
)
class TakesTheSnapshotsTerm(FollowerState):
    """A server goes back to the term in which the snapshot's last entry was made."""

    def install(self, step: PendingStep, snapshot: Snapshot) -> PendingStep:
        return super().install(step, snapshot).store(term=snapshot.last_term)


@Mutant(
    catalogue="D7",
    breaks="linearizable",
    steps=5,
    bounds={"snapshots": 1, "crashes": 1, "restarts": 1, "timeouts": 1, "commands": 1},
    options=evolve(OPTIONS, sessions=True),
    servers=1,
    requests=(Request("c1", "x", "again 1", 1),),
    prelude=("timeout s1; client c1 again 1 s1",),
)
class SnapshotsWithoutSessions(BaseState):
    """A command that is retried after a snapshot is applied twice."""

    def sessions_in_snapshot(self, state: ServerState) -> Sessions:
        return NO_SESSIONS


@Mutant(
    catalogue="D6",
    breaks="members_are_of_the_snapshot",
    steps=2,
    bounds={"snapshots": 1, "changes": 1, "timeouts": 1},
    options=evolve(OPTIONS, membership=True),
    orders=(_SHRINK,),
    prelude=_S1_HAS_COMMITTED,
    properties=(*RAFT_PROPERTIES, members_are_of_the_snapshot),
)
class SnapshotsWithUncommittedMembers(BaseState):
    """An uncommitted membership change is in the snapshot."""

    def configuration_in_snapshot(self, state: ServerState) -> tuple[Index, Configuration]:
        return state.configuration_index, state.configuration


@Mutant(
    breaks="configuration_is_of_the_log",
    steps=4,
    bounds={"snapshots": 1, "changes": 1, "crashes": 1, "restarts": 1},
    options=evolve(OPTIONS, membership=True),
    orders=(_SHRINK,),
    prelude=_S1_HAS_COMMITTED,
    properties=(*RAFT_PROPERTIES, configuration_is_of_the_log),
)
class TakesTheMembersOfItsSnapshot(BaseState):
    """A restarted server forgets a membership change that is in its log."""

    def restore_configuration(self, state: ServerState) -> ServerState:
        if state.snapshot is None:
            return super().restore_configuration(state)
        index, configuration = state.snapshot.configuration_index, state.snapshot.configuration
        return evolve(state, configuration_index=index, configuration=configuration)


@Mutant(
    catalogue="D8",
    breaks="applied_states_match",
    steps=3,
    bounds={"snapshots": 1, "crashes": 1, "restarts": 1},
    options=OPTIONS,
    prelude=_S1_HAS_COMMITTED,
)
class BeginsBeforeItsSnapshot(BaseState):
    """A restarted server tries to apply the compacted entries again."""

    def restore_snapshot(self, state: ServerState) -> ServerState:
        return evolve(super().restore_snapshot(state), commit_index=0, applied_index=0)


@Mutant(
    breaks="applied_states_match",
    steps=6,
    bounds={"snapshots": 1, "heartbeats": 1},
    options=OPTIONS,
    app=RecordingInParts,
    prelude=(
        *_S1_HAS_COMMITTED,
        "command s1; AppendEntries s1 s2 -1; AppendEntriesResponse s2 s1 -1",
        "compact s1; heartbeat s1; InstallSnapshot s1 s3",
        "command s1; AppendEntries s1 s2 -1; AppendEntriesResponse s2 s1 -1",
    ),
)
class MixesParts(FollowerState):
    """Chunks of two snapshots are mixed."""

    def received_parts(self, arriving: IncomingSnapshot | None, message: InstallSnapshot) -> tuple[Hashable, ...]:
        return () if arriving is None else arriving.parts


@Mutant(
    breaks="applied_states_match",
    steps=7,
    bounds={"snapshots": 1, "heartbeats": 2},
    options=OPTIONS,
    app=RecordingInParts,
    prelude=(
        *_S1_HAS_COMMITTED,
        "command s1; AppendEntries s1 s2 -1; AppendEntriesResponse s2 s1 -1",
    ),
)
class TakesPartsTwice(FollowerState):
    """A duplicated snapshot chunk is stored twice."""

    def is_next_part(self, parts: tuple[Hashable, ...], message: InstallSnapshot) -> bool:
        return message.offset <= len(parts)


@Mutant(
    breaks="no_handler_error",
    steps=4,
    bounds={"commands": 1, "snapshots": 1},
    options=OPTIONS,
    servers=2,
    prelude=(*_S1_HAS_COMMITTED, "heartbeat s1; AppendEntries s1 s2 -1"),
)
class SnapshotsWhatIsNotApplied(BaseState):
    """Compaction also discards uncommitted entries."""

    def snapshot_index(self, state: ServerState) -> Index:
        return state.log.last_index


@Mutant(
    catalogue="B7",
    breaks="log_matching",
    steps=5,
    bounds={"snapshots": 1, "commands": 1, "heartbeats": 1},
    options=OPTIONS,
    prelude=_S1_HAS_COMMITTED,
)
class AppendsCoveredEntries(FollowerState):
    """Entries that a snapshot covers are appended after it."""

    def without_covered(self, log: Log, message: AppendEntries) -> AppendEntries:
        return evolve(message, previous_index=log.base_index, previous_term=log.base_term)


@Mutant(
    catalogue="D11",
    breaks="no_handler_error",
    steps=2,
    bounds={"commands": 1, "snapshots": 1},
    options=OPTIONS,
    prelude=_S1_HAS_COMMITTED,
)
class CutsWhatIsNotCovered(BaseState):
    """Compaction discards entries beyond the snapshot."""

    def log_after_compaction(self, log: Log, snapshot: Snapshot, compact_to: Index | None) -> Log:
        return log.behind(log.last_index)


@Mutant(
    catalogue="D10",
    breaks="no_handler_error",
    steps=1,
    bounds={"commands": 1, "snapshots": 1},
    options=OPTIONS,
    prelude=_S1_HAS_COMMITTED,
)
class CutsBeforeItStores(BaseState):
    """The log is compacted before the snapshot is stored: a crash between the two would lose the entries."""

    def writes_of_snapshot(self, before: ServerState, snapshot: Snapshot, log: Log) -> list[Write]:
        return super().writes_of_snapshot(before, snapshot, log)[::-1]


@Mutant(
    catalogue="C13",
    goal=s1_commits_again,
    steps=3,
    bounds={"commands": 1, "heartbeats": 1},
    options=OPTIONS,
    prelude=(
        "timeout s1; RequestVote s1 s3; RequestVoteResponse s3 s1",
        "AppendEntries s1 s3; AppendEntriesResponse s3 s1",
        "command s1; AppendEntries s1 s3; AppendEntriesResponse s3 s1; compact s1",
        "crash s2; RequestVote s1 s2; AppendEntries s1 s2; AppendEntries s1 s2",
    ),
)
class StopsAtASnapshot(LeaderState):
    """A crashed follower that needs a snapshot blocks replication to the followers after it."""

    def replicate(self, step: PendingStep) -> PendingStep:
        for peer in step.state.peers:
            message = self.message_for(step.state, peer)
            step = self.send_to_followers(step, message)
            if isinstance(message, InstallSnapshot):
                break
        return step


@Mutant(
    catalogue="F15",
    goal=s2_takes_over,
    steps=3,
    servers=2,
    bounds={"timeouts": 2},
    options=OPTIONS,
    prelude=(*_S1_HAS_COMMITTED, "heartbeat s1; AppendEntries s1 s2 -1; compact s2"),
)
class StandsWithoutItsSnapshot(BaseState):
    """A candidate whose log is empty after a snapshot gets no vote."""

    def request_for(self, state: ServerState, voter: ServerId) -> RequestVote:
        return evolve(super().request_for(state, voter), last_log_term=state.log.terms[-1] if state.log.terms else 0)


@Mutant(
    breaks="leader_completeness",
    steps=5,
    bounds={"timeouts": 1, "snapshots": 1},
    options=OPTIONS,
    prelude=_S1_HAS_COMMITTED,
)
class ComparesWithoutItsSnapshot(BaseState):
    """A voter whose log is empty after a snapshot votes for any candidate."""

    def candidate_log_is_up_to_date(self, log: Log, message: RequestVote | PreVote) -> bool:
        return not log.terms or super().candidate_log_is_up_to_date(log, message)
