"""One view of any Raft: its servers, its messages, its events and its features.

The built-in Raft and `RaftAdapter` each have a `RaftReader`, and `reader_of` finds it. In a view, servers are called
s1, s2 ... and the first index of a log is 1, whatever the implementation does. Majorities come from the
`Configuration` that `RaftReader.voters` returns, through `has_majority`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Hashable, Mapping
from functools import lru_cache
from typing import Any, Final

from attrs import evolve, field, frozen

from checker.model.identity import ADDED_FIELD
from checker.model.system import Message, State
from raftframe import Configuration, Log
from raftframe.quorum import is_joint_quorum

LEADER, CANDIDATE, PRE_CANDIDATE, FOLLOWER, DOWN = "leader", "candidate", "precandidate", "follower", "down"

REQUEST_VOTE, VOTE = "RequestVote", "RequestVoteResponse"
PRE_VOTE, PRE_VOTE_RESPONSE = "PreVote", "PreVoteResponse"
APPEND, APPENDED = "AppendEntries", "AppendEntriesResponse"
SNAPSHOT, INSTALLED = "InstallSnapshot", "InstallSnapshotResponse"
OTHER: Final = "Other"
VOTE_TYPES: Final = (REQUEST_VOTE, VOTE, PRE_VOTE, PRE_VOTE_RESPONSE)


@frozen(cache_hash=True)
class ServerView:
    """The fields of one server. `applied`, `members` and `data` are None if the Raft does not show them.

    A server that is down has the role `down`, and otherwise shows what is on its disk.
    members, outgoing: the new and the old voters of a joint configuration. Otherwise `outgoing` is empty.
    data: the state of the application.
    executed: the numbers of the commands that have taken effect, in order, if the Raft shows them.
    open_requests: the requests that the server has accepted and not answered, if the Raft shows them.
    """

    role: str
    term: int
    vote: str | None
    commit: int
    applied: int | None
    log: Log
    members: tuple[str, ...] | None
    data: Hashable
    learners: tuple[str, ...] = ()
    outgoing: tuple[str, ...] = ()
    executed: tuple[int, ...] | None = None
    open_requests: tuple[str, ...] | None = field(default=None, metadata={ADDED_FIELD: True})

    @property
    def last_applied(self) -> int:
        """The applied index, or the commit index if the Raft shows none."""
        return self.commit if self.applied is None else self.applied

    @property
    def has_unapplied(self) -> bool:
        """True if a committed entry waits for the state machine."""
        return self.last_applied < self.commit

    @property
    def has_uncommitted(self) -> bool:
        """True if the log continues after the commit index."""
        return self.commit < self.log.last_index

    @property
    def log_end(self) -> tuple[int, int]:
        """The index and the term of the last entry."""
        return self.log.last_index, self.log.last_term

    @property
    def is_up(self) -> bool:
        """True if the server is running."""
        return self.role != DOWN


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
        numbers = ((name, getattr(self, name)) for name in ("term", "index", "log_term", "entries", "commit"))
        answer = {None: (), True: ("grant",), False: ("reject",)}[self.grant]
        return " ".join((self.type, *(f"{name}={value}" for name, value in numbers if value is not None), *answer))


@frozen
class EventView:
    """The meaning of a kind of local event. `name` is a key of `features.EVENTS`.

    servers: the servers that the event is about, such as the successor in a transfer.
    distance: a retry repeats the command whose number is so much lower than its own.
    """

    name: str
    servers: tuple[str, ...] = ()
    distance: int = 0


class RaftReader(ABC):
    """Reads one Raft. States and messages are those of its system, and need not be hashable.

    names: all servers.
    features: the keys of `features.FEATURES` that this Raft has.
    events: the meaning of the system's local events, by kind. An event that only this Raft has is missing.
    """

    def __init__(self, names: tuple[str, ...], features: frozenset[str], events: Mapping[str, EventView]) -> None:
        self.names, self.features, self.events = names, features, events

    def server(self, state: State) -> ServerView:
        """Return the fields of the server in *state*."""
        return view_of(state)

    @abstractmethod
    def message(self, message: Message) -> MessageView:
        """Return the fields of *message*."""

    def voters(self, view: ServerView) -> Configuration:
        """Return the configuration that the server uses. All servers vote if it shows none."""
        return configuration_of(view, self.names)


def server_names(count: int) -> tuple[str, ...]:
    """Return s1, s2 and so on."""
    return tuple(f"s{number}" for number in range(1, count + 1))


def reader_of(system: object) -> RaftReader | None:
    """Return the reader of *system*, or None if it is no Raft."""
    reader = getattr(system, "reader", None)
    return reader if isinstance(reader, RaftReader) else None


def view_of(state: Any) -> ServerView:  # Any: a `RaftServer` or an `AdaptedServer`
    """Return the fields of a server of any Raft. Properties call this, because they are made without a system."""
    view: ServerView = state.view
    return view if state.is_up or not view.is_up else evolve(view, role=DOWN)


def configuration_of(view: ServerView, names: tuple[str, ...]) -> Configuration:
    """Return the configuration in *view*. Without members, all *names* vote."""
    return configuration_with(view.members or names, view.outgoing, view.learners)


@lru_cache(maxsize=4096)
def configuration_with(
    voters: tuple[str, ...], outgoing: tuple[str, ...] = (), learners: tuple[str, ...] = ()
) -> Configuration:
    """Return a configuration. A voter that is about to become a learner may be listed as both, and still votes."""
    return Configuration(voters, outgoing, tuple({*learners} - {*voters, *outgoing}))


def has_majority(servers: Collection[str], configuration: Configuration) -> bool:
    """Check whether *servers* contain a majority of the voters; of each half, in a joint configuration."""
    return is_joint_quorum(servers, configuration.electorates)
