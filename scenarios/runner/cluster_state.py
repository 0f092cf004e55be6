"""The servers at one moment.

Conditions are evaluated on a `ClusterState`, which comes from a running cluster or from a search. Making one is cheap,
because states are immutable values.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from attrs import field, frozen

from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.values import Plain


@frozen
class ClusterState:
    """All servers at one moment.

    `down` has the servers that are down, with the reason, and `paused` the paused ones. `own_fields` are those of
    `Cluster.own_fields`. `origin` is the cluster that has had this state, or at which its search began. In a search,
    `history` is the state of `Plan.monitor_for`.
    """

    setup: Setup
    servers: Mapping[str, Any]  # Any: the states of the user's system
    down: Mapping[str, str]
    paused: Collection[str]
    own_fields: Mapping[str, Mapping[str, Plain]] = field(factory=dict)
    origin: Cluster | None = field(default=None, eq=False, repr=False)
    history: object = None

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(self.servers)

    def is_running(self, name: str) -> bool:
        """Return whether *name* is up and not paused."""
        return name not in self.down and name not in self.paused

    def read(self, name: str, field: str) -> Plain:
        """Return *field* of the server *name*."""
        if field in self.own_fields:
            return self.own_fields[field][name]
        return self.setup.field(name, self.servers[name], field)


def capture_state(cluster: Cluster) -> ClusterState:
    """Return the current state of *cluster*."""
    paused = tuple(cluster.pauses.paused)
    return ClusterState(cluster.setup, dict(cluster.servers), dict(cluster.down), paused, cluster.own_fields, cluster)
