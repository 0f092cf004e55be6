"""Raft on a synchronous network, to check that a cluster recovers from faults.

Raft promises progress only while messages are much faster than election timeouts (Raft §5.6). Here a message over a
working link arrives before anything else happens. So a cluster consists of its servers and the links that are cut, and
no message is in flight. This leaves out late messages; the search of `RaftSystem` covers them.

A run begins with a *storm*: the network changes at any moment, and servers crash. It ends some day, for good. Then the
links of a final network work, and a minority of the servers may be gone. Every timer that runs fires again and again,
but an election timer only where no leader of its term is heard.

Terms would grow for ever. Rules only compare them, or add one to that of a server. So terms are lowered, with their
order kept, and the cluster comes back to states where it has been.

`recovery.py` searches the space that this module defines.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Final, TypeAlias

from attrs import evolve, frozen

from checker.errors import UsageError
from checker.model.state_space import Action, Delivery, Drop, GlobalState, LocalEvent
from checker.model.system import Deliver, Event, Local, Send, State, Step
from checker.raft.builtin.system import RaftServer, RaftSystem, ServerDisk
from raftframe import DurableState, Log, Role, ServerState
from raftframe.ids import ServerId, Term

Links: TypeAlias = frozenset[tuple[ServerId, ServerId]]

CALM: Final = "calm"
WHOLE: Final[Links] = frozenset()


@frozen(cache_hash=True)
class SynchronousCluster:
    """All servers in order. After the storm, *cut* has the links that do not work, each in both directions, and *gone*
    the servers that take no part any more.
    """

    servers: tuple[RaftServer, ...]
    cut: Links = WHOLE
    is_calm: bool = False
    gone: frozenset[ServerId] = frozenset()


@frozen
class FinalNetwork:
    """The links that stay cut after the storm, and the servers that are gone."""

    cut: Links = WHOLE
    gone: frozenset[ServerId] = frozenset()

    @property
    def kind(self) -> str:
        """The name of the event that ends the storm."""
        links = " ".join(f"{one}-{other}" for one, other in sorted(self.cut) if one < other)
        gone = " ".join(sorted(self.gone))
        return " without ".join(filter(None, (CALM, gone, links)))


class SynchronousRaft:
    """The cluster *raft* on a synchronous network.

    In the storm, each event happens in any of *networks*. By default one server at a time is cut off. It ends in one of
    *endings*; by default all links work, and any minority may be gone. With *crashes*, servers crash and restart. Logs
    have at most *log* entries. If two terms that follow one another are further apart than *distance*, the later one is
    lowered.

    Runs begin with the servers in *start*, whose messages are lost; by default with a new cluster.
    """

    def __init__(
        self,
        raft: RaftSystem,
        *,
        networks: Sequence[Links] | None = None,
        endings: Sequence[FinalNetwork] | None = None,
        crashes: bool = True,
        distance: Term = 2,
        log: int = 0,
        start: GlobalState | None = None,
    ) -> None:
        names: tuple[ServerId, ...] = tuple(map(str, raft.actors))
        options = raft.states.options
        for name in ("async_storage", "linearizable_reads", "snapshots", "membership"):
            if getattr(options, name):
                raise UsageError(f"liveness of Raft is checked without the option {name}: its state would grow forever")
        self.raft, self.names, self.distance, self.log = raft, names, distance, log
        self.start = GlobalState(tuple(map(raft.initial, names))) if start is None else evolve(start, channels=())
        self.networks = (WHOLE, *(isolating(one, names) for one in names)) if networks is None else tuple(networks)
        minorities = [frozenset(some) for size in range((len(names) + 1) // 2) for some in combinations(names, size)]
        self.endings = {one.kind: one for one in endings or (FinalNetwork(gone=some) for some in minorities)}
        orders = [kind for kind, order in raft.orders.items() if order.roles == {Role.LEADER}]
        own = ["timeout", "heartbeat", "expire", *(["command"] if log else []), *orders]
        known = {kind.name for kind in raft.local_kinds}
        events = [(name, kind) for name in names for kind in own if kind in known]
        self._calm = {f"{name}: {kind}": (name, kind) for name, kind in events}
        self._storm = {
            f"{name}: {kind} in network {number}": (name, kind, cut)
            for name, kind in events
            for number, cut in enumerate(self.networks)
        }
        self._storm |= {f"{name}: crash": (name, "crash", WHOLE) for name in names if crashes}
        self.kinds = (*self._calm, *self._storm, *self.endings)
        # Steps come again and again. Equal servers are one object, so that looking them up takes no comparison.
        self._known: dict[tuple[ServerId, RaftServer, Event], Step | None] = {}
        self._servers: dict[RaftServer, RaftServer] = {}
        self._renumbered: dict[tuple[RaftServer, tuple[Term, ...]], RaftServer] = {}

    @property
    def distinct_steps(self) -> int:
        """The number of distinct steps of single servers so far."""
        return len(self._known)

    def verb_of(self, kind: str) -> str:
        """Return the event *kind* without its server and its network: `timeout` for `s1: timeout in network 2`."""
        event = self._calm.get(kind) or self._storm.get(kind)
        return kind if event is None else event[1]

    def is_fair(self, kind: str) -> bool:
        """Check whether an event cannot stay away for ever: the storm ends, and then all timers fire."""
        return kind not in self._storm

    def is_within(self, cluster: SynchronousCluster) -> bool:
        """Check whether all logs are as short as this space allows."""
        return all(server.durable.log.last_index <= self.log for server in cluster.servers)

    def remaining(self, cluster: SynchronousCluster) -> Iterator[tuple[ServerId, RaftServer]]:
        """Yield the servers that are not gone, with their names."""
        return ((name, one) for name, one in zip(self.names, cluster.servers, strict=True) if name not in cluster.gone)

    def begin(self) -> SynchronousCluster:
        """Return the cluster in which every run begins, in the storm."""
        return SynchronousCluster(tuple(map(self._same, self.start.states)))

    def moves(self, cluster: SynchronousCluster) -> Iterator[tuple[str, SynchronousCluster]]:
        """Yield each event that is possible, with the cluster that follows."""
        number = max(server.durable.log.last_index for server in cluster.servers)  # a command that is in no log
        for kind in self._calm if cluster.is_calm else (*self._storm, *self.endings):
            after = self.after(cluster, kind, number)
            if after is not None:
                yield kind, self.with_low_terms(after[0])

    def after(
        self, cluster: SynchronousCluster, kind: str, number: int
    ) -> tuple[SynchronousCluster, list[Action]] | None:
        """Return the cluster after an event, and the actions of single servers that it consists of. *number* is that of
        the next command. Return None if the event is impossible.
        """
        if kind in self.endings:
            return self._end_storm(cluster, self.endings[kind])
        name, own, cut = self._storm[kind] if kind in self._storm else (*self._calm[kind], cluster.cut)
        events = self._events(cluster, name, own, cut, number)
        servers, actions = cluster.servers, list[Action]()
        for event in events:
            servers = self._deliver_all(servers, name, event, cut, cluster.gone, actions)
        return (evolve(cluster, servers=servers), actions) if events else None

    def _end_storm(self, cluster: SynchronousCluster, ending: FinalNetwork) -> tuple[SynchronousCluster, list[Action]]:
        """Restart the servers that are down, and forget those that are gone."""
        servers, actions = list[RaftServer](), list[Action]()
        for name, server in zip(self.names, cluster.servers, strict=True):
            if name in ending.gone:
                servers.append(self._same(self.raft.initial(name)))
            elif server.state is None:
                servers.append(self._same(self.raft.restarted(name, server)))
                actions.append(LocalEvent(name, "restart"))
            else:
                servers.append(server)
        return SynchronousCluster(tuple(servers), ending.cut, is_calm=True, gone=ending.gone), actions

    def _events(
        self, cluster: SynchronousCluster, name: ServerId, kind: str, cut: Links, number: int
    ) -> tuple[Local, ...]:
        """Return the events of one server that *kind* stands for. A leader sends heartbeats before its timeout."""
        server = cluster.servers[self.names.index(name)]
        if name in cluster.gone:
            return ()
        if kind == "crash":
            return (Local("restart" if server.state is None else "crash"),)
        if server.state is None or (server.state.role is not Role.LEADER and self._hears(cluster, server.state, cut)):
            return ()
        if kind == "command" and server.durable.log.last_index >= self.log:
            return ()
        event = Local(kind, number if kind == "command" else 0)
        if self._take(name, server, event) is None:
            return ()
        return (Local("heartbeat"), event) if server.state.role is Role.LEADER and kind == "timeout" else (event,)

    def _hears(self, cluster: SynchronousCluster, server: ServerState, cut: Links) -> bool:
        """Check whether a leader of its term reaches this server."""
        return any(
            leader.term == server.term
            and leader.identity not in cluster.gone
            and (leader.identity, server.identity) not in cut
            for leader in leaders(cluster)
        )

    def _deliver_all(
        self,
        before: tuple[RaftServer, ...],
        name: ServerId,
        event: Local,
        cut: Links,
        gone: frozenset[ServerId],
        actions: list[Action],
    ) -> tuple[RaftServer, ...]:
        """Return the servers after *event* at *name*, and after all messages that follow, in the order of sending."""
        servers = dict(zip(self.names, before, strict=True))
        waiting: list[tuple[ServerId, Send]] = []

        def handle(target: ServerId, what: Event) -> None:
            step = self._take(target, servers[target], what)
            if step is not None:
                assert isinstance(step.state, RaftServer)
                servers[target] = step.state
                waiting.extend((target, send) for send in step.sends)

        actions.append(LocalEvent(name, event.kind))
        handle(name, event)
        for source, send in waiting:  # which grows
            target = str(send.target)
            arrives = (source, target) not in cut and target not in gone
            actions.append((Delivery if arrives else Drop)(source, target, send.message))
            if arrives:
                handle(target, Deliver(source, send.message))
        return tuple(servers.values())

    def _take(self, name: ServerId, server: RaftServer, event: Event) -> Step | None:
        key = name, server, event
        if key not in self._known:
            step = self.raft.step(name, server, event)
            self._known[key] = None if step is None else evolve(step, state=self._same(step.state))
        return self._known[key]

    def _same(self, server: State) -> RaftServer:
        """Return the first server that was equal to *server*."""
        assert isinstance(server, RaftServer)
        return self._servers.setdefault(server, server)

    def with_low_terms(self, cluster: SynchronousCluster) -> SynchronousCluster:
        """Return *cluster* with the lowest terms that have the same order.

        Terms below that of every server are in logs only, where their order is all that matters. A server adds one to
        its own term, so the others keep their distances, up to the largest one.
        """
        there = [server.durable for _name, server in self.remaining(cluster)]
        base = min(durable.term for durable in there)
        terms = sorted({term for durable in there for term in (durable.term, *durable.log.terms)})
        lower, before = {0: 0}, 0
        for term in terms:
            distance = 1 if term <= base else min(term - before, self.distance)
            lower[term] = lower[before] + min(distance, term - before)
            before = term
        if all(term == low for term, low in lower.items()):
            return cluster
        servers = {name: self._lower(server, lower) for name, server in self.remaining(cluster)}
        return evolve(cluster, servers=tuple(map(servers.get, self.names, cluster.servers)))

    def _lower(self, server: RaftServer, lower: Mapping[Term, Term]) -> RaftServer:
        """Return *server* with each term replaced by that in *lower*."""
        durable = server.durable
        key = server, tuple(lower[term] for term in (durable.term, *durable.log.terms))
        if key not in self._renumbered:
            entries = tuple(evolve(entry, term=lower[entry.term]) for entry in durable.log)
            after = DurableState(lower[durable.term], durable.voted_for, Log(entries), own_fields=durable.own_fields)
            state = None if server.state is None else evolve(server.state, durable=after)
            self._renumbered[key] = self._same(RaftServer(state, ServerDisk(after, after)))
        return self._renumbered[key]


def leaders(cluster: SynchronousCluster) -> tuple[ServerState, ...]:
    """Return the servers that believe that they are the leader."""
    return tuple(one.state for one in cluster.servers if one.state is not None and one.state.role is Role.LEADER)


# --- links ------------------------------------------------------------------------------------------------------------


def isolating(server: ServerId, servers: Collection[ServerId]) -> Links:
    """Return the cuts that separate *server* from all others."""
    return frozenset(pair for other in servers if other != server for pair in ((server, other), (other, server)))
