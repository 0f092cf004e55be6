"""Reads the servers and the messages of any Raft for a scenario."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from functools import cached_property
from typing import ClassVar, Final

from checker.model.system import Disconnected, Message, State
from checker.raft.view import RaftReader, reader_of
from checker.traces.trace import FieldChange
from raftframe import Command, Log
from raftframe.api import AppAPI
from scenarios.language.terms import FieldRef, Key, Node
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.values import MISSING, Plain, attribute_of, shown

ANSWERS_WITH_VOTES: Final = ("RequestVoteResponse", "PreVoteResponse")


def shown_value(value: Plain) -> str:
    """Return *value* as a scenario writes it. A log shows the terms of its entries."""
    if isinstance(value, Command):
        return f"{value.client} {value.operation}"
    return shown(value.terms if isinstance(value, Log) else value)


class RaftSetup(Setup):
    """A system whose actors are the servers of Raft.

    `field` must know `role`, `term`, `voted_for`, `commit`, `applied`, `leader`, and `log` as a `raftframe.Log`.
    """

    traced_fields: ClassVar[Mapping[str, str]] = {
        "balance": "app",
        "state": "app",
        "vote": "voted_for",
        "last": "log",
        "last_term": "log",
        "applied": "commit",
    }
    type_aliases = ("Heartbeat", "HeartbeatResponse")
    application: AppAPI | None = None
    """The specification of the answers that clients get. Without one, linearizability is not checked."""

    has_store = False
    """Commands must be operations of the key-value store."""

    def named(self, operation: Hashable, name: str | None) -> Hashable:
        """Return *operation* as the servers get it, if its line calls it *name*."""
        return operation

    def reads_application(self, part: Node) -> bool:
        """Check whether *part* of a line reads the state of the `app:`, or a key of the store."""
        if not isinstance(part, FieldRef) or part.name not in ("state", "balance"):
            return False
        return bool(part.path) and isinstance(part.path[0], Key) if self.has_store else self.application is not None

    def why_untimed(self) -> str | None:
        """Return why the servers have no usable clock, or None."""
        return None

    def parse(self, text: str) -> Hashable:
        """Return the operation for the command *text*. Raise ValueError if there is none."""
        return text

    def field(self, name: str, state: State, field: str) -> Plain:
        """Return *field* of the server *name*. The fields about the ends of the log follow from `log`."""
        if field not in ("last", "last_term", "first"):
            return (
                ()
                if field == "learners" and attribute_of(state, field) is MISSING
                else super().field(name, state, field)
            )
        log: Log = self.field(name, state, "log")
        return {"last": log.last_index, "last_term": log.last_term, "first": log.last_index and log.base_index + 1}[
            field
        ]

    @cached_property
    def reader(self) -> RaftReader:
        """The reader of the system."""
        reader = reader_of(self.system)
        assert reader is not None, "the dialects of Raft are for systems with a reader"
        return reader

    def is_down(self, name: str, state: State) -> bool:
        return not self.reader.server(state).is_up

    def message_type(self, message: Message) -> str:
        """Return the name that the Raft paper has for the type of *message*."""
        return super().message_type(message) if isinstance(message, Disconnected) else self.reader.message(message).type

    def message_field(self, message: Message, name: str) -> Plain:
        """Return the field *name* of the message's view, or else of the message itself, or MISSING."""
        if isinstance(message, Disconnected):
            return MISSING
        value = getattr(self.reader.message(message), name, None)
        return super().message_field(message, name) if value is None else value

    def answer_of(self, message: Message) -> str | None:
        """Return `grant` or `reject` if *message* is such a response, and else None."""
        grant = None if isinstance(message, Disconnected) else self.reader.message(message).grant
        return None if grant is None else "grant" if grant else "reject"

    def is_of_type(self, message: Message, text: str, wanted: str) -> bool:
        """Check whether *message* has the type *wanted*. A `Heartbeat` is an AppendEntries without entries."""
        kind = self.message_type(message)
        if wanted == "Heartbeat" and kind == "AppendEntries":
            return bool(self.message_field(message, "entries") == 0)
        return kind == wanted or (wanted, kind) == ("HeartbeatResponse", "AppendEntriesResponse")

    def has_word(self, message: Message, text: str, word: str) -> bool:
        if word in ("grant", "reject"):
            return self.answer_of(message) == word
        return super().has_word(message, text, word)

    def words_for(self, message: Message, text: str, rivals: Sequence[Message]) -> Sequence[str]:
        """Return the term, the answer, and those other fields that tell *message* from its rivals."""
        answer = self.answer_of(message)
        if answer == "grant" and self.message_type(message) not in ANSWERS_WITH_VOTES:
            answer = None  # the usual case
        words = []
        for name in ("term", "entries", "index", "commit"):
            value = self.message_field(message, name)
            same = [rival for rival in rivals if rival is message or self.message_field(rival, name) == value]
            if value is not MISSING and (name == "term" or len(same) < len(rivals)):
                words.append(f"{name}={value}")
            if len(same) < 2:
                break
            rivals = [rival for rival in same if answer is None or self.answer_of(rival) == answer]
        return [*words, *filter(None, [answer])]

    def describe_change(self, change: FieldChange) -> str:
        """Return *change* in the words of Raft. Return nothing for what follows from a new role or term."""
        match change.field:
            case "role":
                return f"becomes {change.after}"
            case "voted_for":
                return f"votes for {change.after}" if change.after != "-" else ""
            case "leader":
                return f"follows {change.after}" if change.after not in ("-", change.actor) else ""
            case "log" if change.after.startswith(change.before.removesuffix("]")):
                return f"appends [{change.after.removeprefix(change.before.removesuffix(']')).strip()}"
        return super().describe_change(change)

    def remark(self, before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
        words = {"role": "{}", "term": "term {}", "voted_for": "votes for {}", "log": "log {}", "commit": "commit {}"}
        return [
            word.format(after[key]) for key, word in words.items() if after.get(key, "-") not in (before.get(key), "-")
        ]
