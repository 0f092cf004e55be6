"""Reads the servers, messages and replies of a user's Raft, and says what is wrong with the adapter's functions."""

from __future__ import annotations

import json
import marshal
import re
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from operator import attrgetter
from typing import Any, Final, TypeVar, cast

from attrs import evolve, field, frozen

from checker.errors import CannotCheckError, did_you_mean
from checker.model.abilities import state_reader
from checker.model.describing.description import describe_as_message, show
from checker.model.environment import without_clock
from checker.model.step_runner import IS_OBSERVATION, describe_error
from checker.model.system import ActorId, Message, Send, State, System
from checker.objects.ground.values import FrozenDict, FrozenList
from checker.objects.memory.messages import pack, unpack
from checker.objects.memory.paths import identity
from checker.objects.world.network.packets import PACKETS, content_of
from checker.pipes.system import PipeState
from checker.raft.adapter.commands import equal_after_json
from checker.raft.adapter.spellings import canonical_type, message_fields, word_of
from checker.raft.view import (
    APPENDED,
    CANDIDATE,
    DOWN,
    FOLLOWER,
    LEADER,
    OTHER,
    PRE_CANDIDATE,
    PRE_VOTE_RESPONSE,
    VOTE,
    EventView,
    MessageView,
    RaftReader,
    ServerView,
)
from raftframe import Entry, Log

ROLES: Final = {name: name for name in (LEADER, CANDIDATE, PRE_CANDIDATE, FOLLOWER)} | {"learner": FOLLOWER}

_VIEW_FIELDS: Final = ("role", "term", "vote", "commit", "applied", "log", "members", "learners", "data")
SERVER_FIELDS: Final = (*_VIEW_FIELDS, "snapshot", "outgoing_voters", "executed", "open_requests")
OPT_IN_FIELDS: Final = {"open_requests": "answers"}  # no version of the pipe protocol reserves these names
FEATURE_FIELDS: Final = {"executed": "sessions", "outgoing_voters": "membership", **OPT_IN_FIELDS}
"""Without its feature, an attribute of such a name may mean anything. Every new field of a server needs a row here."""
MESSAGE_FIELDS: Final = ("type", "term", "index", "log_term", "entries", "commit", "grant")
REPLY_FIELDS: Final = ("command", "read", "value")
NO_OPS: Final[tuple[object, ...]] = (None, "", b"")  # as the command of an entry

_UNREAD_MESSAGE: Final = "let it, or decode, return None for anything but a whole message of Raft, such as a length"
_MOST_RECENT: Final = 4_096
_BESIDE_ROLE_AND_LOG: Final = tuple(name for name in SERVER_FIELDS if name not in ("role", "log"))
_TERM_AND_COMMAND: Final = attrgetter("term", "command")
_MOST_CACHED: Final = 100_000
_MOST_CONTENTS: Final = 5_000  # a sampled run seldom meets the logs of an earlier one, and logs can be long

T = TypeVar("T")

ReadFields = Callable[[Any], Any]
Waiting = tuple[tuple[int, int, int], ...]


class AdapterError(CannotCheckError):
    """Raised for a mistake in an adapter, as opposed to a bug of the Raft. The message names the argument to fix.

    Within a step, it ends the search or the scenario. Any other exception there would be a violation by the Raft.
    """


class ImpossibleValueError(AdapterError):
    """A server shows a value that no Raft has, such as a negative index. `fact` says which, and blames nobody.

    In the run without faults, the adapter is to blame. Later, it is the Raft.
    """

    fact = ""

    def as_finding(self) -> ValueError:
        """Return the error of a step after the run without faults. Stored signatures name its class."""
        error = ValueError(self.fact)
        vars(error)[IS_OBSERVATION] = True
        return error


def impossible_value(fact: str, text: str) -> ImpossibleValueError:
    """Return the error with *text*, which tells how to mend the adapter."""
    error = ImpossibleValueError(text)
    error.fact = fact
    return error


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
    waiting: Waiting = ()
    greetings: tuple[Send, ...] = ()

    @property
    def role(self) -> str:
        """The role, or `down`."""
        return self.view.role if self.is_up else DOWN

    def _without_clock(self) -> AdaptedServer:
        return evolve(self, state=without_clock(self.state))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") or name in ("state", "view") or name.startswith("_attrs"):
            raise AttributeError(name)
        return getattr(self.view if name in _VIEW_FIELDS else self.state, name)

    def __getitem__(self, name: Any) -> Any:
        own: Any = self.state
        return own[name]


