"""Raft as a system that can be searched. It runs the production code of raftframe, with one actor per server.

The local state of an actor is a `RaftServer`: the server's state, or None while it is down, and its disk. The disk
keeps written and synced data apart. A crash in a search is a power failure: only synced data survives.

Bounds: timeouts, heartbeats, commands, crashes, restarts, and for the network drops and duplicates. With the option
`check_quorum` also leases: the number of times that a follower forgets a silent leader. With `async_storage` also
stores, receipts and applies, which count deferred writes, their completions and deferred applies, and tears, which
count crashes between two writes; and failed_writes, if the rules override `on_write_failed`.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

from attrs import evolve, field, frozen

from checker.model.describing.debugging import DEBUGGING
from checker.model.properties import Property
from checker.model.renaming import rename_actors
from checker.model.support.own_code import origin_of
from checker.model.system import (
    ActorId,
    Bounds,
    Deliver,
    Disconnected,
    Event,
    EventKind,
    Feature,
    Message,
    Reference,
    Send,
    State,
    Step,
)
from checker.model.system_info import LOSES_UNSYNCED
from checker.raft.builtin.application_steps import commands_between, shown, unchecked
from checker.raft.builtin.failed_writes import FAIL_WRITE, handles_failed_writes
from checker.raft.builtin.reader import BuiltinReader, read_server
from checker.raft.features import (
    ENOUGH_SESSIONS,
    EVENTS,
    command_features,
    features_of_one_server,
    features_with,
    option_features,
    request_features,
)
from checker.raft.logs import describe_log, describe_terms
from checker.raft.view import EventView, ServerView
from checker.traces.trace import ActorLog, AppliedCommand
from raftframe import Command, Configuration, DurableState, Options, Role, ServerState, StandardStateMap, protocol
from raftframe import effects as fx
from raftframe import events as ev
from raftframe import messages as msg
from raftframe.api.storage import StorageError
from raftframe.checked_app import CheckedApp, checked, own_app
from raftframe.completions import StorageCompleted
from raftframe.entries import FirstCommand
from raftframe.ids import Index, Term
from raftframe.protocol import StepResult as ProtocolStep
from raftframe.server_state import FollowerData, LeaderData
from raftframe.states import CandidateState, FollowerState, LeaderState, PreCandidateState
from raftframe.values import text_of

_TIMEOUTS: Final[Mapping[str, ev.Event]] = {
    "timeout": ev.ElectionTimeout(),
    "heartbeat": ev.HeartbeatTimeout(),
    "expire": ev.LeaseTimeout(),
}
_NOT_STORED: Final = frozenset({fx.SendMessage, fx.StartTimer, fx.StopTimer, fx.Apply})


@frozen
class ServerDisk:
    """The content of a disk. `written` survives a crash of the process, `synced` also a crash of the machine."""

    written: DurableState = field(factory=DurableState)
    synced: DurableState = field(factory=DurableState)

    def after(self, *effects: fx.Effect) -> ServerDisk:
        """Return the disk after *effects*. Only writes and syncs change it."""
        written, synced = self.written, self.synced
        for effect in effects:
            if type(effect) in _NOT_STORED:  # most effects; a test for a union of types takes several times as long
                continue
            if isinstance(effect, fx.Write):
                written = fx.written(written, effect)
            elif isinstance(effect, fx.Sync):
                synced = written
        return self if written is self.written and synced is self.synced else ServerDisk(written, synced)


@frozen(cache_hash=True)
class RaftServer:
    """A server and its disk. `state` is None while the server is down.

    stores, applies: the deferred effects of a server with `async_storage`, the oldest first.
    receipts: completions that the server has not handled yet.
    """

    state: ServerState | None
    disk: ServerDisk
    stores: tuple[fx.DeferredWrite, ...] = ()
    applies: tuple[fx.DeferredApply, ...] = ()
    receipts: tuple[StorageCompleted, ...] = ()

    @staticmethod
    def down_with(stored: DurableState) -> RaftServer:
        """Return a server that is down, and has *stored* on its disk."""
        return RaftServer(None, ServerDisk(stored, stored))

    @property
    def is_up(self) -> bool:
        """True if the server is running."""
        return self.state is not None

    @cached_property
    def view(self) -> ServerView:
        """The fields that every Raft has."""
        return read_server(self.state, self.durable)

    @property
    def promised(self) -> DurableState:
        """The state that other servers may rely on: only what is synced, while writes are deferred."""
        return self.disk.synced if self.stores else self.durable

    @property
    def durable(self) -> DurableState:
        """Term, vote, log and snapshot, as the running server knows them, or as its disk would restore them."""
        return self.disk.synced if self.state is None else self.state.durable

    @property
    def commit_index(self) -> Index:
        """The last index that the server knows to be committed. Without its memory, only its snapshot tells."""
        return self.durable.log.base_index if self.state is None else self.state.commit_index


@frozen
class Request:
    """A request that a client may make. `text` is the operation as a scenario writes it. A request with a `serial` is
    the same command each time, as from a client that retries. It spends `budget`, whose events are numbered together.
    With the serial 1, it is a `FirstCommand` with `since`.
    """

    client: str
    operation: Hashable
    text: str
    serial: int | None = None
    budget: str = "commands"
    since: int = field(default=0, repr=False)

    @property
    def kind(self) -> str:
        """The name of the local event."""
        role = {"reads": "reading ", "retries": "retrying "}.get(self.budget, "")
        return f"{role}client {self.client} {self.text}"


@frozen
class OperatorEvent:
    """An order that an operator may give to a server, such as a leadership transfer. It is a local event called *kind*,
    spends *budget*, and can happen at running servers in *roles*.
    """

    kind: str
    event: ev.Event
    budget: str
    roles: frozenset[Role] = frozenset(Role)
    text: str = ""

    def line(self, actor: str) -> str:
        """Return the line of a scenario that gives this order to *actor*. `text` contains {actor} in the place of its
        name.
        """
        return (self.text or self.kind).format(actor=actor)


STORE, APPLY, RECEIPT = "store", "apply", "receipt"
WIPE: Final = "wipe"
"""The machine dies, and its disk is replaced by an empty one."""
TORN: Final = tuple(f"crash after write {number}" for number in (1, 2, 3))
"""The machine dies over what was due to be stored next, when so many of its writes had reached the disk."""
DEFERRED: Final = frozenset({STORE, APPLY, RECEIPT, FAIL_WRITE, *TORN})
DEFERRED_KINDS: Final = (
    EventKind(STORE, budget="stores"),
    EventKind(APPLY, budget="applies"),
    EventKind(RECEIPT, budget="receipts"),
    *(EventKind(kind, budget="tears") for kind in TORN),
)
"""The additional local events of a server with `async_storage`."""


def add_deferred_effects(server: RaftServer, step: ProtocolStep) -> RaftServer:
    """Add the deferred effects of *step* to those of *server*. A `DeferredWrite` without writes is merged into the last
    one.
    """
    stores, applies = list(server.stores), list(server.applies)
    for effect in step.effects:
        match effect:
            case fx.DeferredWrite(()) if stores:
                stores[-1] = evolve(stores[-1], messages=(*stores[-1].messages, *effect.messages))
            case fx.DeferredWrite():
                stores.append(effect)
            case fx.DeferredApply():
                applies.append(effect)
    return evolve(server, stores=tuple(stores), applies=tuple(applies))


def _step_of(after: RaftServer, step: ProtocolStep) -> Step:
    sends, outputs = [], []
    for effect in step.effects:
        if type(effect) is fx.SendMessage:
            sends.append(Send(effect.message.target, effect.message))
        elif type(effect) is fx.Reply:
            outputs.append(effect)
    return Step(after, tuple(sends), step.marks, tuple(outputs))


def standard_operator_events(options: Options, servers: Sequence[str]) -> tuple[OperatorEvent, ...]:
    """Return the orders that operators may give to *servers* with *options*."""
    orders: list[OperatorEvent] = []
    if options.transfer:
        orders += [_transfer_to(server) for server in servers]
    if options.forget_leader:
        knows = frozenset({Role.FOLLOWER})
        orders.append(OperatorEvent("forget leader", ev.ForgetLeader(), "forgets", knows, "forget leader {actor}"))
    if options.snapshots:
        orders.append(OperatorEvent("compact", ev.TakeSnapshot(), "snapshots", text="compact {actor}"))
    return tuple(orders)


def _transfer_to(server: str) -> OperatorEvent:
    kind, leads = f"transfer to {server}", frozenset({Role.LEADER})
    return OperatorEvent(kind, ev.TransferLeadership(server), "transfers", leads, f"transfer {{actor}} -> {server}")


def _meaning(order: ev.Event) -> EventView | None:
    match order:
        case ev.TransferLeadership(successor) if successor is not None:
            return EventView("transfer", (successor,))
        case ev.ReportUnreachable(follower):
            return EventView("unreachable", (follower,))
        case ev.Reconfigure(change=change):
            parts = {"add": change.voters, "remove": change.removed, "demote": change.learners}
            single = [EventView(name, (server,)) for name, servers in parts.items() for server in servers]
            return single[0] if len(single) == 1 else EventView("change_voters")
    return None


def _checked(states: StandardStateMap) -> StandardStateMap:
    """Wrap the application of *states* in a `CheckedApp`."""
    return states if isinstance(states.app, CheckedApp) else states.with_app(checked(states.app))


def _can_fail_writes(states: StandardStateMap) -> bool:
    return states.options.async_storage and handles_failed_writes(states)


def _standard(states: StandardStateMap) -> StandardStateMap:
    """Return the standard rules with the application and the options of *states*."""
    return StandardStateMap(states.app, states.options)


_STANDARD_RULES: Final = {FollowerState, PreCandidateState, CandidateState, LeaderState}


def _has_standard_rules(states: StandardStateMap) -> bool:
    roles = (states.follower, states.pre_candidate, states.candidate, states.leader)
    return type(states) is StandardStateMap and {*map(type, roles)} == _STANDARD_RULES


class RaftSystem:
    """A cluster of the built-in Raft, with the rules in *states*. *servers* is its size, and the names are s1, s2 ...

    Its client c1 sends *operations*, in turn. With *requests*, each of them may come at any time instead, as a kind of
    event of its own; one that only reads may come at any server if reads need no log entry. Each spends its
    budget. *orders*, and those that the options allow, may come at any time too.

    Servers that are *joining* run from the beginning, but belong to the cluster only after they were added. *learners*
    are servers without a vote. *own_states* has the rules of servers that differ from *states*, which should then allow
    everything that any of them does. With *lost_disks*, a server can lose its disk, which spends `wipes`.
    """

    GUIDE = "checker.raft.simulation.builtin:BuiltinGuide"  # of the search without bounds
    APPLICATION_SEARCH = "checker.raft.builtin.application_search:search_application"

    _without: frozenset[str] = frozenset()

    def __init__(
        self,
        states: StandardStateMap,
        *,
        servers: int = 3,
        operations: Sequence[Hashable] = ("x",),
        requests: Sequence[Request] = (),
        orders: Sequence[OperatorEvent] = (),
        joining: Collection[str] = (),
        learners: Collection[str] = (),
        own_states: Mapping[str, StandardStateMap] | None = None,
        lost_disks: bool = False,
    ) -> None:
        if servers < 1:
            raise ValueError(f"a cluster has at least one server, not {servers}")
        if not operations:
            raise ValueError("name at least one operation for the clients to ask for")
        self.states = _checked(states)
        self.own_states = {server: _checked(own) for server, own in (own_states or {}).items()}
        members = [f"s{number}" for number in range(1, servers + 1)]
        self.actors = tuple(sorted({*members, *joining}))
        voters = tuple(name for name in members if name not in learners)
        self.configuration = Configuration(voters, learners=tuple(learners))
        self.operations = tuple(operations)
        self.lost_disks = lost_disks
        self.requests = {request.kind: request for request in requests}
        every_order = (*standard_operator_events(states.options, self.actors), *orders)
        self.orders = {order.kind: order for order in every_order}
        self.local_kinds = (
            EventKind("timeout", budget="timeouts"),
            EventKind("heartbeat", budget="heartbeats"),
            *((EventKind("expire", budget="leases"),) if states.options.check_quorum else ()),
            *(EventKind(kind, budget=request.budget, numbered=True) for kind, request in self.requests.items()),
            *(() if requests else (EventKind("command", budget="commands", numbered=True),)),
            *(EventKind(order.kind, budget=order.budget) for order in every_order),
            *(DEFERRED_KINDS if states.options.async_storage else ()),
            *((EventKind(FAIL_WRITE, budget="failed_writes"),) if _can_fail_writes(states) else ()),
            EventKind("crash", budget="crashes"),
            EventKind("restart", budget="restarts"),
            *((EventKind(WIPE, budget="wipes"),) if lost_disks else ()),
        )

    def leave_out(self, names: Iterable[str]) -> None:
        """Leave out the faults and demands *names*, as the command or the project asks."""
        self._without = frozenset(names)

    @property
    def reader(self) -> BuiltinReader:
        """A new reader of this cluster's servers, messages and events."""
        events = {kind.name: EventView(kind.name) for kind in self.local_kinds if kind.name in EVENTS}
        for kind in self.requests:
            events[kind] = EventView("read" if isinstance(self.client_event(kind, 0), ev.ClientRead) else "command")
        events |= {kind: view for kind, order in self.orders.items() if (view := _meaning(order.event))}
        return BuiltinReader(self.actors, features_with(self.states.options), events)

    def states_of(self, server: str) -> StandardStateMap:
        """Return the rules of *server*."""
        return self.own_states.get(server, self.states)

    def initial(self, actor: ActorId) -> RaftServer:
        """Return a server that has never run."""
        return RaftServer(protocol.start(str(actor), self.configuration, self.states_of(str(actor))), ServerDisk())

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Handle one event at one server. Messages to a server that is down are lost."""
        assert isinstance(state, RaftServer)
        if isinstance(event, Deliver):
            if state.state is None:
                return Step(state, marks=("lost",))
            return self.handle(state, ev.MessageReceived(event.message))  # type: ignore[arg-type]  # servers sent it
        if isinstance(event, Disconnected):
            return None  # Raft relies on timeouts, not on connections
        if event.kind == "crash":
            return None if state.state is None else Step(self.crashed(state, losing_unsynced=True), marks=("crashed",))
        if event.kind == WIPE:
            return None if state.state is None else Step(RaftServer(None, ServerDisk()), marks=("wiped",))
        if event.kind == "restart":
            return None if state.state is not None else Step(self.restarted(str(actor), state), marks=("restarted",))
        return self._local(state, event.kind, event.number)

    def _local(self, server: RaftServer, kind: str, number: int) -> Step | None:
        if kind in self.orders:
            order = self.orders[kind]
            possible = server.state is not None and server.state.role in order.roles
            return self.handle(server, order.event) if possible else None
        if server.state is None:
            return None
        if kind in DEFERRED:
            return self._deferred(server, kind)
        client_event = self.client_event(kind, number)
        if not isinstance(client_event, ev.ClientRead) and not self.is_possible(server.state, kind):
            return None
        if client_event is not None:
            return self.handle(server, client_event)
        if kind in _TIMEOUTS:
            return self.handle(server, _TIMEOUTS[kind])
        raise ValueError(f"a server knows no event {kind!r}")

    def client_event(self, kind: str, number: int) -> ev.ClientRequest | ev.ClientRead | None:
        """Return the client's event for the local event *kind*, or None if it is not one of a client. *number* counts
        the events of its budget from 0. Serials are unique in a run, except for requests with a serial of their own.
        """
        if kind == "command":
            return self.states.event_for(self.command(number))
        if kind in self.requests:
            request = self.requests[kind]
            if request.serial == 1 and self.states.options.most_sessions < ENOUGH_SESSIONS:
                return self.states.event_for(FirstCommand(request.client, 1, request.operation, request.since))
            serial = number + 1 if request.serial is None else request.serial
            return self.states.event_for(Command(request.client, serial, request.operation))
        return None

    def is_possible(self, state: ServerState, kind: str) -> bool:
        """Return whether the timer of *kind* is running. Clients only send to leaders."""
        if kind == "timeout" and not self.states_of(state.identity).rules(state).may_campaign(state):
            return False  # it would only start its timer again
        match state.data, kind:
            case LeaderData(successor=successor), "timeout":
                return self.states_of(state.identity).options.check_quorum or successor is not None
            case LeaderData(), _:
                return kind != "expire"
            case FollowerData(leader, _, may_back_lease), "expire":
                return leader is not None or may_back_lease
        return kind == "timeout"

    def command(self, number: int) -> Command:
        """Return the command that the client sends as its *number*-th, from 0."""
        return Command("c1", number + 1, self.operations[number % len(self.operations)])

    def _deferred(self, server: RaftServer, kind: str) -> Step | None:
        """Complete a deferred effect, or crash the server after some of its writes."""
        if kind == APPLY:
            return _step_of(*self.complete_apply(server)) if server.applies else None
        if kind == RECEIPT:
            return _step_of(*self.complete_receipt(server)) if server.receipts else None
        if not server.stores:
            return None
        if kind == STORE:
            return _step_of(*self.complete_store(server))
        if kind == FAIL_WRITE:
            survived = self.fail_writes(server, "the disk fails")
            crashed = Step(self.crashed(server, losing_unsynced=False), marks=("crashed",))
            return crashed if survived is None else _step_of(*survived)
        count = TORN.index(kind) + 1
        return Step(self.torn(server, count), marks=("crashed",)) if count <= len(server.stores[0].writes) else None

    def fail_writes(
        self, server: RaftServer, reason: str, effects: Iterable[fx.Effect] = ()
    ) -> tuple[RaftServer, ProtocolStep] | None:
        """Return the running *server* and its step after its writes have failed, or None if its rules end it.

        The writes are its pending ones, or without `async_storage` those among the *effects* of a step that it has not
        taken.
        """
        pending = [write for store in server.stores for write in store.writes]
        writes = tuple(pending or (effect for effect in effects if isinstance(effect, fx.Write)))
        try:
            return self.take(evolve(server, stores=()), ev.WriteFailed(writes, reason))
        except StorageError:
            return None

    def handle(self, server: RaftServer, event: ev.Event) -> Step:
        """Let the running *server* handle *event*, and return the step as the checker sees it."""
        return _step_of(*self.take(server, event))

    def rename(self, thing: Hashable, names: Mapping[ActorId, ActorId]) -> Hashable:
        """Rename the servers in *thing*. No other names look like those of servers."""
        return rename_actors(thing, names)

    def rename_kind(self, kind: str, names: Mapping[ActorId, ActorId]) -> str:
        """Rename the server in an operator's order. Other kinds contain no names."""
        order = self.orders.get(kind)
        if order is None:
            return kind
        event = rename_actors(order.event, names)
        return next((one.kind for one in self.orders.values() if one.event == event), "")

    def is_symmetric(self) -> bool:
        """Check whether all servers have the same rules, and no command names one of them."""
        commands = (*self.operations, *((one.client, one.operation) for one in self.requests.values()))
        strangers: dict[ActorId, ActorId] = {name: f"not {name}" for name in self.actors}
        return not self.own_states and all(rename_actors(one, strangers) == one for one in commands)

    def features(self, bounds: Bounds, properties: Sequence[Property]) -> Iterable[Feature]:
        """Yield the commands and options that a report lists."""
        if self.requests:
            yield from request_features({kind: request.text for kind, request in self.requests.items()})
        else:
            yield from command_features(self.operations, self.states.app, bounds, properties)
        yield from option_features(self.states.options)
        yield from features_of_one_server(properties) if len(self.actors) == 1 else ()

    @property
    def _has_own_application(self) -> bool:
        return origin_of(type(own_app(self.states.app)).__module__) == "foreign"

    # For drivers that steer a cluster by hand

    def take(self, server: RaftServer, event: ev.Event) -> tuple[RaftServer, ProtocolStep]:
        """Let the running *server* handle *event*, and carry out all writes and syncs. Return it with the protocol's
        step.
        """
        assert server.state is not None, "a server that is down takes no step"
        with DEBUGGING.quietly():
            step = protocol.step(server.state, event, self.states_of(server.state.identity))
        disk = server.disk.after(*step.effects)
        if step.state.stable is not None:
            return add_deferred_effects(evolve(server, state=step.state, disk=disk), step), step
        if step.state is server.state and disk is server.disk:  # the search recognises the same object at once
            return server, step
        return RaftServer(step.state, disk), step

    def complete_store(self, server: RaftServer) -> tuple[RaftServer, ProtocolStep]:
        """Carry out the oldest deferred write of *server*, with its sync and messages. Its completion comes later.
        Return the server with a step that has these effects.
        """
        assert server.state is not None, "a server that is down stores nothing"
        oldest, *rest = server.stores
        done = (*oldest.writes, fx.Sync(), *(fx.SendMessage(message) for message in oldest.messages))
        disk = server.disk.after(*done)
        receipts = (*server.receipts, oldest.completion)
        after = evolve(server, disk=disk, stores=tuple(rest), receipts=receipts)
        return after, ProtocolStep(server.state, done, ())

    def complete_receipt(self, server: RaftServer) -> tuple[RaftServer, ProtocolStep]:
        """Let the running *server* handle the oldest completion of a write. Return it with the protocol's step."""
        oldest, *rest = server.receipts
        return self.take(evolve(server, receipts=tuple(rest)), oldest)

    def complete_apply(self, server: RaftServer) -> tuple[RaftServer, ProtocolStep]:
        """Let the running *server* handle the oldest deferred apply. Return it with the protocol's step."""
        oldest, *rest = server.applies
        return self.take(evolve(server, applies=tuple(rest)), oldest.completion)

    def torn(self, server: RaftServer, count: int) -> RaftServer:
        """Return *server* after its machine crashed during the next deferred write, with *count* writes on disk."""
        return RaftServer.down_with(server.disk.after(*server.stores[0].writes[:count]).written)

    def crashed(self, server: RaftServer, *, losing_unsynced: bool) -> RaftServer:
        """Return *server* after a crash of its process, or with *losing_unsynced* of its machine."""
        return RaftServer.down_with(server.disk.synced if losing_unsynced else server.disk.written)

    def restarted(self, actor: str, server: RaftServer) -> RaftServer:
        """Return *server* after a restart from its disk."""
        states = self.states_of(actor)
        return RaftServer(protocol.recover(actor, self.configuration, server.disk.written, states), server.disk)

    def name_in_reports(self, state_map: str | None = None) -> str:
        """Return the name of this Raft, with its application. *state_map* is the name of its rules, if they differ."""
        is_standard = all(map(_has_standard_rules, (self.states, *self.own_states.values())))
        rules = "" if is_standard else f", rules {state_map or 'modified'}"
        app = own_app(self.states.app)
        return f"built-in Raft (app {type(app).__name__}{rules})"

    def crash_effects(self) -> Mapping[str, str]:
        """Return what the crashes of a search do to the disk."""
        effects = {"crash": LOSES_UNSYNCED, WIPE: "loses the disk"}
        return {kind.name: effects[kind.name] for kind in self.local_kinds if kind.name in effects}

    def reference(self) -> Reference | None:
        """Return the same cluster with the standard rules, or None if this one has them."""
        if all(map(_has_standard_rules, (self.states, *self.own_states.values()))):
            return None
        standard = copy.copy(self)
        standard.states = _standard(self.states)
        standard.own_states = {server: _standard(states) for server, states in self.own_states.items()}
        return Reference("standard Raft", standard)

    # How it looks

    def describe_state(self, actor: ActorId, state: State) -> Mapping[str, str]:
        """Return the fields that pictures and traces show."""
        assert isinstance(state, RaftServer)
        server, durable = state.state, state.durable
        shown = {
            "role": "down" if server is None else str(server.role),
            **_describe_durable(durable),
            "commit": "-" if server is None else str(server.commit_index),
            "leader": "-" if server is None else server.leader or "-",
            "app": "-" if server is None else text_of(server.app_state),
        }
        if self.states.options.linearizable_reads:
            shown["reads"] = "-" if server is None else _reads(server)
        if durable.snapshot is not None:
            shown["snapshot"] = f"{durable.snapshot.last_index}/{durable.snapshot.last_term}"
        if server is not None and server.stable is not None:
            shown["stable"] = str(server.stable.index)
            shown["pending"] = f"{len(state.stores)}/{len(state.receipts)}/{len(state.applies)}"
        if self.states.options.membership:
            shown["config"] = "-" if server is None else str(server.configuration)
        own_fields = (*durable.own_fields, *(() if server is None else server.own_fields))
        return {**{name: text_of(value) for name, value in own_fields}, **shown} if own_fields else shown

    def describe_details(self, actor: ActorId, state: State) -> Mapping[str, str]:
        """Return the content of the disk, as a crash of the process leaves it and as a power failure does."""
        assert isinstance(state, RaftServer)
        return {
            pattern.format(name): text
            for pattern, durable in (("{} on disk", state.disk.written), ("synced {}", state.disk.synced))
            for name, text in _describe_durable(durable).items()
        }

    def log_of(self, actor: ActorId, state: State) -> ActorLog:
        """Return the log that traces and pages show."""
        assert isinstance(state, RaftServer)
        return describe_log(state.durable.log, state.commit_index)

    def commands_between(self, actor: ActorId, was: State, now: State | None) -> Sequence[AppliedCommand]:
        """Return the commands that *actor* has applied in one step. Other rules are the subject of their traces."""
        assert isinstance(was, RaftServer) and isinstance(now, RaftServer | None)
        after = None if now is None else now.state
        if was.state is None or (now is not None and (after is None or after.applied_index <= was.state.applied_index)):
            return ()
        return commands_between(self.states, was.state, after) if self.reference() is None else ()

    def show_step(self, actor: ActorId, state: State, event: Event | ev.Event, stops: bool) -> list[str]:
        """Take a step again for the user, and return what the application and the rules print and log."""
        assert isinstance(state, RaftServer)
        once = copy.copy(self)
        once.states, once.own_states = unchecked(self.states_of(str(actor))), {}
        return shown(
            lambda: once.step(actor, state, event) if isinstance(event, Event) else once.take(state, event), stops
        )

    def describe_message(self, message: Message) -> str:
        """Return the message's type, term and most important fields."""
        match message:
            case msg.RequestVote():
                last = f"last={message.last_log_index}/{message.last_log_term}"
                return f"RequestVote term={message.term} {last}{' transfer' if message.transfer else ''}"
            case msg.PreVote():
                return f"PreVote term={message.term} last={message.last_log_index}/{message.last_log_term}"
            case msg.PreVoteResponse():
                return f"PreVoteResponse term={message.term} {'grant' if message.granted else 'reject'}"
            case msg.TimeoutNow():
                return f"TimeoutNow term={message.term}"
            case msg.RequestVoteResponse():
                return f"RequestVoteResponse term={message.term} {'grant' if message.granted else 'reject'}"
            case msg.AppendEntries():
                terms = " ".join(str(entry.term) for entry in message.entries)
                previous = f"{message.previous_index}/{message.previous_term}"
                return (
                    f"AppendEntries term={message.term} prev={previous} entries=[{terms}] commit={message.commit_index}"
                    f"{_round(message)}"
                )
            case msg.AppendEntriesResponse():
                verdict = "" if message.success else " reject"
                return f"AppendEntriesResponse term={message.term} index={message.index}{verdict}{_round(message)}"
            case msg.ReadIndex():
                return f"ReadIndex term={message.term} {message.client} {message.serial}"
            case msg.ReadIndexResponse():
                verdict = "" if message.success else " reject"
                request = f"{message.client} {message.serial}"
                return f"ReadIndexResponse term={message.term} {request} index={message.index}{verdict}"
        return _describe_snapshot(message) or repr(message)


