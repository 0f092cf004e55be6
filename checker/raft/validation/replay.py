"""Repeats the logged events of raftframe's own servers with the protocol.

Each server is repeated by itself. A received message must be among those that the repetition of its sender has sent, so
the order between the lines of different servers does not matter: a server waits until the senders are far enough.
"""

from __future__ import annotations

import math
from collections import defaultdict, deque
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from attrs import define, evolve, field, frozen

from checker.errors import did_you_mean
from checker.raft.stored.revisions import states_of_revision
from checker.raft.validation.field_types import refuse_other_types
from checker.raft.validation.heartbeats import SubstituteHeartbeats
from checker.raft.validation.results import (
    Deviation,
    LogFormatError,
    LogPlace,
    MissingEvents,
    Validation,
    ValidationInterrupt,
    describe_difference,
)
from checker.raft.validation.unseen import MOST_MESSAGES, KnownTraffic, find_unseen
from raftframe import protocol
from raftframe.api.app import Applied
from raftframe.configuration import Configuration
from raftframe.effects import SendMessage
from raftframe.entries import Entry, is_whole_number
from raftframe.event_log import from_plain, visible_state
from raftframe.events import Event, MessageReceived, SendSnapshot, TakeSnapshot
from raftframe.ids import Index, Term
from raftframe.messages import AppendEntries, InstallSnapshot, Message, is_of_a_term_to_come
from raftframe.options import Options
from raftframe.protocol import StepResult
from raftframe.server_state import DurableState, Role, ServerState
from raftframe.states.state_map import StandardStateMap

_KEYS: Final = ("server", "number", "start", "event", "given", "state", "time", "release")
_START: Final = {"configuration": Configuration, "options": Options, "stored": DurableState, "revision": int}
_NUMBERS: Final = ("term", "commit_index", "last_index", "last_term", "snapshot_index", "snapshot_parts", "base_index")
_STATE: Final[Mapping[str, Any]] = {"role": str, "voted_for": str | None, **dict.fromkeys(_NUMBERS, int)}
_ROLES: Final = tuple(role.value for role in Role)
_MOST_PARTS: Final = 1_000_000  # of a snapshot; the repetition has a tuple of them


@frozen
class EventLogLine:
    """A line of a log: the start of a server, a whole state from which it continues, or an event and the visible state
    after it. *number* counts the lines of a server.
    """

    place: LogPlace
    server: str
    start: Mapping[str, Any] | None  # Any: as `raftframe.event_log` writes it
    event: Event | None
    state: Mapping[str, object]
    given: ServerState | None = None
    number: int | None = None


class AnyApp:
    """An application that accepts everything and stores nothing. A snapshot of it has as many parts as the log says."""

    def __init__(self) -> None:
        self.parts = 1

    def initial_state(self) -> None:
        return None

    def problem_with(self, operation: Hashable) -> str | None:
        return None

    def apply(self, state: object, operation: object) -> Applied:
        return Applied(None, None)

    def parts_of(self, state: object) -> tuple[object, ...]:
        return (None,) * self.parts

    def joined(self, parts: tuple[object, ...]) -> object:
        return None


@define
class _Server:
    """A server that is repeated. Messages up to *first_term* may have been sent in events that the log does not
    have.

    After missing events, it may be in one of several *possible* states, and *gap* is the place of these events in
    `_Replay.missing`. If no state is possible, lines cannot be checked, up to the next start.
    """

    lines: deque[EventLogLine]
    first_term: float = 0
    possible: Sequence[ServerState] = ()
    states: StandardStateMap | None = None
    last: EventLogLine | None = None
    gap: int | None = None
    inbox: deque[Message] = field(factory=lambda: deque(maxlen=MOST_MESSAGES))  # the latest messages to the server

    def missing_before(self, line: EventLogLine) -> int:
        """Return how many events are missing between the last line and *line*, the next one."""
        if self.last is None or self.last.number is None or line.number is None:
            return 0
        if line.number <= self.last.number:
            raise LogFormatError(
                f"{line.place}: {line.server} has number {line.number} after {self.last.number}: "
                "the lines of a server must be in order, and none can be there twice"
            )
        return line.number - self.last.number - 1