class ExpiredServer(AdaptedServer):
    """A server that has had a `partial expire`, and since then no request of a leader.

    A field for that would be missing in the checkpoints of earlier releases.
    """

    __slots__ = ()


class AdapterReader(RaftReader):
    """The reader of a `RaftAdapter`. *own* reads the states and messages of the user's system."""

    def __init__(self, own: Reader, features: frozenset[str], events: Mapping[str, EventView]) -> None:
        super().__init__(tuple(own.names.values()), features, events)
        self._own = own

    def message(self, message: Message) -> MessageView:
        """Return the fields of *message*."""
        return self._own.message(message)


class _Fields:
    """The result of a user's function: a dict, or an object with attributes. `get` returns a field or None."""

    def __init__(self, argument: str, read: ReadFields | None, thing: Any, known: Sequence[str]) -> None:
        self._argument, self._thing, self.is_default = argument, thing, read is None
        try:
            self.given = thing if read is None else read(thing)
        except Exception as error:
            way_out = _UNREAD_MESSAGE if argument == "message" else "let it handle that case too"
            fact = f"the adapter's {argument}= raised {describe_error(error)} on {_named(thing)}"
            raise AdapterError(f"{fact}; {way_out}") from error
        given = self.given
        is_mapping = isinstance(given, (dict, Mapping))  # the test for a dict is much faster
        self.get: Callable[[str], Any] = given.get if is_mapping else lambda name: getattr(given, name, None)
        self._is_explicit = read is not None and is_mapping
        for name in given if self._is_explicit else ():
            if name not in known:
                raise self.wrong(f"the unknown field {name!r}", did_you_mean(name, known))

    def hide(self, names: Collection[str]) -> None:
        """Treat the fields *names* as missing, unless the user's function has returned them in a dict."""
        if names and not self._is_explicit:
            get = self.get
            self.get = lambda name: None if name in names else get(name)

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
            raise self.impossible(
                f"{name} = {value}", "if the first entry of a log has the index 0, write first_index=0"
            )
        return int(value) + shift

    def term(self, name: str, value: Any) -> int:
        """Return the term *value*. Some implementations have -1 before the first election; that is 0."""
        return 0 if value == -1 else self.number(name, value)

    def impossible(self, what: str, way_out: str) -> ImpossibleValueError:
        """Return the error that the fields have *what*, although it has the right type."""
        fact = f"the {self._argument} {_named(self._thing)} has {what}"
        return impossible_value(fact, str(self.wrong(what, way_out)))

    def wrong(self, what: str, way_out: str) -> AdapterError:
        """Return the error that the fields have *what*."""
        if self.is_default:
            way_out = f"write {self._argument}=FUNCTION to translate its fields, and {way_out}"
            return AdapterError(f"the {self._argument} {_named(self._thing)} has {what}; {way_out}")
        return AdapterError(f"the adapter's {self._argument}= returned {what} for {_named(self._thing)}; {way_out}")


class _ByContent(dict[bytes, T]):
    """Remembers results by the content of plain data, which may be mutable. Most steps change little of a server."""

    def result(self, content: object, compute: Callable[..., T], *arguments: Any) -> T:
        """Return compute(*arguments), which must depend on nothing but *content*."""
        try:
            key = marshal.dumps(content, 2)  # type: ignore[arg-type]  # later versions also encode shared objects
        except ValueError:  # no plain data
            return compute(*arguments)
        found = self.get(key)
        if found is None:
            if len(self) >= _MOST_CONTENTS:
                self.clear()
            found = self[key] = compute(*arguments)
        return found


