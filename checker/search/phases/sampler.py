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
from checker.model.properties import StepRule
from checker.model.second_process import RecordedStep
from checker.runs.checks import Sightings
from checker.runs.moves import DELIVER, Move
from checker.runs.run import Found, MoveCounts, RunEnds, SampledRun
from checker.search.evidence import FAULT_EVENTS
from checker.search.phases import RECOVERS
from checker.search.phases.guide import Guide, Inconclusive
from checker.search.phases.shrink import SLOT, Finding, Shrinker, Suspect, check_rules
from checker.search.phases.variants import Mode, Question, Variant, Variants, Variation

MINIMISING_S: Final = 20.0  # for systems whose steps are slow
LEAST_MINIMISING_S: Final = 2.0  # also when the time is up: a run of 500 events explains nothing
RECOVERY_SHARE: Final = 0.35  # of the moves; a test that never comes to rest would otherwise take all the time
WARNINGS_EVERY: Final = 8  # runs; their rules read every message, which would halve the speed
TYPES_EVERY: Final = 16  # runs, whose types of messages the report lists; describing a message is slower than a step
FIRST_AUDIT, AUDIT_FACTOR, FIRST_AUDITED, MOST_AUDITED = 2, 4, 30, 100
"""The beginnings of the runs 2, 8, 32 ... are repeated through `System.step`, which tests what live nodes cannot.
It is slow and keeps its states, so it gets ever rarer. Its cost can grow with the square of the moves, so the early
ones are short."""
FIRST_RUNS, FIRST_BLOCK = 64, 4
"""Runs that go on together share a variant, and so the lines of its pipe. The first runs do so in small blocks, or a
short search would draw only once or twice."""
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
        self.choices = task.question.choices()
        self._own, self._counts, self._sightings = Tally(), MoveCounts(clock), Sightings()
        self._muted: set[str] = set()
        self._muted_at_other_sizes: set[str] = set()
        self._warned: set[str] = set()
        self._suspects: list[Suspect] = []
        self._audits: list[tuple[Variant, tuple[Move, ...]]] = []
        self._lanes: Lanes | None = None
        self._block = -1, Variation()  # the first of the runs that share a variant
        self._begun = self._kept_moves = self._recovery_moves = self._false_alarms = 0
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
            self._begun, self._suspects, self._audits = self._own.runs, [], []

    def _advance(self) -> None:
        if self._variants.given.width == 1:
            self._take_run(0)
        else:
            self._lanes = self._lanes or Lanes(self._take_run, self._variants.given.width)
            self._lanes.advance()
        while self._audits:
            self._audit(*self._audits.pop())

    # Runs

    def _take_run(self, slot: int) -> bool:
        """Take the next run. Return False if all have begun."""
        if self._task.runs is not None and self._begun >= self._task.runs:
            return False
        number, own = self._begun, self._own
        self._begun += 1
        variant = self._variant_of(number)
        mode = Mode.FAST if self._false_alarms < MOST_FALSE_ALARMS else Mode.LIVE
        random = Random(self._seed << 40 | number)
        run = variant.new_run(mode, slot, random, self._muted_in(variant), self._counts, self._sightings)
        if number % WARNINGS_EVERY == 0:
            self._watch_warnings(variant, run, mode)
        variant.users += 1
        try:
            run.begin()
            style = variant.guide.style(run)
            storms = style.draw_storms() if self._tests_recovery else [sum(style.draw_storms())]
            for left, phases in zip(reversed(range(len(storms))), storms, strict=True):
                style.take_phases(phases)
                self._test_recovery(variant, run, mode, is_last=not left)
        except Found as found:
            moves = tuple(found.run.moves)
            self._suspects.append(
                Suspect(variant=variant, name=found.name, reason=found.reason, moves=moves, mode=mode)
            )
        except RunEnds:
            pass
        finally:
            variant.users -= 1
        own.runs, own.longest = own.runs + 1, max(own.longest, len(run.moves))
        own.progressed += variant.guide.has_progress(run)
        own.sizes[len(run.states)] += 1
        own.values.update(self.choices.places(variant.variation))
        self._note_network(run, has_types=number < TYPES_EVERY or number % TYPES_EVERY == 0)
        self._kept_moves += 0 if variant.is_live else len(run.moves)
        if self._kept_moves >= MOST_KEPT_MOVES:
            self._kept_moves = 0
            self._variants.forget_states()
        if variant.is_live and _is_audited(number):
            self._audits.append((variant, tuple(run.moves[: min(MOST_AUDITED, FIRST_AUDITED + number)])))
        return True

    def _muted_in(self, variant: Variant) -> set[str]:
        """Return the properties that have a finding already. A warning at another size mutes none at the default."""
        return self._muted if variant.variation.servers is None else self._muted_at_other_sizes

    def _variant_of(self, number: int) -> Variant:
        """The first runs and the audited ones have the system as it was given."""
        width = self._variants.given.width
        block = number - number % (min(width, FIRST_BLOCK) if number < FIRST_RUNS else width)
        if block != self._block[0]:
            self._block = block, self.choices.draw(Random(f"{self._seed} {block}"))
        return self._variants[self._block[1] if block and not _is_audited(number) else Variation()]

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

    def _watch_warnings(self, variant: Variant, run: SampledRun, mode: Mode) -> None:
        guide, given = variant.guide, {rule.name for rule in variant.question.properties.step_rules}
        left_out = {*given, *self._warned, *(() if run.can_fork else guide.looking_ahead)}

        def on_broken(rule: StepRule, reason: str) -> None:
            if rule.name not in self._warned:
                self._warned.add(rule.name)
                moves = tuple(run.moves)
                self._suspects.append(
                    Suspect(variant=variant, name=rule.name, reason=reason, moves=moves, rule=rule, mode=mode)
                )

        if rules := [rule for rule in guide.warnings if rule.name not in left_out]:
            check_rules(run, rules, on_broken)

    def _test_recovery(self, variant: Variant, run: SampledRun, mode: Mode, *, is_last: bool) -> None:
        """End the faults for a while, or for good. Raise RunEnds if the run should not go on after that."""
        is_due = self._recovery_moves <= RECOVERY_SHARE * self._counts.moves
        if not self._tests_recovery or RECOVERS in self._muted or not is_due or run.checks.is_pruned:
            return
        moves, ending = tuple(run.moves), variant.guide.draw_ending(run.random, is_last=is_last)
        try:
            stuck = variant.guide.recovery_problem(run, ending)
        except Inconclusive:
            self._own.inconclusive += 1
            raise RunEnds from None
        finally:
            self._recovery_moves += len(run.moves) - len(moves)
        if stuck is None:
            self._own.recoveries += 1
        elif not stuck.is_excused or stuck.demand not in self._warned:
            self._warned |= {stuck.demand} if stuck.is_excused else set()
            suspect = Suspect(variant=variant, name=RECOVERS, reason=stuck.reason, moves=moves, mode=mode)
            self._suspects.append(evolve(suspect, ending=ending, stuck=stuck))
        if stuck is not None or run.checks.has_given_up:
            raise RunEnds

    def _audit(self, variant: Variant, moves: tuple[Move, ...]) -> None:
        counts = MoveCounts(self._counts.clock)
        counts.end_s = self._counts.end_s
        run = variant.new_run(Mode.STEPPED, SLOT, Random(0), self._muted, counts, self._sightings)
        self._watch_warnings(variant, run, Mode.STEPPED)
        try:
            with suppress(RunEnds):
                run.begin()
                for move in moves:
                    run.apply(move)
        except Found as found:
            suspect = Suspect(variant=variant, name=found.name, reason=found.reason, moves=tuple(run.moves))
            self._suspects.append(evolve(suspect, mode=Mode.STEPPED))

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
                finding = next((one for one in real if len(real) > 1 and one.repeats()), real[0]).finding()
                self._own.findings.append(evolve(finding, seed=self._seed))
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
