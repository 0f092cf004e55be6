"""One worker of the search without bounds: it takes sampled runs, tests recovery after them, and minimises findings."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager, suppress
from random import Random
from typing import Final

from attrs import Factory, define, evolve, frozen

from checker.engine.search_clock import REAL_CLOCK, SearchClock
from checker.engine.watchdog import never_stop
from checker.model.lanes import Lanes
from checker.model.live import StaleState, SupportsLiveNodes, TimeIsUp
from checker.model.second_process import RecordedStep
from checker.model.system import Event, State, Step
from checker.runs.checks import Sightings
from checker.runs.moves import DELIVER
from checker.runs.run import Found, MoveCounts, RunEnds, SampledRun
from checker.search.evidence import FAULT_EVENTS
from checker.search.phases import RECOVERS
from checker.search.phases.guide import Guide, Inconclusive
from checker.search.phases.phase import Style
from checker.search.phases.portfolio import portfolio_of
from checker.search.phases.shrink import SLOT, Finding, Shrinker, Suspect
from checker.search.phases.variants import Mode, Question, Variant, Variants

MINIMISING_S: Final = 20.0  # for systems whose steps are slow
LEAST_MINIMISING_S: Final = 2.0  # also when the time is up: a run of 500 events explains nothing
RECOVERY_SHARE: Final = 0.35  # of the moves; a test that never comes to rest would otherwise take all the time
FULL_RECOVERY_RATE: Final = 0.25  # of brief runs; the others test only the first demands, which take fewer moves
LOOK_AHEAD_EVERY: Final = 8  # runs, in which rules may look ahead; that takes further steps
TYPES_EVERY: Final = 16  # runs, whose types of messages the report lists; describing a message is slower than a step
FIRST_AUDIT, AUDIT_FACTOR, FIRST_AUDITED, MOST_AUDITED = 2, 4, 30, 100
"""The beginnings of the runs 2, 8, 32 ... are repeated through `System.step`, which tests what live nodes cannot.
It is slow and keeps its states, so it gets ever rarer. Its cost can grow with the square of the moves, so the early
ones are short."""
MOST_KEPT_MOVES: Final = 20_000  # without live nodes; a system that keeps every state then forgets them
MOST_FALSE_ALARMS: Final = 3  # of the fast twins of properties; each costs a run, so they are then left out


@frozen(kw_only=True)
class Task:
    """The job of each worker. It can be sent to another process."""

    question: Question
    runs: int | None = None
    time_s: float = math.inf
    stop_at_first: bool = True
    checks_recovery: bool = True
    is_stepped: bool = False  # it uses no live nodes


@define
class Tally:
    """The counts and the findings of workers.

    `progressed` counts the runs in which a request has succeeded, and `suspects` those that are not examined yet.
    """

    runs: int = 0
    moves: int = 0
    longest: int = 0
    progressed: int = 0
    suspects: int = 0
    recoveries: int = 0
    inconclusive: int = 0
    marks: Counter[str] = Factory(Counter)
    events: Counter[str] = Factory(Counter)
    delivered: Counter[str] = Factory(Counter)
    matches: Counter[str] = Factory(Counter)
    sizes: Counter[int] = Factory(Counter)
    values: Counter[tuple[str, int]] = Factory(Counter)  # of settings, each by its place among those to draw from
    strategy_runs: Counter[str] = Factory(Counter)
    strategy_moves: Counter[str] = Factory(Counter)
    findings: list[Finding] = Factory(list)

    def __add__(self, other: Tally) -> Tally:
        sums = {name: getattr(self, name) + getattr(other, name) for name in self.__match_args__}
        return Tally(**sums | {"longest": max(self.longest, other.longest)})


class Sampler:
    """A worker of *task*. Its runs depend on its *seed*, and not on any clock. Close it after use.

    on_suspect: is called before a run is minimised.
    """

    def __init__(self, task: Task, seed: int, clock: SearchClock = REAL_CLOCK) -> None:
        self._task, self._seed = task, seed
        self._variants = Variants(task.question, may_be_live=not task.is_stepped)
        self._tests_recovery = task.checks_recovery and self.guide.can_recover_in(task.question.space)
        self._portfolio = portfolio_of(task.question, self.guide, seed)
        self.choices = self._portfolio.choices
        self._own, self._counts, self._sightings = Tally(), MoveCounts(clock), Sightings()
        self._muted: set[str] = set()
        self._muted_at_other_sizes: set[str] = set()
        self._warned: set[str] = set()
        self._suspects: list[Suspect] = []
        self._audits: list[Suspect] = []
        self._lanes: Lanes | None = None
        self._begun = self._kept_moves = self._recovery_moves = self._brief_moves = self._false_alarms = 0
        self._has_ended = False
        self.why_not_live: str | None = None
        if not self._variants.given.is_live and isinstance(task.question.space.system, SupportsLiveNodes):
            self.why_not_live = task.question.why_not_live() or "this system runs only from saved states"
        self.on_suspect: Callable[[], None] = lambda: None

    @property
    def guide(self) -> Guide:
        """The guide of the system that was given."""
        return self._variants.given.guide

    @property
    def is_done(self) -> bool:
        """True if a finding has ended the search."""
        goal, found = self._task.question.predicates.goal, [one for one in self.findings if not one.is_warning]
        return any(self._task.stop_at_first or (goal and one.name == goal.name) for one in found)

    @property
    def is_spent(self) -> bool:
        """True if this worker has taken all its runs."""
        return self._has_ended or (self._task.runs is not None and self._own.runs >= self._task.runs)

    @property
    def has_more_to_see(self) -> bool:
        """True if sampled runs cover more than a complete search of the given system: recovery, or other variants."""
        return (self._task.checks_recovery and self.guide.tests_recovery) or any(self.choices)

    @property
    def findings(self) -> list[Finding]:
        """The violations and the warnings so far, one for each name, and the run to the goal."""
        return self._own.findings

    def observations(self, monitor: str) -> list[Hashable]:
        """Return the first distinct observations of *monitor*."""
        return list(self._sightings.observations.get(monitor, ()))

    def take_recorded(self) -> list[RecordedStep]:
        """Return some of the steps of the given system since the last call, with their results."""
        return self._variants.given.stepped.take_recorded()

    def tally(self) -> Tally:
        """Return what was done so far."""
        counts = self._counts
        own = Tally(moves=counts.moves, marks=counts.marks, events=counts.events, matches=self._sightings.matches)
        return self._own + evolve(own, suspects=len(self._suspects))

    def close(self) -> None:
        """End all runs, and their live nodes."""
        if self._lanes is not None:
            self._lanes.close()
        self._lanes = None
        self._variants.close()

    def work(
        self, is_over: Callable[[], bool], stops_minimising: Callable[[], bool] = never_stop, end_s: float = math.inf
    ) -> None:
        """Take runs until *is_over*, and minimise what they find."""
        while not self.is_done and not self.is_spent and not is_over():
            self.sample(is_over, end_s)
            self.examine(stops_minimising)

    def sample(self, is_over: Callable[[], bool], end_s: float = math.inf) -> None:
        """Take runs until *is_over*, or until one is a suspect. At the time *end_s*, the worker ends for good."""
        self._counts.end_s = end_s
        try:
            with self._falling_back():
                while not self._suspects and not self.is_spent and not is_over():
                    self._advance()
        except TimeIsUp:
            self._has_ended = True

    @contextmanager
    def _falling_back(self) -> Iterator[None]:
        """Go on without live nodes, if a property needs states that stay valid."""
        try:
            yield
        except StaleState as stale:
            self.why_not_live = str(stale)
            self.close()
            self._variants = Variants(self._task.question, may_be_live=False)
            self._portfolio = portfolio_of(self._task.question, self.guide, self._seed)
            self._begun, self._suspects, self._audits = self._own.runs, [], []

    def _advance(self) -> None:
        if self._variants.given.width == 1:
            self._take_run(0)
        else:
            self._lanes = self._lanes or Lanes(self._take_run, self._variants.given.width)
            self._lanes.advance()
        while self._audits:
            self._audit(self._audits.pop())

    # Runs

    def _take_run(self, slot: int) -> bool:
        """Take the next run. Return False if all have begun."""
        if self._task.runs is not None and self._begun >= self._task.runs:
            return False
        number, own = self._begun, self._own
        self._begun += 1
        recipe = self._portfolio.next(number, is_audited=_is_audited(number))
        variant, has_failed = self._variants[recipe.variation], False
        mode = Mode.FAST if self._false_alarms < MOST_FALSE_ALARMS else Mode.LIVE
        random = Random(self._seed << 40 | number)
        run = variant.new_run(mode, slot, random, self._muted_in(variant), self._counts, self._sightings)
        blank = Suspect(variant=variant, name="", reason="", moves=(), mode=mode, strategy=recipe.label)
        variant.users += 1
        try:
            run.begin()
            self._watch_warnings(blank, run, may_look_ahead=number % LOOK_AHEAD_EVERY == 0)
            self._follow(blank, recipe.style(variant.guide, run))
        except Found as found:
            has_failed = True
            self._suspects.append(evolve(blank, name=found.name, reason=found.reason, moves=tuple(found.run.moves)))
        except RunEnds:
            pass
        finally:
            variant.users -= 1
        own.runs, own.longest = own.runs + 1, max(own.longest, len(run.moves))
        self._portfolio.on_end(recipe, len(run.moves), has_failed=has_failed)
        own.strategy_runs[recipe.strategy] += 1
        own.strategy_moves[recipe.strategy] += sum([move.is_step for move in run.moves])
        own.progressed += variant.guide.has_progress(run)
        own.sizes[len(run.states)] += 1
        own.values.update(self.choices.places(variant.variation))
        self._note_network(run, has_types=number < TYPES_EVERY or number % TYPES_EVERY == 0)
        self._kept_moves += 0 if variant.is_live else len(run.moves)
        if self._kept_moves >= MOST_KEPT_MOVES:
            self._kept_moves = 0
            self._variants.forget_states()
        if variant.is_live and _is_audited(number):
            audited = tuple(run.moves[: min(MOST_AUDITED, FIRST_AUDITED + number)])
            self._audits.append(evolve(blank, moves=audited, mode=Mode.STEPPED))
        return True

    def _muted_in(self, variant: Variant) -> set[str]:
        """Return the properties that have a finding already. A warning at another size mutes none at the default."""
        return self._muted if variant.variation.servers is None else self._muted_at_other_sizes

    def _follow(self, blank: Suspect, style: Style) -> None:
        """Let *style* choose the moves of its run, with recovery checks. *blank* is the template of its suspects."""
        storms = style.draw_storms()
        if not self._tests_recovery or RECOVERS in self._muted:
            style.take_phases(sum(storms))
            style.finish()
            return
        for number, phases in enumerate(storms, 1):
            style.take_phases(phases)
            if style.is_brief:
                self._test_recovery(blank, style.run, is_last=style.chance(FULL_RECOVERY_RATE))
            elif self._recovery_moves <= RECOVERY_SHARE * (self._counts.moves - self._brief_moves):
                before = len(style.run.moves)
                try:
                    self._test_recovery(blank, style.run, is_last=number == len(storms))
                finally:
                    self._recovery_moves += len(style.run.moves) - before
        self._brief_moves += len(style.run.moves) if style.is_brief else 0

    def _note_network(self, run: SampledRun, *, has_types: bool) -> None:
        events = self._own.events
        for budget, name in FAULT_EVENTS.items():
            events[name] += run.used.get(budget, 0) - run.rules.used.get(budget, 0)
        if not run.rules.is_ordered and run.may_spend("drops"):
            events[FAULT_EVENTS["drops"]] += len(run.flight)  # a message that never arrives is lost
        for move in run.moves if has_types else ():
            if move.verb == DELIVER and move.message is move.event:
                events["disconnected"] += 1
            elif move.verb == DELIVER:
                self._own.delivered[run.rules.label(move)] += 1

    def _watch_warnings(self, blank: Suspect, run: SampledRun, *, may_look_ahead: bool) -> None:
        """Check the guide's rules after each step of *run*, each until the run has broken it."""
        variant, at_risk = blank.variant, blank.variant.guide.warnings_at_risk
        given = {rule.name for rule in variant.question.properties.step_rules}
        rules = {rule.name: rule for rule in variant.guide.warnings if rule.name not in given}
        looking_ahead = variant.guide.looking_ahead if may_look_ahead and run.can_fork else ()

        def on_step(actor: int, before: State, event: Event, step: Step) -> None:
            names = at_risk(before, event, step)
            for name in (*names, *looking_ahead) if looking_ahead else names:
                if name in rules and (reason := rules[name].check(run.rules.actors[actor], before, event, step)):
                    moves = tuple(run.moves)
                    self._on_warning(evolve(blank, name=name, reason=str(reason), moves=moves, rule=rules.pop(name)))

        run.on_step = on_step if rules else None

    def _on_warning(self, suspect: Suspect) -> None:
        self._portfolio.on_broken_rule(suspect.name, suspect.variant.variation, suspect.moves)
        if suspect.name not in self._warned:
            self._warned.add(suspect.name)
            self._suspects.append(suspect)

    def _test_recovery(self, blank: Suspect, run: SampledRun, *, is_last: bool) -> None:
        """End the faults for a while, or for good. Raise RunEnds if the run should not go on after that."""
        if run.checks.is_pruned:
            return
        variant = blank.variant
        moves, ending = tuple(run.moves), variant.guide.draw_ending(run.random, is_last=is_last)
        try:
            stuck = variant.guide.recovery_problem(run, ending)
        except Inconclusive:
            self._own.inconclusive += 1
            raise RunEnds from None
        if stuck is None:
            self._own.recoveries += 1
        elif not stuck.is_excused or stuck.demand not in self._warned:
            self._warned |= {stuck.demand} if stuck.is_excused else set()
            suspect = evolve(blank, name=RECOVERS, reason=stuck.reason, moves=moves)
            self._suspects.append(evolve(suspect, ending=ending, stuck=stuck))
        if stuck is not None or run.checks.has_given_up:
            raise RunEnds

    def _audit(self, audited: Suspect) -> None:
        counts = MoveCounts(self._counts.clock)
        counts.end_s = self._counts.end_s
        run = audited.variant.new_run(Mode.STEPPED, SLOT, Random(0), self._muted, counts, self._sightings)
        self._watch_warnings(audited, run, may_look_ahead=True)
        try:
            with suppress(RunEnds):
                run.begin()
                for move in audited.moves:
                    run.apply(move)
        except Found as found:
            self._suspects.append(evolve(audited, name=found.name, reason=found.reason, moves=tuple(run.moves)))

    # Findings

    def examine(self, stop: Callable[[], bool]) -> None:
        """Turn the suspects into findings, also if the time is up. Minimising ends when *stop* returns True."""
        with self._falling_back():
            if self._suspects:
                self._examine(stop)

    def _examine(self, stop: Callable[[], bool]) -> None:
        """Minimise one suspect of each name. A program that ends fails all its runs, so prefer one that repeats."""
        suspects, self._suspects = sorted(self._suspects, key=lambda one: len(one.moves)), []
        self.on_suspect()
        groups: dict[tuple[str, bool, bool], list[Suspect]] = {}
        for suspect in suspects:
            is_resized = suspect.variant.variation.servers is not None
            may_only_warn = is_resized and self._task.question.is_user_property(suspect.name)
            groups.setdefault((suspect.name, suspect.is_warning, may_only_warn), []).append(suspect)
        for (name, is_warning, _), group in groups.items():
            current = (evolve(one, variant=self._variants[one.variant.variation]) for one in group)
            shrinkers = [
                Shrinker(one, self._variants, stop) for one in current if name not in self._muted_in(one.variant)
            ]
            real = [one for one in shrinkers if not one.is_false_alarm()]
            self._false_alarms += len(shrinkers) - len(real)
            if real and not self.is_done:
                shrinker = next((one for one in real if len(real) > 1 and one.repeats()), real[0])
                finding = shrinker.finding()
                self._own.findings.append(evolve(finding, seed=self._seed, strategy=shrinker.suspect.strategy))
                self._muted |= set() if finding.is_warning else {name}
                self._muted_at_other_sizes |= set() if is_warning else {name}


def _is_audited(number: int) -> bool:
    audited = FIRST_AUDIT
    while audited < number:
        audited *= AUDIT_FACTOR
    return audited == number


def end_of_minimising(now_s: float, end_s: float) -> float:
    """Return the time at which minimising ends, if it begins at *now_s* and the search ends at *end_s*."""
    return max(now_s + LEAST_MINIMISING_S, min(now_s + MINIMISING_S, end_s))
