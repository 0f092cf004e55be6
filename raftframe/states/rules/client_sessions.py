"""Client sessions: a command that is sent again is applied once, and gets the same answer (dissertation §6.3)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import define, field, frozen

from raftframe.api.app import Applied, SupportsReadOnlyOperations
from raftframe.effects import Done, Expired, Outcome, Unknown
from raftframe.entries import Command, FirstCommand
from raftframe.ids import ClientId, Index
from raftframe.marks import Mark
from raftframe.server_state import ServerState
from raftframe.sessions import Sessions
from raftframe.states.rules.base import Rules
from raftframe.values import copy_of, key_of

MOST_SEARCHED: Final = 10_000
"""The number of entries that a leader searches for a closed session. A longer search would delay its heartbeats."""


@frozen
class AppliedState:
    """The part of a server's state that applying an entry changes. A step that applies many entries updates this small
    object for each of them, and the `ServerState` once. The application may change `app_state` in place.
    """

    app_state: object
    sessions: Sessions


@define
class UnappliedCommands:
    """The commands at the end of a leader's log that the table of sessions does not have yet.

    `last_index` is the index of the last entry. `used` has the index of each client's latest command.
    """

    last_index: Index
    serials: set[tuple[ClientId, int]] = field(factory=set)
    used: dict[ClientId, Index] = field(factory=dict)

    @classmethod
    def of(cls, state: ServerState) -> UnappliedCommands:
        """Return the commands that *state* has not applied."""
        unapplied = cls(state.applied_index)
        for entry in state.log.between(state.applied_index + 1, state.log.last_index):
            unapplied.append(entry.command)
        return unapplied

    def append(self, command: object) -> None:
        """Add the *command* of the next entry."""
        self.last_index += 1
        if isinstance(command, Command):
            self.serials.add((command.client, command.serial))
            self.used[command.client] = self.last_index


class ClientSessions(Rules):
    """Rules of client sessions. Every server keeps the table of sessions as part of its applied state."""

    def apply_once(
        self, applied_state: AppliedState, command: Command, index: Index, marks: list[Mark]
    ) -> tuple[AppliedState, Outcome]:
        """Apply *command*, which is committed at *index*, unless it was applied before. Return the state after it with
        the client's outcome.
        """
        if not self.states.options.filter_retries:
            known = self.answer_known(applied_state.sessions, command)
            if known is not None:
                marks.append(Mark.PASSED_OVER_REPETITION)
                return applied_state, Done(known[0])
            if self.has_expired(applied_state.sessions, command):
                marks.append(Mark.PASSED_OVER_EXPIRED)
                return applied_state, Expired()
        applied = self.applied(applied_state, command)
        sessions = self.sessions_after(applied_state.sessions, command, applied.answer, index)
        return AppliedState(applied.state, sessions), Done(applied.answer)

    def applied(self, applied_state: AppliedState, command: Command) -> Applied:
        """Call the application with *command*. The answer is copied, because it may share data that the next command
        changes.
        """
        app, guard = self.states.app, self.states.guard
        try:
            applied = app.apply(applied_state.app_state, command.operation)
        except Exception as error:
            if guard is None or not (isinstance(app, SupportsReadOnlyOperations) and app.only_reads(command.operation)):
                raise
            return Applied(applied_state.app_state, guard.answer_after(error, command))
        if not isinstance(applied, Applied):
            raise TypeError(f"apply returned {applied!r:.100}; write `return Applied(state, answer)`")
        try:
            answer = copy_of(applied.answer)
        except TypeError as error:
            if guard is None:
                raise
            answer = guard.answer_after(error, command)
        return applied if answer is applied.answer else Applied(applied.state, answer)

    def answer_known(self, sessions: Sessions, command: Command) -> tuple[object] | None:
        """Return the answer that *command* got before, in a tuple, or None. The client's serial identifies the command,
        whichever leader accepted it.
        """
        return sessions.answer_to(command)

    def has_expired(self, sessions: Sessions, command: Command) -> bool:
        """Return whether the session of *command* may have been closed. The command is then not applied, since it may
        have been applied before.
        """
        return sessions.has_expired(command)

    def objection_to_opening(self, state: ServerState, command: Command, accepted: Sequence[Command]) -> Outcome | None:
        """Return the outcome of a first command that might reopen a closed session, or None (dissertation §6.3).

        The command would follow the leader's log and the *accepted* commands. Wherever it is applied, the same entries
        precede it, so the decision holds under later leaders too.
        """
        sessions, client = state.sessions, command.client
        waiting = _clients_between(state, state.applied_index + 1, state.log.last_index)
        waiting += [one.client for one in accepted]
        if (session := sessions.of(client)) is not None:
            newer = waiting + [other.client for other in sessions.table if other.used > session.used]
        elif sessions.some_closed and _may_have_had_session(state, command):
            return Unknown() if client in waiting else Expired()
        else:
            newer = waiting[waiting.index(client) :] if client in waiting else []
        # The waiting commands may close the session before this one is applied. One of them may be its earlier copy.
        return Unknown() if len({*newer} - {client}) >= self.states.options.most_sessions else None

    def problem_with_reuse(self, state: ServerState, command: Command) -> str | None:
        """Return why *command*, which has a known answer, is no retry, as far as the log still has the first command.

        A program that restarts under the same name would otherwise get old answers, and lose its commands unawares.
        """
        session, name = state.sessions.of(command.client), (command.client, command.serial)
        last = 0 if session is None or not self.states.options.filter_retries else session.used
        for index in range(last, max(state.log.base_index, last - MOST_SEARCHED), -1):
            first = state.log.at(index).command
            if isinstance(first, Command) and (first.client, first.serial) == name:
                if key_of(first.operation) == key_of(command.operation):
                    return None
                return f"request {command.serial} of {command.client} was another operation: use a new name or serial"
        return None

    def objection_to_retry(self, sessions: Sessions, command: Command, unapplied: UnappliedCommands) -> Outcome | None:
        """Return the outcome of a *command* without a known answer that must stay out of the log, or None.

        This is the rule of `filter_retries`. Wherever the command is applied, the leader's log precedes it, so it is
        applied once if that log has no copy of it (dissertation §6.3).
        """
        if (command.client, command.serial) in unapplied.serials:
            return Unknown()
        session, used = sessions.of(command.client), unapplied.used.get(command.client)
        if (session is not None or used is None) and self.has_expired(sessions, command):
            return Expired()
        if used is None and session is not None:
            used = session.used
        most = self.states.options.most_sessions
        if used is None or unapplied.last_index - used < most:
            return None
        # If the session closes first, the command opens a new one, which lacks the client's earlier serials.
        newer = {other.client for other in sessions.table if other.used > used}
        newer.update(client for client, index in unapplied.used.items() if index > used)
        return Expired() if len(newer) >= most else None

    def sessions_after(self, sessions: Sessions, command: Command, answer: object, index: Index) -> Sessions:
        """Return the table of sessions after *command*. If the table is full, the log alone decides which session
        closes, so that all servers close the same one.
        """
        return sessions.with_answer(command, answer, index, most=self.states.options.most_sessions)


def _may_have_had_session(state: ServerState, command: Command) -> bool:
    """Return whether the client of *command*, which has no session, may have had one."""
    # The oldest session closes first, so no closed session has applied a command after `last`.
    last = min((session.used - 1 for session in state.sessions.table), default=state.applied_index)
    forgotten = min(last, max(state.log.base_index, last - MOST_SEARCHED))
    return (
        (isinstance(command, FirstCommand) and command.since < forgotten)
        or (state.snapshot is not None and state.snapshot.sessions.of(command.client) is not None)
        or command.client in _clients_between(state, forgotten + 1, last)
    )


def _clients_between(state: ServerState, first: Index, last: Index) -> list[ClientId]:
    entries = state.log.between(max(first, state.log.base_index + 1), last)
    return [entry.command.client for entry in entries if isinstance(entry.command, Command)]
