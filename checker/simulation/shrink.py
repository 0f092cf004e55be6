"""Turns a failing run into a finding: judges the attempts of `checker.runs.shrink`, and looks for a plainer variant."""

from __future__ import annotations

import math
import sys
from bisect import bisect_left
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from itertools import islice
from random import Random
from typing import Any, Final, NamedTuple

from attrs import Factory, evolve, frozen

from checker.engine.garbage import FREEZER
from checker.engine.search_clock import REAL_CLOCK
from checker.errors import CannotCheckError
from checker.model.abilities import abilities_of
from checker.model.describing.message_text import describe_message
from checker.model.describing.tracebacks import condition_of, exception_of, failure_kind
from checker.model.environment import EXACT_CLOCK, elapse_kind, elapsed_ms
from checker.model.faults.table import Draw, budgets_drawn
from checker.model.forward import FORWARD, NAMED_OUTCOMES, is_long_run
from checker.model.live import LiveNodes, StaleState, TimeIsUp
from checker.model.network import Posting
from checker.model.properties import Monitor, StepRule
from checker.model.state_space import Action
from checker.model.step_runner import DETERMINISTIC_STEP, NO_HANDLER_ERROR, StepViolation
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.system import ActorId, Event, Local, State, Step
from checker.objects.world.guard import GUARD, BlockingCallError
from checker.runs.actions import actions_of, postings_of
from checker.runs.cached_nodes import CachedNodes
from checker.runs.delays import DelayBound
from checker.runs.moves import ENVIRONMENT, LOCAL, Move, Packet
from checker.runs.replaying import repeat_move
from checker.runs.rescheduling import Rescheduler, RunSchedule
from checker.runs.run import Found, MoveCounts, Run, RunEnds
from checker.runs.shrink import (
    LONG,
    SHORT,
    AttemptResult,
    MoveShrinker,
    lacking_events,
    merged_clusters,
    renumbered,
    smaller_clusters,
    without_unanswered,
)
from checker.runs.shrink_events import EventShrinker
from checker.search.confirm import FOUND_BY_COMPARING
from checker.search.strategy import SHRINK_TIME_S
from checker.simulation import RECOVERS
from checker.simulation.costs import STARTING_COST, STEPPED_FACTOR_ON_THREADS, move_cost
from checker.simulation.guide import HistoryRule, Inconclusive, Stuck, WarningRule
from checker.simulation.ledger import TimeShare
from checker.simulation.recovery import FaultEnding
from checker.simulation.variants import Mode, Variant, Variants, Variation
from checker.traces.signature import Signature, text_of_rules

MOST_MOVES: Final = 42_000
"""The default budget for all attempts, in the plain moves of `costs.py`. It leaves a part of `SHRINK_TIME_S` for
confirming. A count, unlike a time, lets a seed repeat its counterexample."""
EARLY_CLUSTERS, MOST_CLUSTERS = 2, 10  # subsets of the servers that are tried on the long run, and on the short one
MOST_UNFOLDED: Final = 4 * SHORT  # moves up to the loop of a stuck system; more rarely shrink to a short run
COMBINATIONS_PER_MOVE: Final = 2  # that are tried without a gain, with the default shrink time
SLOT: Final = 1_000  # of the live nodes, beyond those of the sampled runs
DELAYS_MS: Final = tuple(digit * 10**power for power in range(8) for digit in range(1, 10))[:-1]  # up to a day
RESCHEDULED_MOVES: Final = 100_000  # more than a `Rescheduler` ever adds


class Symptom(NamedTuple):
    """The facts that tell failing runs apart before they are shrunk."""

    name: str
    kind: str
    demand: str
    broken_rules: frozenset[str]
    is_warning: bool


@frozen(kw_only=True)
class PendingFailure:
    """The `moves` of a run that seems to violate the property `name`, or to reach the goal of this name.

    If the system does not recover after them, `ending` has ended the faults. A `rule` is no property.
    """

    variant: Variant
    name: str = ""
    reason: str = ""
    moves: tuple[Move, ...] = ()
    posted: Sequence[Packet] = ()  # by its run
    ending: Any = None
    stuck: Stuck | None = None
    check_moves: int = 0  # that the failing recovery check has taken
    check_s: float = 0.0  # the same in processor time
    rule: WarningRule | None = None
    mode: Mode = Mode.FAST  # in which it was found
    strategy: str = ""  # that chose the moves
    broken_rules: list[str] = Factory(list)  # in order; the run appends to it
    other_kinds: tuple[str, ...] = ()  # of the same property's violations, after which the run has gone on
    is_audit: bool = False  # it repeats a run that was counted already

    def with_violation(self, found: Found) -> PendingFailure:
        """Return a copy that has the property, the reason and the moves of *found*."""
        return evolve(self, name=found.name, reason=found.reason, moves=tuple(found.run.moves), posted=found.run.posted)

    @property
    def signature(self) -> Signature:
        """The provisional signature. Shrinking may show that some rules have nothing to do with the failure."""
        condition = condition_of(self.reason)
        demand = "" if self.stuck is None or condition else self.stuck.demand
        return Signature(self.name, text_of_rules(self.broken_rules), exception_of(self.reason), demand, condition)

    @property
    def symptom(self) -> Symptom:
        """The key of its bucket."""
        signature, rules = self.signature, frozenset(() if self.is_warning else self.broken_rules)
        return Symptom(self.name, failure_kind(self.reason), signature.waits_for, rules, self.is_warning)

    @property
    def length(self) -> int:
        """The moves of its counterexample, if it is not shrunk."""
        return len(self.moves) if self.stuck is None else self.stuck.loop[1]

    @property
    def is_ambiguous(self) -> bool:
        """True if another run with its symptom may have another signature."""
        return not self.is_warning and bool(self.variant.guide.warnings)

    @property
    def is_warning(self) -> bool:
        """True if the search goes on after it. A broken rule fails the search only at its end."""
        return self.rule is not None or (self.stuck is not None and self.stuck.is_excused)


