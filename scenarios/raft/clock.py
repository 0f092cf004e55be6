"""The durations of Raft's timers, on the logical clock of a scenario."""

from __future__ import annotations

from attrs import define, field, frozen

from raftframe.effects import StartTimer, StopTimer, Timer
from scenarios.runner.cluster.clock import Clock


@frozen
class ScenarioTiming:
    """The durations of timers, and the latencies of messages."""

    election_ms: tuple[int, int] = (150, 300)
    heartbeat_ms: int = 50
    latency_ms: tuple[int, int] = (5, 5)
    """Equal ends keep the messages in the order of sending; unequal ones mix them up, by the seed."""


@define(eq=False)
class RaftClock(Clock[Timer]):
    """A clock that starts and stops timers as the protocol asks. Each server draws its own election timeouts."""

    timing: ScenarioTiming = field(factory=ScenarioTiming, kw_only=True)

    def __attrs_post_init__(self) -> None:
        self.latency_ms = self.timing.latency_ms

    def carry_out(self, server: str, effect: StartTimer | StopTimer) -> None:
        """Start or stop one timer of *server*."""
        if isinstance(effect, StopTimer):
            self._timers.pop((server, effect.timer), None)
            return
        self._run(server, effect.timer, self._duration(server, effect))

    def _duration(self, server: str, effect: StartTimer) -> int:
        shortest, longest = self.timing.election_ms
        match effect:
            case StartTimer(Timer.HEARTBEAT):
                return self.timing.heartbeat_ms
            case StartTimer(Timer.LEASE):
                return shortest
            case StartTimer(longest=True):
                return longest
        return self._generator(server).randint(shortest, longest)
