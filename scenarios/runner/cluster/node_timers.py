"""Lets the virtual clock move a cluster, which records each step."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from checker.model.environment import SEED_PREFIX, Timeout, seed_kind
from checker.model.live import choose
from checker.runs.clock import Condition, NodeTimers
from scenarios.runner.cluster import scheduler
from scenarios.runner.cluster.controlled import Cluster


class ClusterTimers(NodeTimers):
    """The timers of *kinds* in *cluster*, and its *background* events. The clock of a paused node goes on."""

    def __init__(self, cluster: Cluster, kinds: Collection[str], background: Sequence[str]) -> None:
        super().__init__(cluster.run, kinds)
        self._cluster, self._background = cluster, background

    def of(self, node: int) -> list[Timeout]:
        return super().of(node) if self._cluster.is_running(self._cluster.names[node]) else []

    def elapse(self, kind: str) -> None:
        for node in self.run.rules.affected_nodes(kind, self.run.states):
            self._cluster.local(self._cluster.names[node], kind, "")

    def vary_random_numbers(self) -> None:
        """Seed the nodes, unless the scenario has. Otherwise each retry would draw the same numbers."""
        if not any(move.kind.startswith(SEED_PREFIX) for move in self.run.moves):
            self.elapse(seed_kind(self._cluster.setup.seed))

    def fire(self, node: int, timeout: Timeout) -> bool:
        return self.try_event(node, timeout.kind, timeout.choice)

    def try_event(self, node: int, kind: str, choice: str = "") -> bool:
        """Let a local event happen, or return False."""
        cluster, name = self._cluster, self._cluster.names[node]
        outcomes = cluster.outcomes(name, cluster.local_event(kind)) if cluster.is_running(name) else ()
        if outcomes:
            choice = choice or cluster.next_loss(name, cluster.local_event(kind)) or ""
            cluster.local(name, kind, choose(tuple(outcome.step for outcome in outcomes), choice).choice)
        return bool(outcomes) and not outcomes[0].violations

    def settle(self, _until: Condition = bool) -> None:
        """Deliver all messages, and do the background work."""
        scheduler.settle(self._cluster, self._cluster.names, self.work)

    def work(self) -> bool:
        """Try each background event at each node. Return whether any has happened."""
        return sum(self.try_event(node, kind) for kind in self._background for node in self.run.rules.nodes) > 0
