"""The dialect of the built-in Raft, which runs every scenario without `system:`."""

from __future__ import annotations

import re
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar

from checker.errors import UsageError
from checker.model.properties import Property
from checker.model.support.machine import require_unix
from checker.model.system import Message, State
from checker.model.system_info import KEEPS_UNSYNCED, SystemInfo, describe_network
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.system import RaftSystem
from raftframe import ServerState
from raftframe.server_state import CandidateData, LeaderData, PreCandidateData
from scenarios.dialects import STANDARD_SYSTEM
from scenarios.language.loaded import Header, Instance, UnmetRequirement
from scenarios.raft.builtin.cluster import BuiltInCluster
from scenarios.raft.builtin.disks import EffectFault
from scenarios.raft.builtin.replay import BuiltInReplayer
from scenarios.raft.builtin.setup import (
    BANK,
    RECORDING,
    STORE,
    RaftParts,
    errors_in_parts,
    parts_from_statements,
    parts_of,
)
from scenarios.raft.builtin.simulated import SimCluster
from scenarios.raft.builtin.verbs import disks, orders, whitebox
from scenarios.raft.dialect import RaftDialect
from scenarios.raft.store import KeyValueStore, is_operation
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.values import Plain
from scenarios.runner.dialect import Handlers, Overrides


