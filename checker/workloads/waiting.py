"""Lets a service run on the virtual clock without faults, and decides when a wait has been long enough.

Messages take no time. A *round* has one tick, and lasts for the period of ticks. If that is unknown, it lasts until the
latest pending deadline of any node, or until one node has had `MOST_TIMERS`.

An unknown period can hide a hang. Suppose that each tick wrongly restarts a retry timer of 2 seconds. With a real
period of 1 second, the timer never fires. In a round of 10 seconds it does fire, and the service recovers.

A wait takes rounds until the service's `recovery_time_s` has passed, and skips no timer and no tick.

Without a stated time, a wait allows a day. Releases have promised that, so the default cannot become shorter. A day has
too many heartbeats to simulate. So the wait takes `recovery_rounds` on the real schedule, then lets the clock jump
between the rounds, and then takes as many rounds again. A jump is like a pause of all nodes. After it, the tick comes
first and the overdue timers follow by deadline, so no timer fires that a tick would have restarted. A deadline that the
code polls has no such protection, and `ServiceRecovery` repeats that wait with shorter jumps.

A jump adds no random draws, although a day has so many that rare ones come, such as `random() < 0.001`. So the rounds
after the jumps begin with extreme numbers.

A jump adds no ticks, so it cannot end a timeout that the code counts. Before a wait fails, it therefore goes on with
many rounds between two attempts, until the numbers in the nodes repeat, apart from random jitter.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain, islice, takewhile
from random import Random
from typing import Final

from checker.model.abilities import abilities_of
from checker.model.environment import RARE_DRAWS, elapse_kind
from checker.model.faults.without import left_out
from checker.objects.world.network.calls import FAIL_CALL
from checker.runs.clock import PERIOD_MS, Condition, NodeTimers, VirtualClock
from checker.runs.run import MOST_MESSAGES, Run
from checker.simulation.expiries import numbers_in_code
from checker.simulation.guide import Inconclusive
from checker.workloads.backlog import Counters, counters_in, differ_only_in_jitter, is_shrinking, sizes_in
from checker.workloads.service import RECOVERY_ROUNDS, Service

HASTY_ROUNDS, HASTY_STEPS = 12, 200
MOST_TIMERS: Final = 10
MOST_MOVES_PER_NODE: Final = 100  # between two timers; after so many, the messages count as never ceasing
MOST_IN_FLIGHT: Final = 2_000  # beyond that, messages multiply, and a probe would never get its turn
LONG_TIMER_SHARE: Final = 1 / 20  # of a wait; a timer that is longer has had too few turns
LONGEST_POLLED_MS: Final = 86_400_000
LONGEST_TICK_MS: Final = 10_000  # between two ticks without a stated period, until the clocks jump
USUAL_TICK_MS: Final = 1_000  # the same while a condition must stay true, where a long pause could end it for good
LASTING_MS: Final = 60_000  # for which a condition must stay true, unless a pending timer is longer
MOST_LASTING_TICKS: Final = 600  # in that time; each `recovers` that passes has to take them all
LEAST_ATTEMPTS: Final = 10  # of a probe in a stated time, so that a service that recovers late in it is still called
SHORT_ROUND: Final = 2  # the number of a round with few timers, in which no RPC fails
QUICK_JUMPS_MS: Final = (0, *(100 * 3**power for power in range(10)))  # they add up to almost an hour
GRADUAL_MARGIN: Final = 4  # a client backs off, so it may call long after a timeout has ended
IDLE_ROUNDS: Final = 20  # between two attempts, while a node may be counting
MOST_COUNTED: Final = RECOVERY_ROUNDS * IDLE_ROUNDS
ALWAYS_COMPARED: Final = 8  # of those attempts; later ever fewer, since reading all numbers of a large node is slow
MOST_EXTENSIONS: Final = 60  # of a wait, each by a quarter, while a backlog shrinks


def due_ticks(service: Service, random: Random, kinds: Callable[[str], bool]) -> list[tuple[int, str]]:
    """Return the node and the event of each tick in one round, in a random order. Only the *kinds* take part."""
    nodes, ticks = range(len(service.servers)), [(name, gap) for name, gap in service.timers.items() if kinds(name)]
    due = [(node, name) for name, gap in ticks for node in nodes if random.random() * gap < 1]
    random.shuffle(due)
    return due


def growing_jumps_ms(parts: int) -> Iterator[int]:
    """Yield jumps over the deadlines that code polls. Each is one of so many *parts* of the time before it."""
    total_ms = 0
    while total_ms < LONGEST_POLLED_MS:
        jump_ms = max(PERIOD_MS, total_ms // max(1, parts))
        total_ms += jump_ms
        yield jump_ms


class ServiceClock(VirtualClock):
    """The clock of *service*. *fire* tries a local event at a node.

    tick_ms: the longest round of a service with ticks, if it has one.
    limit_ms: the longest that the next round may last. With such a limit, it also takes time if nothing is due.
    rare_ms: such a round does not wait for a timer that is further away than this. An hour between two ticks would end
        a timeout that each tick restarts.
    """

    tick_ms: int | None = None
    limit_ms: int | None = None
    rare_ms: float = math.inf

    def __init__(
        self,
        service: Service,
        timers: NodeTimers,
        random: Random,
        settle: Callable[[Condition], object],
        fire: Callable[[int, str], bool],
    ) -> None:
        super().__init__(settle, timers=timers, tick=self._fire_ticks)
        self._service, self.timers, self._random, self._fire, self._fails_calls = service, timers, random, fire, False
        self.is_polled = "clock" in timers.run.rules.named_environment
        self.has_ticks = bool(service.tick_gaps)
        self.period_ms = service.tick_period_ms if self.has_ticks else None

    def _fire_ticks(self, _number: int) -> Iterator[bool]:
        def is_due(kind: str) -> bool:
            return self._fails_calls if kind == FAIL_CALL else kind not in self._service.deadline_kinds

        for node, kind in due_ticks(self._service, self._random, is_due):
            # A socket's own timeout comes on time. An early one is a fault, whose handler may repair an earlier one.
            if kind != FAIL_CALL or not any(timeout.is_of_socket for timeout in self.timers.of(node)):
                yield self._fire(node, kind)

    def take_round(self, number: int, until: Condition) -> None:
        """Take the round with this *number* in its wait, from 0, or stop when *until* holds.

        An RPC's patience has no known length, nor has a tick without a period. So they change every ten rounds, and
        neither always wins against a timer. The first rounds are short, because a counterexample shows them.
        """
        fired, remaining_ms = self.timers.fired, self.timers.remaining_ms()
        begin_ms, limit_ms, self.limit_ms = self.now_ms, self.limit_ms, None
        rare_ms = self.rare_ms if self.has_ticks and not self.period_ms else math.inf
        self._fails_calls = number < 2 or (number // 10).bit_count() == 1
        for _ in range(MOST_TIMERS if remaining_ms and number // 10 % 2 and not self.period_ms else 1):
            self.tick_after(0)
        fired.clear()
        if not self.advance(0, lambda: until() or fired.total() > MOST_MOVES_PER_NODE):
            most = min(MOST_TIMERS, number + 1)
            remaining_ms = self.timers.remaining_ms()
            length_ms = max((left_ms for left_ms in remaining_ms if left_ms <= rare_ms), default=0)
            if self.period_ms:
                length_ms, most = self.period_ms, MOST_MOVES_PER_NODE
            elif self.has_ticks and self.tick_ms is not None:
                length_ms = min(length_ms, self.tick_ms)
            elif self.has_ticks and self.is_polled and number // 10 % 2:  # or a timer sets the period of ticks
                length_ms = min(length_ms, PERIOD_MS << number % 10)
            if length_ms := min(length_ms, limit_ms or length_ms):
                self.advance(length_ms, lambda: until() or max(fired.values(), default=0) >= most)
        if limit_ms and self.now_ms == begin_ms:  # no timer is pending, or one keeps firing without a delay
            self.jump(min([limit_ms, *filter(None, self.timers.remaining_ms())]))


class ServiceWaits:
    """The waits of one recovery check in *run*. One that *is_hasty* gives up early.

    busy_since: the first move since which the messages have not ceased, or None.
    deadline_ms: the end of the current wait, if the service states its time.
    jumped_ms: the time that the clocks have jumped in the current wait.
    has_skipped_timers: the code reads those clocks, and they have jumped over ticks or timers.
    late_results: the calls from before a wait that have succeeded in it. They show that a queue moves.
    """

    def __init__(self, service: Service, run: Run, random: Random, *, is_hasty: bool) -> None:
        self._service, self._run, self._is_hasty = service, run, is_hasty
        self.clock = ServiceClock(service, NodeTimers(run, service.deadline_kinds), random, self.settle, run.fire)
        self.clock.rare_ms = LONGEST_TICK_MS
        self.busy_since: int | None = None
        self._settled_steps, self.jumped_ms, self.has_skipped_timers = -1, 0, False
        self.deadline_ms = math.inf
        self.late_results: set[int] = set()
        self._has_seen_time = abilities_of(service)._has_seen_time

    def settle(self, _until: Condition = bool) -> None:
        """Deliver the oldest message, or else do background work, until nothing is left."""
        run, background, first = self._run, self._service.background, len(self._run.moves)
        if run.step_count == self._settled_steps and self.busy_since is None:
            return

        def work() -> bool:
            return sum(run.fire(node, name) for name in background for node in run.rules.nodes) > 0

        limit = MOST_MOVES_PER_NODE * len(run.rules.nodes) if self.busy_since is None else 2 * MOST_MESSAGES
        if run.settle(limit, deliver=lambda: any(map(run.deliver_in_turn, list(run.flight))), work=work):
            self.busy_since = None
        elif len(run.flight) > MOST_IN_FLIGHT:
            raise Inconclusive
        else:
            work()  # endless messages must not starve it
            self.busy_since = first if self.busy_since is None else self.busy_since
        self._settled_steps = run.step_count

    def rounds(self) -> Iterator[None]:
        """Return an item for each round of one wait. It raises Inconclusive if a backlog shrinks and never ends."""
        time_ms, count = self._service.recovery_time_ms, self._service.recovery_rounds
        self.deadline_ms = self.clock.now_ms + (time_ms or math.inf)
        rounds = self._exact_rounds(time_ms, LEAST_ATTEMPTS) if time_ms else self._rounds_of_a_day()
        if self._is_hasty:
            last_step = self._run.step_count + HASTY_STEPS
            first = islice(rounds if time_ms else [None] * count, HASTY_ROUNDS)
            return takewhile(lambda _: self._run.step_count < last_step, first)
        return rounds

    def _exact_rounds(self, duration_ms: int, least: int) -> Iterator[None]:
        """Yield before each round of the next *duration_ms*, at *least* so often unless ticks have a period."""
        clock, end_ms = self.clock, self.clock.now_ms + duration_ms
        longest_ms = clock.period_ms or max(1, duration_ms // least)
        while clock.now_ms < end_ms:
            clock.limit_ms = min(longest_ms, end_ms - clock.now_ms)
            yield

    def pass_time(self, duration_ms: int, until: Condition) -> None:
        """Take rounds on the real schedule for *duration_ms*, or stop when *until* holds."""
        for number, _ in enumerate(self._exact_rounds(duration_ms, self._service.recovery_rounds)):
            if until():
                return
            self.clock.take_round(number, until)

    def next_attempt_ms(self) -> float:
        """Return the time at which a client calls again at the latest."""
        patience_ms = (self._service.recovery_time_ms or math.inf) / LEAST_ATTEMPTS
        return min(self.deadline_ms, self.clock.now_ms + patience_ms)

    def _rounds_of_a_day(self) -> Iterator[None]:
        count, begin_ms = self._service.recovery_rounds, self.clock.now_ms
        yield from self._with_backlog(count)
        self.clock.is_polled |= self._has_seen_time()
        has_jumped, waited_ms = self.clock.is_polled, self.clock.now_ms - begin_ms
        if self.clock.is_polled:
            yield from self._after_jumps(growing_jumps_ms(count // 4))
        for _ in range(count):
            if (longest_ms := max(self.clock.timers.remaining_ms(), default=0)) > LONG_TIMER_SHARE * waited_ms:
                has_jumped = True
                yield from self._after_jumps([longest_ms])
        if self._run.set_environment(RARE_DRAWS) or has_jumped:
            yield from self._with_backlog(count)

    def counting_rounds(self, until: Condition) -> Iterator[None]:
        """Yield for further attempts, each after `IDLE_ROUNDS`, until the numbers in the nodes repeat."""
        clock, seen, samples = self.clock, set[Counters](), list[Counters]()
        counters = partial(counters_in, self._run, has_floats=not clock.is_polled)
        is_futile = self._is_hasty or self._service.recovery_time_ms
        for number in range(0 if is_futile else self._counting_attempts()):
            if is_compared := number < ALWAYS_COMPARED or number.bit_count() == 1:
                seen.add(counters())
            for _ in range(IDLE_ROUNDS):
                if not until():
                    clock.take_round(SHORT_ROUND, until)
            if is_compared:
                samples.append(counters())
            is_over = is_compared and (samples[-1] in seen or differ_only_in_jitter(samples))
            seen.add(samples[-1])  # An attempt may change a number that the rounds set back.
            yield
            if is_over:
                return

    def _counting_attempts(self) -> int:
        """With a real server, rounds are slow and few. So add only those that a number of the program may ask for."""
        run, count = self._run, self._service.recovery_rounds
        if not abilities_of(self._service)._real_servers:
            return count
        numbers = chain(numbers_in_code(run), *counters_in(run, has_floats=False))
        return count + int(max((one for one in numbers if 0 < one <= MOST_COUNTED), default=0)) // IDLE_ROUNDS

    def quick_rounds(self) -> Iterator[None]:
        """Do `rounds`, but let the clock jump far from the start. Most services that recover at all do so soon then."""
        clock = self.clock
        may_jump = not clock.is_polled or "clock" not in left_out(self._service)
        for jump_ms in QUICK_JUMPS_MS:
            if may_jump and (clock.has_ticks or not clock.timers.remaining_ms()):
                clock.jump(jump_ms)
            yield
        yield from [None] * min(self._service.recovery_rounds, 2 * HASTY_ROUNDS)

    def outlast(self, until: Condition) -> None:
        """Let the timeouts that are running come to their end, or stop when *until* holds.

        A lease that nobody renews is still valid when the faults end. Its end may be a timer, a deadline that the code
        polls, or a number of ticks.
        """
        clock = self.clock
        # Only code that reads the clock can tell a jump from waiting. Any other code can skip to its latest timer.
        end_ms = clock.now_ms + max([LASTING_MS, *([] if clock.is_polled else clock.timers.remaining_ms())])
        gap_ms = max(clock.period_ms or USUAL_TICK_MS, LASTING_MS // MOST_LASTING_TICKS)
        ticks = min(self._service.recovery_rounds, MOST_LASTING_TICKS) * clock.has_ticks
        while (clock.now_ms < end_ms or ticks > 0) and not until():
            next_ms, ticks = min(clock.now_ms + gap_ms, end_ms), ticks - 1
            clock.take_round(SHORT_ROUND, until)
            clock.jump(next_ms - clock.now_ms)
            gap_ms *= 1 if clock.is_polled else 2
        clock.take_round(SHORT_ROUND, until)

    def watch(self, until: Condition) -> None:
        """Do `outlast` without a jump, which could itself make a condition false."""
        for _ in self._exact_rounds(LASTING_MS, self._service.recovery_rounds):
            self.clock.take_round(MOST_TIMERS - 1, until)
            if until():
                return

    def gradual_rounds(self, duration_ms: int) -> Iterator[None]:
        """Do `rounds`, but let several times *duration_ms* pass in equal jumps, shorter than its last ones."""
        count = self._service.recovery_rounds
        yield from self._with_backlog(count)
        yield from self._after_jumps([duration_ms // count + 1] * GRADUAL_MARGIN * count)
        self._run.set_environment(RARE_DRAWS)
        yield from self._with_backlog(count)

    def _after_jumps(self, jumps_ms: Iterable[int]) -> Iterator[None]:
        clock, run = self.clock, self._run
        for jump_ms in jumps_ms:
            clock.jump(jump_ms)
            if self._has_seen_time():  # A library can read the clock of a node that has no timer.
                reached = run.rules.affected_nodes(kind := elapse_kind(jump_ms), run.states)
                for node in sorted({*run.rules.nodes}.difference(reached)):
                    run.fire(node, kind)
            clock.tick_ms, self.jumped_ms = jump_ms, self.jumped_ms + jump_ms
            may_skip = clock.is_polled and not run.delays
            self.has_skipped_timers |= may_skip and (clock.has_ticks or 0 in clock.timers.remaining_ms())
            yield

    def _with_backlog(self, count: int) -> Iterator[None]:
        """Yield *count* times, and on while a backlog shrinks. Its end gets another quarter of that."""
        samples, results, quarter, self.clock.tick_ms = [], [], count // 4, None
        yield from [None] * (count - 3 * quarter)
        for _ in range(3 + MOST_EXTENSIONS):
            samples.append(sizes_in(self._run))
            results.append(len(self.late_results))
            if len(samples) > 3 and results[-4] == results[-1] and not is_shrinking(samples[1:]):
                return
            yield from [None] * quarter
        raise Inconclusive
