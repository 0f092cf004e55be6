"""The searches of `explore` and `reach` on the built-in Raft.

Conditions are evaluated on reduced servers, in which all fields are blank that no condition of the block reads. The
checker evaluates each distinct combination of servers once, so fewer fields mean fewer evaluations.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import count, product
from typing import Any, Final, cast

from attrs import define, evolve, field, frozen

from checker.engine.watchdog import ProgressCallback, never_stop
from checker.model.describing.debugging import DEBUGGING
from checker.model.properties import Predicate
from checker.model.state_space import GlobalState
from checker.model.system import ActorId, State
from checker.raft.builtin.client_history import linearizable
from checker.raft.builtin.lease_timers import with_current_leases
from checker.raft.builtin.system import RaftServer, RaftSystem, Request, ServerDisk, no_larger_than
from checker.raft.simulation.cluster import is_read, open_orders, open_requests
from checker.search.report import Report
from raftframe import DurableState, Log, StandardStateMap
from raftframe.server_state import CandidateData, FollowerData, LeaderData, PreCandidateData, RoleData
from scenarios.language import terms, tree
from scenarios.language.text import unquoted
from scenarios.raft import tree as raft
from scenarios.raft.builtin.recovery import (
    ScenarioProperty,
    expect_only_timers,
    expect_relative_terms,
    has_free_timers,
    search_recovery,
)
from scenarios.raft.builtin.simulated import SimCluster
from scenarios.raft.plan import RaftPlan
from scenarios.raft.reader import written_command
from scenarios.raft.saved_requests import requests_by_line
from scenarios.raft.tree import VaryRequest
from scenarios.raft.verbs import parse
from scenarios.raft.words import AGAIN, BUDGETS
from scenarios.runner.errors import ActionError
from scenarios.runner.exploration import Plan, is_temporal
from scenarios.runner.run import ScenarioRun

DEFAULT_BUDGET: Final = {"timeouts": 2, "stores": 4, "receipts": 4, "applies": 2}


@define
class BuiltInPlan(RaftPlan):
    """A plan with the requests of clients, the orders of operators, and bounds on terms and logs."""

    requests: list[Request] = field(factory=list)
    has_more_events: bool = False  # than a scenario's own system has
    commands: Sequence[str] = ()

    @property
    def cluster(self) -> SimCluster:
        """The cluster that the search begins with."""
        return cast(SimCluster, self.run.cluster)

    def send_only(self, commands: Sequence[str]) -> None:
        super().send_only(commands)
        self.commands = commands

    def kinds_of(self, item: tree.VaryItem) -> list[str]:
        if isinstance(item, VaryRequest):
            self.requests.append(self._request(item))
            return [self.requests[-1].kind]
        if item.kind in ("reconfigure", "unreachable", "tear", "fail", "wipe"):
            self.has_more_events = True
            budget, system = BUDGETS[item.kind], self._system(self.requests)
            return [kind.name for kind in system.local_kinds if kind.budget == budget] or super().kinds_of(item)
        kinds = ["forget leader" if item.kind == "forget" else item.kind]
        if item.kind == "transfer":
            targets = self.cluster.names if item.target is None else (self.run.resolver().server(item.target),)
            kinds = [f"transfer to {target}" for target in targets]
        return kinds if self.run.setup.kinds.keys() >= set(kinds) else super().kinds_of(item)

    def events_by_lines(self, statements: Sequence[tree.Statement]) -> dict[tuple[str, ...], tuple[str, str]]:
        self.has_more_events = True
        self.kinds.add("wipe")
        events, replayer = requests_by_line(self, statements), self.run.setup.replayer_class(self.cluster)
        self.requests = list({request.kind: request for request in self.requests}.values())
        kinds = [kind.name for kind in self._system(()).local_kinds if not kind.numbered]
        for kind, name in product(kinds, self.cluster.names):
            with suppress(ActionError):  # no line stands for this event
                lines = (str(event).removesuffix(" losing unsynced") for event in replayer.events_for(name, kind, ""))
                events[tuple(lines)] = kind, name
        return events

    def servers_of(self, item: tree.VaryItem) -> terms.Selectors:
        return item.servers if item.kind == "transfer" else super().servers_of(item)

    def _request(self, item: VaryRequest) -> Request:
        """Return a request for a new command, or for a repeated one with its first serial."""
        run, clients = cast(ScenarioRun[SimCluster], self.run), self.cluster.clients
        text = self.command_of(item)
        if not item.repeats:
            return Request(item.client, parse(run, text), written_command(text))
        sent = clients.sent(item.client, text)
        words = clients.words_to_repeat(item.client, sent.serial) or text
        return Request(item.client, sent.operation, words, sent.serial, since=clients.since.get(item.client, 0))

    def default_budget(self, kind: str, budget: str) -> int:
        if kind == "client":
            return len(self.requests)
        return DEFAULT_BUDGET.get(budget) or super().default_budget(kind, budget)

    def complete(self, options: Sequence[tree.SearchOption]) -> None:
        if self.cluster.disks:
            raise ActionError("explore and reach do not support faulty disks: write `disk ... ok` first")
        self.free_timers = is_temporal(options) and has_free_timers(self.kinds, self.limits)
        if self.free_timers:
            _expect_recovery(self, options, self.conditions)
        if self.cluster.parts.states.options.async_storage and "store" not in self.kinds:
            self.notes.append("deferred writes never complete: add `vary store, receipt, apply`")

    def view(self) -> Callable[[ActorId, State], Hashable]:
        return FieldProjection.of(self.conditions)

    def used(self) -> Mapping[str, int]:
        return {"commands": self.cluster.clients.last_serial}

    def arguments(self) -> dict[str, Any]:
        arguments, system = super().arguments(), self._system(self.requests)
        has_clients = self.requests or any(self.cluster.clients.pending())
        may_differ = system.states.options.linearizable_reads or any(one.serial for one in self.requests)
        if has_clients and may_differ and "linearizable" not in self.cluster.ignored:  # else the log implies it
            arguments |= self._with_clients(system, arguments["initial"])
        constraint = no_larger_than(terms=self.limits.get("terms"), log=self.limits.get("log"))
        return arguments | {"system": system, "state_constraint": constraint}

    def _system(self, requests: Iterable[Request]) -> RaftSystem:
        parts = self.cluster.parts
        if not self.has_more_events:
            return parts.system(requests)
        orders = (*parts.orders, *open_orders(parts.states.options, parts.servers, parts.joining))
        system = evolve(parts, orders=orders).system(requests, lost_disks="wipe" in self.kinds)
        system.leave_out(self.run.instance.header.without)
        return system

    def _with_clients(self, system: RaftSystem, start: GlobalState) -> dict[str, Any]:
        """Return the arguments that check the history of clients, on from that of the scenario."""
        cluster, clients = self.cluster, linearizable(system)
        memory: Any = cluster.clients.monitor_memory(system.states.app)
        if system.states.options.lease_reads:
            sent = [envelope.message for envelope in cluster.messages.everything]
            memory = with_current_leases(memory, cluster.servers.values(), sent)
        self.properties = [*(one for one in self.properties if one.name != clients.name), clients]
        initial = evolve(start, monitors=tuple((dict(start.monitors) | {clients.name: memory}).items()))
        return {"properties": [*self.properties, *self.temporal], "initial": initial}

    def with_every_event(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments that differ if everything may happen. Clients send the commands that they have sent."""
        parts, sent = self.cluster.parts, self.cluster.clients.operations.values()
        operations = {
            written_command(unquoted(one.text)): one.operation for one in sent if not one.text.startswith(AGAIN)
        }
        if self.commands:
            operations = {
                written_command(text): parse(cast(ScenarioRun[SimCluster], self.run), text) for text in self.commands
            }
        if all(is_read(parts.states, one) for one in operations.values()):
            guesses = ("write",) if self.has_store else ("credit 10", "x")[parts.parse is str :]
            operations |= _accepted(parts.states, parts.parse, guesses, most=1)
        if not operations:
            raise ActionError("the search knows no command of this application: send one before, with `client`")
        operations |= default_read(parts.states, parts.parse, operations)
        retrying = next(f"c{number}" for number in count(3) if all(one.client != f"c{number}" for one in sent))
        self.has_more_events = True
        system, options = self._system(open_requests(parts.states, operations, retrying)), parts.states.options
        serial = self.cluster.clients.last_serial
        start = evolve(arguments["initial"], used=(("commands", serial), ("reads", serial)) if serial else ())
        has_history = (options.linearizable_reads or options.sessions) and "linearizable" not in self.cluster.ignored
        return {"system": system, "initial": start} | (self._with_clients(system, start) if has_history else {})

    def search(
        self, goal: Predicate | None, progress: ProgressCallback | None = None, stop: Callable[[], bool] = never_stop
    ) -> Report:
        if not self.free_timers:
            return super().search(goal, progress, stop)
        return search_recovery(
            self.cluster.parts.system(),
            self.start(),
            cast(list[ScenarioProperty], self.temporal),
            cut={(source, target) for source, target in self.blocked_links() if source != target},
            servers=[name for name in self.cluster.names if self.cluster.is_running(name)],
            log=self.limits.get("log"),
            limits=self.cuts(),
            stop=stop,
        )


