"""Reads the servers, messages and replies of a user's Raft, and says what is wrong with the functions that read them.

In a view, servers are called s1, s2 ... and the first index of a log is 1, whatever the implementation does.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from enum import Enum
from typing import Any, Final

from attrs import field, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.description import describe_as_message, show
from checker.model.step_runner import describe_error
from checker.model.system import ActorId, Message, Send, State, SupportsReading, System
from checker.objects.memory.messages import pack, unpack
from checker.objects.runtimes.aio.sockets import Datagram, Segment
from raftframe import Entry, Log

LEADER, CANDIDATE, PRE_CANDIDATE, FOLLOWER, DOWN = "leader", "candidate", "precandidate", "follower", "down"
ROLES: Final = {name: name for name in (LEADER, CANDIDATE, PRE_CANDIDATE, FOLLOWER)} | {"learner": FOLLOWER}

REQUEST_VOTE, VOTE = "RequestVote", "RequestVoteResponse"
PRE_VOTE, PRE_VOTE_RESPONSE = "PreVote", "PreVoteResponse"
APPEND, APPENDED = "AppendEntries", "AppendEntriesResponse"
SNAPSHOT, INSTALLED = "InstallSnapshot", "InstallSnapshotResponse"
OTHER: Final = "Other"
VOTE_TYPES: Final = (REQUEST_VOTE, VOTE, PRE_VOTE, PRE_VOTE_RESPONSE)
MESSAGE_TYPES: Final = (*VOTE_TYPES, APPEND, APPENDED, SNAPSHOT, INSTALLED, "TimeoutNow")

SERVER_FIELDS: Final = ("role", "term", "vote", "commit", "applied", "log", "snapshot", "members", "learners", "data")
MESSAGE_FIELDS: Final = ("type", "term", "index", "log_term", "entries", "commit", "grant")
REPLY_FIELDS: Final = ("command", "read", "value")

_REQUESTS: Final = {
    **dict.fromkeys(("requestvote", "vote"), REQUEST_VOTE),
    **dict.fromkeys(("prevote", "requestprevote"), PRE_VOTE),
    **dict.fromkeys(("appendentries", "appendentry", "append"), APPEND),
    **dict.fromkeys(("installsnapshot", "snapshot"), SNAPSHOT),
    "timeoutnow": "TimeoutNow",
}
_TYPE_NAME: Final = re.compile(r"(?:msg)?(.*?)(?:request|req|args|(response|resp|reply|result))?(?:message|msg|rpc)?")
_MOST_CACHED: Final = 100_000

ReadFields = Callable[[Any], Any]


class AdapterError(UsageError):
    """The adapter is wrong, not the Raft behind it. The message names the argument of `RaftAdapter` to mend."""


@frozen(cache_hash=True)
class ServerView:
    """The fields of one server. `applied`, `members` and `data` are None if the adapter does not read them."""

    role: str
    term: int
    vote: str | None
    commit: int
    applied: int | None
    log: Log
    members: tuple[str, ...] | None
    data: Hashable
    learners: tuple[str, ...] = ()

    @property
    def replicas(self) -> tuple[str, ...] | None:
        """The servers that get entries if this one leads; None for all."""
        return (*self.members, *self.learners) if self.members else None


@frozen
class MessageView:
    """The fields of one message; None where it has none. `terms` are those of its entries, if they are known."""

    type: str
    term: int | None = None
    index: int | None = None
    log_term: int | None = None
    entries: int | None = None
    commit: int | None = None
    grant: bool | None = None
    terms: tuple[int, ...] | None = None

    def __str__(self) -> str:
        numbers = ((name, getattr(self, name)) for name in MESSAGE_FIELDS[1:-1])
        answer = {None: (), True: ("grant",), False: ("reject",)}[self.grant]
        return " ".join((self.type, *(f"{name}={value}" for name, value in numbers if value is not None), *answer))


@frozen
class Confirmation:
    """A client learns that its command *number* is committed, or that its read *number* has returned *value*."""

    kind: str
    number: int
    value: int | None = None

    def __str__(self) -> str:
        return f"{self.kind} {self.number}: {'ok' if self.kind == 'command' else self.value}"


@frozen(cache_hash=True)
class AdaptedServer:
    """The state of one server of a `RaftAdapter`. It has the attributes of its view, and then those of `state`.

    state: the state in the user's system. A server that is down has the state in which it will start again.
    support: the servers that have voted for this candidate, or acknowledged entries of this leader, in its term. Each
        comes with the last index that it has acknowledged.
    waiting: number, index and term of the commands that the adapter answers itself, when they are applied.
    greetings: the messages that a server which is down will send when it starts.
    """

    state: State
    view: ServerView = field(eq=False)
    is_up: bool = True
    support: tuple[tuple[str, float], ...] = ()
    waiting: tuple[tuple[int, int, int], ...] = ()
    greetings: tuple[Send, ...] = ()

    @property
    def role(self) -> str:
        """The role, or `down`."""
        return self.view.role if self.is_up else DOWN

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") or name in ("state", "view") or name.startswith("_attrs"):
            raise AttributeError(name)
        return getattr(self.view if name in SERVER_FIELDS else self.state, name)

    def __getitem__(self, name: Any) -> Any:
        own: Any = self.state
        return own[name]


def canonical_type(name: str) -> str:
    """Return the paper's name for a type of message: `request_vote_reply` is `RequestVoteResponse`.

    Any other name is returned as one word with a capital.
    """
    match = _TYPE_NAME.fullmatch(re.sub(r"[^a-z]", "", name.lower()))
    if match and match[1] in _REQUESTS:
        return _REQUESTS[match[1]] + ("Response" if match[2] else "")
    return "".join(word[:1].upper() + word[1:] for word in re.split(r"[\W_]+", name)) or OTHER


class _Fields:
    """The result of one of the user's functions: a dict, or an object with attributes."""

    def __init__(self, argument: str, read: ReadFields | None, thing: Any, known: Sequence[str]) -> None:
        self._argument, self._thing, self._is_default = argument, thing, read is None
        try:
            self.given = thing if read is None else read(thing)
        except Exception as error:
            raise AdapterError(
                f"the adapter's {argument}= raised {describe_error(error)} on {_named(thing)}"
            ) from error
        if read is not None and isinstance(self.given, Mapping):
            for name in self.given:
                if name not in known:
                    raise self.wrong(f"the unknown field {name!r}", did_you_mean(name, known))

    def get(self, name: str) -> Any:
        """Return the field, or None."""
        return self.given.get(name) if isinstance(self.given, Mapping) else getattr(self.given, name, None)

    def need(self, name: str) -> Any:
        """Return the field. Raise AdapterError if there is none."""
        value = self.get(name)
        if value is None:
            raise self.wrong(f"no {name!r}", f"return a dict with {name!r}")
        return value

    def number(self, name: str, value: Any, shift: int = 0) -> int:
        """Return *value*, the field *name*, plus *shift*. Raise AdapterError if that is no number from 0."""
        if not isinstance(value, int) or isinstance(value, bool):
            raise self.wrong(f"{name} = {show(value)}", "give a whole number")
        if value + shift < 0:
            raise self.wrong(f"{name} = {value}", "if the first entry of a log has the index 0, write first_index=0")
        return int(value) + shift

    def term(self, name: str, value: Any) -> int:
        """Return the term *value*. Some implementations have -1 before the first election; that is 0."""
        return 0 if value == -1 else self.number(name, value)

    def wrong(self, what: str, way_out: str) -> AdapterError:
        """Return the error that the fields have *what*."""
        if self._is_default:
            way_out = f"write {self._argument}=FUNCTION to translate its fields, and {way_out}"
            return AdapterError(f"the {self._argument} {_named(self._thing)} has {what}; {way_out}")
        return AdapterError(f"the adapter's {self._argument}= returned {what} for {_named(self._thing)}; {way_out}")