@frozen(kw_only=True)
class Finding:
    """A minimised run that violates the property `name`, or reaches the goal of this name.

    If the system is `stuck`, the faults end after the first `calm_from` of the `actions`. It stands for `count`
    runs with its `symptom`. If it `is_cut_short`, a time limit or an interrupt has ended the shrinking early.
    If it `is_over_budget`, the count of moves has, or has left pairs and chunks of a long run untried.
    If it `is_unshrunk`, no shorter run has failed in its replay, so it is as it was sampled.
    Unless each move was tried, only the `needed_events` are known to matter.
    With a bound of `too_short_ms` on delays, the run no longer fails.
    """

    name: str
    reason: str
    actions: tuple[Action, ...]
    variation: Variation = Variation()  # noqa: RUF009  # it is immutable
    seed: int = 0
    is_warning: bool = False
    stuck: Stuck | None = None
    calm_from: int = 0
    symptom: Symptom | None = None
    number: int = 0  # among the findings of its worker with this symptom
    count: int = 1
    is_cut_short: bool = False
    is_over_budget: bool = False
    is_unshrunk: bool = False
    needed_events: frozenset[str] | None = None
    too_short_ms: int = 0
    script: tuple[str, ...] = ()  # the lines of a scenario from which all actions follow, if the guide has such
    strategy: str = ""
    divergence: str = ""  # the reason of the nondeterminism that has ended its replay, if that is known
    postings: tuple[tuple[Posting, ...], ...] = ()  # of each action of a draft
    scenario: tuple[str, int] | None = None  # the name and the size of a failed conformance scenario; it has no actions

    def length(self) -> int:
        """Return the number of actions."""
        return len(self.actions)


class FailedRun(NamedTuple):
    """A run that has just failed."""

    run: Run
    reason: str
    length: int  # of the moves that were given; the rest are those of the recovery
    stuck: Stuck | None = None

    def repeated_in(self, run: Run) -> FailedRun | None:
        """Repeat the moves up to the end of the loop in the new *run*. Return None if it takes other steps."""
        kept = self.run.moves[: self.stuck.loop[1] if self.stuck else None]
        with suppress(Found, RunEnds), NAMED_OUTCOMES if is_long_run(kept) else nullcontext():
            run.begin()
            if all(repeat_move(run, move) for move in kept) and _outline(run, run.moves) == _outline(self.run, kept):
                return self._replace(run=run)
        return None

    def finding(self, name: str) -> Finding:
        """Return the run as a violation of *name*, up to the end of its loop. Its nodes must keep their states."""
        run, stuck = self.run, self.stuck
        if stuck is not None:
            run.truncate(stuck.loop[1])
            stuck = evolve(stuck, loop=(len(run.actions(stuck.loop[0])), len(run.actions())))
        return Finding(
            name=name,
            reason=self.reason,
            actions=tuple(run.actions()),
            is_warning=stuck is not None and stuck.is_excused,
            stuck=stuck,
            calm_from=len(run.actions(self.length)),
        )


def confirming(name: str) -> AbstractContextManager[None]:
    """Return the context for replaying a violation of *name*. Only a nondeterministic step needs every test."""
    return nullcontext() if name in FOUND_BY_COMPARING else FORWARD


def _outline(run: Run, moves: Sequence[Move]) -> list[tuple[object, ...]]:
    """Return *moves* of *run* in a form that is equal on live nodes and through `System.step`."""
    system = run.rules.space.system
    return [
        (move._replace(event=None), describe_message(system, move.message) if move.has_message else move.event)
        for move in moves
    ]


