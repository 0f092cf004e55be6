"""Aims preemptions at race windows. A random one seldom stops a thread in its window until a rival has done its work.

Some steps of all strategies are surveyed for windows (`checker/objects/runtimes/threads/windows.py`), and for each
window the moves that led to it are kept. A *race* repeats those moves, and holds the thread in its window. The guide
then lets a rival change the node before that thread continues.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Final, NamedTuple

from checker.model.abilities import abilities_of
from checker.model.preemption import LOOP_TURN, PREEMPT
from checker.model.system import Event, State, Step
from checker.objects.runtimes.threads.windows import WindowSurvey
from checker.runs.moves import Move
from checker.runs.replaying import repeat_move, replay
from checker.runs.run import MoveCounts, Run
from checker.simulation.guide import Guide
from checker.simulation.portfolio import Recipe
from checker.simulation.strategy import BACKLOG, RandomStrategy
from checker.simulation.variants import Variant

RACES: Final = "aimed preemptions"
FIRST_SURVEYED: Final = 1_000  # steps
SURVEY_SHARE: Final = 1 / 16  # of the later ones; tracing their lines slows them down
ROUND: Final = 6  # races of each window
LINE_EVERY: Final = 5  # races of a window that ends in a lock; only a hold at a line lets the ready threads go on
SERVER_FACTOR: Final = 3  # by which races are rarer beside a real server, whose few runs must reach its statements
USUAL_NODES: Final = 3  # a smaller cluster may have no rival


class RaceWindow(NamedTuple):
    """A race window. The `marks` of its step tell apart the writes that can follow one `site`."""

    site: str
    is_locked: bool
    marks: tuple[str, ...]


class Races:
    """The windows that the runs of one worker have met. Those runs add their moves to *counts*."""

    def __init__(self, counts: MoveCounts) -> None:
        self._counts, self._survey = counts, WindowSurvey()
        self._recipes: dict[RaceWindow, Recipe] = {}
        self._costs: dict[RaceWindow, tuple[bool, int]] = {}  # of each prefix that no race has had yet
        self._attempts: Counter[RaceWindow] = Counter()
        self._surveyed = self._spent = 0

    def next(self, core_moves: int) -> Recipe | None:
        """Return a race if one is due. Races get half of the moves beside *core_moves*, and less with each round."""
        window = min(self._recipes, key=self._attempts.__getitem__, default=None)
        if window is None or self._spent * (2 + self._attempts[window] // ROUND) > self._counts.moves - core_moves:
            return None
        self._costs.pop(window, None)  # the next prefix replaces this one, for variety
        return self._recipes[window]

    @contextmanager
    def watching(self, recipe: Recipe, variant: Variant, run: Run) -> Iterator[None]:
        """Survey *run* within this context, if its threads can be preempted."""
        abilities = abilities_of(run.rules.system)
        has_threads = variant.is_live and run.may_spend(PREEMPT.budget) and abilities.has_threads
        is_race, observe = recipe.strategy == RACES, partial(self._note, variant, run)
        try:
            with run.observed_by(observe) if has_threads and not is_race else nullcontext():
                yield
        finally:
            WindowSurvey.active = None
            self._spent += run.step_count * is_race * (SERVER_FACTOR if abilities._real_servers else 1)

    def _note(self, variant: Variant, run: Run, _actor: int, before: State, _event: Event, step: Step) -> None:
        """Keep the windows of *step*, and decide whether the next one is surveyed."""
        found, cost = self._survey.found, (len(run.states) < USUAL_NODES, len(run.moves))
        # A thread that continues has a backlog, so its reads may belong to an earlier piece of work.
        is_telling = found and run.moves[-1].kind != LOOP_TURN and variant.guide.has_effect(before, step)
        for site in found if is_telling else ():
            if cost <= self._costs.get(window := RaceWindow(site, found[site], step.marks), cost):
                race, self._costs[window] = partial(self._race, window, tuple(run.moves)), cost
                self._recipes[window] = Recipe(RACES, variant.variation, race, has_prefix=True)
        found.clear()
        is_due = self._surveyed < FIRST_SURVEYED + SURVEY_SHARE * self._counts.moves
        WindowSurvey.active, self._surveyed = self._survey if is_due else None, self._surveyed + is_due

    def _race(self, window: RaceWindow, moves: Sequence[Move], guide: Guide, run: Run) -> RandomStrategy:
        """Repeat *moves*, and hold a thread of the last one in *window*. Return the strategy for the rest."""
        *prefix, last = moves
        self._attempts[window] += 1
        replay(run, [move for move in prefix if move.kind != PREEMPT.name])
        run.settle(BACKLOG, deliver=partial(run.fire, last.actor, LOOP_TURN))  # The rival may need those threads.
        if not window.is_locked or self._attempts[window] % LINE_EVERY == 0:
            run.fire(last.actor, PREEMPT.name)
        aimed = last._replace(number=last.number + BACKLOG + 1, seed=0, choice=f"{last.choice}, {window.site}")
        repeat_move(run, guide.preemptible(run, aimed))
        return guide.rival(run, last.actor, self._attempts[window] - 1)