def read_line(plain: Mapping[str, Any], place: LogPlace) -> EventLogLine:
    """Return the line that *plain* describes. Raise LogFormatError."""
    try:
        _refuse_unknown("key", plain, _KEYS)
        server, start, state, number = plain["server"], plain.get("start"), plain.get("state", {}), plain.get("number")
        if not isinstance(server, str):
            raise ValueError(f"server cannot be {server!r}")
        if number is not None and not is_whole_number(number):
            raise ValueError(f"number cannot be {number!r}")
        if start is not None:
            _refuse_unknown("key of a start", start, _START)
            parts = {"configuration": start["configuration"], **start}
            start = {name: _read(part, _START[name]) for name, part in parts.items()}
            return EventLogLine(place, server, start, None, {}, number=number)
        if "given" in plain:
            return EventLogLine(place, server, None, None, {}, _read(plain["given"], ServerState), number)
        _refuse_unknown("part of a state", state, _STATE)
        for name, value in state.items():
            refuse_other_types(name, value, _STATE[name])
        if state.get("role", Role.FOLLOWER.value) not in _ROLES:
            raise ValueError(f"there is no role {state['role']!r:.40}; {did_you_mean(state['role'], _ROLES)}")
        if state.get("voted_for") == "":
            raise ValueError("voted_for cannot be empty: write null for no vote")
        if not 0 <= state.get("snapshot_parts", 0) <= _MOST_PARTS:
            raise ValueError(f"snapshot_parts cannot be {state['snapshot_parts']}; at most {_MOST_PARTS} are read")
        return EventLogLine(place, server, None, _read(plain["event"], Event), state, number=number)
    except (KeyError, ValueError, TypeError, AttributeError) as error:
        reason = f"the key {error} is missing" if isinstance(error, KeyError) else error
        raise LogFormatError(f"{place}: {reason}") from error


def _refuse_unknown(what: str, given: Mapping[str, object], known: Collection[str]) -> None:
    """Raise ValueError for a misspelt name, because its value would not be checked."""
    if not isinstance(given, dict):
        raise ValueError(f"{given!r:.40} is not a JSON object")
    for name in given:
        if name not in known:
            raise ValueError(f"there is no {what} {name!r}; {did_you_mean(name, known)}")


def _read(plain: object, kind: Any) -> Any:  # Any: a class, or a union of some
    """Return the object of *kind* that *plain* describes. Raise ValueError if there is none."""
    value = from_plain(plain)
    if not isinstance(value, kind):
        raise ValueError(f"{plain!r:.40} is not a valid {getattr(kind, '__name__', 'event')}")
    refuse_other_types("event", value, type(value))
    return value


def validate(lines: Iterable[EventLogLine]) -> Validation:
    """Check that *lines* are a behaviour of the protocol."""
    replay = _Replay(lines)
    try:
        return replay.run()
    except KeyboardInterrupt:
        left = sum(len(server.lines) for server in replay.servers.values()) + 1  # and the one that is being repeated
        unchecked = sum(gap.unchecked for gap in replay.missing)
        raise ValidationInterrupt(max(0, len(replay.lines) - left - unchecked), tuple(sorted(replay.servers))) from None