class Reader:
    """Makes views with the user's functions. Without a function, the thing itself must have the fields.

    `server` and `message` remember hashable states and messages. `read_server` and `read_message` take any.
    The last *outsiders* actors begin outside the cluster, and the others are its `founders`.
    The server fields *unread* count only in a dict that *server* returns.
    Without *message*, *has_spellings* decides whether `message_fields` reads the messages. It may run a cluster, so it
    is asked only about a message that has such a spelling.
    """

    def __init__(
        self,
        system: System,
        server: ReadFields | None,
        message: ReadFields | None,
        reply: ReadFields | None,
        first_index: int,
        outsiders: int = 0,
        unread: Collection[str] = (),
        has_spellings: Callable[[], bool] | None = None,
    ) -> None:
        self._unread, self._has_spellings = unread, has_spellings if message is None else None
        self._is_spelled = False  # `has_spellings` has said so
        self._has_granted = False  # a vote had the field `grant`, so `has_spellings` would say no
        self.translate_server, self._message, self._reply, self.shift = server, message, reply, 1 - first_index
        self.ask = state_reader(system)
        self.names: dict[ActorId, str] = {actor: f"s{number}" for number, actor in enumerate(system.actors, 1)}
        self.has_background = any(kind.budget is None for kind in system.local_kinds)
        self.founders = tuple(self.names.values())[: len(self.names) - outsiders]
        self._by_text = {str(actor): name for actor, name in self.names.items()}
        self.roles: dict[str, str] = {}  # these two have the meaning of each value that a `ChangeReader` has met
        self.votes: dict[object, str | None] = {}
        self._plain_messages: dict[tuple[object, ...], MessageView] = {}
        self._servers: dict[State, ServerView] = {}
        self._messages: dict[Message, MessageView] = {}
        self._recent: dict[int, tuple[object, MessageView]] = {}  # each message is kept, so that its id stays its own
        self._views: _ByContent[ServerView] = _ByContent()
        self._logs: _ByContent[Log] = _ByContent()
        self._entries: _ByContent[Entry] = _ByContent()
        self._message_views: _ByContent[MessageView] = _ByContent()

    def forget_states(self) -> None:
        """Forget the views of all states."""
        self._servers.clear()

    def server(self, state: State) -> ServerView:
        """Return the view of *state*."""
        view = self._servers.get(state)
        if view is None:
            if len(self._servers) == _MOST_CACHED:
                self._servers.clear()
            is_printed = type(state) is PipeState and self.translate_server is None
            view = self._printed_view(cast(PipeState, state).text) if is_printed else self.read_server(state)
            self._servers[state] = view
        return view

    def _printed_view(self, text: str) -> ServerView:
        """Return the view of a state that a program has printed. Many states differ only in their `details`."""
        return self._views.result(text, lambda: self.read_server(json.loads(text)))

    def message(self, message: Message) -> MessageView:
        """Return the view of *message*."""
        if (recent := self._recent.get(identity(message))) is not None:
            return recent[1]
        try:
            view = self._messages.get(message)
        except TypeError:  # a message of live nodes need not be hashable
            return self.live_message(message)
        if view is None:
            if len(self._messages) == _MOST_CACHED:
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
            if len(self._plain_messages) >= _MOST_CONTENTS:
                self._plain_messages.clear()
            view = self._plain_messages[key] = self.read_message(message)
        return view

    def read_server(self, state: Any) -> ServerView:
        """Return the view of *state* as it is now. Equal logs of plain data are usually the same `Log`."""
        view: ServerView = self.ask(state, self._read_server)
        return view

    def read_message(self, message: Any) -> MessageView:
        """Return the view of *message*."""
        is_packet = type(message) in PACKETS
        content = content_of(message) if is_packet else unpack(message)
        if is_packet and content is None:
            return MessageView(OTHER)
        if self._has_spellings is None:
            return self._view_of(content, self._message)
        if self._is_spelled:
            return self._spelled_view(content)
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
        fields = _Fields("message", read, content, MESSAGE_FIELDS)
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
        fields = _Fields("server", self.translate_server, thing, SERVER_FIELDS)
        fields.hide(self._unread)
        role, log = word_of(fields.need("role")), as_pairs(fields.need("log"))
        content = role, log, *map(fields.get, _BESIDE_ROLE_AND_LOG)
        return self._views.result(content, self._server_view, fields, role, log)

    def _server_view(self, fields: _Fields, role: str, log: Any) -> ServerView:
        name = re.sub(r"[^a-z]", "", role.lower()).removeprefix("state").removesuffix("state")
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
            None if "open_requests" in self._unread else _open_requests(fields),
        )

    def _members(self, fields: _Fields) -> tuple[str, ...] | None:
        """Return the voters. A server that knows none is outside a cluster of the founders."""
        members = self._names(fields, "members", "member")
        if not members and len(self.founders) < len(self.names):
            return tuple(sorted(self.founders))
        return None if fields.get("members") is None else members

    def _names(self, fields: _Fields, name: str, what: str) -> tuple[str, ...]:
        actors = fields.get(name)
        return tuple(sorted({self._name(fields, what, one) for one in actors})) if actors else ()

    def _vote(self, fields: _Fields) -> str | None:
        vote = fields.get("vote")
        is_nobody = vote is None or (str(vote) not in self._by_text and vote in ("", 0, -1))
        return None if is_nobody else self._name(fields, "vote", vote)

    def _name(self, fields: _Fields, what: str, actor: Any) -> str:
        if str(actor) not in self._by_text:
            raise fields.impossible(f"the {what} {show(actor)}", f"give one of the actors: {', '.join(self._by_text)}")
        return self._by_text[str(actor)]

    def _log(self, fields: _Fields, log: Any, snapshot: Any) -> Log:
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

    def _message_view(self, fields: _Fields, kind: str, *values: Any) -> MessageView:
        term, index, log_term, entries, commit, grant = values
        if kind in (VOTE, PRE_VOTE_RESPONSE, APPENDED) and grant is None:
            raise fields.wrong(
                f"no 'grant' in a {kind}", "give True for a granted vote or a success, and False for a rejection"
            )
        terms = tuple(_term_of(fields, entry) for entry in entries) if isinstance(entries, list | tuple) else None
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


