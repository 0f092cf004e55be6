"""Bugs of followers that break the promise on which a leader's lease rests."""

from __future__ import annotations

from typing import Final

from checker.raft.builtin.system import Request
from checker.raft.mutants.base import Mutant
from raftframe import DurableState, Options, ServerState
from raftframe.messages import Message
from raftframe.states import BaseState

_OPTIONS: Final = Options(announce_commit=False, linearizable_reads=True, check_quorum=True, lease_reads=True)
_ASKED: Final = (Request("c1", "x", "x"), Request("c2", "read", "read"))
_S3_GIVES_UP_ON_S1: Final = (
    "timeout s1; RequestVote s1 s3; RequestVoteResponse s3 s1",
    "AppendEntries s1 s3; AppendEntriesResponse s3 s1; timeout s3",
)
_S2_BACKS_THE_LEASE: Final = "heartbeat s1; AppendEntries s1 s2 1; AppendEntriesResponse s2 s1"


@Mutant(
    catalogue="G11",
    breaks="linearizable",
    steps=7,
    bounds={"commands": 2},
    options=_OPTIONS,
    requests=_ASKED,
    prelude=("timeout s2", *_S3_GIVES_UP_ON_S1, "RequestVote s2 s3", _S2_BACKS_THE_LEASE),
)
class ForgetsItsLeaderOnALateResponse(BaseState):
    """A late refusal of a later term frees a follower to vote, while its leader reads from the lease."""

    def would_break_lease(self, state: ServerState, message: Message) -> bool:
        return False


@Mutant(
    catalogue="G10",
    breaks="linearizable",
    steps=8,
    bounds={"commands": 2, "crashes": 1, "restarts": 1},
    options=_OPTIONS,
    requests=_ASKED,
    prelude=(*_S3_GIVES_UP_ON_S1, _S2_BACKS_THE_LEASE),
)
class VotesRightAfterARestart(BaseState):
    """A restarted follower votes at once, while its leader reads from the lease."""

    def waits_after_restart(self, stored: DurableState) -> bool:
        return False