class Reader:
    """Makes views with the user's functions. Without a function, the thing itself must have the fields."""

    def __init__(
        self,
        system: System,
        server: ReadFields | None,
        message: ReadFields | None,
        reply: ReadFields | None,
        first_index: int,
    ) -> None:
        self._server, self._message, self._reply, self._shift = server, message, reply, 1 - first_index
        self._read = system.read if isinstance(system, SupportsReading) else lambda state, question: question(state)
        self.names: dict[ActorId, str] = {actor: f"s{number}" for number, actor in enumerate(system.actors, 1)}
        self._by_text = {str(actor): name for actor, name in self.names.items()}
        self._servers: dict[State, ServerView] = {}
        self._messages: dict[Message, MessageView] = {}

    def server(self, state: State) -> ServerView:
        """Return the view of *state*."""
        view = self._servers.get(state)
        if view is None:
            if len(self._servers) == _MOST_CACHED:
                self._servers.clear()
            view = self._servers[state] = self._read(state, self._read_server)
        return view

    def message(self, message: Message) -> MessageView:
        """Return the view of *message*."""
        view = self._messages.get(message)
        if view is None:
            if len(self._messages) == _MOST_CACHED:
                self._messages.clear()
            is_handshake = isinstance(message, Segment) and not message.data
            content = message.data if isinstance(message, Segment | Datagram) else unpack(message)
            view = self._messages[message] = MessageView(OTHER) if is_handshake else self._read_message(content)
        return view

    def describe(self, message: Message) -> str:
        """Return one line, the type first. A message that is not the paper's shows its own fields."""
        view = self.message(message)
        return f"{OTHER} {describe_as_message(unpack(message))}" if view.type == OTHER else str(view)

    def answer(self, output: Hashable) -> Confirmation | None:
        """Return what *output* tells a client, or None if it reports no success."""
        fields = _Fields("reply", self._reply, unpack(output), REPLY_FIELDS)
        for kind in ("command", "read"):
            if fields.get(kind) is not None and (self._reply is not None or isinstance(fields.given, Mapping)):
                value = fields.get("value") if kind == "read" else None
                if value is not None and not isinstance(value, int):
                    raise fields.wrong(f"value = {show(value)}", "give the number of the last command, or None")
                return Confirmation(kind, fields.number(kind, fields.get(kind)), value)
        if self._reply is not None and fields.given is not None:
            raise fields.wrong(show(fields.given), 'return {"command": n}, {"read": n, "value": v} or None')
        return None

    def _read_server(self, thing: Any) -> ServerView:
        fields = _Fields("server", self._server, thing, SERVER_FIELDS)
        role = _word(fields.need("role"))
        name = re.sub(r"[^a-z]", "", role.lower()).removeprefix("state").removesuffix("state")
        if name not in ROLES:
            raise fields.wrong(f"role = {role!r}", "give 'follower', 'candidate', 'leader' or 'precandidate'")
        applied, members = fields.get("applied"), fields.get("members")
        try:
            data = pack(fields.get("data"))
        except TypeError as error:
            raise fields.wrong("`data` that cannot be copied", "give plain lists, dicts and numbers") from error
        return ServerView(
            ROLES[name],
            fields.term("term", fields.need("term")),
            self._vote(fields),
            fields.number("commit", fields.need("commit"), self._shift),
            None if applied is None else fields.number("applied", applied, self._shift),
            self._log(fields),
            None if members is None else tuple(sorted({self._name(fields, "member", one) for one in members})),
            data,
            tuple(sorted({self._name(fields, "learner", one) for one in fields.get("learners") or ()})),
        )

    def _vote(self, fields: _Fields) -> str | None:
        vote = fields.get("vote")
        is_nobody = vote is None or (str(vote) not in self._by_text and vote in ("", 0, -1))
        return None if is_nobody else self._name(fields, "vote", vote)

    def _name(self, fields: _Fields, what: str, actor: Any) -> str:
        if str(actor) not in self._by_text:
            raise fields.wrong(f"the {what} {show(actor)}", f"give one of the actors: {', '.join(self._by_text)}")
        return self._by_text[str(actor)]

    def _log(self, fields: _Fields) -> Log:
        log, snapshot = fields.need("log"), fields.get("snapshot")
        if not isinstance(log, Iterable) or isinstance(log, str | bytes | Mapping):
            raise fields.wrong(f"log = {show(log)}", "give a list of pairs (term, command)")
        entries = tuple(_entry(fields, entry) for entry in log)
        if snapshot is None:
            return Log(entries)
        if not isinstance(snapshot, tuple | list) or len(snapshot) != 2:
            way_out = "give the pair (index, term) of the entry before the log's first one, or None"
            raise fields.wrong(f"snapshot = {show(snapshot)}", way_out)
        index = fields.number("the snapshot's index", snapshot[0], self._shift)
        return Log(entries, index, fields.term("the snapshot's term", snapshot[1]))

    def _read_message(self, thing: Any) -> MessageView:
        fields = _Fields("message", self._message, thing, MESSAGE_FIELDS)
        if fields.given is None:
            return MessageView(OTHER)
        is_object = self._message is None and not isinstance(thing, Mapping) and fields.get("type") is None
        kind = canonical_type(type(thing).__name__ if is_object else _word(fields.need("type")))
        term, log_term, entries, grant = map(fields.get, ("term", "log_term", "entries", "grant"))
        index, commit = fields.get("index"), fields.get("commit")
        if kind in (VOTE, PRE_VOTE_RESPONSE, APPENDED) and grant is None:
            raise fields.wrong(f"no 'grant' in a {kind}", "give True if it says yes, and False if it says no")
        terms = tuple(_term_of(fields, entry) for entry in entries) if isinstance(entries, list | tuple) else None
        count = entries if terms is None else len(terms)
        if isinstance(index, int) and not grant and kind.endswith("Response"):
            index = max(index, -self._shift)  # a rejection may have any number there
        return MessageView(
            kind,
            None if term is None else fields.term("term", term),
            None if index is None else fields.number("index", index, self._shift),
            None if log_term is None else fields.term("log_term", log_term),
            None if count is None else fields.number("entries", count),
            None if commit is None else fields.number("commit", commit, self._shift),
            None if grant is None or not kind.endswith("Response") else bool(grant),
            terms,
        )