class _Replay:
    def __init__(self, lines: Iterable[EventLogLine]) -> None:
        self.order: dict[LogPlace, int] = {}
        self.servers: dict[str, _Server] = {}
        self.lines = list(lines)
        for number, line in enumerate(self.lines):
            self.order[line.place] = number
            if line.server not in self.servers and line.start is None:  # others may have received messages of before
                raise LogFormatError(f"{line.place}: the first line of {line.server} must be its start")
            self.servers.setdefault(line.server, _Server(deque())).lines.append(line)
        self.sent: defaultdict[tuple[object, ...], set[Message]] = defaultdict(set)
        self.substitutes = SubstituteHeartbeats()
        self.missing: list[MissingEvents] = []

    def run(self) -> Validation:
        """Repeat events as long as one is possible, the first line first."""
        deviation = None
        while deviation is None and (waiting := self._next_lines()):
            ready = next((line for line in waiting if self._can_be_handled(line)), None)
            deviation = self._never_sent(waiting) if ready is None else self._repeat(ready)
        return Validation(len(self.order), tuple(sorted(self.servers)), deviation, tuple(self.missing))

    def _next_lines(self) -> list[EventLogLine]:
        lines = [server.lines[0] for server in self.servers.values() if server.lines]
        return sorted(lines, key=lambda line: self.order[line.place])

    def _can_be_handled(self, line: EventLogLine) -> bool:
        """Return whether the message that *line* receives, if any, was sent, or may have been before the log began."""
        if not isinstance(line.event, MessageReceived):
            return True
        message = line.event.message
        sender = self.servers.get(message.source)
        if sender is None or self._was_sent(message) or message in self.substitutes:
            return True
        if not sender.lines and sender.last is not None and self.order[sender.last.place] < self.order[line.place]:
            return True  # the sender's log was copied earlier, say
        return message.term - is_of_a_term_to_come(message) <= sender.first_term

    def _was_sent(self, message: Message) -> bool:
        """Return whether *message* was sent, by itself or merged from consecutive ones (`raftframe.batches`)."""
        known = self.sent[_key(message)]
        if message in known or not isinstance(message, AppendEntries):
            return message in known
        counts = {len(last.entries) for last in known if isinstance(last, AppendEntries)}
        wholes = (len(message.entries) - count for count in counts if count < len(message.entries))
        return any(_part(message, first) in known and self._were_sent(message, first) for first in wholes)

    def _were_sent(self, message: AppendEntries, count: int) -> bool:
        """Return whether the first *count* entries of *message* were sent, in one or more messages."""
        for sent in self.sent[_key(message, message.previous_index + count)]:
            first = count - len(sent.entries) if isinstance(sent, AppendEntries) else -1
            is_last = 0 <= first < count and _contents(sent) == _contents(_part(message, first, count))
            if is_last and (first == 0 or self._were_sent(message, first)):
                return True
        return False

    def _never_sent(self, waiting: Sequence[EventLogLine]) -> Deviation | None:
        """Return the deviation if every server waits for a message: the first one whose sender has no more events, or
        the first of all if they wait for each other.
        """
        line = next((line for line in waiting if not self.servers[_message(line).source].lines), waiting[0])
        message = _message(line)
        gap = next((number for number, gap in enumerate(self.missing) if gap.server == message.source), None)
        if gap is not None:  # the sender may have been in another state than the search has found
            self._leave_unchecked(gap)
            self.sent[_key(message)].add(message)
            return None
        text = f"{line.server} received {describe_message(message)}, which {message.source} had not sent"
        return Deviation(line.place, line.server, text)

    def _repeat(self, line: EventLogLine) -> Deviation | None:
        server = self.servers[line.server]
        server.lines.popleft()
        deviation = self._handle(server, line)
        server.last = line
        if server.lines and server.missing_before(server.lines[0]):  # others may wait for messages of these events
            server.first_term = max(server.first_term, _term_in(server.lines[0]))
        return deviation

    def _handle(self, server: _Server, line: EventLogLine) -> Deviation | None:
        missing = server.missing_before(line)
        if missing:
            server.gap = len(self.missing)
            self.missing.append(MissingEvents(line.place, line.server, missing))
        if line.start is not None:
            return self._start(server, line, **line.start)
        if line.given is not None:
            server.possible, server.gap = [line.given], None
            server.first_term = max(server.first_term, line.given.term)
            return None
        assert server.last is not None and line.event is not None, "the first line of a server is its start"
        if missing:
            server.possible = self._after_unseen(server, line, missing)
        deviation = self._step(server, line)
        if deviation is None or server.gap is None:
            return deviation
        self._leave_unchecked(server.gap)
        server.first_term = math.inf
        return _broken_promise(line, server.last.state)

    def _step(self, server: _Server, line: EventLogLine) -> Deviation | None:
        """Repeat an event in each state that is possible, and keep those that lead to the logged one."""
        assert server.states is not None and line.event is not None, "the server has started"
        deviation, following = None, list[ServerState]()
        for state in server.possible:
            before, step = _take_step(state, line, server.states)
            found = _compare(line, visible_state(before), visible_state(step.state))
            if found is None:
                following.append(step.state)
                self._send(effect.message for effect in step.effects if isinstance(effect, SendMessage))
            deviation = deviation or found
        server.possible = [*dict.fromkeys(following)] if len(following) > 1 else following  # to hash one takes long
        return None if following else deviation or Deviation(line.place, line.server, "is in no state that is known")

    def _send(self, messages: Iterable[Message]) -> None:
        for message in messages:
            self.sent[_key(message)].add(message)
            self.substitutes.add(message)
            if message.target in self.servers:
                self.servers[message.target].inbox.append(message)

    def _leave_unchecked(self, gap: int) -> None:
        self.missing[gap] = evolve(self.missing[gap], unchecked=self.missing[gap].unchecked + 1)

    # --- missing events -----------------------------------------------------------------------------------------------

    def _after_unseen(self, server: _Server, line: EventLogLine, count: int) -> list[ServerState]:
        """Return states that *count* missing events may have led to, and from which *line* leads to its state."""
        states = server.states
        assert states is not None, "the server has started"

        def fits(state: ServerState) -> bool:
            before, step = _take_step(state, line, states)
            return _compare(line, visible_state(before), visible_state(step.state)) is None

        last_index = line.state.get("last_index")
        longest = last_index if isinstance(last_index, int) else 0
        traffic = KnownTraffic([*dict.fromkeys(reversed(server.inbox))], self._known_entries)
        found = find_unseen(server.possible, count, longest, states, traffic, fits)
        for unseen in found:
            self._send(unseen.sent)
        return [unseen.state for unseen in found]

    @cached_property
    def _known_entries(self) -> Mapping[tuple[Index, Term], Entry]:
        """The entries in all messages that were received."""
        received = (line.event.message for line in self.lines if isinstance(line.event, MessageReceived))
        return {
            (index, entry.term): entry
            for message in received
            if isinstance(message, AppendEntries)
            for index, entry in enumerate(message.entries, message.previous_index + 1)
        }

    def _start(
        self,
        server: _Server,
        line: EventLogLine,
        configuration: Configuration,
        options: Options = Options(),
        stored: DurableState = DurableState(),
        revision: int = 1,
    ) -> Deviation | None:
        if not server.possible:
            server.first_term = stored.term
        problems = [problem_with_restart(state.durable, stored, state) for state in server.possible]
        try:
            server.states = states_of_revision(revision, AnyApp(), options)
            server.possible = [protocol.recover(line.server, configuration, stored, server.states)]
        except ValueError as error:
            raise LogFormatError(f"{line.place}: {error}") from error
        is_certain, server.gap = server.gap is None, None
        problem = problems[0] if problems and is_certain else None
        return None if problem is None else Deviation(line.place, line.server, f"{line.server} {problem}")