def _describe_snapshot(message: Message) -> str | None:
    """Describe a message about a snapshot; None for any other."""
    match message:
        case msg.InstallSnapshot():
            part = f"part={message.offset}{' done' if message.done else ''}"
            return (
                f"InstallSnapshot term={message.term} last={message.index}/{message.last_term} {part}{_round(message)}"
            )
        case msg.InstallSnapshotResponse():
            verdict = "" if message.installed else f" part={message.offset} reject"
            return f"InstallSnapshotResponse term={message.term} index={message.index}{verdict}{_round(message)}"
    return None


def no_larger_than(*, terms: Term | None = None, log: Index | None = None) -> Callable[[ActorId, State], bool] | None:
    """Return a state constraint that limits terms to *terms* and logs to *log* entries; None without either."""
    if terms is None and log is None:
        return None

    def within(_actor: ActorId, state: State) -> bool:
        assert isinstance(state, RaftServer)
        durable = state.durable
        return (terms is None or durable.term <= terms) and (log is None or durable.log.last_index <= log)

    return within


def _round(message: msg.AppendEntries | msg.InstallSnapshot | msg.Acknowledgement) -> str:
    return f" round={message.read_round}" if message.read_round else ""


def _describe_durable(durable: DurableState) -> dict[str, str]:
    return {"term": str(durable.term), "voted_for": durable.voted_for or "-", "log": describe_terms(durable.log.terms)}


def _reads(server: ServerState) -> str:
    """Return the waiting clients, each with the index from which on its read may be answered."""
    shown = (
        f"{read.command.client} ({'no index yet' if read.index is None else f'index {read.index}'})"
        for read in server.reads
    )
    return " ".join(shown) or "-"
