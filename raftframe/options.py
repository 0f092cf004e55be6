"""The options of a cluster. All its servers need the same ones.

An option that switches a feature on has the feature's name in the scenario language, so `requires: prevote` in a
scenario file is enough to get it.

Searches and scenarios run the small protocol of the paper. Real servers (`raftframe.server.Server`) need a few more
features to work well. Six options are therefore None by default, which means *off* in searches and scenarios, and the
following in real servers. Explicit values are kept.

    option           real servers
    pipelining       on, with at most `INFLIGHT` messages in flight to a follower
    reject_hint      on
    transfer         on, so that a leader can hand over when it stops
    sessions         on, with `filter_retries`, so that a retried command is applied once
    batch_bytes      `BATCH_BYTES`
    snapshot_every   `SNAPSHOT_EVERY`, and as many entries are kept
"""

from __future__ import annotations

from typing import Final

from attrs import evolve, field, frozen, validators

INFLIGHT: Final = 4
BATCH_BYTES: Final = 32 << 10
"""Fits into a datagram on the loopback interface, and `INFLIGHT` of them fit into even a small socket buffer."""
SNAPSHOT_EVERY: Final = 5_000
"""The log never grows beyond twice as many entries."""


_POSITIVE: Final = validators.and_(validators.instance_of(int), validators.ge(1))
_NOT_NEGATIVE: Final = validators.and_(validators.instance_of(int), validators.ge(0))


@frozen
class Options:
    """The options of a cluster.

    noop: a new leader appends an empty entry, which commits the entries of earlier leaders (dissertation §6.4).
    batch: the maximum number of entries in one AppendEntries; None for no limit.
    batch_bytes: the maximum size of the entries in one AppendEntries, as `raftframe.sizes` estimates it. A larger entry
        is sent alone. Also the size of the parts of a snapshot, unless the application splits its state itself. 0: no
        limit.
    announce_commit: the leader sends a higher commit index immediately, not only with the next entries or heartbeat.
    prevote: before an election, a server asks whether a majority would vote for it (dissertation §9.6).
    check_quorum: a leader steps down if a majority does not respond for an election timeout (dissertation §6.2), and a
        server that hears from a leader ignores requests for votes (§4.2.3).
    transfer: an operator can transfer leadership to another server (dissertation §3.10).
    forget_leader: an operator can make a follower forget its leader, so that it votes for another.
    linearizable_reads: commands that only read get no log entry; a round of heartbeats confirms them (dissertation
        §6.4).
    sessions: a command that is sent again is applied once, and gets the same answer (dissertation §6.3).
    filter_retries: with `sessions`, the leader keeps retries out of the log, and servers apply every entry. So a log
        that was written without sessions gives the same state. Otherwise servers skip the retries in their logs.
    most_sessions: the maximum number of client sessions; see `raftframe.sessions`.
    lease_reads: a leader answers reads without a round while its lease lasts (dissertation §6.4.1). Needs
        `linearizable_reads`, and `check_quorum`, on which the lease relies.
    progress: a leader probes a follower, one message at a time, until it knows the follower's log (dissertation
        §10.2.1).
    pipelining: a leader then sends entries without waiting for responses (§10.2.1). Implies `progress`.
    inflight: the maximum number of messages with entries in flight to one follower; None for no limit. An entry larger
        than `batch_bytes` counts as several, which also limits the bytes in flight.
    reject_hint: a rejection says where the logs may agree, so that repair takes one message per term (Raft §5.3).
    membership: servers can be added and removed while the cluster runs (dissertation §4).
    removed_leader_stays: a removed leader stays leader, without accepting commands, until another is elected.
        Otherwise it steps down (dissertation §4.2.2).
    catch_up: a server becomes a voter only after it has all committed entries as a learner (dissertation §4.2.1).
    disable_conf_change_validation: configuration changes do not wait for earlier ones. Unsafe; for experiments.
    snapshots: an operator can make a server take a snapshot, which replaces the entries that it covers (Raft §7).
        Servers install the snapshots of others whatever the options.
    snapshot_every: a server takes a snapshot after applying this many entries; 0: never. An entry counts once more for
        each KiB. With `batch_bytes`, the entries must also be as large as the last snapshot.
    snapshot_keeps: the number of entries that stay in the log after such a snapshot, for followers that lag behind.
    async_storage: a server stores and applies in the background (dissertation §10.2.1).

    Raises ValueError for `lease_reads` without the two options that it needs.
    """

    noop: bool = True
    batch: int | None = field(default=None, validator=validators.optional(_POSITIVE))
    batch_bytes: int | None = field(default=None, validator=validators.optional(_NOT_NEGATIVE))
    announce_commit: bool = True
    prevote: bool = False
    check_quorum: bool = False
    transfer: bool | None = None
    forget_leader: bool = False
    linearizable_reads: bool = False
    sessions: bool | None = None
    most_sessions: int = field(default=1024, validator=_POSITIVE)
    lease_reads: bool = False
    progress: bool = False
    pipelining: bool | None = None
    inflight: int | None = field(default=None, validator=validators.optional(_POSITIVE))
    reject_hint: bool | None = None
    membership: bool = False
    removed_leader_stays: bool = False
    catch_up: bool = False
    disable_conf_change_validation: bool = False
    snapshots: bool = False
    snapshot_every: int | None = field(default=None, validator=validators.optional(_NOT_NEGATIVE))
    snapshot_keeps: int = field(default=0, validator=_NOT_NEGATIVE)
    async_storage: bool = False
    filter_retries: bool = False

    def __attrs_post_init__(self) -> None:
        if self.lease_reads and not (self.check_quorum and self.linearizable_reads):
            raise ValueError("lease_reads needs check_quorum=on and linearizable_reads=on: a lease depends on both")

    def for_servers(self) -> Options:
        """Return these options with each None replaced by what real servers need."""
        chosen = self
        if chosen.pipelining is None:
            chosen = evolve(chosen, pipelining=True, inflight=chosen.inflight or INFLIGHT)
        if chosen.reject_hint is None:
            chosen = evolve(chosen, reject_hint=True)
        if chosen.transfer is None:
            chosen = evolve(chosen, transfer=True)
        if chosen.sessions is None:
            chosen = evolve(chosen, sessions=True, filter_retries=True)
        if chosen.batch_bytes is None:
            chosen = evolve(chosen, batch_bytes=BATCH_BYTES)
        if chosen.snapshot_every is None:
            keeps = max(chosen.snapshot_keeps, SNAPSHOT_EVERY)
            chosen = evolve(chosen, snapshot_every=SNAPSHOT_EVERY, snapshot_keeps=keeps)
        return chosen

    def for_scenarios(self) -> Options:
        """Return these options with each None replaced by off, so that real servers run what a search explores."""
        return evolve(
            self,
            pipelining=bool(self.pipelining),
            reject_hint=bool(self.reject_hint),
            transfer=bool(self.transfer),
            sessions=bool(self.sessions),
            batch_bytes=self.batch_bytes or 0,
            snapshot_every=self.snapshot_every or 0,
        )
