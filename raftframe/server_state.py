"""The state of one server, as an immutable value (Raft figure 2, "State")."""

from __future__ import annotations

from collections.abc import Hashable
from enum import StrEnum
from functools import lru_cache
from typing import Final, TypeAlias

from attrs import field, frozen

from raftframe.configuration import Configuration
from raftframe.entries import Command
from raftframe.fast_evolve import fast_evolve
from raftframe.ids import ClientId, Index, ServerId, Term
from raftframe.log import Log
from raftframe.sessions import NO_SESSIONS, Sessions
from raftframe.values import key_of


class Role(StrEnum):
    """The roles of a server."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "precandidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


@frozen
class Snapshot:
    """The result of applying the entries 1 to `last_index`, which replaces them (Raft §7).

    parts, sessions: the application's state, in parts (see `api.SupportsChunkedState`), and the client sessions, both
        after exactly these entries.
    configuration, configuration_index: the configuration in effect there, and its index in the log.
    """

    last_index: Index
    last_term: Term
    parts: tuple[object, ...] = field(eq=key_of)
    sessions: Sessions
    configuration: Configuration
    configuration_index: Index


OwnFields: TypeAlias = tuple[tuple[str, Hashable], ...]
"""The names and values of the fields that a state map keeps for a server, sorted (see `raftframe.own_fields`)."""


@frozen
class DurableState:
    """The state that survives a crash. `voted_for` is the candidate that got this server's vote in `term`. The log
    starts right behind the snapshot or earlier; without a snapshot it is complete. `own_fields` are the stored
    fields of a protocol variant.
    """

    term: Term = 0
    voted_for: ServerId | None = None
    log: Log = field(factory=Log)
    snapshot: Snapshot | None = None
    own_fields: OwnFields = ()


@frozen
class IncomingSnapshot:
    """The parts that have arrived of a snapshot, in order, and the last entry that identifies it (Raft §7)."""

    last_index: Index
    last_term: Term
    parts: tuple[object, ...] = field(eq=key_of)


@frozen
class FollowerData:
    """A follower's own data: the leader of its term, if known, and the snapshot that it is receiving.

    may_back_lease: the server has restarted, and a leader may still hold a lease by an answer that the server has
        forgotten (option `lease_reads`).
    """

    leader: ServerId | None = None
    incoming_snapshot: IncomingSnapshot | None = None
    may_back_lease: bool = False


@lru_cache(maxsize=256)
def follower_data(leader: ServerId | None) -> FollowerData:
    """Return the data of a follower of *leader*. It is the same object each time, so most steps need no new state."""
    return FollowerData(leader)


@frozen
class PreCandidateData:
    """A pre-candidate's own data: the servers that would vote for it in the next term, including itself, sorted
    (dissertation §9.6).
    """

    votes: tuple[ServerId, ...]


@frozen
class CandidateData:
    """A candidate's own data: the servers that have voted for it in this term, including itself, sorted."""

    votes: tuple[ServerId, ...]


class FollowerProgress(StrEnum):
    """The ways in which a leader sends to a follower, with the option `progress` or `pipelining` (see `rules.flow`)."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


@frozen
class Progress:
    """A leader's knowledge of one follower's log. Always 0 <= match_index < next_index.

    state, held_back, in_flight: flow control. `held_back` means that a probe has no response yet; `in_flight` holds the
        last indexes of the messages with entries that have none. Without flow control they never change.
    snapshot, parts: the last index of the snapshot that the follower is receiving, and the number of parts that it has;
        0 and 0 if none.
    sent, repeated, due: the last entry that was sent once, that was sent twice, and that was sent by the time of the
        latest heartbeat. Each is 0 once that entry is acknowledged (see `rules.repetition`).
    first_round: the lowest round that a response must carry, while a server that was added again catches up; else 0.
    """

    server: ServerId
    next_index: Index  # the next entry to send
    match_index: Index  # the highest entry known to be stored there
    state: FollowerProgress = FollowerProgress.REPLICATE
    held_back: bool = False
    in_flight: tuple[Index, ...] = ()
    snapshot: Index = 0
    parts: int = 0
    sent: Index = 0
    repeated: Index = 0
    due: Index = 0
    first_round: int = 0


@frozen
class ReadRound:
    """A read that a leader has to confirm (dissertation §6.4).

    asker: the server whose client it is, the leader itself or a follower.
    number: the round of heartbeats that confirms it; 0 while the leader has committed no entry of its own term.
    index: the commit index when the round began. The read may be answered when it is applied.
    acks: the followers that have answered that round or a later one, sorted.
    """

    asker: ServerId
    client: ClientId
    serial: int
    number: int = 0
    index: Index = 0
    acks: tuple[ServerId, ...] = ()


@frozen
class Lease:
    """The lease in which a leader answers reads immediately (option `lease_reads`). *number* is the round of its latest
    heartbeat, 0 before the first; *acks* are the followers that have answered it, sorted. A revoked lease stays revoked
    for the rest of the term.
    """

    number: int = 0
    acks: tuple[ServerId, ...] = ()
    is_revoked: bool = False


NO_LEASE: Final = Lease()


@frozen
class PendingReconfiguration:
    """The operator's request for the configuration change that is not committed yet."""

    client: ClientId
    serial: int


