"""The dialect of a `MaelstromTest`. Its nodes begin initialised, and messages arrive by themselves as time passes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress

from checker.runs.clock import PERIOD_MS, Condition
from checker.runs.run import Packet
from checker.simulation.guide import Inconclusive
from checker.workloads.maelstrom.preemption import nearby_seeds
from checker.workloads.maelstrom.script import CallStep, ScriptPlayer
from checker.workloads.maelstrom.system import MaelstromTest
from checker.workloads.operations import operation_text, parse_operation
from scenarios.language import tree
from scenarios.runner.cluster.node_timers import ClusterTimers
from scenarios.runner.errors import ActionError, as_action_error
from scenarios.runner.run import ScenarioRun
from scenarios.services.cluster import ServiceCluster
from scenarios.services.dialect import ServiceDialect, ServiceRun, recovers
from scenarios.services.vocabulary import ServiceRecovers


class _ViolationSeen(Exception):
    """A step has violated a property. No more time passes, as in the search."""


class MaelstromCluster(ServiceCluster):
    """A cluster that moves on the virtual clock, once a scenario has given it a `player`."""

    system: MaelstromTest
    player: ScriptPlayer | None = None

    @contextmanager
    def playing(self) -> Iterator[ScriptPlayer]:
        """Yield the player, and turn its errors into those of a line. The first use initialises the nodes."""
        try:
            with as_action_error(), suppress(_ViolationSeen):
                if self.player is None:
                    self.player = _ClusterPlayer(self)
                    self.player.begin()
            assert self.player is not None
            with as_action_error(), suppress(_ViolationSeen):
                yield self.player
        except Inconclusive:
            raise ActionError("the nodes take too many steps; let less time elapse") from None

    def call(self, client: str, operation: str, node: str, *, via: bool, choice: str | None = None) -> None:
        """Call *operation*, once the last call of *client* has ended."""
        if via:
            super().call(client, operation, node, via=True)
            return
        with self.playing() as player:
            player.await_call(self.indexes[client])
            player.call(CallStep(self.indexes[client], parse_operation(operation), node))

    def await_call(self, client: str) -> None:
        """Let time pass until the call of *client* ends or times out."""
        with self.playing() as player:
            player.await_call(self.indexes[client])


class _ClusterPlayer(ScriptPlayer):
    def __init__(self, cluster: MaelstromCluster) -> None:
        self._cluster, self._cluster_timers = cluster, ClusterTimers(cluster, cluster.system.deadline_kinds, ())
        super().__init__(cluster.run, cluster.setup.seed, self._cluster_timers)

    def fire(self, actor: int, kind: str) -> bool:
        is_known = kind in self.run.rules.kinds
        return is_known and not self._cluster.violations and self._cluster_timers.try_event(actor, kind)

    def deliver(self, packet: Packet) -> None:
        envelope = self._cluster.messages.envelope_of(packet)
        if not self._cluster.messages.is_held(envelope) and self._cluster.obstacle(envelope) is None:
            self._cluster.deliver(envelope, choice="")

    def set_cut(self, links: Iterable[tuple[int, int]]) -> None:
        names = self._cluster.names
        self._cluster.set_cut((names[source], names[target]) for source, target in links)

    def send_request(self, step: CallStep) -> None:
        self._cluster.call(self._cluster.names[step.client], operation_text(step.template), step.node, via=True)

    def advance(self, duration_ms: int, until: Condition = bool) -> bool:
        holds = super().advance(duration_ms, lambda: bool(self._cluster.violations) or until())
        if self._cluster.violations:
            raise _ViolationSeen
        return holds


def elapse(run: ScenarioRun[MaelstromCluster], statement: tree.ElapseFor) -> None:
    """Let time pass, with Maelstrom's latencies and the timeouts of its clients."""
    amount = statement.amount
    with run.cluster.playing() as player:
        player.advance(run.resolver().number(amount.value) * (PERIOD_MS if amount.unit == "ticks" else 1))


def read_finally(run: ServiceRun, statement: ServiceRecovers) -> None:
    """Check the final reads, unless the run has failed before."""
    workload = run.cluster.system.workload
    if workload is not None and not workload.converges:
        raise ActionError("this workload has no final reads; write `heal`, and a call with `=> ok`")
    if not run.cluster.violations:
        recovers(run, statement)


class MaelstromDialect(ServiceDialect):
    """A Maelstrom test with its clients and services."""

    cluster_class = MaelstromCluster
    handlers = {  # noqa: RUF012  # the base class says that it is a class variable
        **ServiceDialect.handlers,
        tree.ElapseFor: elapse,
        ServiceRecovers: read_finally,
    }

    def nearby_seeds(self, run: ScenarioRun[MaelstromCluster]) -> Sequence[int]:
        """Return none for the seed 0, which shrinking gives to a failure that needs no luck."""
        header = run.instance.header
        if not (header.generated and header.seed):
            return ()
        return [*nearby_seeds(header.seed, has_threads=run.cluster.system.has_threads)]

    def begin(self, run: ScenarioRun[MaelstromCluster]) -> None:
        """Initialise the nodes."""
        with run.cluster.playing():
            pass