def watch_rules(
    variant: Variant,
    run: Run,
    on_broken: Callable[[WarningRule, str], None],
    *,
    may_look_ahead: bool,
    has_history: bool,
) -> None:
    """Check the guide's rules after each step of *run*, each until the run has broken it.

    A `HistoryRule` slows down every step, so it needs *has_history*.
    """
    at_risk = variant.guide.warnings_at_risk
    given = variant.config.properties.names
    warnings = [rule for rule in variant.guide.warnings if rule.name not in given]
    rules = {rule.name: rule for rule in warnings if not isinstance(rule, HistoryRule)}
    checks = {name: _check_of(rule) for name, rule in rules.items()}
    looking_ahead = variant.guide.looking_ahead if may_look_ahead and run.can_fork else ()

    def on_step(actor: int, before: State, event: Event, step: Step) -> None:
        names = at_risk(before, event, step)
        for name in (*names, *looking_ahead) if looking_ahead else names:
            if name in rules and (reason := checks[name](run.rules.actors[actor], before, event, step)):
                on_broken(rules.pop(name), str(reason))

    run.on_step = on_step if rules else None
    historic = {rule.name: rule for rule in warnings if has_history and isinstance(rule, HistoryRule)}
    for watch in dict.fromkeys(rule.watch for rule in historic.values()):
        watch(run, lambda name, reason: on_broken(historic[name], reason) if name in historic else None)


def _check_of(rule: StepRule | Monitor) -> Callable[[ActorId, State, Event, Step], object]:
    """Return the check of *rule* for the steps of one run."""
    if isinstance(rule, StepRule):
        return rule.check
    history = rule.initial

    def check(actor: ActorId, before: State, event: Event, step: Step) -> object:
        nonlocal history
        if (seen := rule.observe(actor, before, event, step)) is None:
            return None
        move = rule.advance(history, seen)
        history = move.state
        return move.broken

    return check


class _Candidate(NamedTuple):
    """A run that has failed in an attempt."""

    variation: Variation
    moves: tuple[Move, ...]
    ending: Any


