"""Delivers messages until a cluster is quiet, in every mode."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection

from scenarios.runner.cluster.controlled import Cluster, describe_envelope
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.errors import ActionError

MOST_STEPS = 10_000
FOREVER_MS = 10_000
"""The time limit of `eventually`, `run until` and `await` without a `within`."""
LASTING_MS = 1_000
"""How long the condition of `eventually always` must hold: that is several timeouts of most protocols."""


def settle(
    cluster: Cluster,
    servers: Collection[str],
    work: Callable[[], bool] = bool,
    until: Callable[[], bool] = bool,
    *,
    keeps_delays: bool = False,
) -> None:
    """Deliver all messages to *servers* until none is left, or *until* holds. No time passes, and no timer fires.

    Delayed messages come last, and then background *work*. With *keeps_delays*, those that wait for a time stay.
    Raise ActionError if the servers never stop sending.
    """
    last = deque[Envelope](maxlen=5)

    def deliver() -> bool:
        if until():
            return False
        for name in servers:
            if name not in cluster.pauses.paused:
                cluster.flush(name)
        if (envelope := _next_for(cluster, servers, keeps_delays)) is not None:
            last.append(envelope)
            cluster.deliver(envelope)
        return envelope is not None

    if not cluster.run.settle(MOST_STEPS, deliver=deliver, work=lambda: not until() and work()):
        cause = (
            "the last messages: " + "; ".join(map(describe_envelope, last)) if last else "background events never end"
        )
        raise ActionError(f"did not settle after {MOST_STEPS:,} steps; {cause}")


def _next_for(cluster: Cluster, servers: Collection[str], keeps_delays: bool) -> Envelope | None:
    delayed, soon = None, cluster.clock.now + cluster.clock.latency_ms[1]
    for envelope in cluster.messages.live:
        if envelope.stage == "sent" or envelope.target not in servers or not cluster.may_move(envelope):
            continue
        if envelope.not_before_step <= cluster.step_count and envelope.due <= soon:
            return envelope
        if not (keeps_delays and envelope.due > soon):
            delayed = delayed or envelope
    return delayed
