"""The messages between servers (Raft figure 2), and the check for malformed ones."""

from __future__ import annotations

from functools import cache
from typing import Final, TypeAlias, get_args

from attrs import field, fields, frozen

from raftframe.configuration import Configuration
from raftframe.entries import Entry, is_whole_number, problem_with_entry
from raftframe.ids import ClientId, Index, ServerId, Term
from raftframe.sessions import NO_SESSIONS, Sessions
from raftframe.values import key_of


@frozen
class RequestVote:
    """A candidate asks for a vote. `last_log_*` describe the end of its log (§5.4.1). `transfer` means that the leader
    has asked for this election, so leader stickiness does not apply (dissertation §4.2.3).
    """

    source: ServerId
    target: ServerId
    term: Term
    last_log_index: Index
    last_log_term: Term
    transfer: bool = False


@frozen
class RequestVoteResponse:
    """The response to a RequestVote, in the voter's term."""

    source: ServerId
    target: ServerId
    term: Term
    granted: bool


@frozen
class PreVote:
    """A pre-candidate asks for pre-votes for *term*, the one after its own (dissertation §9.6). No server is in that
    term yet, so receivers do not adopt it.
    """

    source: ServerId
    target: ServerId
    term: Term
    last_log_index: Index
    last_log_term: Term


@frozen
class PreVoteResponse:
    """The response to a PreVote. Its term is the requested one if granted, and the voter's current term otherwise."""

    source: ServerId
    target: ServerId
    term: Term
    granted: bool


@frozen
class AppendEntries:
    """The leader sends *entries*, which follow the entry (previous_index, previous_term). Without entries it is a
    heartbeat. `read_round` is the latest round of heartbeats that a read waits for (dissertation §6.4), or 0.
    """

    source: ServerId
    target: ServerId
    term: Term
    previous_index: Index
    previous_term: Term
    entries: tuple[Entry, ...]
    commit_index: Index
    read_round: int = 0

    @property
    def last_index(self) -> Index:
        """The index of the last entry that this message verifies, carried or previous."""
        return self.previous_index + len(self.entries)


@frozen
class AppendEntriesResponse:
    """The response to an AppendEntries, in the follower's term.

    On success `index` is the last index at which the follower's log is known to equal the leader's. On rejection it is
    the previous_index that did not match, which lets the leader tell a late rejection from a new one; it is 0 if the
    term was stale. `read_round` is copied from the request: successful or not, the response shows that its sender still
    followed the leader. With the option `reject_hint`, a rejection also names the follower's last entry at or before
    that index whose term is not later than the one that did not match, or 0 and 0 if it has none.
    """

    source: ServerId
    target: ServerId
    term: Term
    success: bool
    index: Index
    read_round: int = 0
    hint_index: Index = 0
    hint_term: Term = 0


@frozen
class TimeoutNow:
    """The leader transfers its leadership to *target*, whose log is complete. The target must start an election
    immediately (dissertation §3.10).
    """

    source: ServerId
    target: ServerId
    term: Term


@frozen
class ReadIndex:
    """A follower asks its leader for the read index (dissertation §6.4). It must apply the log up to that index before
    it answers the read. The read is request *serial* of *client*.
    """

    source: ServerId
    target: ServerId
    term: Term
    client: ClientId
    serial: int


@frozen
class ReadIndexResponse:
    """The response to a ReadIndex. On success the read may be answered when `index` is applied. Otherwise the sender is
    not the leader, and `index` is 0.
    """

    source: ServerId
    target: ServerId
    term: Term
    client: ClientId
    serial: int
    success: bool
    index: Index


@frozen
class InstallSnapshot:
    """The leader sends one part of its snapshot to a follower that needs compacted entries (Raft §7). The snapshot ends
    at the entry (index, last_term).

    offset, part: the number of the part, from 0, and the part itself.
    done, sessions: the last part carries the client sessions.
    configuration, configuration_index: the configuration in effect at *index*, and its index in the log.
    read_round: as in AppendEntries, which this message replaces.
    """

    source: ServerId
    target: ServerId
    term: Term
    index: Index
    last_term: Term
    configuration: Configuration
    configuration_index: Index
    offset: int
    part: object = field(eq=key_of)
    done: bool
    read_round: int = 0
    sessions: Sessions = NO_SESSIONS


@frozen
class InstallSnapshotResponse:
    """The response to an InstallSnapshot, in the follower's term. It concerns the snapshot that ends at *index*.

    installed: whether the follower now has everything that is committed up to there, from this snapshot or otherwise.
        If not, `offset` is the number of the part that it needs next. `index` is 0 if the term was stale.
    """

    source: ServerId
    target: ServerId
    term: Term
    installed: bool
    index: Index
    offset: int = 0
    read_round: int = 0