def default_read(
    states: StandardStateMap, parse: Callable[[str], Hashable], operations: Mapping[str, Hashable]
) -> dict[str, Hashable]:
    """Return an operation that only reads, by its text, if reads need no entry and *operations* have none."""
    if any(is_read(states, one) for one in operations.values()):
        return {}
    known = _accepted(states, parse, ("query", "read", "get"), most=3)
    return dict([(text, one) for text, one in known.items() if is_read(states, one)][:1])


def _accepted(
    states: StandardStateMap, parse: Callable[[str], Hashable], texts: Iterable[str], *, most: int
) -> dict[str, Hashable]:
    """Return the first *most* of *texts* that are commands of the application, with their operations."""
    found = {}
    for text in texts:
        with suppress(Exception), DEBUGGING.quietly():  # the user's parser refuses it in a way of its own
            if states.app.problem_with(operation := parse(text)) is None:
                found[text] = operation
    return dict([*found.items()][:most])


def _expect_recovery(plan: Plan, options: Iterable[tree.SearchOption], conditions: Iterable[terms.Condition]) -> None:
    """Raise ActionError for an option that does not go together with timers that fire again and again."""
    expect_only_timers(plan.kinds, plan.limits)
    expect_relative_terms(conditions)
    if any(isinstance(part, raft.Has) for option in options for part in terms.walk(option)):
        raise ActionError("`has` needs a limit on timers, as in `limit timeouts 2`; or write `all.commit == s1.last`")
    items = [item for option in options if isinstance(option, tree.Vary) for item in option.items]
    if any(item.kind != "deliver" and item.servers for item in items):
        raise ActionError("timers without a limit fire at every server: write `vary timeout`, or `limit timeouts 2`")
    if any(isinstance(option, tree.Always | tree.Never | tree.Sometimes) for option in options):
        raise ActionError(
            "`eventually` with timers that fire repeatedly takes a search of its own: write `always`, `never` and "
            "`sometimes` into another `explore`, or give timers a limit, as in `limit timeouts 2`"
        )
    plan.notes.append("timers fire repeatedly, and each message arrives before the next one does")


