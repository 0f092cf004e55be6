"""The rules with which a log of events is repeated: those that wrote it.

A start line names the revision of the rules that its server ran (`raftframe.event_log.REVISION`). A line without one is
of revision 1, the rules of raftframe 0.2.0.
"""

from __future__ import annotations

from attrs import evolve

from raftframe.api import AppAPI
from raftframe.event_log import REVISION
from raftframe.messages import AppendEntries, Message
from raftframe.options import Options
from raftframe.server_state import DurableState, LeaderData, Progress, ServerState
from raftframe.states import BaseState, LeaderState, StandardStateMap


class _SecondRevision(BaseState):
    """A leader appends a first command even if that reopens a closed session."""

    def objection_to_opening(self, state: ServerState, command: object, accepted: object) -> None:
        return None


class _FirstRevision(_SecondRevision):
    """Learners campaign without the option `membership`, and followers may forget a lease that they back."""

    def may_campaign(self, state: ServerState) -> bool:
        return not self.states.options.membership or super().may_campaign(state)

    def waits_after_restart(self, stored: DurableState) -> bool:
        return False

    def would_break_lease(self, state: ServerState, message: Message) -> bool:
        return False


class _FirstLeader(LeaderState):
    """A leader counts no copies of entries, and keeps nothing of removed members."""

    def progress_after_copy(self, progress: Progress, message: AppendEntries) -> Progress:
        return progress

    def without_members(self, data: LeaderData, removed: object) -> LeaderData:
        return data


class _FirstStateMap(StandardStateMap):
    leader_state = _FirstLeader


def states_of_revision(revision: int, app: AppAPI, options: Options) -> StandardStateMap:
    """Return the rules of a real server of *revision*. Raise ValueError for a revision that this release lacks."""
    options = evolve(options, sessions=bool(options.sessions))  # up to 0.9.0, a start line omits it if it is off
    if revision == REVISION:
        return StandardStateMap(app, options).for_server()
    if revision == 2:
        return StandardStateMap(app, options, mixin=_SecondRevision).for_server()
    if revision == 1:
        return _FirstStateMap(app, evolve(options, transfer=bool(options.transfer)), mixin=_FirstRevision).for_server()
    raise ValueError(f"this raftframe knows the revisions 1 to {REVISION} of the rules, not {revision}: upgrade it")
