"""Searches the runs near a saved counterexample for its violation, after the code has changed.

`_Follower` chooses the moves of a sampled run by the saved steps. If a step does not apply, it tries other moves until
the step does: an added round trip, a renamed message, one more tick. Each run begins at the first saved step, because
the cause of a divergence can lie before the line that shows it. The search has these stages:

1. Follow the saved steps, also with the events that another release meant by them.
2. On asyncio or threads, follow them with the timers and turns that a new wait in the code needs.
3. Follow them with other counts (`checker/traces/counts.py`).
4. If a line has diverged, follow a part of them, and continue at random.
5. Run an ordinary random simulation, with the budgets that the saved steps use.

No run has more crashes, disk faults or duplicates than the counterexample, because a system may tolerate only so many.
Only a repeated retry may lose more messages or connections. All runs stay within the bounds of the search that found
the counterexample, and only a failure with its signature counts. The search is seeded and counts steps, so its result
is the same on every machine, unless a slow system uses up `MOST_CPU_S`.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, islice, repeat
from random import Random
from typing import Final, NamedTuple, TypeAlias, TypeVar, cast

from attrs import define, evolve, field, frozen

from checker.engine.search_clock import REAL_CLOCK, SearchClock
from checker.model.abilities import abilities_of
from checker.model.describing.debugging import DEBUGGING
from checker.model.describing.tracebacks import failure_kind
from checker.model.environment import is_environment
from checker.model.faults.table import NODE_FAULT_BUDGETS
from checker.model.forward import FORWARD
from checker.model.live import TimeIsUp
from checker.model.preemption import HELD, holds_thread
from checker.model.scripted_events import replayable_kinds, scripted_kinds
from checker.model.state_space import DISCONNECTS, DROPS, DUPLICATES, Action, StateSpace
from checker.model.step_runner import DETERMINISTIC_STEP, NO_HANDLER_ERROR, UNCHANGED_INPUT
from checker.model.system import Bounds, Event, Local, kinds_by_name
from checker.model.system_info import crash_effects_of
from checker.objects.ground.redirects import original
from checker.objects.runtimes.base import LOOP_TURN, TIMER
from checker.runs.moves import LOCAL, Move
from checker.runs.nodes import SavedNodes
from checker.runs.replaying import raising_choice, similar_choices, similar_packets, split_choice
from checker.runs.run import Found, MoveCounts, Packet, Run, RunEnds
from checker.simulation import NO_BOUND
from checker.simulation.alarm import Alarm
from checker.simulation.guide import Guide, guide_of
from checker.simulation.ledger import WALL_FACTOR
from checker.simulation.strategy import RandomStrategy
from checker.simulation.variants import Mode, SimulationConfig, Variant, Variation
from checker.stored.traces import exception_type
from checker.traces.counts import CountVariants
from checker.traces.fitting import counted
from checker.traces.matching import (
    DELIVER,
    DISCONNECT,
    DROP,
    DUPLICATE,
    EVENT,
    MESSAGE_VERBS,
    SavedBounds,
    SavedStep,
    StepMatcher,
)
from checker.traces.replay import Properties
from checker.traces.signature import is_other_bug

MOST_CPU_S: Final = 20  # of one search; the budgets of steps do not bound the time of a step
GUIDED_STEPS, RANDOM_STEPS = 3_000, 1_000
UNCHANGED_STEPS: Final = 300  # if every line still applies; the violation may only come a few steps later
SIMULATED_PHASES: Final = (4, 8, 16)  # one for each run
WAITING_STEPS, COUNT_STEPS, SIMULATED_STEPS = 1_500, 1_500, 500
MOST_HOLDS: Final = 12  # places at which a saved hold of a thread is tried, after a new wait
SLOW_STEP_COST: Final = 5  # steps that a new one on asyncio or threads adds at least; it replays a node's history
MOST_COUNTED_RUNS: Final = 16  # of one kind of variant, that a caller continues with a recovery check
MOST_REPEATS: Final = 100  # of an event, until the next saved step applies
LEAST_COST: Final = 20  # steps that a run counts as, or a tiny system would repeat the same runs a thousand times
MOST_DETOURS: Final = 8  # other moves before a saved step is skipped
DETOUR_RATES: Final = (0.0, 0.0, 0.1, 0.3)  # one for each run: the chance to deviate where the saved step would apply
HEARTBEAT: Final = "heartbeat"  # it is no fault, so it may happen although the counterexample has none
_TIMER_NAME: Final = re.compile(r"tick(?!et)|timer|timeout|heartbeat|retry")
_NETWORK_FAULTS: Final = {DROP: DROPS, DUPLICATE: DUPLICATES, DISCONNECT: DISCONNECTS}
_NODE_FAULTS: Final = NODE_FAULT_BUDGETS | {"time_jumps"}

T = TypeVar("T")
_Strategy: TypeAlias = Callable[[Run], object]  # it chooses the moves of one run


class _WaitPlan(NamedTuple):
    """An actor takes at `most` so many events of `kinds` in a row if a step does not apply, or after each one."""

    kinds: tuple[str, ...]
    most: int
    is_eager: bool


_WAIT_PLANS: Final = [
    _WaitPlan(kinds, most, is_eager)
    for kinds in ((TIMER,), (TIMER, LOOP_TURN))
    for most, is_eager in ((1, True), (64, False), (4, True), (32, True))
]


@define
class NearbyEffort:
    """The steps and the finished `runs` of one search. `cut_by` names the limit that has ended it early."""

    counts: MoveCounts = field(factory=MoveCounts)
    runs: int = 0
    cut_by: str | None = None
    _alarm: Alarm = field(init=False)

    def limited(self, search: Callable[[], T]) -> T | None:
        """Return the result of *search*, or None if a limit ends it. That may happen in the middle of a step."""
        cpu, wall = original(REAL_CLOCK.cpu), original(REAL_CLOCK.wall)
        cpu_s, wall_s = cpu(), wall()
        self.counts.wall = lambda: max(cpu() - cpu_s, (wall() - wall_s) / WALL_FACTOR)
        self.counts.end_s = MOST_CPU_S
        self._alarm = Alarm(SearchClock.of(self.counts.wall), MOST_CPU_S)
        with suppress(TimeIsUp), self._alarm:
            return search()
        self.cut_by = self.cut_by or "time"
        return None

    def set_alarm(self, *, is_on: bool) -> None:
        """Turn the alarm on or off. It must not ring while a failure is confirmed, or the test would pass."""
        self._alarm.end_s = self.counts.end_s if is_on else math.inf

    def __str__(self) -> str:
        return (
            f"the search near the saved run was cut by its limit of {self.cut_by}, after {self.counts.moves:,} steps "
            f"and {counted(self.runs, 'finished run')}; `raftframe check` searches further"
        )


@frozen
class NearbyResult:
    """The `actions` of the run that was found in `space`, or None, and the number of `steps` of all runs."""

    actions: tuple[Action, ...] | None
    steps: int
    space: StateSpace

    def __str__(self) -> str:
        if self.actions is None:
            return f"a search of {self.steps:,} steps near the saved run has not found the violation"
        return "a run near the saved one still fails"


@frozen(kw_only=True)
class NearbySearch:
    """The runs of `space` near the saved `steps`, which decide the budgets as far as `bounds` allow.

    Some checks can fail correct code in other runs. For those, a search `only_waits_longer`: its runs with other
    counts lack no saved step, and repeat no event with a budget unless that is a timer.
    """

    space: StateSpace
    properties: Properties
    steps: Sequence[SavedStep]
    matcher: StepMatcher
    bounds: SavedBounds = field(factory=dict)
    only_waits_longer: bool = False
    effort: NearbyEffort = field(factory=NearbyEffort)
    actors: SavedNodes = field(init=False)
    fixed_events: frozenset[str] = field(init=False)

    @actors.default
    def _make_actors(self) -> SavedNodes:
        return SavedNodes.of(self.space, keeps_all=True)

    @fixed_events.default
    def _find_fixed_events(self) -> frozenset[str]:
        """Return the events that no run has more often than the saved one, such as the faults of a node."""
        system = self.space.system
        named = {"crash", "restart", *crash_effects_of(system)}
        if self.only_waits_longer:
            named |= {kind.name for kind in system.local_kinds if kind.budget and not _TIMER_NAME.search(kind.name)}
        return frozenset(kind.name for kind in system.local_kinds if kind.name in named or kind.budget in _NODE_FAULTS)

    def find_violation(
        self, names: Iterable[str], reason: str = "", signature: str = "", *, has_diverged: bool
    ) -> NearbyResult:
        """Search for a violation of a property in *names* that has the saved *signature*, if the file has one.

        For an exception, that is one with the type in the saved *reason*. If there is none, return another violation.
        """
        muted, others = self._checked() - {*names}, list[tuple[tuple[Action, ...], StateSpace]]()
        excused = set[tuple[str, str]]()  # Later runs continue past these failures, which could hide the saved one.

        def follow(run: Run) -> None:
            follower = _Follower(run, self.steps, self, run.random.choice(DETOUR_RATES))
            follower.follow()
            follower.finish()

        def follow_exactly(steps: Sequence[SavedStep], run: Run) -> None:
            _Follower(run, steps, self).follow_strictly()

        def simulate(run: Run) -> None:
            prefix = self.steps[: run.random.randint(0, len(self.steps))]
            while prefix and is_environment(prefix[-1].kind):  # time must pass at all nodes, or at none
                prefix = prefix[:-1]
            _Follower(run, prefix, self).follow()
            strategy = RandomStrategy(cast(Guide, run.rules.guide), run)
            strategy.repeats_requests = self._repeats_requests
            strategy.take_phases(len(self.steps) - len(prefix) + 1)

        def simulate_anew(run: Run) -> None:
            strategy = cast(Guide, run.rules.guide).strategy(run)
            strategy.repeats_requests = self._repeats_requests
            strategy.write_faults.begin_run()
            strategy.take_phases(run.random.choice(SIMULATED_PHASES))

        def violates(choose: _Strategy, run: Run) -> bool:
            run.checks.excused = excused
            try:
                choose(run)
            except Found as found:
                types = "", exception_type(found.reason)
                is_same_type = found.name != NO_HANDLER_ERROR or exception_type(reason) in types
                if is_same_type and not is_other_bug(found.reason, signature):
                    return True
                excused.add((found.name, failure_kind(found.reason)))
                others.extend([] if others else [(tuple(run.actions()), space)])
            self.effort.runs += 1
            return False

        has_runtime = LOOP_TURN in kinds_by_name(self.space.system)
        cost = max(SLOW_STEP_COST, len(self.steps) // 2) * has_runtime  # a longer run has longer histories
        stages: list[tuple[Iterable[_Strategy], StateSpace, int]] = [
            ([partial(follow_exactly, steps) for steps in self._other_readings()], self._bounded(1), NO_BOUND),
            (repeat(follow), self._bounded(1 + has_diverged), GUIDED_STEPS if has_diverged else UNCHANGED_STEPS),
            (self._with_waits(), self._bounded(1, unbounded=[TIMER] * has_diverged), WAITING_STEPS * has_runtime),
            (self._with_other_counts(), self._bounded(NO_BOUND, losses=NO_BOUND), COUNT_STEPS),
            (repeat(simulate), self._bounded(1), RANDOM_STEPS if has_diverged else 0),
            (repeat(simulate_anew), self._bounded(NO_BOUND), SIMULATED_STEPS),
        ]
        for strategies, space, budget in stages[:2] if self.bounds == "saved" else stages:
            attempts = (partial(violates, choose) for choose in strategies)
            if (actions := self._sample(space, attempts, budget, muted, cost)) is not None:
                break
        actions, space = others[0] if actions is None and others else (actions, space)
        return NearbyResult(actions, self.effort.counts.moves, space)

    def find_whole_run(self) -> NearbyResult:
        """Search for a run in which every saved step applies, for a check that only the caller can make.

        Such a check may rely on a partition, so the run uses only the links of the saved steps.
        """
        space = self._bounded(1, has_saved_links=True)

        def applies(run: Run) -> bool:
            return _Follower(run, self.steps, self).follow()

        actions = self._sample(space, repeat(applies), GUIDED_STEPS, self._checked())
        return NearbyResult(actions, self.effort.counts.moves, space)

    def closest_runs(self, count: int) -> Iterator[tuple[Run, bool]]:
        """Yield up to *count* runs for the caller to continue, each with whether all saved steps have applied.

        The first takes only the saved steps. `space` must have the bounds of whatever follows them.
        """
        for number, run in enumerate(islice(self._open_runs(), count)):
            follower = _Follower(run, self.steps, self)
            is_whole = follower.follow() if number else follower.follow_strictly()
            follower.lose_dropped()
            yield run, is_whole

    def runs_with_other_counts(self) -> Iterator[Run]:
        """Yield the runs of the likeliest other counts, for the caller to continue as those of `closest_runs`."""
        for steps, run in zip(self._likeliest_variants(), self._open_runs(), strict=False):
            follower = _Follower(run, steps, self)
            follower.follow_strictly(is_patient=True)
            follower.lose_dropped()
            yield run

    def find_counted_run(self, number: int) -> NearbyResult:
        """Return the run with this *number* among `runs_with_other_counts`, for a check that only the caller makes."""

        def follow(steps: Sequence[SavedStep], run: Run) -> bool:
            _Follower(run, steps, self).follow_strictly(is_patient=True)
            return True

        space = self._bounded(NO_BOUND, losses=NO_BOUND)
        attempts = [partial(follow, steps) for steps in self._likeliest_variants()[number : number + 1]]
        return NearbyResult(
            self._sample(space, attempts, COUNT_STEPS, self._checked()), self.effort.counts.moves, space
        )

    def _likeliest_variants(self) -> list[list[SavedStep]]:
        counts = self._count_variants()
        variants = counts.likeliest(MOST_COUNTED_RUNS)
        if self.only_waits_longer:
            every = chain([list(self.steps)], counts.likely(), counts.others())
            variants = islice((steps for steps in every if len(steps) >= len(self.steps)), MOST_COUNTED_RUNS)
        return [*self._other_readings(), *variants]

    def _other_readings(self) -> list[list[SavedStep]]:
        """Return the saved steps as another release meant them, if that differs."""
        others = abilities_of(self.space.system)._other_meanings()
        steps = [evolve(one, kind=others.get(one.kind, one.kind)) if one.verb == EVENT else one for one in self.steps]
        return [] if steps == [*self.steps] else [steps]

    def _open_runs(self) -> Iterator[Run]:
        """Yield runs of `space` that have just begun, and which only an exception ends."""
        variant, random, muted = self._variant(self.space), Random(0), self._checked() - {NO_HANDLER_ERROR}
        while True:
            run = variant.new_run(Mode.STEPPED, 0, random, muted, MoveCounts())
            run.begin()
            yield run

    def _variant(self, space: StateSpace) -> Variant:
        config = SimulationConfig(space=space, properties=self.properties)
        variant = Variant(config, Variation(), may_be_live=False)
        variant.saved_nodes = self.actors
        return variant

    def _with_waits(self) -> Iterator[_Strategy]:
        has_held = False

        def follow(plan: _WaitPlan, hold: int | None, run: Run) -> None:
            nonlocal has_held
            follower = _Follower(run, self.steps, self)
            has_held = follower.follow_with_waits(plan, hold)
            follower.finish()

        for plan in _WAIT_PLANS:
            yield partial(follow, plan, None)
            for hold in range(MOST_HOLDS * any(holds_thread(step.choice) for step in self.steps)):
                yield partial(follow, plan, hold)
                if not has_held:
                    break

    def _with_other_counts(self) -> Iterator[_Strategy]:
        def follow(steps: Sequence[SavedStep], run: Run, *, is_patient: bool = False) -> None:
            follower = _Follower(run, steps, self)
            follower.follow_strictly(is_patient=is_patient)
            follower.finish()

        variants = self._count_variants()
        yield partial(follow, self.steps, is_patient=True)
        yield from (partial(follow, steps) for steps in chain(variants.likely(), variants.others()))

    def _count_variants(self) -> CountVariants:
        return CountVariants(self.steps, [kind.name for kind in self.space.system.local_kinds], self.fixed_events)

    @property
    def _repeats_requests(self) -> bool:
        """True if the saved steps duplicate a request. A service need not survive that just as any other duplicate."""
        clients = {*map(str, abilities_of(self.space.system)._client_names)}
        return any(step.verb == DUPLICATE and step.source in clients for step in self.steps)

    def _checked(self) -> set[str]:
        return {NO_HANDLER_ERROR, DETERMINISTIC_STEP, UNCHANGED_INPUT, *self.properties.names}

    def _bounded(
        self, repeats: int, *, losses: int = 1, unbounded: Iterable[str] = (), has_saved_links: bool = False
    ) -> StateSpace:
        """Return the space with the budgets of the saved steps: once for faults, and else *repeats* times.

        The budgets of lost messages and connections are there *losses* times. The *unbounded* events are free.
        None of this exceeds `bounds`. If the space *has_saved_links*, all others are blocked.
        """
        system, faults = self.space.system, self.space.network_rules.faults
        budgets = {kind.name: kind.budget for kind in replayable_kinds(system, (step.kind for step in self.steps))}
        local = Counter(budgets[step.kind] for step in self.steps if step.verb == EVENT)
        local.update(name for step in self.steps if (name := _NETWORK_FAULTS.get(step.verb)) in faults)
        factors = {budgets[kind]: 1 for kind in self.fixed_events} | {DUPLICATES: 1, DROPS: losses, DISCONNECTS: losses}
        bounds = {name: min(NO_BOUND, count * factors.get(name, repeats)) for name, count in local.items()}
        free = [*unbounded, *guide_of(system).background, *([HEARTBEAT] if repeats > 1 else [])]
        bounds |= {budgets.get(kind): NO_BOUND for kind in free}
        most, blocked = self.bounds, self.space.blocked
        if most == "saved" or has_saved_links:
            used, actors = [{step.source, step.target} for step in self.steps if step.verb == DELIVER], system.actors
            blocked |= {(a, b) for a in actors for b in actors if a != b and {str(a), str(b)} not in used}
        if most == "saved":
            most = {name: 0 for name in bounds if name}
        # The saved steps always fit. Those that a scenario took before its search may exceed the bounds.
        named = {name: min(count, max(most.get(name, count), local[name])) for name, count in bounds.items() if name}
        checked = self.properties
        return evolve(
            self.space, bounds=Bounds(named), blocked=blocked, monitors=checked.monitors, step_rules=checked.step_rules
        )

    def _sample(
        self,
        space: StateSpace,
        attempts: Iterable[Callable[[Run], bool]],
        budget: int,
        muted: set[str],
        new_step_cost: int = 0,
    ) -> tuple[Action, ...] | None:
        """Return the actions of the first run for which its attempt returns True, within a *budget* of steps.

        A step that no earlier run has taken spends *new_step_cost* more, once there have been as many as are saved.
        """
        variant, random, known = self._variant(space), Random(0), max(self.actors.computed, len(self.steps))

        def is_spent() -> bool:
            return budget <= new_step_cost * max(0, self.actors.computed - known)

        def end_if_spent(*_step: object) -> None:
            if is_spent():
                raise RunEnds

        for is_found in attempts:
            if is_spent():
                break
            run = variant.new_run(Mode.STEPPED, 0, random, muted, self.effort.counts)
            run.on_step = end_if_spent
            with suppress(RunEnds), DEBUGGING.quietly(), FORWARD:
                run.begin()
                if is_found(run):
                    return tuple(run.actions())
            budget -= max(len(run.moves), len(self.steps), LEAST_COST)
        return None


def _file_of(choice: str) -> str:
    """Return where the outcome with *choice* holds a thread, without the line, which an edit may have moved."""
    return re.sub(r":\d+", "", choice.partition(HELD)[2])


class _Follower:
    """Chooses the moves of *run* by the saved *steps*.

    An edit changes all messages of a type in the same way. So a run decides once how it reads the steps: whether their
    words still count, and whether each type that they do not name is new, renamed, or left in flight on purpose.
    """

    def __init__(self, run: Run, steps: Sequence[SavedStep], search: NearbySearch, detour_rate: float = 0.0) -> None:
        self._run, self._steps, self._matcher, self._random = run, steps, search.matcher, run.random
        self._fixed_events = search.fixed_events
        self._kinds = run.rules.kinds | {
            kind.name: kind for kind in scripted_kinds(run.rules.system, (step.kind for step in steps))
        }
        self._detour_rate = run.choice_rate = detour_rate
        self._places = {str(actor): place for actor, place in run.rules.indexes.items()}
        self._named = {step.kind for step in steps if step.verb in MESSAGE_VERBS}
        self._readings: dict[str, str] = {}
        self._order = run.random.choice(("closest", "closest", "newest", "oldest"))
        self._dropped: set[Packet] = set()
        self._copies: Counter[Packet] = Counter()
        self._last_events: dict[int, str] = {}
        kinds, background = run.rules.kinds.values(), (*run.rules.guide.background, HEARTBEAT)
        is_open = search.bounds != "saved"
        self._free = [kind.name for kind in kinds if (is_open and kind.budget is None) or kind.name in background]
        self._free = [name for name in self._free if name not in ("crash", "restart")]
        self._reserved = Counter(self._kinds[step.kind].budget for step in steps if step.verb == EVENT)

    def follow(self) -> bool:
        """Take the saved steps. Return whether all of them have applied."""
        skipped = 0
        for step in self._steps:
            if self._deviates() and not is_environment(step.kind):
                self._detour(step)
            skipped += not self._reach(step)
            if step.verb == EVENT:
                self._reserved[self._kinds[step.kind].budget] -= 1
            for _ in range(MOST_DETOURS):
                if not self._deliver_any(packet for packet in self._in_flight() if self._reading(packet) == "new"):
                    break
        return not skipped

    def follow_strictly(self, *, is_patient: bool = False) -> bool:
        """Take the saved steps that apply, and no other move. Return whether all of them have.

        If it *is_patient*, a step that does not apply waits while the last event of its source happens again. A futile
        wait shortens the later ones: after a fix, most steps never apply, and each repeat may send more messages.
        """
        self._order, events, skipped = "closest", dict[str, SavedStep](), 0
        futile_repeats = 0
        for step in self._steps:
            is_taken, repeats = self._take(step), 0
            limit = MOST_REPEATS - futile_repeats // 2 if is_patient and step.source in events else 0
            while not is_taken and repeats < limit and self._take(events[step.source]):
                is_taken, repeats = self._take(step), repeats + 1
            futile_repeats += 0 if is_taken else repeats
            skipped += not is_taken
            if step.verb == EVENT and step.kind not in self._fixed_events and not is_environment(step.kind):
                events[step.source] = step
        return not skipped

    def follow_with_waits(self, plan: _WaitPlan, hold: int | None) -> bool:
        """Take the saved steps, and the further timers and turns of *plan*.

        A new wait splits a step in two, so a saved hold of a thread may belong to a later part. With *hold*, such a
        step holds none, and a later timer or turn holds it at the place with this number. Return whether it has.
        """
        self._order, pending, has_held = "closest", dict[int, tuple[str, dict[str, tuple[str, str]]]](), False

        def catch_up(actor: int) -> None:
            nonlocal has_held
            for _ in range(plan.most):
                if hold is not None and actor in pending:
                    saved, places = pending[actor]
                    for kind, choice in self._holds_like(saved, actor, plan.kinds):
                        places.setdefault(choice.partition(HELD)[2], (kind, choice))
                    if hold < len(places):
                        del pending[actor]
                        kind, choice = list(places.values())[hold]
                        move = Move(LOCAL, actor, len(self._run.moves) + 1, choice=choice)
                        has_held |= self._run.fire(actor, kind, move)
                        continue
                if not any(self._run.fire(actor, kind) for kind in plan.kinds):
                    return

        for step in self._steps:
            taken = step if hold is None or not holds_thread(step.choice) else evolve(step, choice="")
            if not self._take(taken):
                catch_up(self._places[step.source])
                self._take(taken)
            if taken is not step:
                pending[self._places[step.target]] = step.choice, {}
            if plan.is_eager and step.verb in (EVENT, DELIVER):
                catch_up(self._places[step.target])
        return has_held

    def _holds_like(self, saved: str, actor: int, kinds: Iterable[str]) -> list[tuple[str, str]]:
        """Return the events of *kinds* and their choices that hold a thread in the file of the *saved* choice."""
        return [
            (kind, outcome.step.choice)
            for kind in kinds
            for outcome in self._run.peek(actor, Local(kind), may_hold=True)
            if _file_of(outcome.step.choice) == _file_of(saved)
        ]

    def lose_dropped(self) -> None:
        """Take the messages that saved steps have dropped off the network."""
        for packet in list(self._run.flight):
            if packet in self._dropped:
                self._run.drop(packet)

    def finish(self) -> None:
        """Take a few more moves, in case the violation comes later than it did."""
        for _ in range(MOST_DETOURS):
            actor = self._random.randrange(len(self._places))
            if not self._try_any([partial(self._deliver_any, self._in_flight()), partial(self._work, actor)]):
                return

    def _link(self, step: SavedStep) -> tuple[int, int]:
        return self._places[step.source], self._places[step.target]

    def _deviates(self) -> bool:
        return self._random.random() < self._detour_rate

    def _try_any(self, moves: list[Callable[[], bool]]) -> bool:
        self._random.shuffle(moves)
        return any(move() for move in moves)

    def _reach(self, step: SavedStep) -> bool:
        """Take *step*, after detours if it needs them. Some runs give up early, since the step may be gone for good."""
        for _ in range(self._random.choice((0, 2, MOST_DETOURS, MOST_DETOURS))):
            if self._take(step):
                return True
            if not self._detour(step):
                return False
        return self._take(step)

    def _detour(self, step: SavedStep) -> bool:
        """Take a move that may enable *step*: between its two actors if possible, and else anywhere."""
        source, target = self._link(step)
        flight = [packet for packet in self._in_flight() if self._detour_rate or self._reading(packet) != "named"]
        near = [packet for packet in flight if packet.target == source or packet.link == (source, target)]
        is_near = self._try_any([partial(self._deliver_any, near), partial(self._work, source)])
        return is_near or self._deliver_any(flight)

    def _work(self, actor: int) -> bool:
        """Let *actor* take an event that needs no budget, or else its last event again if no saved step needs that."""
        run = self._run
        if self._try_any([partial(run.fire, actor, name) for name in self._free]):
            return True
        if actor not in self._last_events:
            return False
        kind = self._kinds[self._last_events[actor]]
        spare = run.rules.allowed[kind.budget] - run.used.get(kind.budget, 0) - self._reserved[kind.budget]
        return spare > 0 and run.fire(actor, kind.name)

    def _take(self, step: SavedStep) -> bool:
        run, (source, target) = self._run, self._link(step)
        if step.verb == DISCONNECT:
            return run.disconnect(source, target)
        if step.verb == EVENT:
            kind = self._kinds[step.kind]
            event = run.next_event(kind)
            if not is_environment(kind.name):
                self._last_events[target] = kind.name
            return self._take_outcome(step, event, partial(run.fire, target, kind.name))
        for packet in self._candidates(step):
            if step.verb == DROP:
                self._dropped.add(packet)
                if run.delays:  # or it might arrive when time passes
                    run.drop(packet)
            elif step.verb == DUPLICATE:
                self._copies[packet] += 1
            elif not self._deliver(packet, step):
                continue
            return True
        return False

    def _take_outcome(self, step: SavedStep, event: Event, take: Callable[[Move | None], bool]) -> bool:
        """Let *take* select the saved outcome of *event*, and add the turns that this outcome needs."""
        run, actor = self._run, self._places[step.target]
        may_raise = step is self._steps[-1] and not step.choice
        parts = raising_choice(run, actor, event) if may_raise else split_choice(run, actor, event, step.choice)
        if not parts:
            return take(self._outcome(step, event))
        first = Move(LOCAL, actor, len(run.moves) + 1, choice=parts[0])
        return take(first) and all(run.fire_outcome(actor, LOOP_TURN, choice) for choice in parts[1:])

    def _outcome(self, step: SavedStep, event: Event) -> Move | None:
        """Return a move that selects the saved outcome of *event*, or None to leave it to the run."""
        if not step.choice:
            return None
        run, actor = self._run, self._places[step.target]
        deviates = self._deviates()
        ranked = similar_choices(run, actor, event, step.choice, takes_any=deviates)
        if not ranked:
            return None
        choice = ranked[0] if self._order == "closest" and not deviates else self._random.choice(ranked)
        return Move(LOCAL, actor, len(run.moves) + 1, choice=choice)

    # Messages

    def _in_flight(self) -> list[Packet]:
        return [packet for packet in self._run.flight if packet not in self._dropped]

    def _reading(self, packet: Packet) -> str:
        kind = self._matcher.type_of(packet.message)
        if kind not in self._readings:
            self._readings[kind] = "named" if kind in self._named else self._random.choice(("new", "renamed", "left"))
        return self._readings[kind]

    def _candidates(self, step: SavedStep) -> list[Packet]:
        """Return the messages that *step* can mean, in the order in which this run tries them."""
        run, ends = self._run, self._link(step)
        keeps = run.rules.space.network_rules.keeps_messages or step.verb == DUPLICATE
        again = [packet for packet in run.arrived if keeps or self._copies[packet] > 0]
        channel = [packet for packet in (*self._in_flight(), *again) if packet.link == ends]
        ranked = similar_packets(run, step, self._matcher, channel)
        if not ranked:
            renamed = [packet for packet in channel if self._reading(packet) == "renamed"]
            ranked = similar_packets(run, evolve(step, kind=""), self._matcher, renamed)
        if self._deviates():
            self._random.shuffle(ranked)
        elif self._order != "closest":
            ranked.sort(key=lambda packet: (packet.cause, channel.index(packet)), reverse=self._order == "newest")
        return ranked

    def _deliver(self, packet: Packet, step: SavedStep | None = None) -> bool:
        """Deliver *packet*, after the messages that are ahead of it in its queue."""
        run, is_copy = self._run, packet not in self._run.flight
        ahead = [] if is_copy else [other for other in run.ahead_of(packet) if not self._is_lost(other)]
        if not all(map(run.deliver, ahead)):
            return False
        if not (self._take_outcome(step, packet.event, partial(run.deliver, packet)) if step else run.deliver(packet)):
            return False
        self._copies[packet] -= is_copy
        return True

    def _is_lost(self, packet: Packet) -> bool:
        """Check whether a saved step drops *packet*. Without a bound on that, a further retry is lost as well."""
        if packet in self._dropped or self._run.rules.allowed[DROPS] < NO_BOUND:
            return packet in self._dropped
        drops = (step for step in self._steps if step.verb == DROP and self._matcher.has_type(step, packet.message))
        return any(packet.link == self._link(step) for step in drops)

    def _deliver_any(self, packets: Iterable[Packet]) -> bool:
        return self._try_any([partial(self._deliver, packet) for packet in packets])
