"""The deadline of a graceful stop.

A search can delay a message or an event for ever, and fire any number of timers meanwhile. So a single step can blame
a process only if it is *alone*: it waits for no peer and no event. The recovery check of a `Service` judges all others,
because it is fair.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from checker.model.caveats import Remedy, untried
from checker.model.network import SIGTERM
from checker.objects.world.node import Node

GRACE_PERIOD_S: Final = 30.0  # as in Kubernetes
GRACE_GAP: Final = untried(
    "a node that could be waiting for a peer or an event had no deadline after SIGTERM: the recovery check of a "
    "Service gives it one",
    Remedy.CODE,
)


class GracePeriodError(RuntimeError):
    """A process does not exit in time after SIGTERM. `details` says where its threads wait."""

    details: tuple[str, ...] = ()


class StopWatch:
    """Judges the graceful stops of one system. Without a *grace_period_s*, it only warns."""

    def __init__(self, grace_period_s: float | None) -> None:
        self._grace_period_s = grace_period_s
        self._has_ended: dict[Hashable, bool] = {}  # for each node that has got SIGTERM: in any run

    def watch(self, node: Node, waited_s: float, *, is_idle: bool, is_alone: bool) -> None:
        """Note a step of a process that has got SIGTERM. Raise GracePeriodError if it is late, or can never exit."""
        image, memory, limit_s = node.crash_image, node.memory, self._grace_period_s
        if image is not None and image.write != SIGTERM.name:
            return
        self._has_ended[node.name] = image is not None or self._has_ended.get(node.name, False)
        if limit_s is None:
            return
        if waited_s:
            memory.stopping_s = round(memory.stopping_s + waited_s, 6)
        if memory.stopping_s > limit_s or (is_idle and is_alone):
            threads = [thread for thread in getattr(memory.runtime, "threads", ()) if not thread.awaits_handler]
            error = GracePeriodError(overdue_text(node.name, limit_s))
            error.details = tuple(thread.describe_wait() for thread in threads)
            raise error
        if image is None and not is_alone:
            node.gaps.add(GRACE_GAP)

    @property
    def gaps(self) -> list[str]:
        """A warning for each node whose graceful stops have never ended."""
        names = sorted(str(name) for name, has_ended in self._has_ended.items() if not has_ended)
        return [untried(f"{name} got SIGTERM, and did not exit", Remedy.CODE) for name in names]


def overdue_text(name: object, grace_period_s: float) -> str:
    """Return the reason of a failure."""
    return f"{name} does not exit within {grace_period_s:g} s after SIGTERM (grace_period_s)"
