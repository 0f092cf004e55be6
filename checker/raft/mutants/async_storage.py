"""Bugs of asynchronous storage (dissertation §10.2.1): promises that a crash undoes, and outdated completions."""

from __future__ import annotations

from typing import Final

from attrs import evolve

from checker.raft.builtin.properties import RAFT_PROPERTIES, applied_is_stored, stable_is_true
from checker.raft.mutants.base import Mutant, change_order
from raftframe import Options, ServerState
from raftframe.completions import StorageCompleted
from raftframe.events import WriteFailed
from raftframe.ids import Index
from raftframe.membership import Change
from raftframe.messages import AppendEntriesResponse, Message, RequestVote, RequestVoteResponse
from raftframe.server_state import Stable
from raftframe.states import BaseState, CandidateState, LeaderState
from raftframe.states.pending_step import PendingStep
from raftframe.states.rules.async_storage import MAY_PRECEDE_SYNC, stable_part

_OPTIONS: Final = Options(noop=False, announce_commit=False, async_storage=True)
_S1_LEADS: Final = (
    "timeout s1 ; store s1 ; receipt s1 ; RequestVote s1 s2 ; store s2 ; receipt s2 ; RequestVoteResponse s2 s1",
)
_AN_ENTRY_IS_OVERWRITTEN: Final = (
    # s2 leads term 1 with the votes of s4 and s5, and sends s1 an entry
    "timeout s2 ; store s2 ; receipt s2 ; RequestVote s2 s4 ; store s4 ; RequestVote s2 s5 ; store s5",
    "RequestVoteResponse s4 s2 ; RequestVoteResponse s5 s2 ; command s2 ; AppendEntries s2 s1 1",
    # s3 leads term 2, and sends s1 another in its place
    "timeout s3 ; store s3 ; timeout s3 ; store s3 ; receipt s3 ; receipt s3 ; RequestVote s3 s4 1 ; store s4",
    "RequestVote s3 s5 1 ; store s5 ; RequestVoteResponse s4 s3 ; RequestVoteResponse s5 s3 ; command s3",
    "AppendEntries s3 s1 1",
)
_AND_COMES_BACK: Final = (
    # s2, which has the first entry, leads term 3: s1 rejects its word, for all that is stored, and gets it again
    "RequestVote s3 s2 1 ; timeout s2 ; store s2 ; store s2 ; store s2 ; receipt s2 ; receipt s2 ; receipt s2",
    "RequestVote s2 s4 ; store s4 ; RequestVote s2 s5 ; store s5",
    "RequestVoteResponse s4 s2 ; RequestVoteResponse s5 s2 ; AppendEntries s2 s1 1 ; store s1 ; store s1 ; store s1",
    "AppendEntriesResponse s1 s2 1",
)


@Mutant(
    breaks="one_vote_per_term",
    steps=7,
    bounds={"timeouts": 2, "stores": 2, "crashes": 1, "restarts": 1},
    options=_OPTIONS,
)
class VotesBeforeItIsStored(BaseState):
    """A vote is granted before it is stored."""

    def may_precede_sync(self, state: ServerState, message: Message) -> bool:
        return isinstance(message, RequestVoteResponse) or super().may_precede_sync(state, message)


@Mutant(
    breaks="one_vote_per_term",
    steps=6,
    bounds={"timeouts": 2, "stores": 2, "crashes": 1, "restarts": 1},
    options=_OPTIONS,
)
class StandsBeforeItIsStored(BaseState):
    """A candidate requests votes before its own vote is stored."""

    def may_precede_sync(self, state: ServerState, message: Message) -> bool:
        return isinstance(message, RequestVote) or super().may_precede_sync(state, message)


@Mutant(
    breaks="commit_on_majority",
    steps=5,
    bounds={"commands": 1, "stores": 2, "receipts": 2},
    prelude=_S1_LEADS,
    options=_OPTIONS,
)
class AcknowledgesBeforeItIsStored(BaseState):
    """A follower acknowledges entries before they are stored."""

    def may_precede_sync(self, state: ServerState, message: Message) -> bool:
        return isinstance(message, AppendEntriesResponse) or super().may_precede_sync(state, message)


