"""Samples the scripts of a `MaelstromTest`. Each run is a short test, with the faults that Maelstrom could inject."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import combinations
from random import Random
from typing import Any, Final, cast

from checker.engine.garbage import FREEZER
from checker.model.caveats import WALL_GAP
from checker.model.state_space import StateSpace
from checker.objects.runtimes.threads.runtime import GRANULARITY_GAPS
from checker.objects.steps.clock_keys import MERGED_TIMES_GAP
from checker.objects.world.time_jumps import CLOCK_GAP, PLAIN_TIME_GAP
from checker.runs.run import Run
from checker.simulation.guide import Guide, Inconclusive, Stuck
from checker.simulation.portfolio import Recipe, RunPortfolio
from checker.simulation.recovery import FaultEnding
from checker.simulation.strategy import RandomStrategy
from checker.simulation.variants import Variation
from checker.workloads.clients import OK, WAITING, CallOutcome
from checker.workloads.guide import ServiceGuide
from checker.workloads.maelstrom.preemption import SEEDS
from checker.workloads.maelstrom.protocol import JsonMessage
from checker.workloads.maelstrom.recovery import PATIENT_EVERY, FinalReads
from checker.workloads.maelstrom.script import BeginStep, CallStep, PartitionStep, ScriptPlayer, WaitStep, call_count
from checker.workloads.maelstrom.system import MaelstromTest
from checker.workloads.service import CALLS

LEAST_CALLS: Final = 8
FIRST_LONG_RUN, LONG_RUN_EVERY = 8, 100
"""Long runs are for ids that collide, counters that wrap and buffers that fill. See `ScriptPortfolio`."""
FIRST_LONG_STEPS, FIRST_LONG_CALLS, GROWTH = 10_000, 500, 3
FIRST_LONG_PARTITION, LONG_PARTITION_EVERY = 5, 10
"""These runs have one partition, as long as the flags allow. They are for retries that give up."""
REPEATED_VALUES_EVERY: Final = 3  # runs, but no long one: its history would be slow to check
IDLE_MS: Final = 1_000  # of a long wait, between two looks at its cost
DOUBLING_RATE: Final = 0.4  # of the calls of a run, again and again; below a half, short runs get most of the time
FIRST_STEPS, MOST_STEPS_PER_NODE = 1_800, 6_000
"""The limit for the calls of a short run. It grows with the search, so that a slow node gets several runs too."""
GARBAGE_FACTOR: Final = 6  # a step leaves so many times more garbage than one of plain objects
# Each run samples one of each.
BURST_RATES: Final = (0.0, 0.3, 0.6)  # a call follows the last one at once
NEMESIS_RATES: Final = (0.1, 0.3)  # a partition begins or ends before a call
PAUSE_RATES: Final = (0.0, 0.0, 0.1, 0.3)  # after a call in a partition, so that the timeouts of the nodes expire
RIVAL_RATE: Final = 0.5  # a call goes to a node that is still busy with another one, if a client is free for that
RETRY_MS: Final = 500  # between the calls to a service that is still starting


class MaelstromGuide(ServiceGuide):
    """Keeps all searches of *test* within Maelstrom's fault model."""

    portfolio = "checker.workloads.maelstrom.guide:ScriptPortfolio"
    shrinker = "checker.workloads.maelstrom.shrink:ScriptShrinker"
    has_exhaustive_part = begins_with_short_runs = False
    # All runs are timed, and the fault model says where threads are preempted.
    moot_gaps = (CLOCK_GAP, WALL_GAP, PLAIN_TIME_GAP, MERGED_TIMES_GAP, *GRANULARITY_GAPS)
    least_runs = 5  # together they have about as many calls as a short test of Maelstrom

    def __init__(self, test: MaelstromTest) -> None:
        super().__init__(test)
        self.tests_recovery, self._test = test.workload.converges, test
        self.reach: dict[str, int] = {}  # the strategy of each run fills a new one
        self.least_availability = test.least_availability

    def latest_reach(self) -> Mapping[str, int]:
        """Return the calls of the latest run, its duration and its longest partition, all before the final reads."""
        return self.reach

    def succeeded_operations(self, run: Run) -> Collection[str]:
        """Return the operations with a result in *run*."""
        return {end.request.name for end in run.outputs if isinstance(end, CallOutcome) and end.outcome == OK}

    def call_outcomes(self, run: Run) -> Counter[bool]:
        """Leave out the final reads, which would be a far larger share of a short run than of Maelstrom's test."""
        ends = [end for end in run.outputs if isinstance(end, CallOutcome)]
        return Counter(end.outcome == OK for end in ends[: self.reach.get("calls", 0)])

    def message_counts(self, run: Run) -> tuple[int, int, int]:
        """Count as Maelstrom does: lost messages, those of the setup, and the final reads are included."""
        test = self._test
        sent = [(move.message, move.actor) for move in run.moves if move.has_message]
        sent += [(packet.message, packet.target) for packet in run.flight]
        # Maelstrom goes by `src`, so a request that a node forwards in the client's name is a message of the client.
        between_servers = sum(
            isinstance(message, JsonMessage) and test.clients.keys().isdisjoint((message.src, test.actors[target]))
            for message, target in sent
        )
        return call_count(run), len(sent) + 2 * len(test.setup_requests) * len(test.servers), between_servers

    def unreached(self, reach: Mapping[str, int]) -> Sequence[str]:
        """Return a warning unless runs and partitions were as long as in a test of Maelstrom."""
        test, gaps = self._test, []
        if (calls := reach.get("calls", 0)) < test.most_calls:
            gaps.append(f"the longest run had {calls:,} of the {test.most_calls:,} calls")
        asked_ms = {"run": test.time_limit_ms, "partition": test.longest_partition_ms if test.has_partitions else 0}
        for name, most_ms in asked_ms.items():
            if (reached_ms := reach.get(name, 0)) < most_ms:
                gaps.append(f"the longest {name} lasted {reached_ms // 100 / 10:g} of the {most_ms / 1000:g} s")
        warning = (
            f"the flags ask for more than the search reached: {'; '.join(gaps)}. A bug may need more: runs get longer "
            "with --limit time=S and --runs"
        )
        return [warning] if gaps else []

    def strategy(self, run: Run) -> RandomStrategy:
        """Sample the rates of *run*."""
        return ScriptStrategy(self, run)

    def needed_to_recover(self) -> Collection[str]:
        """Return the budget of the final reads."""
        return [CALLS]

    def unchecked(self, space: StateSpace) -> Mapping[str, str]:
        """Return nothing for a workload without final reads."""
        return super().unchecked(space) if self.tests_recovery else {}

    def draw_ending(self, random: Random, *, is_last: bool) -> FaultEnding:
        """Return an end of the faults that loses no message."""
        return FaultEnding(loses_messages=False, gone=None, seed=random.randrange(SEEDS))

    def recovers_quickly(self, run: Run, ending: Any) -> bool:
        """Return False: the early reads of `FinalReads` are its short form."""
        return False

    def recovery_problem(self, run: Run, ending: Any, *, is_hasty: bool = False) -> Stuck | None:
        """Return what is wrong with the final reads after *run*, or None."""
        return FinalReads(run, ending).problem()


