"""Timed runs: all nodes share the virtual clock, messages and disks have latencies, and faults last for some time.

The other strategies fire timers at random. They rarely keep one fault up while the rest of the system lives through
many timeouts. Here a phase is a request or the start of a fault, and then some time. All times are sampled as multiples
of one *timeout* of the system, on a logarithmic scale.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Hashable, Sequence
from functools import partial
from typing import Final

from checker.model.faults.without import left_out
from checker.objects.runtimes.base import LOOP_TURN
from checker.runs.clock import Condition, NodeTimers, VirtualClock
from checker.runs.run import Packet, Run
from checker.simulation.guide import Guide
from checker.simulation.strategy import RandomStrategy

PAUSE, STALL, SLOW, ONE_WAY, PARTITION, SKEW, DOWN = FAULTS = range(7)
FAULT_TIMEOUTS, GAP_TIMEOUTS = (0.05, 20), (0.01, 3)  # the length of a fault, and the time between two phases
LATENCIES: Final = (0.0, 0.01, 0.03, 0.1)  # in timeouts; one for each run
JITTER: Final = (1, 1, 1, 2, 2, 5)  # times that latency
STRAGGLER_RATES: Final = (0.0, 0.02, 0.2)  # a message takes as long as a fault lasts
UNKNOWN_TIMEOUT_MS: Final = (100, 100_000)
POLLED_RATE: Final = 0.5  # of the runs on code that reads the clock: faults and gaps have the scale of such a deadline
POLLED_TIMEOUT_MS: Final = (10_000, 10_000_000)  # no pending timer tells its length
FAULT_RATES: Final = (0.2, 0.5)  # a phase starts a fault
FAULT_KINDS: Final = 3  # that a run samples
SAME_VICTIM_RATE: Final = 0.5  # faults that overlap at one node show more than those at several
REQUEST_AT_END_RATE: Final = 0.5  # a request arrives just when a fault ends
RESET_RATE: Final = 0.5  # a partition ends the connections across it, and a stalled node is restarted


class TimedStrategy(RandomStrategy):
    """Chooses the moves of one timed run. The guide's own strategy chooses the requests."""

    def __init__(self, guide: Guide, run: Run) -> None:
        super().__init__(guide, run)
        self.requests, choice = guide.strategy(run), self.random.choice
        self.requests.crash_rate, self.requests.has_own_clock = 0.0, True
        self.timeout_ms, self.ticks_per_timeout = self.log_uniform(*UNKNOWN_TIMEOUT_MS), choice((2, 5, 10))
        if guide.tick_period_ms:
            self.timeout_ms = guide.tick_period_ms * self.ticks_per_timeout
        self.background = guide.prompt_kinds(run.rules)
        self.clocked: Collection[str] = {*guide.deadline_kinds, *guide.ticks, *self.background}
        self._latency, self._disk_latency = choice(LATENCIES), choice(LATENCIES)
        self._fault_rate, self._faults = choice(FAULT_RATES), self.random.sample(FAULTS, FAULT_KINDS)
        self._victim, self._straggler_rate = self.requests.pick_victim(), choice(STRAGGLER_RATES)
        rules = run.rules
        moves_clocks = "clock" not in rules.named_environment or "clock" not in left_out(rules.system)
        self._timers = NodeTimers(run, guide.deadline_kinds, moves_clocks=moves_clocks)
        is_polled = moves_clocks and "clock" in rules.named_environment and self.chance(POLLED_RATE)
        self._polled_ms = self.log_uniform(*POLLED_TIMEOUT_MS) if is_polled else 0.0
        self.clock = VirtualClock(self._schedule_effects, timers=self._timers)
        self._ends_ms: Counter[tuple[int, Hashable]] = Counter()  # of each fault, at a node or on a link
        self._working: set[tuple[int, str]] = set()
        self._seen_moves = len(self.run.moves)

    def _duration_ms(self, timeouts: tuple[float, float]) -> int:
        return math.ceil(self.timeout_ms * self.log_uniform(*timeouts))

    def _phase_ms(self, timeouts: tuple[float, float]) -> int:
        return math.ceil(max(self.timeout_ms, self._polled_ms) * self.log_uniform(*timeouts))

    def _delay_ms(self, latency: float) -> int:
        return round(self.timeout_ms * latency) * self.random.choice(JITTER)

    def _left_ms(self, fault: int, subject: Hashable) -> int:
        return max(0, self._ends_ms[fault, subject] - self.clock.now_ms)

    # Phases

    def sample_fault_phases(self) -> Sequence[int]:
        """Return the length of the run. Recovery is tested at its end."""
        return (self.random.choice((6, 12, 24)),)

    def take_phases(self, count: int) -> None:
        """Take *count* phases."""
        self.requests.hanging = {(node, kind) for node in self.actors for kind in self.background}
        for node in self.actors:
            self._schedule_work(node)
            if self.has_ticks:
                self.clock.after(self._duration_ms((0.01, 1 / self.ticks_per_timeout)), partial(self._tick, node, 1))
        for _ in range(count):
            self.phase()
        self.requests.hanging = set()

    def phase(self) -> None:
        """Start a request or a fault, and let time pass."""
        run = self.run
        if self.chance(self._fault_rate) or not self.requests.request(self.clocked):
            self._victim = self._victim if self.chance(SAME_VICTIM_RATE) else self.requests.pick_victim()
            self._start_fault(self.random.choice(self._faults), self._victim, self._phase_ms(FAULT_TIMEOUTS))
        if lengths_ms := [left for left in self._timers.remaining_ms() if left]:
            self.timeout_ms = max(self.random.choices(lengths_ms, k=2))
        last = run.step_count + 2 * self.most_messages
        self.clock.advance(self._duration_ms(GAP_TIMEOUTS), lambda: run.step_count > last or run.checks.is_pruned)
        if self._polled_ms and not run.checks.is_pruned:  # frequent timers would take too many steps to get there
            self.clock.jump(self._phase_ms(GAP_TIMEOUTS))

    def finish(self) -> None:
        """Let the open requests end."""
        self.requests.finish()

    # Faults

    def _start_fault(self, fault: int, node: int, duration_ms: int) -> None:
        run, end_ms = self.run, self.clock.now_ms + duration_ms
        peers = self.shuffled(peer for peer in self.actors if peer != node)
        inward, outward = [(peer, node) for peer in peers], [(node, peer) for peer in peers]
        if fault in (SLOW, ONE_WAY):
            links = self.random.choice((inward, outward, inward[:1], outward[:1], inward[:1] + outward[:1]))
        else:
            links = {PARTITION: inward + outward, DOWN: inward}.get(fault, [])
        for link in links:
            self._ends_ms[SLOW if fault == SLOW else PARTITION, link] = end_ms
        self._ends_ms[PAUSE if fault == DOWN else fault, node] = end_ms
        if fault in (PAUSE, DOWN):
            self._timers.paused.add(node)
        if fault == SKEW:
            self._timers.speeds[node] = self.log_uniform(1.1, 4)
        if fault == DOWN:
            run.fire(node, "crash")
        self.clock.after(duration_ms, partial(self._end_fault, fault, node, peers))

    def _end_fault(self, fault: int, node: int, peers: Sequence[int]) -> None:
        if fault == DOWN or (fault == STALL and self.chance(RESET_RATE)):
            self.run.fire(node, "crash")
            self.run.fire(node, "restart")
        elif fault == SKEW:
            self._timers.speeds.pop(node, None)
        elif fault == PARTITION and self.chance(RESET_RATE):
            for peer in peers:
                self.run.disconnect(node, peer)
        if not self._left_ms(PAUSE, node):
            self._timers.paused.discard(node)
        if self.chance(REQUEST_AT_END_RATE):
            self.requests.request(self.clocked)

    # Ticks, messages and disks

    @property
    def has_ticks(self) -> bool:
        """True if `tick` has something to do."""
        return bool(self.guide.ticks)

    def tick(self, node: int, number: int) -> None:
        """Fire the events of the tick with this *number* at *node*."""
        for kind, gap in self.shuffled(self.guide.ticks.items()):
            if number % gap < 1:
                self.run.fire(node, kind)

    def _tick(self, node: int, number: int) -> None:
        if node not in self._timers.paused:
            self.tick(node, number)
        period_ms = self.guide.tick_period_ms or self.timeout_ms / self.ticks_per_timeout
        period_ms /= self._timers.speeds.get(node, 1)
        self.clock.after(math.ceil(period_ms * self.random.uniform(0.8, 1.2)), partial(self._tick, node, number + 1))

    def _schedule_effects(self, _until: Condition) -> None:
        """Schedule the messages and the background work that the latest steps have caused."""
        run = self.run
        for packet in run.take_sent():
            delay_ms = self._delay_ms(self._latency) if packet.target in self.actors else 0
            if self._left_ms(SLOW, packet.link):
                delay_ms += self._duration_ms((0.3, 3))
            elif packet.target in self.actors and self.chance(self._straggler_rate):
                delay_ms += self._duration_ms(FAULT_TIMEOUTS)
            self.clock.after(delay_ms, partial(self.arrive, packet))
        for move in run.moves[self._seen_moves :]:
            if move.is_step and move.actor in self.actors:
                self._schedule_work(move.actor)
        self._seen_moves = len(run.moves)

    def arrive(self, packet: Packet) -> bool:
        """Deliver *packet*, unless a fault loses or postpones it."""
        run, cut_ms = self.run, self._left_ms(PARTITION, packet.link)
        if packet not in run.flight or (cut_ms and run.drop(packet)):
            return False
        if wait_ms := cut_ms or self._left_ms(PAUSE, packet.target):
            self.clock.after(wait_ms + self._delay_ms(self._latency), partial(self.arrive, packet))
            return False
        return run.deliver_in_turn(packet)

    def _schedule_work(self, node: int) -> None:
        for kind in self.background:
            if (node, kind) not in self._working:
                self._working.add((node, kind))
                delay_ms = 0 if kind == LOOP_TURN else self._delay_ms(self._disk_latency)
                self.clock.after(delay_ms, partial(self._work, node, kind))

    def _work(self, node: int, kind: str) -> None:
        if wait_ms := self._left_ms(PAUSE, node) or self._left_ms(STALL, node):
            self.clock.after(wait_ms, partial(self._work, node, kind))
            return
        self._working.discard((node, kind))
        if self.guide.is_worth_trying(kind, self.run.states[node], self.random):
            self.run.fire(node, kind)