@Mutant(
    breaks="log_matching",
    steps=7,
    bounds={"timeouts": 2, "commands": 2, "stores": 1, "crashes": 1, "restarts": 1},
    servers=2,
    learners=("s2",),
    options=_OPTIONS,
)
class LeadsBeforeItIsStored(BaseState):
    """A lone voter leads, and sends entries, before its term is stored."""

    def waits_for_own_vote(self, state: ServerState) -> bool:
        return False

    def may_precede_sync(self, state: ServerState, message: Message) -> bool:
        return isinstance(message, MAY_PRECEDE_SYNC)


@Mutant(
    catalogue="H6",
    breaks="election_safety",
    steps=8,
    bounds={"timeouts": 2, "stores": 2, "crashes": 1, "restarts": 1},
    servers=2,
    options=evolve(_OPTIONS, membership=True),
    orders=(change_order(Change(learners=("s2",)), "demote"),),
    prelude=(
        *_S1_LEADS,
        "command s1; store s1; receipt s1; AppendEntries s1 s2 1; store s2; AppendEntriesResponse s2 s1",
        "demote s1; store s1; AppendEntries s1 s2 1; store s2; crash s1; restart s1",
    ),
)
class CountsItsVoteBeforeItIsStored(CandidateState):
    """A lone voter leads before its vote is stored, crashes, and elects a learner in the same term."""

    def waits_for_own_vote(self, state: ServerState) -> bool:
        return False


@Mutant(
    breaks="commit_on_majority",
    steps=4,
    bounds={"commands": 1, "stores": 2, "receipts": 2},
    prelude=_S1_LEADS,
    options=_OPTIONS,
)
class CountsItselfBeforeItIsStored(LeaderState):
    """A leader counts its own entries before they are stored."""

    def own_acknowledged_index(self, state: ServerState) -> Index:
        return state.log.last_index


@Mutant(
    breaks="applied_is_stored",
    steps=8,
    bounds={"commands": 1, "stores": 2, "receipts": 2, "applies": 1},
    prelude=_S1_LEADS,
    properties=(*RAFT_PROPERTIES, applied_is_stored),
    options=_OPTIONS,
)
class AppliesBeforeItIsStored(BaseState):
    """Committed entries are applied before they are stored here."""

    def index_ready_to_apply(self, state: ServerState, stable: Stable) -> Index:
        return state.commit_index


@Mutant(
    breaks="stable_is_true",
    steps=10,
    bounds={"timeouts": 1, "stores": 3, "receipts": 1},
    initial_logs={"s1": (1,), "s2": (2,)},
    initial_term=2,
    properties=(*RAFT_PROPERTIES, stable_is_true),
    options=_OPTIONS,
)
class KeepsWhatIsOverwritten(BaseState):
    """Entries that replace stored ones count as stored."""

    def index_still_stored(self, before: ServerState, after: ServerState) -> Index:
        return after.log.last_index


@Mutant(
    catalogue="H1",
    breaks="stable_is_true",
    steps=2,
    bounds={"stores": 2, "receipts": 2},
    servers=5,
    prelude=(*_AN_ENTRY_IS_OVERWRITTEN, *_AND_COMES_BACK),
    properties=(*RAFT_PROPERTIES, stable_is_true),
    options=_OPTIONS,
)
class AcceptsCompletionsOfEarlierTerms(BaseState):
    """A completion of an earlier term counts for any entry with the same index and term (ABA)."""

    def covers_log(self, state: ServerState, completion: StorageCompleted) -> bool:
        return state.log.has(completion.last_index, completion.last_term)


@Mutant(
    breaks="stable_is_true",
    steps=2,
    bounds={"stores": 2, "receipts": 2},
    servers=5,
    prelude=_AN_ENTRY_IS_OVERWRITTEN,
    properties=(*RAFT_PROPERTIES, stable_is_true),
    options=_OPTIONS,
)
class AcceptsCompletionsByIndex(BaseState):
    """A completion counts for any entry with the same index."""

    def covers_log(self, state: ServerState, completion: StorageCompleted) -> bool:
        return completion.last_index <= state.log.last_index


@Mutant(
    catalogue="H7",
    breaks="leader_append_only",
    steps=2,
    bounds={"commands": 1, "failed_writes": 1},
    prelude=_S1_LEADS,
    options=_OPTIONS,
)
class LeadsOnAfterAFailedWrite(LeaderState):
    """A leader removes the entries whose write has failed, although it has sent them, and uses their indexes again."""

    def on_write_failed(self, step: PendingStep, event: WriteFailed) -> PendingStep:
        return step.store(log=step.state.log.up_to(max(stable_part(step.state).index, step.state.commit_index)))
