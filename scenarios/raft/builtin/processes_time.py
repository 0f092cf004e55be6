"""The clock of a cluster of processes: a logical clock in the view, and equal timers in the processes.

Both draw election timeouts from equal random generators, so both know the same deadlines. The logical clock decides
when a timer fires, and the process fires it. After every step the run compares the two, and stops if they differ.
"""

from __future__ import annotations

import copy
import random
from collections.abc import Callable, Collection, Mapping

from attrs import define, field

from raftframe.clusters import controlled
from raftframe.effects import Timer
from scenarios.raft.clock import RaftClock
from scenarios.runner.errors import ActionError


@define(eq=False)
class ProcessClock(RaftClock):
    """The logical clock of the view.

    *ask* calls a function of `raftframe.clusters.controlled` in a server's process.
    """

    ask: Callable[..., None] = field(kw_only=True)
    last_was_due: bool = False  # whether the last timer that fired was due

    def generator(self, server: str) -> random.Random:
        """Return a copy of the generator, from which the next process of *server* draws its timeouts."""
        return copy.deepcopy(self._generator(server))

    def start(self, server: str, timer: Timer, duration: int) -> None:
        super().start(server, timer, duration)
        self.ask(server, controlled.start_timer, timer, duration)

    def hasten(self, servers: Collection[str], milliseconds: int) -> None:
        super().hasten(servers, milliseconds)
        for server in servers:
            self.ask(server, controlled.advance_timers, milliseconds)

    def expire(self, server: str, timer: Timer) -> None:
        left = self.left(server, timer)
        self.last_was_due = left is not None and left <= 0
        super().expire(server, timer)

    def compare(self, server: str, timers: Mapping[Timer, float]) -> None:
        """Raise ActionError if *timers*, those in the process of *server*, differ from the view."""
        left_by_timer = {timer: self.left(server, timer) for timer in Timer}
        expected = {timer: left for timer, left in left_by_timer.items() if left is not None}
        if expected != timers:
            left, right = _shown(timers), _shown(expected)
            raise ActionError(f"the timers of {server} have {left} left, not {right} (please report this)")


def _shown(timers: Mapping[Timer, float]) -> str:
    return ", ".join(f"{timer} {left:g} ms" for timer, left in sorted(timers.items())) or "nothing"
