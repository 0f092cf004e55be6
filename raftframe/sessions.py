"""Client sessions: a server remembers which commands it has applied, and the answers (dissertation §6.3).

A client without an answer sends its command again, perhaps to another leader, so the log may contain it twice. The
table of sessions recognises the repetition: it is not applied, and the client gets the first answer. The table is part
of the applied state and depends only on the log. So all servers have the same table, and a new leader knows the answers
of the old one.

The table is bounded, by rules that every server follows at the same index of the log:

* A session opens with the first applied command of its client.
* It keeps the answers of the latest `MOST_ANSWERS` serials. A serial below all of them has *expired* if answers were
  dropped. The server no longer knows whether it was applied, so it does not apply it.
* If the table is full, the session closes whose latest command is the oldest in the log. From then on only serial 1
  opens a session. A later serial of an unknown client may repeat a command of a closed session, so it has expired.

The table cannot tell a late copy of serial 1 from a new client. Such a copy would reopen its session, and each command
of that session could be applied again. So the leader keeps it out of the log (`ClientSessions.objection_to_opening`).
Do not move that check into the table: stored logs, and servers of earlier releases, would then reach other states.

With the option `filter_retries`, the leader alone consults the table, and servers apply every entry. The application's
state then does not depend on the table. So the log may begin with entries that were written without sessions, in which
a serial can occur twice.

Two simpler designs would fail. Remembering every closed session would need unbounded memory. A mark on each entry that
was written with sessions would be lost in a user's own store.
"""

from __future__ import annotations

from bisect import bisect_left
from operator import attrgetter
from typing import Final

from attrs import evolve, field, frozen

from raftframe.entries import Command
from raftframe.ids import ClientId, Index
from raftframe.values import key_of

MOST_ANSWERS: Final = 8
"""The number of answers that a session keeps. A client may have that many commands in flight."""


@frozen
class Session:
    """The session of one client. `answers` are pairs of serial and answer, sorted by serial. All serials up to
    `given_up` have expired. `used` is the index of the latest command that was applied.
    """

    client: ClientId
    used: Index
    answers: tuple[tuple[int, object], ...] = field(eq=key_of)
    given_up: int = 0


_CLIENT: Final = attrgetter("client")  # called seven times in each look-up: a lambda would take most of a step's time


@frozen
class Sessions:
    """The table of sessions, sorted by client. `some_closed` means that a session was closed for lack of room."""

    table: tuple[Session, ...] = ()
    some_closed: bool = False

    def of(self, client: ClientId) -> Session | None:
        """Return the session of *client*, or None."""
        table, at = self.table, self._place(client)
        return table[at] if at < len(table) and table[at].client == client else None

    def answer_to(self, command: Command) -> tuple[object] | None:
        """Return the answer that *command* got when it was applied, in a tuple. None if it is not known to be
        applied.
        """
        session = self.of(command.client)
        if session is None or session.answers[-1][0] < command.serial:
            return None
        for serial, answer in session.answers:
            if serial == command.serial:
                return (answer,)
        return None

    def has_expired(self, command: Command) -> bool:
        """Return whether *command*, which has no known answer, may have been applied before."""
        session = self.of(command.client)
        if session is None:
            return self.some_closed and command.serial > 1
        return command.serial <= session.given_up

    def with_answer(self, command: Command, answer: object, index: Index, *, most: int) -> Sessions:
        """Return the table after *command* was applied at *index* with *answer*. It has at most *most* sessions."""
        table, at = self.table, self._place(command.client)
        if at < len(table) and table[at].client == command.client:
            answered = _answered(table[at], command, answer, index)
            return Sessions((*table[:at], answered, *table[at + 1 :]), self.some_closed)
        room = self if len(self.table) < most else self._without_the_oldest()
        at = room._place(command.client)
        opened = Session(command.client, index, ((command.serial, answer),))
        return evolve(room, table=(*room.table[:at], opened, *room.table[at:]))

    def _without_the_oldest(self) -> Sessions:
        oldest = min(self.table, key=lambda session: session.used)
        return Sessions(tuple(session for session in self.table if session is not oldest), some_closed=True)

    def _place(self, client: ClientId) -> int:
        return bisect_left(self.table, client, key=_CLIENT)


def _answered(session: Session, command: Command, answer: object, index: Index) -> Session:
    answers = (*session.answers, (command.serial, answer))
    if session.answers[-1][0] >= command.serial:
        answers = tuple(sorted(dict(answers).items()))  # the serials differ, so no answers are compared
    if len(answers) <= MOST_ANSWERS:
        return Session(session.client, index, answers, session.given_up)
    return Session(session.client, index, answers[1:], max(session.given_up, answers[0][0]))


NO_SESSIONS: Final = Sessions()
"""The table before the first command."""