@frozen
class LeaderData:
    """A leader's own data. `progress` has every other server, in the order of the configuration.

    heard: the followers that have responded since the last quorum check, sorted; always empty without `check_quorum`.
    successor: the target of a leadership transfer, or None.
    rounds: the reads to confirm, in the order of their rounds.
    last_round: the number of the latest round. A leader never uses a number twice.
    lease: the lease for reads without a round.
    pending_reconfiguration: the request for the configuration change that is under way, or None.
    former_members: the servers that this leader has removed, sorted. Their responses may still be in flight.
    """

    progress: tuple[Progress, ...]
    heard: tuple[ServerId, ...] = ()
    successor: ServerId | None = None
    rounds: tuple[ReadRound, ...] = ()
    last_round: int = 0
    lease: Lease = NO_LEASE
    pending_reconfiguration: PendingReconfiguration | None = None
    former_members: tuple[ServerId, ...] = ()

    def of(self, server: ServerId) -> Progress:
        """Return the progress of *server*. Raises KeyError if it is not a follower of this leader."""
        for progress in self.progress:
            if progress.server == server:
                return progress
        raise KeyError(server)

    def with_progress(self, changed: Progress) -> LeaderData:
        """Replace the progress of one server by *changed*."""
        return fast_evolve(self, progress=tuple(changed if p.server == changed.server else p for p in self.progress))


RoleData: TypeAlias = FollowerData | PreCandidateData | CandidateData | LeaderData
_ROLES: dict[type, Role] = {
    FollowerData: Role.FOLLOWER,
    PreCandidateData: Role.PRE_CANDIDATE,
    CandidateData: Role.CANDIDATE,
    LeaderData: Role.LEADER,
}


@frozen
class PendingRead:
    """A read from a client of this server. It may be answered when *index* is applied; None means that the leader has
    not confirmed it yet.
    """

    command: Command
    index: Index | None = None


@frozen
class Stable:
    """The part of a server's durable state that is known to be stored, with the option `async_storage`.

    term, voted_for: the stored values.
    index: the last entry up to which the current log is stored.
    applying: the last entry that the application has been asked to apply.
    """

    term: Term
    voted_for: ServerId | None
    index: Index
    applying: Index


@frozen(cache_hash=True)
class ServerState:
    """Everything that one server knows.

    app_state, sessions: the application and the client sessions after the entries 1 to `applied_index`.
    reads: the reads of its clients that have no answer yet, in order of arrival.
    configuration, configuration_index: the latest configuration in the log, committed or not, and its index. If the log
        has none, that of the snapshot; without a snapshot `bootstrap`, the one with which the cluster started, and 0.
    stable: what is known to be stored. None without `async_storage`, where everything in `durable` is.
    large_kib: the size beyond 1 KiB each of the entries applied since the snapshot, in KiB, with the option
        `snapshot_every`. It stays 0 while commands are small.
    own_fields: the volatile fields of a protocol variant.
    """

    identity: ServerId
    configuration: Configuration
    durable: DurableState
    data: RoleData
    app_state: object = field(eq=key_of)
    commit_index: Index = 0
    applied_index: Index = 0
    reads: tuple[PendingRead, ...] = ()
    sessions: Sessions = NO_SESSIONS
    configuration_index: Index = 0
    bootstrap: Configuration = field()

    @bootstrap.default
    def _as_it_began(self) -> Configuration:
        return self.configuration

    stable: Stable | None = None
    large_kib: int = 0
    own_fields: OwnFields = ()

    @property
    def role(self) -> Role:
        """The server's role, which follows from `data`."""
        return _ROLES[type(self.data)]

    @property
    def term(self) -> Term:
        """The latest term that this server has seen."""
        return self.durable.term

    @property
    def voted_for(self) -> ServerId | None:
        """The candidate that got this server's vote in `term`, or None."""
        return self.durable.voted_for

    @property
    def log(self) -> Log:
        """The log, committed or not."""
        return self.durable.log

    @property
    def snapshot(self) -> Snapshot | None:
        """The snapshot that replaces the beginning of the log, or None."""
        return self.durable.snapshot

    @property
    def leader(self) -> ServerId | None:
        """The leader of `term`, or None if it is not known."""
        if isinstance(self.data, FollowerData):
            return self.data.leader
        return self.identity if isinstance(self.data, LeaderData) else None

    @property
    def peers(self) -> tuple[ServerId, ...]:
        """Every other server of the configuration."""
        return self.configuration.others(self.identity)

    @property
    def electors(self) -> tuple[ServerId, ...]:
        """Every other server that has a vote."""
        return self.configuration.electors(self.identity)
