"""The dialect of a `Service`. Groups such as `all` and partitions leave the clients out, unless a line names them."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Any

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.caveats import split_caveats
from checker.model.forward import FORWARD, UNSAVED_STATES, is_long_run
from checker.model.network import Posting
from checker.model.properties import Property
from checker.model.support.advice import phrase
from checker.model.system import Message, System
from checker.workloads.clients import UNKNOWN, WAITING, ClientReply, ClientState, OperationRequest, is_outsider
from checker.workloads.operations import operation_text, parse_operation, value_of, value_text
from checker.workloads.service import CALLS, RETRY, Service
from scenarios.language import terms, tree
from scenarios.language.vocabulary import Vocabulary
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.dialect import Dialect
from scenarios.runner.errors import ActionError, as_action_error
from scenarios.runner.node_clocks import NodeClocks, has_clocks
from scenarios.runner.resolving import Resolver
from scenarios.runner.run import ScenarioRun
from scenarios.runner.verbs import faults
from scenarios.services.cluster import VIA, ServiceCluster, ServiceReplayer
from scenarios.services.vocabulary import SERVICE, AwaitCall, ServiceCall, ServiceRecovers

ServiceRun = ScenarioRun[ServiceCluster]


def call(run: ServiceRun, statement: ServiceCall) -> None:
    """Let a client call an operation, and check its outcome if the line has one."""
    service, resolver = run.cluster.system, run.resolver(statement)
    client, node, text = (
        _client(run, statement.client),
        resolver.server(statement.servers[0]),
        resolver.text(statement.words),
    )
    if node not in map(str, service.nodes):
        raise ActionError(f"{node} takes no requests; write one of {_listed(service.nodes)}")
    operation = parse_operation(text)
    if operation == RETRY and not service.has_retries:
        raise ActionError(
            "this service does not promise to apply a request once; write "
            + phrase("retries", "Service(..., retries=True)")
        )
    with as_action_error():
        if operation != RETRY:
            service.clients[client].workload.check_operation(operation)
    with _going_forward(run) if statement.expected else nullcontext():
        run.cluster.call(client, text, node, via=statement.via, choice=statement.choice)
    if statement.expected is not None:
        await_call(run, statement)


@contextmanager
def _going_forward(run: ServiceRun) -> Iterator[None]:
    """Spare the calls of a long scenario the snapshots and replays of its nodes. A short one tests every step."""
    is_long = is_long_run(run.cluster.recorder.steps) and run.compares_no_states
    with FORWARD if is_long else nullcontext(), UNSAVED_STATES if is_long else nullcontext():
        yield


def _client(run: ServiceRun, name: str) -> str:
    clients = run.cluster.system.clients
    if name not in clients:
        raise ActionError(
            f"{name} is not a client; "
            f"{f'write one of {_listed(clients)}' if clients else 'give the Service a workload'}"
        )
    return name


def _listed(names: Iterable[object]) -> str:
    return ", ".join(map(str, names))


def await_call(run: ServiceRun, statement: ServiceCall | AwaitCall) -> None:
    """Wait for the outcome of a client's latest call. Without an expected one, the call must end in any way."""
    cluster, client, expected = run.cluster, _client(run, statement.client), statement.expected
    if cluster.servers[client].request is None:
        raise ActionError(f"{client} has not called anything")
    with _going_forward(run):
        _outlast_delays(run, partial(cluster.has_outcome, client))
        cluster.await_call(client)
    state: ClientState = cluster.servers[client]
    if expected is None:
        fits = state.outcome != WAITING
    else:
        result = " ".join(run.resolver().text(expected.words).split())
        fits = expected.outcome == (UNKNOWN if state.outcome == WAITING else state.outcome)
        fits = fits and (not expected.words or value_text(value_of(result)) == value_text(state.result))
    if fits:
        run.record_pass()
    elif state.outcome == WAITING:
        waits = f"{cluster.system.recovery_rounds} rounds of delivering messages and firing timers"
        run.fail("expect", f"{client} has no reply after {waits}", statement)
    else:
        run.fail("expect", f"{client} got: {state.outcome} {value_text(state.result)}", statement)


def _outlast_delays(run: ServiceRun, until: Callable[[], bool]) -> None:
    """Let the time of each line `delay` pass, or stop when *until* holds. A round delivers all messages at once."""
    cluster = run.cluster
    delay_ms = max((one.due - cluster.clock.now for one in cluster.messages.live if one.is_delayed), default=0)
    if delay_ms > 0 and has_clocks(run):
        NodeClocks(run, takes_turns=False).wait(delay_ms, until)
    elif delay_ms > 0:
        cluster.run_until(until, milliseconds=delay_ms)


