"""Timed runs of a Raft. One without the event `elapse` gets the timers that the paper describes."""

from __future__ import annotations

from collections import Counter
from typing import Final

from checker.raft.features import ELAPSE, ELAPSES, EXPIRIES, FAIL_CALL
from checker.raft.simulation.hints import RaftHints
from checker.raft.view import LEADER
from checker.runs.run import Packet, Run
from checker.simulation.timed import TimedStrategy

TIMEOUT_MS: Final = 1_000
HEARTBEATS: Final = 3  # in an election timeout
COARSE_RATE: Final = 0.5  # a run uses those timers although it has `elapse`, because they take fewer events


class TimedRaftStrategy(TimedStrategy):
    """Begins with an election, since waiting for the first one shows little."""

    guide: RaftHints
    has_ticks = True

    def __init__(self, guide: RaftHints, run: Run) -> None:
        super().__init__(guide, run)
        may_elapse = ELAPSE in run.rules.kinds and run.may_spend(ELAPSES) and not self.chance(COARSE_RATE)
        self._lengths = guide.traits.tick_lengths() if may_elapse else None
        self.timeout_ms, self.ticks_per_timeout = TIMEOUT_MS, self._lengths.election if self._lengths else HEARTBEATS
        self.background = [kind for kind in self.background if kind != "timer" or not self._lengths]
        self.clocked = {*self.clocked, "timeout", "heartbeat", "expire", "tick", "timer", *EXPIRIES, ELAPSE, FAIL_CALL}
        self._silent_ticks: Counter[int] = Counter()  # since a server has heard a leader, or campaigned

    def take_phases(self, count: int) -> None:
        """Elect a leader unless there is one, and take *count* phases."""
        if not any(self.guide.view(state).role == LEADER for state in self.run.states):
            self.slow = set()
            self.begin_at(0, self.run.rules.kinds["timeout"])
            self.drain()
        super().take_phases(count)

    def tick(self, node: int, number: int) -> None:
        """Advance the clock of *node*. Its RPCs fail after about an election timeout."""
        run, view = self.run, self.guide.view(self.run.states[node])
        is_timeout = number % self.ticks_per_timeout == 0
        if self._lengths is not None:
            run.fire(node, ELAPSE)
        elif view.role == LEADER:
            run.fire(node, "heartbeat")
            if is_timeout:
                self.guide.let_time_pass(run, node, idle_rounds=1)
        else:
            self._silent_ticks[node] += 1
            if self._silent_ticks[node] == HEARTBEATS:
                self.guide.forget_leader(run, node)
            if self._silent_ticks[node] > self.random.randint(HEARTBEATS, 2 * HEARTBEATS):
                self._silent_ticks[node] = 0
                if self.guide.may_stand(node, view):
                    run.fire(node, "timeout")
        if is_timeout:
            run.fire(node, FAIL_CALL)

    def arrive(self, packet: Packet) -> bool:
        """Also restart the election timer, if the message comes from the leader."""
        if not super().arrive(packet):
            return False
        sender, receiver = (self.guide.view(self.run.states[end]) for end in packet.link)
        if sender.role == LEADER and sender.term == receiver.term:
            self._silent_ticks[packet.target] = 0
        return True