def has_server_field(system: System, server: ReadFields | None, name: str) -> bool:
    """Check whether the first server of *system* begins with the field *name*, as *server* reads it."""

    def has_field(thing: object) -> bool:
        return _Fields("server", server, thing, SERVER_FIELDS).get(name) is not None

    state = system.initial(system.actors[0])
    return bool(state_reader(system)(state, has_field))


def _open_requests(fields: _Fields) -> tuple[str, ...]:
    given = fields.get("open_requests")
    if isinstance(given, str | bytes) or not isinstance(given, Collection):
        way_out = "the feature 'answers' needs a list with a name for each request that has no answer yet"
        raise fields.wrong(f"open_requests = {show(given)}", way_out)
    return tuple(sorted(map(str, given)))


def _executed(fields: _Fields) -> tuple[int, ...] | None:
    numbers = fields.get("executed")
    if numbers is None:
        return None
    if not isinstance(numbers, Sequence) or not all(type(number) is int for number in numbers):
        raise fields.wrong(f"executed = {show(numbers)}", "give a list of the numbers of commands")
    return tuple(numbers)


def _named(thing: Any) -> str:
    """Return *thing* as text, without the address that Python's default has."""
    kind: Any = type(thing)
    return f"<{kind.__name__}>" if kind.__repr__ is object.__repr__ else show(thing)


def as_pairs(log: Any) -> Any:
    """Return a list of objects with `term` and `command` as plain data, whose view can be remembered."""
    if type(log) is list and log and type(log[0]) not in (list, tuple) and not isinstance(log[0], (dict, Mapping)):
        with suppress(AttributeError):
            return [*map(_TERM_AND_COMMAND, log)]
    return log


def _entry(fields: _Fields, entry: Any) -> Entry:
    if isinstance(entry, int) or (type(entry) in (tuple, list) and len(entry) != 2):
        raise fields.wrong(f"the entry {show(entry)}", "give each entry as a pair (term, command)")
    term = _term_of(fields, entry)
    if isinstance(entry, Mapping):
        command = entry.get("command", {name: value for name, value in entry.items() if name not in ("term", "index")})
    else:
        command = getattr(entry, "command", entry) if hasattr(entry, "term") else entry[1]
    try:
        return Entry(term, equal_after_json(pack(command)))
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