def recovers(run: ServiceRun, statement: ServiceRecovers) -> None:
    """Check that the service would recover if all faults ended now. The scenario continues from the same state."""
    from scenarios.raft import tree as raft  # slow to import, as every search is
    from scenarios.raft.recovery_check import check_recovery

    service, down = run.cluster.system, run.cluster.down
    if not service.has_recovery_check:
        raise ActionError("nothing says what recovery means: give the Service a workload, or `recovered`")
    if down and "crash" not in run.setup.kinds:
        raise ActionError(f"{_listed(down)} is down: write `restart {' '.join(down)}` first")
    check_recovery(
        run, raft.Recovers(loses_messages=statement.loses_messages, seed=statement.seed, span=statement.span)
    )
    if service.tick_warning and not run.failures:
        run.warn(service.tick_warning, statement)
    for doubt in split_caveats(service.workload._warning if service.workload else None):
        run.warn(doubt, statement)


def cut_nodes(run: ServiceRun, statement: tree.Partition | tree.Isolate) -> None:
    """Cut links between nodes. A client that the line does not name still reaches what it has reached."""
    cluster, before = run.cluster, set(run.cluster.cut)
    faults.HANDLERS[type(statement)](run, statement)
    named = {one.name for one in terms.walk(statement) if isinstance(one, terms.Selector)}
    unnamed = {*abilities_of(cluster.system)._client_names} - named
    cluster.set_cut(link for link in cluster.cut if link in before or unnamed.isdisjoint(link))


class NodeResolver(Resolver):
    """Leaves the clients out of groups."""

    def _group(self, name: str) -> tuple[str, ...]:
        nodes = {one: state for one, state in self.state.servers.items() if not is_outsider(state)}
        return Resolver._group(evolve(self, state=evolve(self.state, servers=nodes)), name)


class ServiceDialect(Dialect):
    """A service with its clients."""

    system: Service
    handlers = {  # noqa: RUF012  # the base class says that it is a class variable
        ServiceCall: call,
        AwaitCall: await_call,
        ServiceRecovers: recovers,
        tree.Partition: cut_nodes,
        tree.Isolate: cut_nodes,
    }
    cluster_class = ServiceCluster
    resolver_class = NodeResolver
    replayer_class = ServiceReplayer

    @classmethod
    def vocabulary_of(cls, system: System) -> Vocabulary:
        """Return the words of scenarios about the service *system*."""
        assert isinstance(system, Service)
        plain = super().vocabulary_of(system)
        return evolve(
            SERVICE,
            actors=plain.actors,
            events=tuple(name for name in plain.events if name not in system.client_events),
            budgets={**plain.budgets, **({"client": CALLS} if system.clients else {})},
            invariants=(*plain.invariants, *(one.name for one in system.properties)),
        )

    @property
    def standard_properties(self) -> tuple[Property, ...]:
        """The property of the workload."""
        return self.system.properties

    @property
    def searched_properties(self) -> tuple[Property, ...]:
        """None that a command could leave out: `check` adds the workload's, and so does a `ServicePlan`."""
        return ()

    @property
    def properties(self) -> tuple[Property, ...]:
        """The property of the workload, and those of the user, which do not see the clients."""
        return tuple(self.system.complete_properties(self.own_properties))

    def is_background(self, kind: str) -> bool:
        return kind in self.system.background

    def new_cluster(self, mode: str = "sim", title: str = "", properties: Iterable[Property] | None = None) -> Cluster:
        """Return nodes and clients that have just started."""
        checked = None if properties is None else self.system.complete_properties(properties, adds_own=False)
        return super().new_cluster(mode, title, checked)

    def plan_class(self) -> type[Any]:
        """Return the plan that knows `vary client`, and the line `recovers`."""
        from scenarios.services.plan import ServicePlan

        return ServicePlan

    def words_for(self, message: Message, text: str, rivals: Sequence[Message]) -> Sequence[str]:
        """Name a request or a reply by its id alone. Fixed code has other results."""
        if isinstance(message, OperationRequest | ClientReply):
            return [f"id={message.id}"]
        return super().words_for(message, text, rivals)

    def sending_line(self, kind: str, name: str, postings: Sequence[Posting]) -> str:
        """Write a client's event as its call."""
        if kind not in self.system.client_events:
            return super().sending_line(kind, name, postings)
        template, node = self.system.client_events[kind]
        request: Any = postings[0].message
        operation = operation_text(RETRY if template == RETRY else request.operation)
        return f"client {name} {operation} {VIA} {self.name_in_line(str(node))}"

    def describe_output(self, output: Hashable) -> str:
        """Return the end of a call, or the output of a node."""
        return f"gets {output}" if " => " in str(output) else super().describe_output(output)

    def remark(self, before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
        """Return the changes of a node, and the outcome of a client's call."""
        return [text for text in super().remark(before, after) if text != f"outcome={WAITING}"]
