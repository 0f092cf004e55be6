"""The searches of `explore` and `reach` on the built-in Raft.

Conditions are evaluated on reduced servers, in which all fields are blank that no condition of the block reads. The
checker evaluates each distinct combination of servers once, so fewer fields mean fewer evaluations.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, cast

from attrs import define, evolve, field, frozen

from checker.engine.watchdog import ProgressCallback, never_stop
from checker.model.properties import Predicate
from checker.model.system import ActorId, State
from checker.raft.client_history import linearizable
from checker.raft.lease_timers import with_current_leases
from checker.raft.system import RaftServer, Request, ServerDisk, no_larger_than
from checker.search.report import Report
from raftframe import DurableState, Log
from raftframe.server_state import CandidateData, FollowerData, LeaderData, PreCandidateData, RoleData
from scenarios.language import terms, tree
from scenarios.raft import tree as raft
from scenarios.raft.builtin.recovery import (
    ScenarioProperty,
    expect_only_timers,
    expect_relative_terms,
    has_free_timers,
    search_recovery,
)
from scenarios.raft.builtin.simulated import SimCluster
from scenarios.raft.reader import written_command
from scenarios.raft.tree import VaryRequest
from scenarios.raft.verbs import parse, text_in
from scenarios.runner.errors import ActionError
from scenarios.runner.exploration import Plan, is_temporal
from scenarios.runner.run import Run

DEFAULT_BUDGET: Final = {"timeouts": 2, "stores": 4, "receipts": 4, "applies": 2}


@define
class BuiltInPlan(Plan):
    """A plan with the requests of clients, the orders of operators, and bounds on terms and logs."""

    requests: list[Request] = field(factory=list)

    @property
    def cluster(self) -> SimCluster:
        """The cluster that the search begins with."""
        return cast(SimCluster, self.run.cluster)

    def kinds_of(self, item: tree.VaryItem) -> list[str]:
        if isinstance(item, VaryRequest):
            self.requests.append(self._request(item))
            return [self.requests[-1].kind]
        kinds = ["forget leader" if item.kind == "forget" else item.kind]
        if item.kind == "transfer":
            targets = self.cluster.names if item.target is None else (self.run.resolver().server(item.target),)
            kinds = [f"transfer to {target}" for target in targets]
        return kinds if self.run.setup.kinds.keys() >= set(kinds) else super().kinds_of(item)

    def servers_of(self, item: tree.VaryItem) -> terms.Selectors:
        return item.servers if item.kind == "transfer" else super().servers_of(item)

    def _request(self, item: VaryRequest) -> Request:
        """Return a request for a new command, or for a repeated one with its first serial."""
        run, clients = cast(Run[SimCluster], self.run), self.cluster.clients
        if not item.words:
            raise ActionError("vary client: add a command, as in `client c1 credit 10`")
        text = text_in(run, item.words)
        if not item.repeats:
            return Request(item.client, parse(run, text), written_command(text))
        sent = clients.sent(item.client, text)
        return Request(
            item.client, sent.operation, clients.words_to_repeat(item.client, sent.serial) or text, sent.serial
        )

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
        cluster, arguments = self.cluster, super().arguments()
        system, options = cluster.parts.system(self.requests), cluster.parts.states.options
        if self.requests and options.linearizable_reads:
            clients, start = linearizable(system), arguments["initial"]
            memory: Any = cluster.clients.monitor_memory(system.states.app)
            if options.lease_reads:
                memory = with_current_leases(
                    memory, cluster.servers.values(), [e.message for e in cluster.messages.everything]
                )
            self.properties.append(clients)
            arguments["properties"] = [*self.properties, *self.temporal]
            arguments["initial"] = evolve(start, monitors=(*start.monitors, (clients.name, memory)))
        constraint = no_larger_than(terms=self.limits.get("terms"), log=self.limits.get("log"))
        return arguments | {"system": system, "state_constraint": constraint}

    def search(
        self, goal: Predicate | None, progress: ProgressCallback | None = None, stop: Callable[[], bool] = never_stop
    ) -> Report:
        if not self.free_timers:
            return super().search(goal, progress, stop)
        return search_recovery(
            self.cluster.parts.system(),
            self.start(),
            cast(list[ScenarioProperty], self.temporal),
            cut={(source, target) for source, target in self.blocked if source != target},
            servers=[name for name in self.cluster.names if self.cluster.is_running(name)],
            log=self.limits.get("log"),
            limits=self.cuts(),
            stop=stop,
        )


def _expect_recovery(plan: Plan, options: Iterable[tree.SearchOption], conditions: Iterable[terms.Condition]) -> None:
    """Raise ActionError for an option that does not go together with timers that fire again and again."""
    expect_only_timers(plan.kinds, plan.limits)
    expect_relative_terms(conditions)
    items = [item for option in options if isinstance(option, tree.Vary) for item in option.items]
    if any(item.kind != "deliver" and item.servers for item in items):
        raise ActionError("timers without a limit fire at every server: write `vary timeout`, or `limit timeouts 2`")
    if any(isinstance(option, tree.Always | tree.Never | tree.Sometimes) for option in options):
        raise ActionError(
            "`eventually` with timers that fire again and again takes a search of its own: write `always`, `never` and "
            "`sometimes` into another `explore`, or give timers a limit, as in `limit timeouts 2`"
        )
    plan.notes.append("timers fire again and again, and each message arrives before the next one does")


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
            return RaftServer(None, ServerDisk(durable, durable))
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
            case raft.LogsMatch():
                yield "log"
            case raft.CommittedMatch():
                yield from ("log", "commit")