def _take_step(state: ServerState, line: EventLogLine, states: StandardStateMap) -> tuple[ServerState, StepResult]:
    """Return the state right before the event of *line*, and the step."""
    assert line.event is not None, "the line has an event"
    before = _with_due_snapshot(state, line, states)
    return before, protocol.step(before, line.event, states)


def _term_in(line: EventLogLine) -> float:
    """Return the term after *line*, or infinity if it does not say."""
    term = line.given.term if line.given is not None else line.state.get("term")
    return term if isinstance(term, int) else math.inf


def _broken_promise(line: EventLogLine, before: Mapping[str, object]) -> Deviation | None:
    """Return the deviation if no events at all can lead from *before* to the state in *line*: terms never fall, and a
    server votes once in a term.
    """
    term, logged = before.get("term"), {name: line.state.get(name) for name in ("term", "voted_for")}
    if not isinstance(term, int) or not isinstance(logged["term"], int):
        return None
    vote = before.get("voted_for")
    if logged["term"] < term or (logged["term"] == term and vote not in (None, logged["voted_for"])):
        known = {"term": term, "voted_for": vote}
        text = describe_difference(known, logged, known)
        return Deviation(line.place, line.server, f"{line.server} {text}", logged, known)
    return None


def _key(message: Message, last_index: Index | None = None) -> tuple[object, ...]:
    """Return the key of *message* in the table of sent ones, or that of one like it which ends at *last_index*."""
    if last_index is None and isinstance(message, AppendEntries):
        last_index = message.last_index
    return type(message), message.source, message.target, message.term, last_index


