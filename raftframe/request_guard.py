"""Keeps a request from ending a real server, or from blocking its cluster.

* A command enters the log only if the store can write it, and the network can carry it to every follower.
* An exception from `problem_with` or `only_reads` refuses the command. An exception from `apply` on an operation that
  only reads, and an answer that cannot be copied, become `AnswerLost`. In each case the state is as on all servers.
* A snapshot keeps the answers of sessions. One that cannot be encoded, or has no room, is replaced by the reason.

An exception from `apply` on any other operation still ends the server. It may have changed half of the state, or may
have happened on this machine alone, and a server that went on would differ from the others.
"""

from __future__ import annotations

import logging
from collections.abc import Hashable
from operator import attrgetter
from typing import Final

from attrs import evolve

from raftframe.api import AppAPI
from raftframe.api.comms import CommsAPI
from raftframe.api.storage import LogStoreAPI
from raftframe.checked_app import CheckedApp
from raftframe.comms.parts import StateError
from raftframe.comms.wire import LARGEST_OPERATION_BYTES, Codec, WireError
from raftframe.effects import AnswerLost, Done, Outcome
from raftframe.entries import Command, problem_with_command
from raftframe.ids import ServerId
from raftframe.server_state import Snapshot
from raftframe.sessions import Session

HEADROOM_BYTES: Final = 256
"""The most that an AppendEntries adds to its only entry."""
ANSWERS_BYTES: Final = 4 << 20
"""The most that the answers of all sessions take in a snapshot. They travel in one message."""

_NO_ANSWER: Final = "raftframe: no answer"  # begins a pair that stands for an answer; every release can decode that
_log = logging.getLogger("raftframe.server")


class RequestGuard:
    """Guards the server *identity*, by the limits of its *comms* and its *store*. Implements
    `raftframe.states.rules.base.Guard`.

    The exceptions of a `CheckedApp` are left alone, because a scenario reports them as violations.
    """

    def __init__(self, identity: ServerId, app: AppAPI, comms: CommsAPI, store: LogStoreAPI) -> None:
        self._identity, self._app = identity, app
        self.contains_errors = not isinstance(app, CheckedApp)
        codecs = (getattr(part, "codec", None) for part in (comms, store))
        self._codecs = tuple(dict.fromkeys(codec for codec in codecs if isinstance(codec, Codec)))
        message_bytes: int = getattr(comms, "message_bytes", 4 * ANSWERS_BYTES)
        self._command_bytes = min(LARGEST_OPERATION_BYTES, message_bytes - HEADROOM_BYTES)
        self._answers_bytes = min(ANSWERS_BYTES, message_bytes // 4)

    def problem_with(self, command: Command, *, decode: bool) -> str | None:
        """Return why *command* cannot be stored or sent, or None. With *decode*, also try to read its bytes back."""
        for codec in self._codecs:
            problem = codec.problem_with(command, self._command_bytes)
            if problem is not None or (decode and (problem := codec.problem_with_decoding(command)) is not None):
                return f"the command cannot enter the log: {problem}"
        return None if self._codecs else problem_with_command(command)

    def refusal_after(self, error: Exception, command: Command) -> str | None:
        """Return the reason to refuse *command* if its check by the application has raised *error*, else None."""
        if not self.contains_errors:
            return None
        try:
            self._app.problem_with(command.operation)
        except Exception:
            return self.reason_for(error, "problem_with", command)
        return None

    def reason_for(self, error: Exception, method: str, command: Command) -> str:
        """Log that the application's *method* has raised *error* on *command*, and return that as a sentence."""
        reason = f"the application's {method} raised {type(error).__name__}: {error!s:.200}"
        _log.error("%s, request %d of %r: %s", self._identity, command.serial, command.client, reason, exc_info=error)
        return reason

    def answer_after(self, error: Exception, command: Command) -> Hashable:
        """Return the answer to *command* in place of the one that *error* has prevented, or raise *error*."""
        if not self.contains_errors:
            raise error
        return _NO_ANSWER, self.reason_for(error, "apply", command).encode(errors="replace").decode()

    def storable(self, snapshot: Snapshot, *, is_encoded: bool) -> Snapshot:
        """Return *snapshot* with only such answers as can be stored and sent. Raise StateError if its parts cannot be,
        unless it *is_encoded* already.
        """
        for codec in self._codecs:
            try:
                for part in () if is_encoded else snapshot.parts:
                    codec.encode_value(part)
            except WireError as error:
                raise StateError(f"the application's state cannot be written as bytes: {error}") from error
            table = self._with_storable_answers(snapshot.sessions.table, codec)
            snapshot = evolve(snapshot, sessions=evolve(snapshot.sessions, table=table))
        return snapshot

    def _with_storable_answers(self, table: tuple[Session, ...], codec: Codec) -> tuple[Session, ...]:
        """Keep the latest answers while there is room. Every serial stays, so no command is applied twice."""
        room, kept = self._answers_bytes, []
        for session in sorted(table, key=attrgetter("used"), reverse=True):
            answers = []
            for serial, answer in reversed(session.answers):
                try:
                    size = len(codec.encode_value(answer))
                    problem = None if size <= room else f"a snapshot had no room for its {size} bytes"
                except WireError as error:
                    problem = str(error)
                room -= size if problem is None else 0
                answers.append((serial, answer if problem is None else (_NO_ANSWER, f"it was not kept: {problem}")))
            kept.append(evolve(session, answers=tuple(reversed(answers))))
        return tuple(sorted(kept, key=attrgetter("client")))


def outcome_for_client(outcome: Outcome) -> Outcome:
    """Return *outcome*, or `AnswerLost` if its answer only stands for one."""
    answer = outcome.answer if type(outcome) is Done else None
    if type(answer) is tuple and len(answer) == 2 and type(answer[0]) is str and answer[0] == _NO_ANSWER:
        return AnswerLost(answer[1])
    return outcome