def _named(thing: Any) -> str:
    """Return *thing* as text, without the address that Python's default has."""
    kind: Any = type(thing)
    return f"<{kind.__name__}>" if kind.__repr__ is object.__repr__ else show(thing)


def _word(value: Any) -> str:
    """Return a role or a type as text. It may be a member of an enumeration, or a class."""
    return value.name if isinstance(value, Enum) else value.__name__ if isinstance(value, type) else str(value)


def _entry(fields: _Fields, entry: Any) -> Entry:
    if isinstance(entry, int) or (type(entry) in (tuple, list) and len(entry) != 2):
        raise fields.wrong(f"the entry {show(entry)}", "give each entry as a pair (term, command)")
    term = _term_of(fields, entry)
    if isinstance(entry, Mapping):
        command = entry.get("command", {name: value for name, value in entry.items() if name not in ("term", "index")})
    else:
        command = getattr(entry, "command", entry) if hasattr(entry, "term") else entry[1]
    try:
        return Entry(term, pack(command))
    except TypeError as error:
        raise fields.wrong(f"the command {show(command)}, which cannot be copied", "give its text") from error


def _term_of(fields: _Fields, entry: Any) -> int:
    if isinstance(entry, Mapping):
        term = entry.get("term")
    else:
        is_pair = isinstance(entry, tuple | list) and len(entry) == 2
        term = getattr(entry, "term", entry[0] if is_pair else entry)
    if not isinstance(term, int):
        raise fields.wrong(f"the entry {show(entry)}", "give each entry as a pair (term, command)")
    return fields.term("the term of an entry", term)