Request: TypeAlias = RequestVote | PreVote | AppendEntries | TimeoutNow | ReadIndex | InstallSnapshot
Response: TypeAlias = (
    RequestVoteResponse | PreVoteResponse | AppendEntriesResponse | ReadIndexResponse | InstallSnapshotResponse
)
Message: TypeAlias = Request | Response
Acknowledgement: TypeAlias = AppendEntriesResponse | InstallSnapshotResponse
MESSAGE_TYPES: tuple[type[Message], ...] = get_args(Message)


def is_of_a_term_to_come(message: Message) -> bool:
    """Return whether the term of *message* is one that its sender has not entered. That is so for pre-votes, unless
    refused.
    """
    return isinstance(message, PreVote) or (isinstance(message, PreVoteResponse) and message.granted)


def problem_with(message: object) -> str | None:
    """Return why *message* is malformed, or None. Peers may send anything, so no field's type is assumed. The receiver
    drops and counts malformed messages.
    """
    if not isinstance(message, MESSAGE_TYPES):
        return f"a {type(message).__name__} is not a Raft message"
    return _problem_with_types(message) or _problem_with_values(message)


def _problem_with_types(message: Message) -> str | None:
    message_type: type = type(message)
    for name, kind, text in _expected_types(message_type):
        value = getattr(message, name)
        if kind is int:
            if (type(value) is int or is_whole_number(value)) and value >= 0:
                continue
        elif isinstance(value, kind):
            continue
        return f"{name} is {text}, not {value!r}"
    return None


@cache
def _expected_types(message_type: type) -> tuple[tuple[str, type, str], ...]:
    """Return the fields of a message, each with its type, and with words for the values that it may have.

    Every message is checked, so this is looked up once.
    """
    return tuple((one.name, *_TYPES.get(one.name, (int, "a whole number, 0 or more"))) for one in fields(message_type))


_TYPES: Final[dict[str, tuple[type, str]]] = {
    **dict.fromkeys(("source", "target"), (str, "a server's name")),
    "client": (str, "a client's name"),
    **dict.fromkeys(("granted", "success", "transfer", "done", "installed"), (bool, "True or False")),
    "entries": (tuple, "a tuple"),
    "configuration": (Configuration, "a configuration"),
    "sessions": (Sessions, "a table of sessions"),
    "part": (object, "the application's"),
}


def _problem_with_values(message: Message) -> str | None:
    if message.source == message.target:
        return f"{message.source} sent it to itself"
    if message.term < 1:
        return f"term {message.term} is before the first election"
    if isinstance(message, AppendEntries):  # class patterns take several times as long
        return _problem_with_entries(message)
    if isinstance(message, AppendEntriesResponse):
        return _problem_with_log_end(message.hint_index, message.hint_term, message.term)
    if isinstance(message, (RequestVote, PreVote)):
        return _problem_with_log_end(message.last_log_index, message.last_log_term, message.term)
    if isinstance(message, InstallSnapshot):
        return _problem_with_snapshot(message)
    if isinstance(message, (ReadIndex, ReadIndexResponse)) and message.serial < 1:
        return f"a request's sequence number is at least 1, not {message.serial}"
    return None


def _problem_with_log_end(index: Index, term: Term, limit: Term) -> str | None:
    if (index == 0) != (term == 0):
        return f"index {index} cannot have term {term}"
    return f"an entry of term {term} is newer than the message's term {limit}" if term > limit else None


def _problem_with_entries(message: AppendEntries) -> str | None:
    terms = [message.previous_term]
    for entry in message.entries:
        problem = problem_with_entry(entry)
        if problem is not None:
            return problem
        terms.append(entry.term)
    terms.append(message.term)
    if terms != sorted(terms):
        return f"the entries' terms {tuple(terms[1:-1])} fall, or leave {message.previous_term}..{message.term}"
    return _problem_with_log_end(message.previous_index, message.previous_term, message.term)


def _problem_with_snapshot(message: InstallSnapshot) -> str | None:
    if message.index < 1:
        return "a snapshot ends with an entry, the first of which is 1"
    if message.configuration_index > message.index:
        return f"a configuration at {message.configuration_index} is after the snapshot, which ends at {message.index}"
    if message.sessions != NO_SESSIONS and not message.done:
        return "the sessions come with the last part"
    return _problem_with_log_end(message.index, message.last_term, message.term)
