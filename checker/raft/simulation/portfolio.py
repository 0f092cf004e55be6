"""The strategies of random simulation on a Raft, and their turns.

Each strategy finds some bugs sooner than the others, so they get equal numbers of events. There are two exceptions. The
conformance scenarios come first, and leave the others a share because one pass over them can outlast the search of a
slow Raft. The aimed faults get as much as the random strategies together until each situation has had each fault.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any, Final

from checker.raft.adapter.settings import OUTSIDERS
from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.insertions import BurstInserter
from checker.raft.simulation.plain import OverlapStrategy, PlainStrategy
from checker.raft.simulation.plans.plan import EACH_SETTING, RunPlan, conformance_plans
from checker.raft.simulation.plans.runner import PlanRunner
from checker.raft.simulation.plans.sampling import diverging_plan, perturb, sample_plan
from checker.raft.simulation.pursuit import Pursuits
from checker.raft.simulation.situations import AIMED, USUAL_VOTERS, Situations, SituationWatch
from checker.raft.simulation.timed import TimedRaftStrategy
from checker.runs.run import Run
from checker.simulation.portfolio import TIMED, Recipe, RunPortfolio
from checker.simulation.strategy import RandomStrategy
from checker.simulation.variants import SimulationConfig, Variation

SCENARIOS, TERMS, PLAIN, PLANS, PURSUIT = "scenarios", "leader terms", "plain random", "sampled plans", "pursuit"
OVERLAPS, FAILOVERS = "overlapping requests", "failovers"  # failovers cut off one leader after another
FIRST_PASS_WEIGHT: Final = 2  # of the scenarios until each has run once, against all other strategies together
USUAL_EVENTS: Final = {
    SCENARIOS: 100,
    TERMS: 400,
    PLAIN: 400,
    PLANS: 150,
    PURSUIT: 150,
    AIMED: 150,
    OVERLAPS: 100,
    TIMED: 400,
    FAILOVERS: 200,
}
"""A run is charged so much until it ends. Otherwise all runs that begin together would have the same strategy."""
FIRST_RUNS: Final = 100
"""The `LATE` strategies wait for so many runs. Their runs are long, have few faults, or need the counts of others."""
LATE: Final = (OVERLAPS, TIMED, FAILOVERS, AIMED)
BURST_RATE: Final = 0.5  # of the failovers, in place of inserted reads
SMALL_CLUSTER_RATE: Final = 0.35  # a size below that is kept, and not sampled a second time
FEW_VOTERS_RATE: Final = 0.15  # the setting `outsiders` may leave fewer voters than that
SAMPLES: Final = 4  # runs of a scenario in one pass, if it sweeps crash points or settings
PERTURB_RATE: Final = 0.75  # of the scenarios after their first pass; the others only get sampled settings


class RaftPortfolio(RunPortfolio):
    """Gives each run to the strategy that has had the fewest events."""

    guide: RaftHints

    def __init__(self, config: SimulationConfig, guide: RaftHints, seed: int) -> None:
        super().__init__(config, guide, seed)
        self._pursuits = Pursuits()
        self._size = len(guide.reader.names) - guide.spares
        is_fresh = config.space.start is None  # a scenario assumes a new cluster
        plans = [*filter(self._can_run, conformance_plans())] if is_fresh else []
        self.plans = _one_pass(plans, seed, has_settings=bool(self.choices.settings))
        self._plans_begun, self._rivals = 0, 1
        self._situations = Situations(guide)
        self._sampled_sizes: set[int] = set()  # a new size is always kept, or a short search would miss the small ones
        self._spent = {name: 0.0 for name in USUAL_EVENTS if name != SCENARIOS or self.plans}

    def next(self, number: int, *, is_audited: bool) -> Recipe:
        """Return the recipe of run *number*."""
        is_waiting = dict.fromkeys(LATE, number < FIRST_RUNS) | {PURSUIT: not self._pursuits}
        is_waiting[AIMED] |= not self._situations
        self._rivals = sum(not is_waiting.get(name) for name in self._spent if name not in (SCENARIOS, PURSUIT, AIMED))
        strategy = min((name for name in self._spent if not is_waiting.get(name)), key=self._spent.__getitem__)
        for name in is_waiting:  # a strategy saves no turns while it waits
            self._spent[name] = max(self._spent[name], self._spent[strategy])
        recipe = Recipe(TERMS, Variation()) if is_audited else self.recipe(strategy, Random(f"{self.seed} {number}"))
        self._charge(recipe, USUAL_EVENTS[recipe.strategy])
        if recipe.has_prefix:
            return recipe
        may_read = recipe.strategy != SCENARIOS or self._plans_begun > len(self.plans)

        def make_strategy(guide: RaftHints, run: Run) -> RandomStrategy:
            SituationWatch(guide, run, self._situations, recipe.variation, may_read=may_read)
            return recipe.make_strategy(guide, run)

        return recipe._replace(make_strategy=make_strategy)

    def on_broken_rule(self, rule: str, variation: Variation, run: Run, *, is_alone: bool) -> None:
        """Keep the moves of *run* for a pursuit.

        Runs that have broken other rules too are kept apart. They often fail through those, which would end the
        pursuit of this rule before it has shown its own bug.
        """
        subject = rule if is_alone else f"{rule} after other rules"
        self._pursuits.add(subject, variation, run.moves, [*map(self.guide.view, run.states)])

    def on_end(self, recipe: Recipe, events: int, *, has_failed: bool) -> None:
        """Charge the strategy for its run."""
        self._charge(recipe, max(1, events) - USUAL_EVENTS[recipe.strategy])
        if recipe.strategy == PURSUIT and has_failed:
            self._pursuits.on_success(recipe.subject)

    def _charge(self, recipe: Recipe, events: int) -> None:
        weight = self._pursuits.weight(recipe.subject) if recipe.strategy == PURSUIT else 1.0
        if recipe.strategy == SCENARIOS and self._plans_begun <= len(self.plans):
            weight = FIRST_PASS_WEIGHT * self._rivals
        elif recipe.strategy == AIMED:
            weight = max(1, self._rivals / (1 + self._situations.round))
        self._spent[recipe.strategy] += events / weight

    def recipe(self, strategy: str, random: Random) -> Recipe:
        """Return the next recipe of *strategy*."""
        if strategy == SCENARIOS:
            return self._next_scenario(random)
        if strategy == PURSUIT:
            rule, prefix = self._pursuits.next()
            return Recipe(
                PURSUIT, prefix.variation, partial(prefix.pursue, rule), rule, has_prefix=True, is_pursuit=True
            )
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

    def _next_scenario(self, random: Random) -> Recipe:
        """Take each scenario once as the suite does, and then with sampled settings and perturbations."""
        passes, position = divmod(self._plans_begun, len(self.plans))
        self._plans_begun += 1
        plan = self.plans[position]
        needed = {OUTSIDERS: plan.outsiders} | self.guide.settings_for(plan.requires, plan.size)
        variation = self._variation(self._size_for(plan), needed)
        if passes or EACH_SETTING in plan.requires:
            variation = self._with_sampled_settings(variation, needed, random)
        is_perturbed = passes > 0 and random.random() < PERTURB_RATE
        strategy = _perturbed_plan if is_perturbed else partial(PlanRunner, is_randomized=passes > 0)
        return Recipe(SCENARIOS, variation, partial(strategy, plan=plan), f"portable/{plan.name}")

    def _with_sampled_settings(self, plain: Variation, needed: dict[str, Any], random: Random) -> Variation:
        def fits(variation: Variation) -> bool:
            return tuple(setting for setting in variation.settings if setting[0] in needed) == plain.settings

        settings = dict(self.choices.draw(random).settings) | needed
        return self.recent_or(self._variation(plain.servers or self._size, settings), random, fits)


def _aims_at_writes(plan: RunPlan) -> bool:
    return any(step.verb == "aim" for step in plan.steps)


def _has_variants(plan: RunPlan) -> bool:
    return EACH_SETTING in plan.requires or _aims_at_writes(plan)


def _without_repetitions(plans: list[RunPlan]) -> list[RunPlan]:
    """Return one pass for a Raft without settings to sample. Only a random crash point lets a plan's runs differ."""
    first = {plan.name: place for place, plan in reversed([*enumerate(plans)])}
    return [plan for place, plan in enumerate(plans) if first[plan.name] == place or _aims_at_writes(plan)]


def _one_pass(plans: list[RunPlan], seed: int, *, has_settings: bool) -> list[RunPlan]:
    """Return one pass over *plans*, with their topics mixed, from a start that depends on *seed*.

    Seeds 0, 1, 2, 3 start at 0, 1/2, 1/4, 3/4 of the list. So workers with consecutive seeds divide it among them,
    and one worker with the same seed still repeats their runs.
    """
    plans = plans + [plan for plan in plans if _has_variants(plan)] * (SAMPLES - 1)
    Random(0).shuffle(plans)
    plans = plans if has_settings else _without_repetitions(plans)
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
    OVERLAPS: OverlapStrategy,
    PLANS: _sampled_plan,
    TIMED: TimedRaftStrategy,
}
