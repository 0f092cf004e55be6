"""Reads the servers and replies of a user's Raft."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from operator import attrgetter
from typing import Any, Final, cast

from checker.model.abilities import abilities_of, state_reader
from checker.model.describing.description import show
from checker.model.system import ActorId, Message, State, System
from checker.objects.memory.messages import pack, unpack
from checker.pipes.system import PipeState
from checker.raft.adapter.commands import equal_after_json
from checker.raft.adapter.reading.fields import (
    MOST_CACHED,
    REPLY_FIELDS,
    SERVER_FIELDS,
    ByContent,
    ReadFields,
    ReturnedFields,
    term_of,
)
from checker.raft.adapter.reading.messages import MessageReader
from checker.raft.adapter.reading.spellings import plain_name, word_of
from checker.raft.adapter.views import Confirmation
from checker.raft.view import CANDIDATE, FOLLOWER, LEADER, PRE_CANDIDATE, EventView, MessageView, RaftReader, ServerView
from raftframe import Entry, Log

ROLES: Final = {name: name for name in (LEADER, CANDIDATE, PRE_CANDIDATE, FOLLOWER)} | {"learner": FOLLOWER}

_BESIDE_ROLE_AND_LOG: Final = tuple(name for name in SERVER_FIELDS if name not in ("role", "log"))
_TERM_AND_COMMAND: Final = attrgetter("term", "command")


class AdapterReader(RaftReader):
    """The reader of a `RaftAdapter`. *own* reads the states and messages of the user's system."""

    def __init__(self, own: Reader, features: frozenset[str], events: Mapping[str, EventView]) -> None:
        super().__init__(tuple(own.names.values()), features, events)
        self._own = own

    def message(self, message: Message) -> MessageView:
        """Return the fields of *message*."""
        return self._own.message(message)


class Reader(MessageReader):
    """Makes views with the user's functions. Without a function, the thing itself must have the fields.

    `server` and `message` remember hashable states and messages. `read_server` and `read_message` take any.
    The last *outsiders* actors begin outside the cluster, and the others are its `founders`.
    """

    def __init__(
        self,
        system: System,
        server: ReadFields | None,
        message: ReadFields | None,
        reply: ReadFields | None,
        first_index: int,
        outsiders: int = 0,
        has_spellings: Callable[[], bool] | None = None,
    ) -> None:
        super().__init__(message, first_index, has_spellings)
        self.translate_server, self._reply = server, reply
        self.ask = abilities_of(system)._peek or state_reader(system)
        self.names: dict[ActorId, str] = {actor: f"s{number}" for number, actor in enumerate(system.actors, 1)}
        self.has_background = any(kind.budget is None for kind in system.local_kinds)
        self.founders = tuple(self.names.values())[: len(self.names) - outsiders]
        self._by_text = {str(actor): name for actor, name in self.names.items()}
        self.roles: dict[str, str] = {}  # these two have the meaning of each value that a `ChangeReader` has met
        self.votes: dict[object, str | None] = {}
        self._servers: dict[State, ServerView] = {}
        self._views: ByContent[ServerView] = ByContent()
        self._logs: ByContent[Log] = ByContent()
        self._entries: ByContent[Entry] = ByContent()

    def forget_states(self) -> None:
        """Forget the views of all states."""
        self._servers.clear()

    def server(self, state: State) -> ServerView:
        """Return the view of *state*."""
        view = self._servers.get(state)
        if view is None:
            if len(self._servers) == MOST_CACHED:
                self._servers.clear()
            is_printed = type(state) is PipeState and self.translate_server is None
            view = self._printed_view(cast(PipeState, state).text) if is_printed else self.read_server(state)
            self._servers[state] = view
        return view

    def _printed_view(self, text: str) -> ServerView:
        """Return the view of a state that a program has printed. Many states differ only in their `details`."""
        return self._views.result(text, lambda: self.read_server(json.loads(text)))

    def read_server(self, state: Any) -> ServerView:
        """Return the view of *state* as it is now. Equal logs of plain data are usually the same `Log`."""
        view: ServerView = self.ask(state, self.read_object)
        return view

    def answer(self, output: Hashable) -> Confirmation | None:
        """Return what *output* tells a client, or None if it reports no success."""
        fields = ReturnedFields("reply", self._reply, unpack(output), REPLY_FIELDS)
        for kind in ("command", "read"):
            if fields.get(kind) is not None and (self._reply is not None or isinstance(fields.given, Mapping)):
                value = fields.get("value") if kind == "read" else None
                if value is not None and not isinstance(value, int):
                    raise fields.wrong(f"value = {show(value)}", "give the number of the last command, or None")
                return Confirmation(kind, fields.number(kind, fields.get(kind)), value)
        if self._reply is not None and fields.given is not None:
            raise fields.wrong(show(fields.given), 'return {"command": n}, {"read": n, "value": v} or None')
        return None

    def read_object(self, thing: Any) -> ServerView:
        """Return the view of the server *thing*, which is the object itself and not its state."""
        fields = ReturnedFields("server", self.translate_server, thing, SERVER_FIELDS)
        role, log = word_of(fields.need("role")), as_pairs(fields.need("log"))
        content = role, log, *map(fields.get, _BESIDE_ROLE_AND_LOG)
        return self._views.result(content, self._server_view, fields, role, log)

    def _server_view(self, fields: ReturnedFields, role: str, log: Any) -> ServerView:
        name = plain_name(role).removeprefix("state").removesuffix("state")
        if name not in ROLES:
            raise fields.wrong(f"role = {role!r}", "give 'follower', 'candidate', 'leader' or 'precandidate'")
        applied, snapshot = fields.get("applied"), fields.get("snapshot")
        try:
            data = equal_after_json(pack(fields.get("data")))
        except TypeError as error:
            raise fields.wrong("`data` that cannot be copied", "give plain lists, dicts and numbers") from error
        if fields.get("outgoing_voters") and not fields.get("members"):
            raise fields.wrong("`outgoing_voters` without `members`", "give the new voters as `members`")
        executed = _executed(fields)
        return ServerView(
            ROLES[name],
            fields.term("term", fields.need("term")),
            self._vote(fields),
            fields.number("commit", fields.need("commit"), self.shift),
            None if applied is None else fields.number("applied", applied, self.shift),
            self._logs.result((log, snapshot), self._log, fields, log, snapshot),
            self._members(fields),
            executed if data is None else data,
            self._names(fields, "learners", "learner"),
            self._names(fields, "outgoing_voters", "outgoing voter"),
            executed,
            _open_requests(fields),
        )

    def _members(self, fields: ReturnedFields) -> tuple[str, ...] | None:
        """Return the voters. A server that knows none is outside a cluster of the founders."""
        members = self._names(fields, "members", "member")
        if not members and len(self.founders) < len(self.names):
            return tuple(sorted(self.founders))
        return None if fields.get("members") is None else members

    def _names(self, fields: ReturnedFields, name: str, what: str) -> tuple[str, ...]:
        actors = fields.get(name)
        return tuple(sorted({self._name(fields, what, one) for one in actors})) if actors else ()

    def _vote(self, fields: ReturnedFields) -> str | None:
        vote = fields.get("vote")
        is_nobody = vote is None or (str(vote) not in self._by_text and vote in ("", 0, -1))
        return None if is_nobody else self._name(fields, "vote", vote)

    def _name(self, fields: ReturnedFields, what: str, actor: Any) -> str:
        if str(actor) not in self._by_text:
            raise fields.impossible(f"the {what} {show(actor)}", f"give one of the actors: {', '.join(self._by_text)}")
        return self._by_text[str(actor)]

    def _log(self, fields: ReturnedFields, log: Any, snapshot: Any) -> Log:
        if not isinstance(log, Iterable) or isinstance(log, str | bytes | Mapping):
            raise fields.wrong(f"log = {show(log)}", "give a list of pairs (term, command)")
        entries = tuple([self._entries.result(entry, _entry, fields, entry) for entry in log])
        if snapshot is None:
            return Log(entries)
        if not isinstance(snapshot, tuple | list) or len(snapshot) != 2:
            way_out = "give the pair (index, term) of the entry before the log's first one, or None"
            raise fields.wrong(f"snapshot = {show(snapshot)}", way_out)
        index = fields.number("the snapshot's index", snapshot[0], self.shift)
        return Log(entries, index, fields.term("the snapshot's term", snapshot[1]))