_ROLE_FIELDS = frozenset({"role", "term"})


@frozen
class FieldProjection:
    """Reduces a server to *fields*, and makes all others blank. The checker evaluates equal results only once."""

    fields: frozenset[str]

    @classmethod
    def of(cls, conditions: Iterable[terms.Condition]) -> FieldProjection:
        """Return the projection to the fields that *conditions* read."""
        return cls(frozenset(name for condition in conditions for name in _fields_in(condition)))

    def __call__(self, _actor: ActorId, state: State) -> Hashable:
        assert isinstance(state, RaftServer)
        durable = self._durable(state.durable)
        server = state.state
        if server is None:
            return RaftServer.down_with(durable)
        fields = self.fields
        app = server.app_state if fields & {"balance", "state"} else None
        thin = evolve(
            server,
            durable=durable,
            data=self._data(server.data),
            app_state=app,
            commit_index=server.commit_index if "commit" in fields else 0,
            applied_index=server.applied_index if "applied" in fields else 0,
            reads=(),
            stable=server.stable if "stable" in fields else None,
        )
        return RaftServer(thin, ServerDisk())

    def _durable(self, durable: DurableState) -> DurableState:
        return DurableState(
            durable.term if "term" in self.fields else 0,
            durable.voted_for if "voted_for" in self.fields else None,
            durable.log if self.fields & {"log", "last", "last_term", "first"} else Log(),
            durable.snapshot if "snapshot" in self.fields else None,
        )

    def _data(self, data: RoleData) -> RoleData:
        match data:
            case FollowerData():
                return data if "leader" in self.fields else FollowerData()
            case PreCandidateData() | CandidateData():
                return data if "votes" in self.fields else evolve(data, votes=())
        return LeaderData(data.progress if self.fields & {"match_index", "next_index"} else ())


def _fields_in(condition: terms.Condition) -> Iterator[str]:
    for part in terms.walk(condition):
        match part:
            case terms.FieldRef(name=name):
                yield name
            case raft.LeaderCount() | terms.Selector(kind="role" | "group"):
                yield from _ROLE_FIELDS
            case raft.ProgressIs():
                yield "match_index"
            case raft.LogsMatch():
                yield "log"
            case raft.CommittedMatch():
                yield from ("log", "commit")
            case raft.Has():
                yield from ("log", "commit", "applied")
