"""The built-in Raft with every event that its options allow, and with every property that they promise."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from importlib import import_module
from typing import Any

from checker.errors import UsageError
from checker.model.properties import Property, Reason, StepRule
from checker.model.system import ActorId, Event, Local, State, Step
from checker.raft.builtin import properties as standard
from checker.raft.builtin.client_history import linearizable
from checker.raft.builtin.system import WIPE, OperatorEvent, RaftSystem, Request
from checker.raft.builtin.timers import votes_restart_the_timer
from checker.raft.features import ENOUGH_SESSIONS, SIZES
from checker.raft.view import server_names
from raftframe import Command, Options, Role, StandardStateMap
from raftframe import events as ev
from raftframe.membership import Change

SPARES = 2
_LEADER = frozenset({Role.LEADER})


def open_cluster(
    states: StandardStateMap, *, servers: int | None = 3, operations: Mapping[str, Hashable], lost_disks: bool = False
) -> RaftSystem:
    """Return a cluster of the built-in Raft for a search, with every event and fault that its options allow.

    *states* has the rules and the options, and *servers* is the size of the cluster.
    *operations* are those of its clients, by their text. With the option `membership`, two spare servers wait to be
    added. With *lost_disks*, a server can come back with an empty disk. If *servers* is None, the cluster has three,
    and each random run draws its own number.
    """
    if servers is None:
        return ResizableCluster(states, operations, lost_disks=lost_disks)
    return RaftSystem(states, lost_disks=lost_disks, **_open_arguments(states, servers, operations))


def _open_arguments(states: StandardStateMap, servers: int, operations: Mapping[str, Hashable]) -> dict[str, Any]:
    members = server_names(servers)
    spares = list(server_names(servers + SPARES)[servers:]) if states.options.membership else []
    return {
        "servers": servers,
        "operations": tuple(operations.values()),
        "requests": tuple(open_requests(states, operations)),
        "orders": tuple(open_orders(states.options, members, spares)),
        "joining": spares,
    }


class ResizableCluster(RaftSystem):
    """An open cluster that can be made in other sizes. Without *servers*, sampled runs draw them. Spares are extra."""

    def __init__(
        self,
        states: StandardStateMap,
        operations: Mapping[str, Hashable],
        *,
        servers: int | None = None,
        lost_disks: bool,
    ) -> None:
        super().__init__(states, lost_disks=lost_disks, **_open_arguments(states, servers or SIZES[0], operations))
        self.sizes: Sequence[int] = SIZES if servers is None else ()
        self._operations_by_text = dict(operations)

    def with_servers(self, count: int) -> ResizableCluster:
        """Return the same cluster with *count* servers. Raise UsageError if it would have none."""
        if count < 1:
            raise UsageError(f"a cluster has at least one server, not {count}")
        other = ResizableCluster(self.states, self._operations_by_text, servers=count, lost_disks=self.lost_disks)
        other.leave_out(self._without)
        return other

    def with_fixed_size(self) -> ResizableCluster:
        """Return the same cluster, for which sampled runs draw no other number of servers."""
        return self.with_servers(len(self.configuration.voters))

    @cached_property
    def promised(self) -> tuple[Property, ...]:
        """The promised properties. Some read this cluster, so a search replaces these very objects in another size."""
        return _promised_by(self)


def open_requests(
    states: StandardStateMap, operations: Mapping[str, Hashable], retrying: str = "c3"
) -> Iterator[Request]:
    """Yield the requests: c1 sends any operation, c2 only reads, and *retrying* sends one command again and again."""
    reads = [text for text, one in operations.items() if is_read(states, one)]
    writes = [text for text in operations if text not in reads]
    yield from (Request("c1", operations[text], text) for text in (*writes, *reads))
    yield from (Request("c2", operations[text], text, budget="reads") for text in reads)
    if states.options.sessions and writes:
        yield Request(retrying, operations[writes[0]], writes[0], retried_serial(states.options), budget="retries")


def retried_serial(options: Options) -> int:
    """Return the serial that a client repeats. If sessions can close, only a later one tests `has_expired`."""
    return 1 if options.most_sessions >= ENOUGH_SESSIONS else 2


def is_read(states: StandardStateMap, operation: Hashable) -> bool:
    """Check whether *operation* is answered without an entry."""
    return states.options.linearizable_reads and isinstance(
        states.event_for(Command("c1", 1, operation)), ev.ClientRead
    )


def open_orders(options: Options, members: Sequence[str], spares: Sequence[str]) -> Iterator[OperatorEvent]:
    """Yield the orders beside those that every search has."""
    for server in (*members, *spares) if options.snapshots else ():
        text = f"snapshot {{actor}} -> {server}"
        yield OperatorEvent(f"snapshot to {server}", ev.SendSnapshot(server), "snapshots", _LEADER, text)
    for server in members if options.progress or options.pipelining else ():
        text = f"unreachable {{actor}} -> {server}"
        yield OperatorEvent(f"unreachable {server}", ev.ReportUnreachable(server), "reports", _LEADER, text)
    for change in _changes(members, spares) if options.membership else ():
        event, text = ev.Reconfigure("operator", 1, change), f"reconfigure {change} to {{actor}}"
        yield OperatorEvent(f"reconfigure {change}", event, "changes", _LEADER, text)


def _changes(members: Sequence[str], spares: Sequence[str]) -> Iterator[Change]:
    """Yield every change of one server, and joint changes that add, replace or remove several."""
    for server in (*members, *spares):
        yield from (Change(voters=(server,)), Change(learners=(server,)), Change(removed=(server,)))
    if len(spares) > 1:
        yield Change(voters=tuple(spares))
    for place, server in enumerate(members if spares else ()):
        yield Change(voters=(spares[0],), removed=(server,))
        if len(members) > 2 and len(spares) > 1:
            yield Change(voters=tuple(spares), removed=(server, members[place - 1]))


def promised_properties(system: RaftSystem) -> tuple[Property, ...]:
    """Return the properties that the built-in Raft must satisfy with the options of *system*.

    These are the default properties, and further ones that show a bug earlier.
    """
    return system.promised if isinstance(system, ResizableCluster) else _promised_by(system)


def _promised_by(system: RaftSystem) -> tuple[Property, ...]:
    from checker.raft.mutants.elections import leads_by_a_majority  # the mutants are slow to import
    from checker.raft.mutants.liveness import leader_gives_no_pre_vote, transfer_is_quiet
    from checker.raft.mutants.membership import (
        configuration_is_of_the_log,
        newcomers_depose_nobody,
        only_voters_campaign,
        removed_depose_nobody,
    )
    from checker.raft.mutants.snapshots import members_are_of_the_snapshot

    options = system.states.options
    further: list[tuple[object, Property]] = [
        (True, leads_by_a_majority),
        (True, votes_restart_the_timer(system)),
        (True, standard.match_index_is_true),
        (options.linearizable_reads or options.sessions, linearizable(system)),
        (options.prevote, leader_gives_no_pre_vote),
        (options.transfer, transfer_is_quiet),
        (options.membership, configuration_is_of_the_log),
        (options.membership, only_voters_campaign),
        (options.membership, removed_depose_nobody),
        (options.membership and options.check_quorum, newcomers_depose_nobody),
        (options.membership and options.snapshots, members_are_of_the_snapshot),
        (options.async_storage, standard.stable_is_true),
        (options.async_storage, standard.applied_is_stored),
    ]
    every = (*standard.RAFT_PROPERTIES, *(one for is_on, one in further if is_on))
    return tuple(_despite_lost_disks(every)) if system.lost_disks else every


def reference_of(name: str) -> str | None:
    """Return how the header `invariant:` names the promised property *name*. Return None for a default property."""
    modules = (
        "builtin.properties",
        "builtin.timers",
        "mutants.elections",
        "mutants.liveness",
        "mutants.membership",
        "mutants.snapshots",
    )
    found = (module for module in modules if hasattr(import_module(f"checker.raft.{module}"), name))
    is_default = name in (one.name for one in standard.RAFT_PROPERTIES)
    return None if is_default else next((f"checker.raft.{module}:{name}" for module in found), None)


def _despite_lost_disks(properties: Sequence[Property]) -> Iterator[Property]:
    """Yield what still holds if a server forgets its term, its vote, and what it has acknowledged.

    Raft assumes durable storage. So a search wipes a disk only while all servers have the same committed log.
    """
    for one in properties:
        if one is standard.monotonic_term:
            yield StepRule(one.name, partial(_unless_wiped, standard.monotonic_term))
        elif one not in (standard.one_vote_per_term, standard.match_index_is_true, standard.monotonic_match):
            yield one


def _unless_wiped(rule: StepRule, actor: ActorId, before: State, event: Event, step: Step) -> Reason:
    return None if event == Local(WIPE) else rule.check(actor, before, event, step)
