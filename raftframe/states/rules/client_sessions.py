"""Client sessions: a command that is sent again is applied once, and gets the same answer (dissertation §6.3)."""

from __future__ import annotations

from attrs import frozen

from raftframe.api.app import Applied, SupportsReadOnlyOperations
from raftframe.effects import Done, Expired, Outcome
from raftframe.entries import Command
from raftframe.ids import Index
from raftframe.marks import Mark
from raftframe.sessions import Sessions
from raftframe.states.rules.base import Rules
from raftframe.values import copy_of


@frozen
class AppliedState:
    """The part of a server's state that applying an entry changes. A step that applies many entries updates this small
    object for each of them, and the `ServerState` once. The application may change `app_state` in place.
    """

    app_state: object
    sessions: Sessions


class ClientSessions(Rules):
    """Rules of client sessions. Every server keeps the table of sessions as part of its applied state."""

    def apply_once(
        self, applied_state: AppliedState, command: Command, index: Index, marks: list[Mark]
    ) -> tuple[AppliedState, Outcome]:
        """Apply *command*, which is committed at *index*, unless it was applied before. Return the state after it with
        the client's outcome.
        """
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

    def sessions_after(self, sessions: Sessions, command: Command, answer: object, index: Index) -> Sessions:
        """Return the table of sessions after *command*. If the table is full, the log alone decides which session
        closes, so that all servers close the same one.
        """
        return sessions.with_answer(command, answer, index, most=self.states.options.most_sessions)