def _open_requests(fields: ReturnedFields) -> tuple[str, ...] | None:
    given = fields.get("open_requests")
    if given is None:
        return None
    if isinstance(given, str | bytes) or not isinstance(given, Collection):
        way_out = "give a list with a name for each request that has no answer yet"
        raise fields.wrong(f"open_requests = {show(given)}", way_out)
    return tuple(sorted(map(str, given)))


def _executed(fields: ReturnedFields) -> tuple[int, ...] | None:
    numbers = fields.get("executed")
    if numbers is None:
        return None
    if not isinstance(numbers, Sequence) or not all(type(number) is int for number in numbers):
        raise fields.wrong(f"executed = {show(numbers)}", "give a list of the numbers of commands")
    return tuple(numbers)


def as_pairs(log: Any) -> Any:
    """Return a list of objects with `term` and `command` as plain data, whose view can be remembered."""
    if type(log) is list and log and type(log[0]) not in (list, tuple) and not isinstance(log[0], (dict, Mapping)):
        with suppress(AttributeError):
            return [*map(_TERM_AND_COMMAND, log)]
    return log


def _entry(fields: ReturnedFields, entry: Any) -> Entry:
    if isinstance(entry, int) or (type(entry) in (tuple, list) and len(entry) != 2):
        raise fields.wrong(f"the entry {show(entry)}", "give each entry as a pair (term, command)")
    term = term_of(fields, entry)
    if isinstance(entry, Mapping):
        command = entry.get("command", {name: value for name, value in entry.items() if name not in ("term", "index")})
    else:
        command = getattr(entry, "command", entry) if hasattr(entry, "term") else entry[1]
    try:
        return Entry(term, equal_after_json(pack(command)))
    except TypeError as error:
        raise fields.wrong(f"the command {show(command)}, which cannot be copied", "give its text") from error
