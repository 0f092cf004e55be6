"""Decides which strategy chooses the moves of each run, and on which variant of the system."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from enum import Enum, auto
from functools import partial
from pkgutil import resolve_name
from random import Random
from typing import Any, Final, NamedTuple, TypeAlias

from checker.model.abilities import abilities_of
from checker.model.environment import is_environment
from checker.runs.moves import COPY, ENVIRONMENT, SET, Move
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from checker.search.facts import CoreCoverage
from checker.simulation.guide import Guide
from checker.simulation.quorums import QuorumStrategy
from checker.simulation.shrink import Finding
from checker.simulation.statements import StatementStrategy
from checker.simulation.strategy import RandomStrategy
from checker.simulation.timed import TimedStrategy
from checker.simulation.variants import SimulationConfig, Variation
from checker.simulation.write_faults import WriteFaults

REUSE_RATE: Final = 0.8
"""A run samples one of the recent variants, which are still open. Making a new one takes as long as a short run."""
RECENT_VARIANTS: Final = 8
FIRST_VARIANTS: Final = 64  # none of them is reused, so that a short search sees many
RANDOM, TIMED, QUORUMS = "random events", "timed", "contested quorums"
STATEMENTS: Final = "interrupted statements"
CORE: Final = "core"  # the conformance scenarios with which the search of a Raft begins
SCENARIOS: Final = "scenarios"  # the other ones
SUITE_RUNNER: Final = "scenarios.raft.adapter.conformance"  # a module; `checker` has no language
# These are shares of the events. Timed runs are slow, and seldom the first to find a bug of the corpus. They stay
# because no other strategy keeps one fault up while all clocks agree.
SHARES: Final = {RANDOM: 2, QUORUMS: 2, TIMED: 0.5}
STATEMENTS_SHARE: Final = 12  # of a system with real servers, whose runs are few
USUAL_EVENTS: Final = 100
"""A run is charged so much until it ends. Otherwise all runs that begin together would have the same strategy."""
FIRST_RANDOM_RUNS: Final = 10  # they have the most kinds of faults, which a very short search needs first


def _own_strategy(guide: Guide, run: Run) -> RandomStrategy:
    return guide.strategy(run)


_STRATEGIES: Final[dict[str, Callable[[Any, Run], RandomStrategy]]] = {
    RANDOM: _own_strategy,
    TIMED: TimedStrategy,
    QUORUMS: QuorumStrategy,
}


class ScenarioStatus(Enum):
    """The status of a conformance scenario says how much of it has run."""

    SKIPPED = auto()  # the system lacks something that it requires
    NOT_EXERCISED = auto()  # it has not reached its point, or only with events that the user has ruled out
    AS_PLAN = auto()  # a run has followed its steps, without its premises and expectations
    RAN = auto()


class ScenarioOutcome(NamedTuple):
    """The result of a conformance scenario.

    need: what it lacks, unless it has run.
    moves, variation: if it has failed, an ordinary run should repeat these. A recovery check follows if it `is_hang`.
    """

    status: ScenarioStatus
    need: str
    run: Run | None = None
    finding: Finding | None = None
    moves: Sequence[Move] = ()
    variation: Variation = Variation()
    is_hang: bool = False


ScenarioRecord: TypeAlias = tuple[str, ScenarioStatus, str]
"""The subject of a recipe, and the status and the need of its outcome."""


class Recipe(NamedTuple):
    """The way to take one run.

    strategy: its name in reports.
    make_strategy: takes the guide of the variant and the run, which has begun. It returns the chooser of the moves.
    subject: the scenario that the run follows, or the broken rule of which it is a witness.
    has_prefix: it begins with the moves of another run.
    is_witness: that run has broken a rule, so this one's broken rules are no news.
    run_scenario: runs a conformance scenario, in place of a strategy.
    """

    strategy: str
    variation: Variation
    make_strategy: Callable[[Any, Run], RandomStrategy] = _own_strategy
    subject: str = ""
    has_prefix: bool = False
    is_witness: bool = False
    run_scenario: Callable[[], ScenarioOutcome] | None = None

    @property
    def label(self) -> str:
        """The strategy with its subject."""
        return f"{self.strategy} ({self.subject})" if self.subject else self.strategy

    def begin(self, guide: Guide, run: Run) -> RandomStrategy:
        """Draw the disk faults of *run*, unless it repeats another run or a plan of the core. Return its strategy."""
        if not self.has_prefix and self.strategy != CORE:
            WriteFaults(guide, run).begin_run()
        return self.make_strategy(guide, run)


class RunPortfolio:
    """The strategies of the worker with *seed*. Each run goes to the one that is furthest below its share."""

    has_races = True
    lacks_coverage = False  # The runs have not reached the `least_coverage` of a pass. The sampler sets this.

    def __init__(self, config: SimulationConfig, guide: Guide, seed: int) -> None:
        self.choices, self.guide, self.seed = config.choices(), guide, seed
        self._recent: deque[Variation] = deque(maxlen=RECENT_VARIANTS)
        self._variants_made = 0
        self._shares, self._strategies = dict(SHARES), dict(_STRATEGIES)
        self._spent = dict.fromkeys(SHARES if len(config.space.system.actors) > 1 else [RANDOM], 0.0)
        self._first_random_runs = FIRST_RANDOM_RUNS
        if abilities_of(config.space.system)._real_servers:
            self._shares[STATEMENTS], self._strategies[STATEMENTS] = STATEMENTS_SHARE, StatementStrategy
            self._spent, self._first_random_runs = {STATEMENTS: 0.0} | self._spent, 1

    def next(self, number: int, *, is_audited: bool, needs_recovery: bool = False) -> Recipe:
        """Return the recipe of run *number*. The first run and the audited ones have the system as it was given.

        If the run *needs_recovery*, its strategy must allow a recovery check.
        """
        is_random = number < self._first_random_runs or is_audited
        name = RANDOM if is_random else min(self._spent, key=self._spent.__getitem__)
        self._spent[name] += USUAL_EVENTS / self._shares[name]
        if number == 0 or is_audited:
            return Recipe(name, Variation())
        random = Random(f"{self.seed} {number}")
        return Recipe(name, self.recent_or(self.choices.draw(random), random), self._strategies[name])

    def recent_or(
        self, new: Variation, random: Random, fits: Callable[[Variation], bool] = lambda _: True
    ) -> Variation:
        """Return the variation *new*, or a recent one of the same size that *fits*."""
        recent = [variation for variation in self._recent if variation.servers == new.servers and fits(variation)]
        if recent and self._variants_made >= FIRST_VARIANTS and random.random() < REUSE_RATE:
            return random.choice(recent)
        self._variants_made += 1
        self._recent.append(new)
        return new

    def on_inconclusive_recovery(self) -> None:
        """Note that the next run is the last one, and that all recovery checks so far have been inconclusive."""

    def core_coverage(self, records: Collection[ScenarioRecord], strategies: Collection[str]) -> CoreCoverage | None:
        """Return how far the `CORE` has come, if there is one. The *records* and *strategies* are of all workers."""

    def on_broken_rule(self, rule: str, variation: Variation, run: Run) -> None:
        """Note that the last move of *run* breaks one of the guide's `warnings`."""

    def on_end(self, recipe: Recipe, events: int) -> None:
        """Note that a run has ended after so many *events*."""
        if (name := recipe.strategy) in self._shares:  # races have a share of their own
            self._spent[name] += (max(USUAL_EVENTS // 4, events) - USUAL_EVENTS) / self._shares[name]


class _SavedStrategy(RandomStrategy):
    """Repeats saved *moves*. If it *checks_recovery*, a whole check follows them."""

    is_brief, whole_recovery_rate = True, 1.0

    def __init__(self, moves: Sequence[Move], guide: Guide, run: Run, *, checks_recovery: bool = True) -> None:
        super().__init__(guide, run)
        self._moves, run.choice_rate, self.checks_recovery = moves, 0.0, checks_recovery

    def sample_fault_phases(self) -> Sequence[int]:
        return (1,)

    def take_phases(self, count: int) -> None:
        for move in self._moves:
            repeat_move(self.run, move)


def as_sampled(moves: Sequence[Move]) -> Iterator[Move]:
    """Yield *moves* of a scenario with one move for an event that all nodes get, such as `elapse`.

    A random run copies no message, but delivers the original again.
    """
    originals: dict[int, Move] = {}  # by the number of the move that has copied the message
    for before, move in zip([None, *moves], moves, strict=False):
        original = originals.get(move.cause, move) if move.has_message else move
        if move.verb == COPY:
            originals[move.number] = original
        elif original is not move and move.is_step:
            yield move._replace(cause=original.cause, position=original.position, result=None, wording=None)
        elif not is_environment(move.kind):
            yield from [move._replace(result=None, wording=None)] * (move.is_needed_to_replay and move.verb != SET)
        elif before is None or before.kind != move.kind or before.actor >= move.actor:
            yield Move(ENVIRONMENT, 0, move.number, move.event)


def repeating(recipe: Recipe, outcome: ScenarioOutcome) -> Recipe:
    """Return the recipe of an ordinary run with the moves of the scenario of *recipe*, which has failed."""
    strategy = partial(_SavedStrategy, outcome.moves, checks_recovery=outcome.is_hang)
    return recipe._replace(variation=outcome.variation, make_strategy=strategy, has_prefix=True)


class _SavedPortfolio(RunPortfolio):
    def __init__(self, config: SimulationConfig, guide: Guide, variation: Variation, moves: Sequence[Move]) -> None:
        super().__init__(config, guide, 0)
        self._recipe = Recipe(RANDOM, variation, partial(_SavedStrategy, moves), "saved", has_prefix=True)

    def next(self, number: int, *, is_audited: bool, needs_recovery: bool = False) -> Recipe:
        return self._recipe


def portfolio_of(config: SimulationConfig, guide: Guide, seed: int) -> RunPortfolio:
    """Return the portfolio of a saved run, or the one that *guide* names, or that of any system."""
    if config.saved_run is not None:
        return _SavedPortfolio(config, guide, *config.saved_run)
    kind: type[RunPortfolio] = resolve_name(guide.portfolio) if guide.portfolio else RunPortfolio
    return kind(config, guide, seed)