def _message(line: EventLogLine) -> Message:
    assert isinstance(line.event, MessageReceived), "only a message is waited for"
    return line.event.message


def _part(message: AppendEntries, first: int, end: int | None = None) -> AppendEntries:
    """Return *message* with its entries from *first* to *end* only."""
    term = message.entries[first - 1].term if first else message.previous_term
    index = message.previous_index + first
    return evolve(message, previous_index=index, previous_term=term, entries=message.entries[first:end])


def _contents(message: Message) -> tuple[object, ...]:
    assert isinstance(message, AppendEntries), "only these are merged"
    return message.previous_index, message.previous_term, message.entries


def _with_due_snapshot(state: ServerState, line: EventLogLine, states: StandardStateMap) -> ServerState:
    """Take the snapshot that the server took at the start of the step, if the line shows one.

    The time depends on the size of the application's state, which the log does not have. A server may take a snapshot
    of what it has applied at any time (Raft §7).
    """
    app, event = states.app, line.event
    assert isinstance(app, AnyApp), "the log has no application"
    parts, index, base = (line.state.get(name) for name in ("snapshot_parts", "snapshot_index", "base_index"))
    app.parts = parts if isinstance(parts, int) else 1
    known = 0 if state.snapshot is None else state.snapshot.last_index
    if isinstance(event, TakeSnapshot | SendSnapshot) or not isinstance(index, int) or index <= known:
        return state
    if isinstance(event, MessageReceived) and isinstance(event.message, InstallSnapshot):
        return state
    taking = states.with_options(evolve(states.options, snapshots=True))
    return protocol.step(state, TakeSnapshot(base if isinstance(base, int) else None), taking).state


def _compare(line: EventLogLine, before: Mapping[str, object], expected: Mapping[str, object]) -> Deviation | None:
    logged = {**expected, **line.state}
    wrong = [name for name in logged if logged[name] != expected.get(name)]
    if not wrong:
        return None
    text = describe_difference(before, logged, {name: expected.get(name) for name in logged})
    return Deviation(
        line.place,
        line.server,
        f"{line.server} {text}",
        {name: logged[name] for name in wrong},
        {name: expected.get(name) for name in wrong},
    )


def problem_with_restart(known: DurableState, stored: DurableState, state: ServerState) -> str | None:
    """Return why a server cannot start with *stored* if it had *known* on disk before, or None.

    Its last writes may be missing in the log, because a process can be killed between storing and logging. So *stored*
    may be newer than *known*, but it cannot have lost anything.
    """
    if stored.term < known.term:
        return f"restarted in term {stored.term}; it had stored term {known.term}"
    if stored.term == known.term and known.voted_for not in (None, stored.voted_for):
        vote = stored.voted_for or "nobody"
        return f"restarted with a vote for {vote} in term {stored.term}; it had voted for {known.voted_for}"
    common = known.log.common_prefix(stored.log)
    is_cut = common == stored.log.last_index < known.log.last_index  # a leader replaces entries, and removes none
    if is_cut or common < state.commit_index:
        return f"restarted with a log that agrees with its own only up to {common}, not to {known.log.last_index}"
    return None


def describe_message(message: Message) -> str:
    """Return the type, the endpoints and the term of *message*."""
    return f"{type(message).__name__} of term {message.term} from {message.source}"