class ScriptPortfolio(RunPortfolio):
    """Gives all runs to the guide's strategy, since the others delay and lose messages at will.

    The runs 8, 24, 72 ... are long. Each may cost three times as much as the last, so their share stays the same.
    Each hundredth run is as long as the first of them.
    """

    def next(self, number: int, *, is_audited: bool, needs_recovery: bool = False) -> Recipe:
        """Return the recipe of a short or a long run."""
        scale = 1
        while scale * FIRST_LONG_RUN < number:
            scale *= GROWTH
        if scale * FIRST_LONG_RUN != number:
            scale = 1 if number % LONG_RUN_EVERY == FIRST_LONG_RUN else 0
        return Recipe("", Variation(), partial(ScriptStrategy, number=number, scale=scale))

    def on_end(self, recipe: Recipe, events: int) -> None:
        """Bring the next garbage collection nearer. A finished run is cyclic garbage, with all its modules."""
        FREEZER.count_steps(GARBAGE_FACTOR * events)


class ScriptStrategy(RandomStrategy):
    """Chooses the script of the run with this *number*. A phase is a call, and the time until the next one.

    With a *scale*, the run is long, and may cost so many times as much as the first long one.
    """

    is_brief = True  # so each run has final reads

    def __init__(self, guide: Guide, run: Run, number: int = 1, scale: int = 0) -> None:
        super().__init__(guide, run)
        run.choice_rate, choice = 0.0, self.random.choice
        self._seed = self.random.randrange(1, SEEDS) if number else 0
        self._player = ScriptPlayer(run, self._seed)
        self._test = test = self._player.test
        self._burst_rate, self._pause_rate = choice(BURST_RATES), choice(PAUSE_RATES)
        self._nemesis_rate = choice(NEMESIS_RATES) if test.has_partitions else 0.0
        repeats_values = not scale and number % REPEATED_VALUES_EVERY == 1
        self._templates = test.workload.draw_templates(self.random, repeats_values=repeats_values)
        self._cut_ms = self._heal_ms = self._end_ms = 0
        self._reach = cast(MaelstromGuide, guide).reach = {"partition": 0}
        self._has_long_partition = test.has_partitions and number % LONG_PARTITION_EVERY == FIRST_LONG_PARTITION
        if self._has_long_partition:
            self._nemesis_rate = self._pause_rate = 0.0
        # The first run has a single write. If its messages multiply, no longer run would ever end.
        self._is_first = test.workload.converges and number == 0 and test.rate
        self._scale, self._most_calls = scale, test.most_calls
        if not (scale and test.workload.is_unordered):  # checking a history takes quadratic time
            self._most_calls = min(test.most_calls, round(FIRST_LONG_CALLS * max(1, scale) ** 0.5))
        if scale:
            self._burst_rate, self._pause_rate = max(BURST_RATES), 0.0
            self._nemesis_rate *= LEAST_CALLS / max(LEAST_CALLS, self._most_calls // 4)

    def adjust_ending(self, ending: Any) -> Any:
        """Give the first run the whole quiet period. Long runs get it too, since their messages are counted."""
        if self._scale:
            return ending._replace(seed=ending.seed - ending.seed % PATIENT_EVERY)
        return ending._replace(seed=0) if self._is_first else ending

    def sample_fault_phases(self) -> Sequence[int]:
        """Return the number of calls."""
        # A history without final reads needs more calls to show a mistake.
        count = LEAST_CALLS if self._test.workload.converges else 4 * LEAST_CALLS
        while count < self._most_calls and self.chance(DOUBLING_RATE):
            count *= 2
        most = self._most_calls
        return (most if self._scale else min(most, self.random.randint(count // 2, count)),)

    def take_phases(self, count: int) -> None:
        """Make *count* calls, and let them end."""
        player = self._player
        with suppress(Inconclusive):  # the recovery check raises it again
            if self.run.rules.start is None:
                player.play(BeginStep(self._seed))
            self._end_ms = player.clock.now_ms + self._test.time_limit_ms
            if self._is_first:
                write = [template for template in self._templates if template[0] != "read"][-1]
                self._play_and_measure(CallStep(player.clients[0], write, str(self._test.servers[0])))
                return
            while count and not self._test.workload.converges and not self._clients_with(OK) and self._has_time():
                self._call()
                self._wait(0 if self._clients_with(OK) else RETRY_MS)
            steps = self._scale * FIRST_LONG_STEPS or max(FIRST_STEPS, self.run.counts.moves // 4)
            last_step = self.run.step_count + steps
            if self._has_long_partition:
                self._take_long_partition(count, last_step)
            else:  # with a rate of 0, phases of about a second have no call
                self._take_calls(count or self._test.time_limit_ms // 1000, last_step)
            if self._scale or not count:
                self._idle_until(self._end_ms, last_step)
            wait_ms = 1
            while self._clients_with(WAITING) and wait_ms < 2 * self._test.client_timeout_ms:
                self._wait(wait_ms)
                wait_ms *= 2

    def _take_calls(self, count: int, last_step: int) -> None:
        for _ in range(count):
            if self.run.step_count >= last_step or not (self._scale or self._has_time()):
                break
            self.phase()

    def _take_long_partition(self, count: int, last_step: int) -> None:
        """Make calls early in a partition. Later ones could repair a loss, so they only stand in for final reads."""
        later = 0 if self._test.workload.converges else count // 2
        self._toggle_partition()
        self._take_calls(count - later, last_step)
        self._idle_until(self._cut_ms + self._test.longest_partition_ms, last_step)
        self._take_calls(later, last_step)

    def _idle_until(self, end_ms: int, last_step: int) -> None:
        while (left_ms := end_ms - self._player.clock.now_ms) > 0 and self.run.step_count < last_step:
            self._wait(min(left_ms, IDLE_MS))

    def _toggle_partition(self) -> None:
        self._cut_ms = self._player.clock.now_ms
        self._heal_ms = self._cut_ms + round(2 * self._test.nemesis_interval_ms)
        self._player.play(PartitionStep() if self.run.cut else self._draw_partition())

    def _play_and_measure(self, step: CallStep | WaitStep) -> None:
        self._player.play(step)
        reach, now_ms = self._reach, self._player.clock.now_ms
        reach["run"] = now_ms - (self._end_ms - self._test.time_limit_ms)
        if isinstance(step, CallStep):
            reach["calls"] = reach.get("calls", 0) + 1
        if self.run.cut:
            reach["partition"] = max(reach["partition"], now_ms - self._cut_ms)

    def _has_time(self) -> bool:
        return self._player.clock.now_ms < self._end_ms and self.run.step_count < MOST_STEPS_PER_NODE * len(self.actors)

    def _clients_with(self, outcome: str) -> list[int]:
        return [client for client in self._player.clients if self._player.state_of(client).outcome == outcome]

    def phase(self) -> None:
        """Let the nemesis act sometimes, call an operation, and wait."""
        player, test, random = self._player, self._test, self.random
        if self.chance(self._nemesis_rate):
            self._toggle_partition()
        if test.rate:
            self._call()
        if self.run.cut and self.chance(self._pause_rate):
            wait_ms = 2 * test.nemesis_interval_ms * random.random() ** 3
        else:
            most_ms = 2000 / (test.rate or 1)
            wait_ms = 0 if self.chance(self._burst_rate) else random.uniform(0, most_ms) / (1 - self._burst_rate)
        self._wait(round(wait_ms if self._scale else min(wait_ms, self._end_ms - player.clock.now_ms)))

    def _call(self) -> None:
        """Let a client call its own node. All operations are equally frequent."""
        clients, nodes, choice = self._player.clients, self._test.servers, self.random.choice
        busy, name = self._clients_with(WAITING), choice(list(self._test.workload.rpcs))
        idle = [client for client in clients if client not in busy]
        busy_nodes = {client % len(nodes) for client in busy}
        rivals = [client for client in idle if client % len(nodes) in busy_nodes]
        client = choice(rivals if rivals and self.chance(RIVAL_RATE) else idle or busy)
        template = choice([template for template in self._templates if template[0] == name])
        self._play_and_measure(CallStep(client, template, str(nodes[clients.index(client) % len(nodes)])))

    def _wait(self, duration_ms: int) -> None:
        """Let time pass. No partition lasts longer than two intervals of the nemesis."""
        left_ms = max(0, self._heal_ms - self._player.clock.now_ms)
        if self.run.cut and duration_ms > left_ms:
            self._wait(left_ms)
            self._player.play(PartitionStep())
            duration_ms -= left_ms
        if duration_ms > 0:
            self._play_and_measure(WaitStep(duration_ms))

    def _draw_partition(self) -> PartitionStep:
        """Cut off a minority, or form a ring in which each node sees another majority."""
        nodes, count = self.shuffled(self.actors), len(self.actors)
        size = self.random.choice((1, max(1, count // 3), count // 2, 0 if count > 3 else 1))
        if size:
            return PartitionStep(((tuple(sorted(nodes[:size])), tuple(sorted(nodes[size:]))),))
        reach = (count // 2 + 1) // 2
        far = [(left, right) for left, right in combinations(range(count), 2) if reach < right - left < count - reach]
        return PartitionStep(tuple(((nodes[left],), (nodes[right],)) for left, right in far))
