"""Reads the messages of a user's Raft."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from checker.model.describing.description import describe_as_message
from checker.model.system import Message
from checker.objects.ground.values import FrozenDict, FrozenList
from checker.objects.memory.messages import unpack
from checker.objects.memory.paths import identity
from checker.objects.world.network.packets import PACKETS, content_of
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.reading.fields import (
    MESSAGE_FIELDS,
    MOST_CACHED,
    MOST_CONTENTS,
    ByContent,
    ReadFields,
    ReturnedFields,
    term_of,
)
from checker.raft.adapter.reading.spellings import canonical_type, message_fields, word_of
from checker.raft.view import APPENDED, OTHER, PRE_VOTE_RESPONSE, VOTE, MessageView

_MOST_RECENT: Final = 4_096


class MessageReader:
    """Makes the views of messages with the user's function *message*.

    Without *message*, *has_spellings* decides whether `message_fields` reads the messages. It may run a cluster, so it
    is asked only about a message that has such a spelling.
    """

    def __init__(self, message: ReadFields | None, first_index: int, has_spellings: Callable[[], bool] | None) -> None:
        self._message, self.shift = message, 1 - first_index
        self._has_spellings = has_spellings if message is None else None
        self._is_spelled = False  # `has_spellings` has said so
        self._has_granted = False  # a vote had the field `grant`, so `has_spellings` would say no
        self._plain_messages: dict[tuple[object, ...], MessageView] = {}
        self._messages: dict[Message, MessageView] = {}
        self._recent: dict[int, tuple[object, MessageView]] = {}  # each message is kept, so that its id stays its own
        self._message_views: ByContent[MessageView] = ByContent()
        self._by_content: ByContent[MessageView] = ByContent()  # Heartbeats and their responses repeat.

    def message(self, message: Message) -> MessageView:
        """Return the view of *message*."""
        if (recent := self._recent.get(identity(message))) is not None:
            return recent[1]
        try:
            view = self._messages.get(message)
        except TypeError:  # a message of live nodes need not be hashable
            return self.live_message(message)
        if view is None:
            if len(self._messages) == MOST_CACHED:
                self._messages.clear()
            view = self._messages[message] = self.read_message(message)
        return view

    def live_message(self, message: Any) -> MessageView:
        """Return the view of a message of live nodes. Recent ones are remembered by identity, which needs no hash."""
        key = identity(message)
        if (recent := self._recent.get(key)) is not None:
            return recent[1]
        if len(self._recent) == _MOST_RECENT:
            self._recent.clear()
        is_plain = self._message is None and not self._is_spelled and type(message) in (dict, FrozenDict)
        view = self._read_plain_message(message) if is_plain else self.read_message(message)
        self._recent[key] = message, view
        return view

    def _read_plain_message(self, message: dict[str, Any]) -> MessageView:
        """Do what `read_message` does, once for all messages that differ only in commands and unread fields."""
        get, entries = message.get, message.get("entries")
        try:
            if type(entries) in (list, FrozenList):
                entries = tuple([term + 0 for term, _ in entries]) if entries else ()  # only a number passes
            key = get("type"), get("term"), get("index"), get("log_term"), entries, get("commit"), get("grant")
            view = self._plain_messages.get(key)
        except (TypeError, ValueError):
            return self.read_message(message)
        if view is None:
            if len(self._plain_messages) >= MOST_CONTENTS:
                self._plain_messages.clear()
            view = self._plain_messages[key] = self.read_message(message)
        return view

    def read_message(self, message: Any) -> MessageView:
        """Return the view of *message*."""
        is_packet = type(message) in PACKETS
        content = content_of(message) if is_packet else unpack(message)
        if is_packet and content is None:
            return MessageView(OTHER)
        if self._has_spellings is None:
            return self._by_content.result(content, self._view_of, content, self._message)
        if self._is_spelled:
            return self._by_content.result(content, self._spelled_view, content)
        try:
            view = self._view_of(content, None)
        except AdapterError:
            if message_fields(content) is None and not self._has_spellings():
                raise
            self._is_spelled = self._has_spellings()
            return self._spelled_view(content)
        self._has_granted |= view.type == VOTE and view.grant is True
        if self._has_granted:
            return view
        with suppress(AdapterError):
            if _adds_to(view, spelled := self._spelled_view(content)) and self._has_spellings():
                self._is_spelled = True
                return spelled
        return view

    def _spelled_view(self, content: Any) -> MessageView:
        """Return the view by `message_fields`. A message that is no part of Raft keeps its own type."""
        fields = message_fields(content)
        if fields is None and not isinstance(content, bytes | str | list | tuple):
            with suppress(AdapterError):
                return MessageView(self._view_of(content, None).type)
        return self._view_of(content, lambda _: fields, is_default=True)

    def _view_of(self, content: Any, read: ReadFields | None, *, is_default: bool = False) -> MessageView:
        fields = ReturnedFields("message", read, content, MESSAGE_FIELDS)
        fields.is_default |= is_default
        if fields.given is None or isinstance(fields.given, MessageView):
            return fields.given or MessageView(OTHER)
        kind = fields.get("type")
        if kind is None:
            is_object = read is None and not isinstance(content, Mapping)
            kind = type(content) if is_object else fields.need("type")
        kind, *values = word_of(kind), *map(fields.get, MESSAGE_FIELDS[1:])
        return self._message_views.result((kind, values), self._message_view, fields, canonical_type(kind), *values)

    def describe(self, message: Message) -> str:
        """Return one line, the type first. A message that is not the paper's shows its own fields."""
        view = self.message(message)
        if view.type != OTHER:
            return str(view)
        return f"{OTHER} {repr(message) if type(message) in PACKETS else describe_as_message(unpack(message))}"

    def _message_view(self, fields: ReturnedFields, kind: str, *values: Any) -> MessageView:
        term, index, log_term, entries, commit, grant = values
        if kind in (VOTE, PRE_VOTE_RESPONSE, APPENDED) and grant is None:
            raise fields.wrong(
                f"no 'grant' in a {kind}", "give True for a granted vote or a success, and False for a rejection"
            )
        terms = tuple(term_of(fields, entry) for entry in entries) if isinstance(entries, list | tuple) else None
        count = entries if terms is None else len(terms)
        if isinstance(index, int) and not grant and kind.endswith("Response"):
            index = max(index, -self.shift)  # a rejection may have any number there
        return MessageView(
            kind,
            None if term is None else fields.term("term", term),
            None if index is None else fields.number("index", index, self.shift),
            None if log_term is None else fields.term("log_term", log_term),
            None if count is None else fields.number("entries", count),
            None if commit is None else fields.number("commit", commit, self.shift),
            None if grant is None or not kind.endswith("Response") else bool(grant),
            terms,
        )


def _adds_to(view: MessageView, spelled: MessageView) -> bool:
    """Check whether *spelled* has another type than *view*, or a field that *view* lacks."""
    names = (name for name in MESSAGE_FIELDS if getattr(view, name) is None)
    return spelled.type != view.type or any(getattr(spelled, name) is not None for name in names)