class Shrinker:
    """Minimises *pending* until *stop* returns True, or it has made the moves that *time_s* stands for.

    Plainer *variants* are preferred, if they fail too.

    confirming_s: the time of the last confirmation, by the clock *now*.
    """

    def __init__(
        self,
        pending: PendingFailure,
        variants: Variants,
        stop: Callable[[], bool],
        now: Callable[[], float] = REAL_CLOCK.wall,
        time_s: float = SHRINK_TIME_S,
    ) -> None:
        self.pending, self._variants, self._stop, self._now = pending, variants, stop, now
        self._time_s, self._end_s, self.confirming_s = time_s, now() + time_s, 0.0
        self._variant, self._best = pending.variant, pending.moves
        self._counts = MoveCounts()
        share = TimeShare.WARNING if pending.is_warning else 1
        self._move_cost = move_cost(pending.variant.config.space.system)
        self._budget = MOST_MOVES * time_s / SHRINK_TIME_S * share / self._move_cost
        # A shrunk run needs another whole recovery check. If that alone exceeds the budget, the run stays as it is.
        self._budget -= max(0, pending.check_moves - TimeShare.LONG_CHECK * self._budget)
        self._started_nodes, self._divergence = 0, ""
        self._original = _Candidate(pending.variant.variation, pending.moves, pending.ending)
        self._accepted: list[_Candidate] = []
        self._is_stopped = self._is_cut_short = self._has_given_up = self._is_unshrunk = False
        self._broken_rules = set(pending.broken_rules)
        self._ending, self._is_hasty = pending.ending, False
        self._most_moves = math.inf  # up to the end of the loop of a system that is stuck
        self._known: dict[LiveNodes, CachedNodes] = {}
        self._reading_run: Sequence[Move] | None = None  # the best run, if an attempt on it has read a node
        self._tried_delay_ms = 0  # in place of the system's bound on delays
        self._needed_events: set[str] = set()

    @property
    def moves(self) -> int:
        """The moves of all attempts so far."""
        return self._counts.moves

    def real_reason(self) -> str | None:
        """Return the reason that the property itself gives, or None if only its fast twin objects to the run."""
        pending = self.pending
        has_twin = pending.mode is Mode.FAST and self._variant.make_watch is not None
        if not has_twin or pending.stuck or pending.rule or pending.name == NO_HANDLER_ERROR:
            return pending.reason
        if (failure := self._failure(self._best, Mode.LIVE)) is not None:
            return failure.reason
        return pending.reason if self._failure(self._best, Mode.FAST) is None else None

    def repeats(self) -> bool:
        """Check whether the run fails again."""
        return self._attempt(self._best).fails

    def finding(self) -> Finding:
        """Return the smallest run that is found. If `System.step` does not repeat it, return the run as it was."""
        pending = self.pending
        for is_hasty in (True, False) if pending.stuck else (False,):
            self._is_hasty = is_hasty
            self._minimise_in_time()
            self._is_hasty &= self._best is pending.moves  # The sampled run has had its whole check already.
            begin_s = self._now()
            failure = self._confirm()
            self.confirming_s = self._now() - begin_s
            if failure is not None and (not self._is_hasty or failure.reason == pending.reason):
                return evolve(self._finding(failure), too_short_ms=self._too_short_ms())
            if (raising := self._raising_run()) is not None:
                shrinker = Shrinker(raising, self._variants, self._stop, self._now, self._time_s)
                return evolve(shrinker.finding(), symptom=pending.symptom)
            self._is_hasty = False
            if is_hasty:
                self._undo_hasty_attempts()
        self._is_unshrunk |= any(len(one.moves) < len(pending.moves) for one in self._accepted)
        self._restore(self._original)
        self._divergence = ""
        run, failure = self._replay(pending.moves, Mode.STEPPED)
        if failure is None and not self._divergence and self._is_misread():
            raise StaleState
        finding = self._finding(failure or FailedRun(run, pending.reason, len(run.moves)))
        return finding if failure else evolve(finding, divergence=self._divergence)

    def draft(self) -> Finding:
        """Return the run as it was sampled, without a replay. That of a hang ends with its faults."""
        pending, rules, stuck = self.pending, self._variant.rules, self.pending.stuck
        actions = tuple(action for _, action in actions_of(rules, pending.moves))
        if stuck is not None:
            stuck = evolve(stuck, about={**stuck.about, **self._variant.guide.describe_ending(pending.ending, stuck)})
        return Finding(
            name=pending.name,
            reason=pending.reason,
            actions=actions,
            postings=tuple(postings_of(rules, pending.moves, pending.posted)),
            variation=self._variant.variation,
            stuck=stuck,
            calm_from=len(actions),
        )

    def _minimise_in_time(self) -> None:
        """Stop within an attempt too, since one recovery check can take minutes."""
        self._counts.wall, self._counts.end_s = self._has_no_time, False
        try:
            self._minimise()
        except TimeIsUp:
            self._is_cut_short, self._most_moves = True, math.inf
            self._restore(self._shortest())
        finally:
            self._counts.end_s = math.inf

    def _shortest(self) -> _Candidate:
        """Return the best run. Within a pass, the variant and the ending may be those of an attempt."""
        candidates: list[_Candidate] = [*reversed(self._accepted), self._original]
        return min(candidates, key=lambda candidate: len(candidate.moves))

    def _restore(self, candidate: _Candidate) -> None:
        self._variant, self._best, self._ending = self._variants[candidate.variation], candidate.moves, candidate.ending

    def _undo_hasty_attempts(self) -> None:
        """Bisect for the last accepted run that a patient recovery check finds stuck too, and continue from it."""

        def recovers(candidate: _Candidate) -> bool:
            self._restore(candidate)
            return self._stop() or self._failure(self._best) is None

        count = bisect_left(self._accepted, True, key=recovers)
        self._restore(self._accepted[count - 1] if count else self._original)

    def _confirm(self) -> FailedRun | None:
        """Return the best run as `System.step` takes it, or None if it does not fail there.

        A recovery check waits for dozens of rounds, and the counterexample keeps only the first one of its loop. So
        live nodes give that verdict, and the slower `System.step` repeats just the moves that are kept.
        """
        runs = [self._best]
        if "clock" in self._variant.rules.named_environment:
            runs.append((Move(ENVIRONMENT, 0, 0, Local(EXACT_CLOCK)), *self._best))
        with ACTIVITY.during(CommandPhase.CONFIRMING), confirming(self.pending.name):
            for moves in runs if self.pending.stuck is not None and self._variant.is_live else ():
                failure = self._failure(moves)
                if failure is None or failure.stuck is None:
                    return None
                if (repeated := failure.repeated_in(self._new_run(Mode.STEPPED))) is not None:
                    return repeated
            return next(filter(None, (self._failure(moves, Mode.STEPPED) for moves in runs)), None)

    def _raising_run(self) -> PendingFailure | None:
        """Return the best run up to a step that raises through `System.step`, if there is one.

        A live node takes one outcome of a step. `System.step` computes all, and raises if any of them does. That
        exception is a bug too, and no replay gets past it.
        """
        if not self._variant.is_live or self.pending.name == NO_HANDLER_ERROR or self.pending.mode is Mode.STEPPED:
            return None
        run = self._new_run(Mode.STEPPED, NO_HANDLER_ERROR)
        try:
            with suppress(RunEnds), FORWARD:
                run.begin()
                for move in self._best:
                    self._apply(run, move, Mode.STEPPED)
        except Found as found:
            if found.name == NO_HANDLER_ERROR:
                blank = evolve(self.pending, variant=self._variant, mode=Mode.STEPPED, stuck=None, rule=None)
                return blank.with_violation(found)
        return None

    def _is_misread(self) -> bool:
        """Check whether a property of the user fails on live nodes only. It may keep a part of a node that changes."""
        return self._variant.is_live and self._variant.config.is_user_property(self.pending.name) and self.repeats()

    def _finding(self, failure: FailedRun) -> Finding:
        pending, stuck = self.pending, failure.stuck
        if stuck is not None:
            about = {**stuck.about, **self._variant.guide.describe_ending(self._ending, stuck)}
            failure = failure._replace(stuck=evolve(stuck, about=about))
        is_cut_short = self._is_cut_short and self._is_stopped
        may_shrink = self._is_cut_short or (self._has_given_up and len(self._best) > SHORT)
        return evolve(
            failure.finding(pending.name),
            variation=self._variant.variation,
            is_warning=pending.is_warning,
            strategy=pending.strategy,
            symptom=pending.symptom,
            is_cut_short=is_cut_short,
            is_over_budget=may_shrink and not (is_cut_short or self._is_unshrunk),
            is_unshrunk=self._is_unshrunk,
            needed_events=frozenset(self._needed_events) if self._is_cut_short or self._is_unshrunk else None,
        )

    def _too_short_ms(self) -> int:
        """Return the longest bound on delays under which the best run no longer fails, or 0 if it needs no delay."""
        rules, abilities = self._variant.rules, abilities_of(self._variant.rules.system)
        if (ticks := abilities._tick_periods_ms) is None or abilities._fault_model or self.pending.is_warning:
            return 0
        timers = {*ticks, *self._variant.guide.deadline_kinds}
        if not any(move.kind in timers or elapsed_ms(move.kind) for move in self._best):
            return 0

        def may_fail(delay_ms: int) -> bool:
            self._tried_delay_ms = delay_ms
            run, failure = self._replay(self._best, self.pending.mode)
            return failure is not None or self._stop() or (run.delays is not None and run.delays.is_cut_short)

        delays_ms = [one for one in DELAYS_MS if one <= (rules.max_delay_ms or one)]
        self._is_hasty = True
        try:
            if self._stop() or may_fail(delays_ms[0]) or not may_fail(delays_ms[-1]):
                return 0
            longest_ms = delays_ms[bisect_left(delays_ms, True, 1, len(delays_ms) - 1, key=may_fail) - 1]
        except CannotCheckError:  # This system can have no bound.
            return 0
        finally:
            self._tried_delay_ms, self._is_hasty = 0, False
        return 0 if self._stop() else longest_ms

    # Attempts

    @property
    def _spent(self) -> float:
        """A step that is looked up costs a plain move, however slow the nodes are."""
        saved = sum(nodes.saved_steps for nodes in self._known.values()) * (1 - 1 / self._move_cost)
        return self.moves - saved + STARTING_COST * self._started_nodes

    def _has_no_time(self) -> bool:
        """On threads, a long run takes far longer to confirm than to shrink, so a stop would delay the report.

        Such a run is shrunk beyond the time limit of the search, but not beyond its own time.
        """
        self._is_stopped = self._is_stopped or self._stop()
        is_slow = self.pending.stuck is None and len(self._best) > SHORT  # else each attempt has a recovery check
        if self._is_stopped and is_slow and abilities_of(self._variant.config.space.system).has_threads:
            return self._spent > STEPPED_FACTOR_ON_THREADS * len(self._best) or self._now() > self._end_s
        return self._is_stopped

    def _is_over(self) -> bool:
        return self._spent >= self._budget or self._has_no_time()

    def _minimise(self) -> None:
        self._is_cut_short = self._is_over()
        if self._is_cut_short:
            return
        accepted = len(self._accepted)
        if self.pending.stuck is not None:  # Its idle rounds are most of the run, so they go before any whole replay.
            self._move_shrinker().remove_tail()
        self._is_unshrunk = len(self._accepted) == accepted and not self.repeats()
        if self._is_unshrunk:
            return
        self._keep_losses()
        self._use_plainer_ending()
        if self.pending.stuck is None:
            self._move_shrinker().remove_concurrent_moves()
        self._remove_rare_faults()
        self._use_fewer_servers(EARLY_CLUSTERS)
        self._use_plain_choices()
        self._move_shrinker().remove_waits()
        self._event_shrinker(self._is_over).remove_events()
        shrinker = self._move_shrinker()
        shrinker.remove_large_parts()
        shrinker.remove_moves()
        self._use_fewer_servers(MOST_CLUSTERS)
        self._use_plainer_variant()
        last = self._spent + TimeShare.EDITS * (self._budget - self._spent)
        EventShrinker(self._schedule(), self._attempt, lambda: self._spent > last or self._is_over()).perturb()
        self._polish(shrinker if shrinker.best is self._best else self._move_shrinker())
        self._is_cut_short = self._is_over()
        accepted = len(self._accepted)
        self._use_plainer_ending()
        self._use_fewer_servers(MOST_CLUSTERS)
        self._use_plainer_variant()
        self._use_plainer_moves()
        self._merge_waits()
        if len(self._accepted) > accepted:
            self._polish(self._move_shrinker())
        self._shorten_recovery()

    def _polish(self, shrinker: MoveShrinker) -> None:
        # The likely combinations come first. Later ones would take a third of all the time, and hardly ever gain.
        moves = COMBINATIONS_PER_MOVE * len(self._best) ** 2 * self._time_s / SHRINK_TIME_S
        self._has_given_up = not shrinker.polish(min(moves, TimeShare.PATIENCE * self._budget))

    def _schedule(self) -> RunSchedule:
        return RunSchedule(self._best, self._variant.guide.prompt_kinds(self._variant.rules))

    def _event_shrinker(self, is_over: Callable[[], bool]) -> EventShrinker:
        return EventShrinker(self._schedule(), self._attempt_removal, is_over)

    def _move_shrinker(self) -> MoveShrinker:
        return MoveShrinker(self._best, self._attempt_removal, self._is_over, self._idle_moves)

    def _shorten_recovery(self) -> None:
        """Shrink the moves between the faults and the loop too. They may have the cause, which a fold would hide."""
        failure = None if self.pending.stuck is None or self._is_over() else self._failure(self._best)
        if failure is None or failure.stuck is None or failure.stuck.loop[0] > MOST_UNFOLDED:
            return
        before, ending = self._best, self._ending
        self._ending, self._most_moves = self._variant.guide.plainest(ending), sys.maxsize
        whole = tuple(move for move in failure.run.moves[: failure.stuck.loop[0]] if move.is_needed_to_replay)
        # A request of the recovery test may change the unmet demand once it is among the faults, so try without.
        ends = [len(whole), *(at for at in reversed(range(len(before) + 1, len(whole))) if whole[at].verb == LOCAL)]
        if fails := any(not self._is_over() and self._attempt(whole[:end], may_grow=True).fails for end in ends):
            shrinker = self._move_shrinker()
            shrinker.remove_moves()
            self._polish(shrinker)
        if not fails or self._most_moves > failure.stuck.loop[1] or len(self._best) > max(SHORT, len(before)):
            self._best, self._ending = before, ending
        self._most_moves = math.inf

    def _idle_moves(self, moves: Sequence[Move]) -> list[int]:
        """Return the numbers of the moves that seem to change nothing, neither themselves nor by their messages."""
        changes: list[bool] = []
        run = self._replay(moves, self.pending.mode, changes)[0]
        steps, needed = [move for move in run.moves if move.is_step], set()
        for move, has_changed in reversed([*zip(steps, [*changes[: len(steps) - 1], True], strict=False)]):
            if has_changed or move.number in needed:
                needed |= {move.number, *([move.cause] if move.has_message else [])}
        return [move.number for move in moves if move.number not in needed and move.is_step]

    def _keep_losses(self) -> None:
        """Let the end of the faults lose all messages, if a hang needs a loss. A shrunk run has no moves for that."""
        ending = self._ending
        has_losses = any(not move.is_needed_to_replay for move in self.pending.moves)
        if isinstance(ending, FaultEnding) and not ending.loses_messages and has_losses and not self.repeats():
            self._ending = ending._replace(loses_messages=True)
            self._accept()

    def _remove_rare_faults(self) -> None:
        """Try the run without all faults that only some runs turn on, or else without each. Most never take effect."""
        kinds, rare = self._variant.rules.kinds, {*budgets_drawn(Draw.AT_START), *budgets_drawn(Draw.IN_FEW_RUNS)}
        budgets = {name: kind.budget for name, kind in kinds.items() if kind.budget in rare}
        used = [*dict.fromkeys(budgets[move.kind] for move in self._best if move.kind in budgets)]

        def fails_without(*gone: str | None) -> bool:
            moves = [move for move in self._best if budgets.get(move.kind) not in gone]
            return len(moves) < len(self._best) and not self._is_over() and self._attempt_removal(moves).fails

        if not fails_without(*used) and len(used) > 1:
            for budget in used:
                fails_without(budget)

    def _use_plainer_ending(self) -> None:
        before = self._ending
        for ending in () if self.pending.stuck is None else self._variant.guide.plainer_endings(before):
            self._ending = ending
            if ending == before or self.repeats():
                return
        self._ending = before

    def _use_fewer_servers(self, most_tries: int) -> None:
        """Try the run without some of its servers, down to the size that was given. The others are renumbered."""
        before = _Candidate(self._variant.variation, self._best, self._ending)
        servers, actors, guide = before.variation.servers, self._variant.rules.actors, self._variant.guide
        sizes = self._variants.given.config.choices().sizes
        for size in sorted({size for size in sizes if servers is not None and sizes[0] <= size < servers}):
            self._variant = self._variants[before.variation._replace(servers=None if size == sizes[0] else size)]
            ways = [smaller_clusters] if self.pending.stuck else [smaller_clusters, merged_clusters]
            clusters = (way(before.moves, len(actors), len(self._variant.rules.actors)) for way in ways)
            for places in (places for some in clusters for places in islice(some, most_tries)):
                self._ending = guide.renumber_ending(before.ending, places)
                if not self._is_over() and self._attempt(renumbered(before.moves, places, actors)).fails:
                    return
            self._restore(before)

    def _use_plain_choices(self) -> None:
        """Try the first option of every choice at once, or else at one node after the other.

        Other options, such as held threads, make replays slow and need further steps. Most races are in one node.
        """
        actors = [*dict.fromkeys(move.actor for move in self._best if move.seed and move.choice)]

        def fails_if_plain(*some: int) -> bool:
            moves = [one._replace(seed=0, choice=None) if one.seed and one.actor in some else one for one in self._best]
            return not self._is_over() and self._attempt(moves).fails

        if actors and not fails_if_plain(*range(len(self._variant.rules.actors))) and len(actors) > 1:
            for actor in actors if len(self._best) > LONG else ():
                fails_if_plain(actor)

    def _use_plainer_variant(self) -> None:
        """Try the given size and settings. The size gets its try beyond the budget, since the report names it."""
        for variation in self._variant.variation.plainer():
            is_decisive = variation.servers is None and self._is_at_sampled_size()
            if self._has_no_time() or (self._is_over() and not is_decisive):
                return
            before, self._variant = self._variant, self._variants[variation]
            # A setting may draw outcomes inside a node, such as the writes that survive a crash. Further requests then
            # only lead to a lucky draw, and neither they nor the setting can go alone.
            fewer = without_unanswered(self._best)
            if self.repeats() or (len(fewer) < len(self._best) and self._attempt(fewer).fails):
                self._use_plainer_variant()
                return
            self._variant = self._variants[before.variation]

    def _is_at_sampled_size(self) -> bool:
        """Check whether a user's property fails at a size that it may not be written for."""
        return self._variant.variation.servers is not None and self._variant.config.is_user_property(self.pending.name)

    def _use_plainer_moves(self) -> None:
        """Use the guide's plainer events, and the first option of each choice, wherever the run fails so too."""
        guide = self._variant.guide
        for at in reversed(range(len(self._best))):
            if at >= len(self._best) or self._is_over():
                continue
            moves, move = self._best, self._best[at]
            sequences = guide.plainer(move.kind) if move.verb == LOCAL else ()
            options = [[move._replace(event=Local(name)) for name in names] for names in sequences]
            options += [[move._replace(seed=0, choice=None)]] if move.choice else []
            for plain in options:
                if self._attempt((*moves[:at], *plain, *moves[at + 1 :]), may_grow=True).fails:
                    break

    def _merge_waits(self) -> None:
        """Add the time of each `elapse` to the one before it, wherever the run fails so too."""
        for later in reversed(range(len(self._best))):
            moves = self._best
            waits = [(at, wait_ms) for at, move in enumerate(moves[: later + 1]) if (wait_ms := elapsed_ms(move.kind))]
            if self._is_over() or len(waits) < 2:
                return
            (earlier, earlier_ms), (last, last_ms) = waits[-2:]
            if last == later:
                merged = moves[earlier]._replace(event=Local(elapse_kind(earlier_ms + last_ms)))
                self._attempt((*moves[:earlier], merged, *moves[earlier + 1 : later], *moves[later + 1 :]))

    def _attempt_removal(self, moves: Sequence[Move] | Rescheduler) -> AttemptResult:
        """Do `_attempt`. If *moves* lack only events of one sort and no longer fail, note that those are needed.

        A run with many events proves nothing: without any one of them, its later steps mostly take another course.
        """
        result = self._attempt(moves)
        if not result.fails and len(self._schedule().events) <= SHORT:
            self._needed_events |= lacking_events(self._best, moves.moves if isinstance(moves, Rescheduler) else moves)
        return result

    def _attempt(self, moves: Sequence[Move] | Rescheduler, *, may_grow: bool = False) -> AttemptResult:
        """Replay *moves*, and keep the shortest run that fails."""
        mode = self.pending.mode
        run, failure = self._replay_quickly(moves, mode)
        if failure is not None and mode is Mode.FAST and self._variant.make_watch and not failure.stuck:
            failure = self._replay_quickly(moves, Mode.LIVE)[1]
        if failure is None or (failure.stuck is not None and failure.stuck.loop[1] > self._most_moves):
            return AttemptResult(tuple(run.moves), fails=False)
        if failure.stuck is not None and self._most_moves < math.inf:
            self._most_moves = failure.stuck.loop[1]
        taken = tuple(move for move in failure.run.moves[: failure.length] if move.is_needed_to_replay)
        if may_grow or len(taken) <= len(self._best):
            self._best = taken
            self._accept()
        return AttemptResult(taken, fails=True)

    def _replay_quickly(self, moves: Sequence[Move] | Rescheduler, mode: Mode) -> tuple[Run, FailedRun | None]:
        """Do `_replay` with known steps, unless a recovery check or a property has to read the nodes."""
        if self.pending.stuck is None and self._reading_run is not self._best and not self._variant.rules.max_delay_ms:
            before = self._counts.moves, self._started_nodes
            with suppress(StaleState):
                return self._replay(moves, mode, looks_up=True)
            self._reading_run, (self._counts.moves, self._started_nodes) = self._best, before
        return self._replay(moves, mode)

    def _accept(self) -> None:
        self._accepted.append(_Candidate(self._variant.variation, self._best, self._ending))

    def _new_run(self, mode: Mode, name: str = "", *, looks_up: bool = False) -> Run:
        """Return a run that checks only the property *name*, or else that of the suspect."""
        config = self._variant.config
        muted = {NO_HANDLER_ERROR, *config.properties.names, *(one.name for one in config.predicates.watched)}
        muted.discard(name or self.pending.name)
        run = self._variant.new_run(mode, SLOT, Random(0), muted, self._counts, known=self._known if looks_up else None)
        self._started_nodes += len(run.states)
        run.checks.is_patient = True
        run.checks.excused = {(self.pending.name, kind) for kind in self.pending.other_kinds}
        return run

    def _replay(
        self,
        moves: Sequence[Move] | Rescheduler,
        mode: Mode,
        changes: list[bool] | None = None,
        *,
        looks_up: bool = False,
    ) -> tuple[Run, FailedRun | None]:
        """Return the run of *moves*, and how it fails.

        If *changes* is given, the run is not judged. The list is told of each step whether it has a visible effect.
        """
        pending, variant = self.pending, self._variant
        FREEZER.count_steps(len(self._best))
        run = self._new_run(mode, looks_up=looks_up)
        if self._tried_delay_ms:
            run.delays = DelayBound(run, self._tried_delay_ms)
        if run.delays is not None:
            run.delays.expect(planned := self._best if isinstance(moves, Rescheduler) else moves)
            run.reserve_numbers(max((move.number for move in planned), default=0) + RESCHEDULED_MOVES)

        def on_broken(rule: WarningRule, reason: str) -> None:
            if moves is pending.moves and variant is pending.variant:
                self._broken_rules.add(rule.name)
            # A run that breaks a further rule may fail through another bug, and would hide this one.
            is_further = isinstance(rule, StepRule) and rule.name not in self._broken_rules
            if rule.name == pending.name or (is_further and not pending.is_warning):
                raise Found(run, StepViolation(rule.name, reason))

        if changes is not None:
            run.on_step = lambda _actor, before, _event, step: changes.append(variant.guide.has_effect(before, step))
        elif mode is pending.mode or pending.rule is not None:
            looks_ahead, has_history = pending.name in variant.guide.looking_ahead, type(pending.rule) is HistoryRule
            watch_rules(variant, run, on_broken, may_look_ahead=looks_ahead, has_history=has_history)
        try:
            run.begin()
            if isinstance(moves, Rescheduler):
                moves.follow(run, partial(self._apply, run, mode=mode))
            else:
                for move in moves:
                    self._apply(run, move, mode)
            return run, None if pending.name != RECOVERS or changes is not None else self._recovery(run)
        except Found as found:
            self._divergence = found.reason if found.name == DETERMINISTIC_STEP else self._divergence
            is_same = found.name == pending.name and failure_kind(found.reason) == failure_kind(pending.reason)
            return run, FailedRun(run, found.reason, len(run.moves)) if is_same else None
        except RunEnds, Inconclusive:
            return run, None

    def _failure(self, moves: Sequence[Move], mode: Mode | None = None) -> FailedRun | None:
        """Return how *moves* fail in *mode*, which is by default that of the sampled run."""
        return self._replay(moves, mode or self.pending.mode)[1]

    def _apply(self, run: Run, move: Move, mode: Mode) -> None:
        """Apply *move*. Another exception than the suspect's is another bug: it only fails its own step."""
        # A step that has raised names no choice, so the last one needs all outcomes.
        is_named = FORWARD.is_on and is_long_run(self._best) and move is not self._best[-1]
        # Each attempt would wait for a hang in full. `System.step` confirms it, and remembers that it has waited.
        hangs = exception_of(self.pending.reason).startswith(BlockingCallError.__name__)
        is_hurried = hangs and self._variant.is_live and mode is not Mode.STEPPED
        try:
            with NAMED_OUTCOMES if is_named else nullcontext(), GUARD.hurried() if is_hurried else nullcontext():
                repeat_move(run, move)
        except Found as found:
            is_other = found.name == NO_HANDLER_ERROR and failure_kind(found.reason) != failure_kind(
                self.pending.reason
            )
            if not is_other or (self._variant.is_live and mode is not self.pending.mode):
                raise
            if not run.can_fork:
                raise RunEnds from None

    def _recovery(self, run: Run) -> FailedRun | None:
        length, wanted = len(run.moves), self.pending.stuck
        stuck = self._variant.guide.recovery_problem(run, self._ending, is_hasty=self._is_hasty)
        if stuck is None or wanted is None or (stuck.demand, stuck.is_excused) != (wanted.demand, wanted.is_excused):
            return None
        return FailedRun(run, stuck.reason, length, stuck)
