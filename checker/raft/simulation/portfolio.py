"""The strategies of random simulation on a Raft, and their turns.

A slow Raft gets only a few dozen runs, so the order matters:

1. A witness runs as soon as a rule is broken.
2. The core comes next. It leaves a share to the random strategies, which find other bugs.
3. Each strategy finds some bugs sooner than the others, so they get equal numbers of events. There are three
   exceptions. The rest of the suite gets as much as the random strategies until each scenario has run, but only once
   the runs have the crashes and leader changes of a pass, of which scenarios have few. The aimed faults get as much
   until each situation has had each fault. The `LATE` strategies get less at first.

The suite runs with the default settings. So the varied scenarios begin with the core, and change every setting.

A scenario runs with its premises and expectations. Where it cannot, a run follows its plan: on the built-in Raft, in a
cluster of another fixed size, and in a search that restricts the timers or has a goal.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from functools import partial
from pkgutil import resolve_name
from random import Random
from typing import Any, Final

from checker.model.abilities import abilities_of, innermost_system
from checker.model.support.advice import IN_SERVER
from checker.raft.adapter.settings import OUTSIDERS
from checker.raft.adapter.system import RaftAdapter
from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.insertions import BurstInserter
from checker.raft.simulation.plain import PlainStrategy
from checker.raft.simulation.plans.core import core_plans, untried_clauses
from checker.raft.simulation.plans.plan import RunPlan, conformance_plans
from checker.raft.simulation.plans.runner import PlanRunner
from checker.raft.simulation.plans.sampling import diverging_plan, perturb, sample_plan
from checker.raft.simulation.situations import AIMED, USUAL_VOTERS, Situations, SituationWatch
from checker.raft.simulation.timed import TimedRaftStrategy
from checker.raft.simulation.witnesses import Witnesses
from checker.runs.run import Run
from checker.search.facts import CoreCoverage
from checker.simulation.costs import STEPPED_FACTOR
from checker.simulation.portfolio import (
    CORE,
    SCENARIOS,
    SUITE_RUNNER,
    TIMED,
    Recipe,
    RunPortfolio,
    ScenarioRecord,
    ScenarioStatus,
)
from checker.simulation.strategy import RandomStrategy
from checker.simulation.variants import SimulationConfig, Variation

VARIED, TERMS, PLAIN, PLANS = "varied scenarios", "leader terms", "plain random", "sampled plans"
FAILOVERS = "failovers"  # they cut off one leader after another
CORE_WEIGHT: Final = 3  # against all other strategies together
USUAL_EVENTS: Final = {
    CORE: 50,
    SCENARIOS: 100,
    VARIED: 100,
    TERMS: 400,
    PLAIN: 400,
    PLANS: 150,
    AIMED: 150,
    TIMED: 400,
    FAILOVERS: 200,
}
"""A run is charged so much until it ends. Otherwise all runs that begin together would have the same strategy."""
LATE: Final = (TIMED, FAILOVERS, AIMED)
"""Their runs are long, have few faults, or need the counts of others. In the first runs, they have a lower weight."""
FIRST_RUNS, LATE_WEIGHT = 100, 0.25
_RANDOM: Final = (TERMS, PLAIN, PLANS, TIMED, FAILOVERS)
_ENDED: Final = (ScenarioStatus.RAN, ScenarioStatus.AS_PLAN)
BURST_RATE: Final = 0.5  # of the failovers, in place of inserted reads
SMALL_CLUSTER_RATE: Final = 0.35  # a size below that is kept, and not sampled a second time
FEW_VOTERS_RATE: Final = 0.15  # the setting `outsiders` may leave fewer voters than that
PERTURB_RATE: Final = 0.75  # of the varied scenarios; the others only get sampled settings


class RaftPortfolio(RunPortfolio):
    """Gives each run to the strategy that has had the fewest events."""

    guide: RaftHints

    def __init__(self, config: SimulationConfig, guide: RaftHints, seed: int) -> None:
        super().__init__(config, guide, seed)
        self._witnesses, self._config, self._space = Witnesses(), config, config.space
        self._size = len(guide.reader.names) - guide.spares
        is_open = guide.can_recover_in(config.space) and not (config.predicates.goal or config.predicates.prune)
        self._has_suite = is_open and isinstance(config.space.system, RaftAdapter)
        plans = [*conformance_plans()] if config.space.start is None else []  # a scenario assumes a new cluster
        Random(0).shuffle(plans)
        self.plans = _rotated([*filter(self._can_run, plans)], seed)
        core = core_plans(guide.reader.features) if plans and config.space.bounds.of("timeouts") else []
        self.core = _rotated([plan for plan in core if not self._lack(plan)], seed)
        rest = {plan.name: plan for plan in plans if not self._lack(plan)}  # the cases of a file share its name
        self._rest = _rotated([plan for plan in rest.values() if all(plan.name != one.name for one in core)], seed)
        self._waiting = {CORE: self.core[::-1], SCENARIOS: self._rest[::-1]}
        has_settings = isinstance(config.space.system, RaftAdapter) and self.choices.other_values().keys() - {OUTSIDERS}
        self._core_to_vary = [*filter(self._can_run, self.core[::-1])] if has_settings else []
        # Random runs share their round trips to a program, and a scenario has one for each step.
        has_pipe = abilities_of(innermost_system(config.space.system))._runs_other_programs
        self._scenario_cost = STEPPED_FACTOR if has_pipe else 1
        self._plans_begun = self._number = 0
        self._core_lead = 0.0  # the events by which the core is ahead of its share
        self._wants_plan = False
        self._situations = Situations(guide)
        self._sampled_sizes: set[int] = set()  # a new size is always kept, or a short search would miss the small ones
        lacking = {CORE: True, SCENARIOS: not self._rest, VARIED: not self.plans}
        self._spent = {name: 0.0 for name in USUAL_EVENTS if not lacking.get(name)}

    def next(self, number: int, *, is_audited: bool, needs_recovery: bool = False) -> Recipe:
        """Return the recipe of run *number*."""
        is_plain = is_audited or (needs_recovery and not self._wants_plan)
        if self._witnesses and not is_plain:
            return self._witnesses.next()
        self._number, random = number, Random(f"{self.seed} {number}")
        recipe = Recipe(TERMS, Variation()) if is_plain else self.recipe(self._next_strategy(), random)
        self._charge(recipe, USUAL_EVENTS[recipe.strategy])
        is_exact = recipe.strategy in self._waiting

        def make_strategy(guide: RaftHints, run: Run) -> RandomStrategy:
            if not recipe.has_prefix:
                SituationWatch(guide, run, self._situations, recipe.variation, may_read=not is_exact)
            return recipe.make_strategy(guide, run)

        return recipe._replace(make_strategy=make_strategy)

    def on_inconclusive_recovery(self) -> None:
        """Follow a plan as it is. Random runs can crash a majority for good, and a scenario has no such check."""
        self._wants_plan = bool(self.plans)

    def _next_strategy(self) -> str:
        if self._wants_plan:
            return VARIED
        has_core = bool(self._waiting[CORE])
        if has_core and self._core_lead <= 0:
            return CORE
        is_waiting = {
            AIMED: not self._situations,
            SCENARIOS: has_core or not self._waiting[SCENARIOS],
            VARIED: has_core,
        }
        strategy = min((name for name in self._spent if not is_waiting.get(name)), key=self._spent.__getitem__)
        for name in is_waiting.keys() & self._spent:  # a strategy saves no turns while it waits
            self._spent[name] = max(self._spent[name], self._spent[strategy])
        return strategy

    def on_broken_rule(self, rule: str, variation: Variation, run: Run) -> None:
        """Keep the moves of *run* for a witness."""
        self._witnesses.add(rule, variation, run.moves)

    def on_end(self, recipe: Recipe, events: int) -> None:
        """Charge the strategy for its run. Witnesses and races come out of turn, so the core then catches up."""
        if recipe.strategy in USUAL_EVENTS:
            self._charge(recipe, max(1, events) - USUAL_EVENTS[recipe.strategy])
        else:
            self._core_lead -= events

    def _charge(self, recipe: Recipe, events: int) -> None:
        self._core_lead += events / CORE_WEIGHT if recipe.strategy == CORE else -events
        if recipe.strategy != CORE:
            cost = events * (self._scenario_cost if recipe.run_scenario else 1)
            self._spent[recipe.strategy] += cost / self._weight(recipe.strategy)

    def _weight(self, strategy: str) -> float:
        if strategy in LATE and self._number < FIRST_RUNS:
            return LATE_WEIGHT
        if strategy == SCENARIOS and not self.lacks_coverage:
            return sum(map(self._weight, _RANDOM))
        if strategy == AIMED:
            return max(1, len(_RANDOM) / (1 + self._situations.round))
        return 1

    def recipe(self, strategy: str, random: Random) -> Recipe:
        """Return the next recipe of *strategy*."""
        if strategy in self._waiting:
            return self._scenario(strategy, self._waiting[strategy].pop())
        if strategy == VARIED:
            is_core = self._core_to_vary and not self._wants_plan
            return self._varied_core(self._core_to_vary.pop(), random) if is_core else self._varied_scenario(random)
        if strategy == AIMED:
            return self._situations.next()
        if strategy == FAILOVERS:  # a low limit would refuse a burst, which aims at those that no setting lowers
            return Recipe(FAILOVERS, Variation(), _failovers)
        if strategy in _STRATEGIES:
            return Recipe(strategy, self._sample_variation(random), _STRATEGIES[strategy])
        return Recipe(TERMS, self._sample_variation(random))

    # Variants

    def _sample_variation(self, random: Random) -> Variation:
        variation = self.choices.draw(random)
        size = variation.servers or self._size
        if size < USUAL_VOTERS and size in self._sampled_sizes and random.random() >= SMALL_CLUSTER_RATE:
            variation = self.choices.draw(random)
        size, settings = variation.servers or self._size, dict(variation.settings)
        self._sampled_sizes.add(size)
        if OUTSIDERS in settings and random.random() >= FEW_VOTERS_RATE:
            settings[OUTSIDERS] = max(0, min(settings[OUTSIDERS], size - USUAL_VOTERS))
        return self.recent_or(self._variation(size, settings), random)

    def _variation(self, size: int, settings: dict[str, Any]) -> Variation:
        """Return the variation with *size* and *settings*, as far as the user has left them open."""
        choices = self.choices.settings
        changed = [name for name, values in choices.items() if name in settings and settings[name] in values[1:]]
        is_resized = size != self._size and size in self.choices.sizes
        return Variation(size if is_resized else None, tuple((name, settings[name]) for name in changed))

    # Scenarios

    def _size_for(self, plan: RunPlan) -> int:
        return plan.size - min(plan.outsiders, self.guide.spares)

    def _can_run(self, plan: RunPlan) -> bool:
        size = self._size_for(plan)
        return (size <= self._size or size in self.choices.sizes) and self.guide.meets(plan.requires)

    def _needed_settings(self, plan: RunPlan) -> dict[str, Any]:
        return {OUTSIDERS: plan.outsiders} | self.guide.settings_for(plan.requires, plan.size)

    def _runs_scenario(self, plan: RunPlan) -> bool:
        """Allow any size, unless the user has fixed it, or has added a property that may name each server."""
        sizes = self.choices.sizes
        is_free = bool(sizes) and (plan.size > self._size or min(sizes) < self._size)
        return self._has_suite and (plan.size == self._size or is_free)

    def _lack(self, plan: RunPlan) -> str:
        """Return what the scenario of *plan* needs and does not get, or an empty string."""
        if lacking := [need for need in plan.requires if not self.guide.meets([need])]:
            return f"`{lacking[0]}`"
        if "persistence" in plan.requires and not self._space.bounds.of("restarts"):
            return "restarts"
        if "reordering" in plan.requires and self._space.network_rules.is_ordered:
            return "`reordering`, or `late_requests` on TCP"
        return "" if self._runs_scenario(plan) or self._can_run(plan) else f"{plan.size} servers"

    def core_coverage(self, records: Collection[ScenarioRecord], strategies: Collection[str]) -> CoreCoverage | None:
        """Also name the clauses whose scenarios lack something. Some needs show only in a run."""
        if not self.core:
            return None
        statuses = {subject: status for subject, status, _ in records}
        needs = {subject: need for subject, status, need in records if status not in _ENDED}
        core, suite = (Counter(statuses.get(_subject(plan)) for plan in plans) for plans in (self.core, self._rest))
        del core[ScenarioStatus.SKIPPED], suite[ScenarioStatus.SKIPPED]
        suite += core
        untried = dict(untried_clauses(lambda plan: self._lack(plan) or needs.get(_subject(plan), "")))
        raft = self._space.system
        if isinstance(raft, RaftAdapter) and raft.probes.trial.is_whole and "vote" not in raft.probes.trial.shown:
            untried["votes that are cleared or lost, but not given again"] = f"`vote` {IN_SERVER}"
        return CoreCoverage(
            plans=core.total(),
            ended=sum(map(core.__getitem__, _ENDED)),
            untried=untried,
            idle_strategies=tuple(name for name in self._spent if name not in strategies),
            has_adapter=isinstance(raft, RaftAdapter),
            not_exercised=core[ScenarioStatus.NOT_EXERCISED],
            as_plans=core[ScenarioStatus.AS_PLAN],
            suite=suite.total(),
            suite_ended=sum(map(suite.__getitem__, _ENDED)),
        )

    def _scenario(self, strategy: str, plan: RunPlan) -> Recipe:
        if self._runs_scenario(plan):
            run = partial(resolve_name(f"{SUITE_RUNNER}:run_scenario"), self._config, plan.name, plan.size)
            return Recipe(strategy, Variation(), subject=_subject(plan), run_scenario=run)
        variation = self._variation(self._size_for(plan), self._needed_settings(plan))
        return Recipe(strategy, variation, partial(PlanRunner, plan=plan, is_randomized=False), _subject(plan))

    def _varied_core(self, plan: RunPlan, random: Random) -> Recipe:
        """Follow *plan* exactly, and leave no setting at its default unless the plan needs that."""
        changed = {name: random.choice(values) for name, values in self.choices.other_values().items()}
        variation = self._variation(self._size_for(plan), changed | self._needed_settings(plan))
        return Recipe(VARIED, variation, partial(PlanRunner, plan=plan, is_randomized=False), _subject(plan))

    def _varied_scenario(self, random: Random) -> Recipe:
        """Follow the next plan with sampled settings, and mostly with perturbations."""
        plan, self._plans_begun = self.plans[self._plans_begun % len(self.plans)], self._plans_begun + 1
        needed = self._needed_settings(plan)
        variation = self._with_sampled_settings(self._variation(self._size_for(plan), needed), needed, random)
        is_perturbed = not self._wants_plan and random.random() < PERTURB_RATE
        strategy = _perturbed_plan if is_perturbed else partial(PlanRunner, is_randomized=not self._wants_plan)
        return Recipe(VARIED, variation, partial(strategy, plan=plan), _subject(plan))

    def _with_sampled_settings(self, plain: Variation, needed: dict[str, Any], random: Random) -> Variation:
        def fits(variation: Variation) -> bool:
            return tuple(setting for setting in variation.settings if setting[0] in needed) == plain.settings

        settings = dict(self.choices.draw(random).settings) | needed
        return self.recent_or(self._variation(plain.servers or self._size, settings), random, fits)


def _subject(plan: RunPlan) -> str:
    return f"portable/{plan.name}"


def _rotated(plans: list[RunPlan], seed: int) -> list[RunPlan]:
    """Return *plans* from a start that depends on *seed*.

    Seeds 0, 1, 2, 3 start at 0, 1/2, 1/4, 3/4 of the list. So workers with consecutive seeds divide it among them,
    and one worker with the same seed still repeats their runs.
    """
    start = len(plans) * int(f"{seed % 256:08b}"[::-1], 2) // 256
    return plans[start:] + plans[:start]


def _plan_for(guide: RaftHints, run: Run, sample: Callable[[Random, int, int], RunPlan]) -> RunPlan:
    voters = guide.electorates(guide.view(run.states[0]))[0]
    return sample(run.random, len(run.states), len(voters))


def _sampled_plan(guide: RaftHints, run: Run) -> PlanRunner:
    return _perturbed_plan(guide, run, plan=_plan_for(guide, run, sample_plan))


def _perturbed_plan(guide: RaftHints, run: Run, *, plan: RunPlan) -> PlanRunner:
    budgets = [name for name, kinds in guide.budgets.items() if run.may_spend(kinds[0].budget)]
    return PlanRunner(guide, run, plan=perturb(plan, run.random, budgets), is_randomized=True)


def _failovers(guide: RaftHints, run: Run) -> PlanRunner:
    if not guide.kinds_of("read") or run.random.random() < BURST_RATE:
        run.after_step = BurstInserter(guide, run).after_step
    return PlanRunner(guide, run, plan=_plan_for(guide, run, diverging_plan), is_randomized=True)


_STRATEGIES: Final[dict[str, Callable[[RaftHints, Run], RandomStrategy]]] = {
    PLAIN: PlainStrategy,
    PLANS: _sampled_plan,
    TIMED: TimedRaftStrategy,
}
