"""Bugs of client sessions (dissertation §6.3): commands that are applied twice, and wrong answers."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from checker.raft.builtin.system import Request
from checker.raft.mutants.base import S1_LEADS, Mutant
from raftframe import Command, Options
from raftframe.ids import Index
from raftframe.sessions import NO_SESSIONS, Sessions
from raftframe.states import BaseState, FollowerState

_OPTIONS: Final = Options(noop=False, announce_commit=False, sessions=True)
_TRIES: Final = (Request("c1", "x", "again 1", 1),)


@Mutant(breaks="linearizable", steps=7, bounds={"timeouts": 1, "commands": 2}, options=_OPTIONS, requests=_TRIES)
class KnowsNoAnswers(BaseState):
    """A retried command is applied twice."""

    def answer_known(self, sessions: Sessions, command: Command) -> tuple[Hashable] | None:
        return None


@Mutant(
    breaks="linearizable",
    steps=6,
    bounds={"timeouts": 1, "commands": 1},
    options=Options(noop=False, sessions=True),
    requests=_TRIES,
    prelude=(
        S1_LEADS,
        "client c1 again 1 s1; AppendEntries s1 s2 1; AppendEntriesResponse s2 s1",
        "AppendEntries s1 s2 1",  # s2 has applied it
    ),
    properties=(),  # clients notice, too; applied_states_match breaks before the search begins
)
class LeaderAloneRemembers(FollowerState):
    """Sessions are not replicated, so the next leader applies a retry again."""

    def sessions_after(self, sessions: Sessions, command: Command, answer: Hashable, index: Index) -> Sessions:
        return NO_SESSIONS


@Mutant(
    breaks="linearizable",
    steps=6,
    bounds={"commands": 3},
    options=Options(noop=False, announce_commit=False, sessions=True, most_sessions=1),
    requests=(Request("c1", "x", "again 2", 2), Request("c2", "y", "y")),
    prelude_requests=(Request("c1", "w", "again 1", 1),),  # another rule guards the first command
    prelude=(S1_LEADS, "client c1 again 1 s1"),
)
class AppliesWhatHasExpired(BaseState):
    """A command whose session was closed is applied again."""

    def has_expired(self, sessions: Sessions, command: Command) -> bool:
        return False


@Mutant(breaks="linearizable", steps=7, bounds={"timeouts": 1, "commands": 2}, options=_OPTIONS, requests=_TRIES)
class RemembersWithoutTheAnswer(BaseState):
    """A retried command gets an empty response."""

    def answer_known(self, sessions: Sessions, command: Command) -> tuple[Hashable] | None:
        return None if super().answer_known(sessions, command) is None else (None,)