class BuiltInRaft(RaftDialect):
    """The Raft of this project, built from *parts*."""

    system: RaftSystem
    handlers: ClassVar[Handlers] = {**RaftDialect.handlers, **orders.HANDLERS, **disks.HANDLERS, **whitebox.HANDLERS}
    replayer_class = BuiltInReplayer
    replays_drafts = True
    has_strict_counterexamples = True

    errors_in_header = staticmethod(errors_in_parts)
    parts_from_statements = staticmethod(parts_from_statements)

    def __init__(self, parts: RaftParts, needs: Collection[str] = ()) -> None:
        super().__init__(parts.system(), Header(seed=parts.seed), needs)
        self._app = type(getattr(parts.states.app, "app", parts.states.app))
        self.has_store = self._app is KeyValueStore and "app" not in parts.headers
        self.parts, self.application, self.own_properties = parts, parts.states.app, parts.own_properties
        self.headers = {**parts.headers, "servers": str(len(parts.servers))}

    @classmethod
    def of(cls, instance: Instance, overrides: Overrides) -> BuiltInRaft:
        """Return the dialect of *instance*. This imports the user's code. Raise SetupError."""
        return cls(parts_of(instance, overrides), instance.needs)

    def begin(self, run: Any) -> None:
        for name in run.instance.header.servers[len(self.parts.servers) :]:
            run.cluster.start(name, verb="start")  # an outsider

    def headers_of_saved(self, cluster: Any) -> dict[str, str]:
        """Name the application, unless it is the store with its own operations."""
        if self.has_store and all(is_operation(call.operation) for call in cluster.clients.operations.values()):
            return {"system": STANDARD_SYSTEM}  # without `app:`, it would get the project's system
        app = f"{self._app.__module__}:{self._app.__qualname__}"
        return {"app": "bank" if app == BANK else app} if app in (BANK, RECORDING, STORE) else {}

    def named(self, operation: Hashable, name: str | None) -> Hashable:
        is_write = self._app is KeyValueStore and not KeyValueStore().only_reads(operation)
        return f"{operation} as {name}" if name and is_write else operation

    @property
    def standard_properties(self) -> tuple[Property, ...]:
        return RAFT_PROPERTIES

    def system_info(self, mode: str = "sim") -> SystemInfo:
        name = self.system.name_in_reports(self.headers.get("state_map"))
        crashes = f"a crash {KEEPS_UNSYNCED}, except with `losing unsynced` or in a search"
        return SystemInfo(
            name if mode == "sim" else name.replace("(", f"(mode {mode}, ", 1),
            f"{crashes}; {describe_network(self.network)}",
        )

    @property
    def write_fault_class(self) -> type[EffectFault]:
        return EffectFault

    def may_shrink(self) -> bool:
        return not self.system.states.options.lease_reads

    def problem_in(self, mode: str) -> str | None:
        if "confirmed_reads" in self.needs and self.parts.states.options.lease_reads:
            return UnmetRequirement.of("and this leader answers reads from its lease", "confirmed_reads")
        return self.parts.problem_in(mode)

    def new_cluster(
        self, mode: str = "sim", title: str = "", properties: Iterable[Property] | None = None
    ) -> BuiltInCluster:
        if mode == "threads":
            from scenarios.raft.builtin.threads import ThreadCluster  # other modes need none of it

            return ThreadCluster(self, self.parts, title=title, properties=properties)
        if mode == "udp":
            require_unix("the mode udp")
            from scenarios.raft.builtin.processes import UdpCluster  # other modes need none of it

            return UdpCluster(self, self.parts, title=title, properties=properties)
        return SimCluster(self, self.parts, title=title, properties=properties)

    def plan_class(self) -> type[Any]:
        from scenarios.raft.builtin.search import BuiltInPlan  # slow to import: the compiled kernel

        return BuiltInPlan

    def parse(self, text: str) -> Hashable:
        return self.parts.parse(text)

    # Servers

    def field(self, name: str, state: Any, field: str) -> Plain:  # Any: a RaftServer
        """Return *field* of a server. Fields in memory are None while the server is down."""
        durable = state.durable
        match field:
            case "term" | "voted_for" | "log":
                return getattr(durable, field)
            case "last" | "last_term" | "first":
                return super().field(name, state, field)
            case "snapshot":
                return durable.snapshot.last_index if durable.snapshot is not None else 0
        return None if state.state is None else _in_memory(state.state, field)

    def comparable(self, servers: Mapping[str, Any], acting: Collection[str]) -> Sequence[State]:
        """Return the servers with low terms: rules only compare terms, so they may grow as long as their order is kept.

        With options that the search for liveness refuses, leave them as they are.
        """
        from checker.raft.builtin.synchronous import SynchronousCluster, SynchronousRaft  # slow to import

        cluster = SynchronousCluster(tuple(servers.values()), gone=frozenset(servers.keys() - set(acting)))
        try:
            return SynchronousRaft(self.system, networks=(), crashes=False).with_low_terms(cluster).servers
        except UsageError:
            return cluster.servers

    def in_every_round(self, line: str) -> str:
        return re.sub(r" term=\d+", "", line)

    def _facet(self, cluster: Cluster, name: str, facet: str) -> Iterator[str]:
        yield from super()._facet(cluster, name, facet)
        server = cluster.servers[name]
        match facet:
            case "disk":
                disk = server.disk.synced
                synced = "" if server.disk.written == disk else " (not all of what was written)"
                fields = f"term={disk.term} voted_for={disk.voted_for or '-'} log={list(disk.log.terms)}"
                yield f"{name} disk {fields}{synced}"
            case "progress" if server.state is not None and isinstance(server.state.data, LeaderData):
                for one in server.state.data.progress:
                    yield f"{name} progress of {one.server}: next={one.next_index} match={one.match_index}"
            case "config" if server.state is not None:
                yield f"{name} config {server.state.configuration}"

    # Messages

    def message_type(self, message: Message) -> str:
        return type(message).__name__  # faster than the reader, and every pattern asks


def _in_memory(state: ServerState, field: str) -> Plain:
    match field:
        case "role":
            return str(state.role)
        case "commit":
            return state.commit_index
        case "applied":
            return state.applied_index
        case "stable":
            return state.log.last_index if state.stable is None else state.stable.index
        case "leader":
            return state.leader
        case "config":
            halves = state.configuration.electorates
            return halves if len(halves) > 1 else halves[0]
        case "members":
            return state.configuration.voters
        case "learners":
            return tuple(sorted((*state.configuration.learners, *state.configuration.next_learners)))
        case "votes":
            return state.data.votes if isinstance(state.data, CandidateData | PreCandidateData) else ()
        case "match_index" | "next_index":
            progress = state.data.progress if isinstance(state.data, LeaderData) else ()
            return tuple(getattr(follower, field) for follower in progress)
        case "balance" | "state":
            return state.app_state
    return None
