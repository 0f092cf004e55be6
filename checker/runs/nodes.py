"""The nodes of a run on saved states. They take their steps through `System.step`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from random import Random
from typing import Any, Final

from checker.errors import USER_ERRORS, CannotCheckError, NondeterminismError, UsageError
from checker.model.channels import ExactMessage
from checker.model.determinism.second_process import RecordedStep
from checker.model.forward import EXACT_TIMES, FORWARD, NAMED_OUTCOMES, named_first, only_choice
from checker.model.live import Chooser, LiveNodes, choose
from checker.model.preemption import LOOP_PAUSES, OUTCOME_LIMIT, PREEMPTION, is_extra_outcome
from checker.model.state_space import StateSpace
from checker.model.step_runner import (
    DETERMINISTIC_STEP,
    NO_HANDLER_ERROR,
    HandlerError,
    Outcomes,
    StepObservers,
    StepRunner,
    StepViolation,
    run_step,
)
from checker.model.system import ActorId, Deliver, Event, Local, State, Step, System, as_result, as_steps
from checker.runs.checks import Violated

TESTS_APART: Final = 4  # the next test of a sort of step comes after a quarter as many steps as it has had so far
MOST_APART: Final = 256  # steps; a test takes as long as five, so tests cost a few percent in the end
RECORDED_STEPS: Final = 2_000  # that another process takes again, at a time
RECORDED_ALIKE: Final = 150  # of these with the same event and marks, so that rare steps get their share


class StepRandom(Random):
    """Decides the choices of one step by a single number, which a move keeps."""

    number = 0

    @classmethod
    def of(cls, number: int) -> StepRandom:
        """Return the chooser for the seed *number*."""
        chooser = cls(0)
        chooser.number = number
        return chooser

    def getrandbits(self, count: int, /) -> int:
        """Return the next bits, by the multiplier of Steele and Vigna ("Spectrally Good Multipliers", 2022)."""
        bits = 0
        for _ in range(0, count, 32):
            self.number = self.number * 0xF1357AEA2E62A9C5 & 0xFFFFFFFFFFFFFFFF
            bits = bits << 32 | self.number >> 32
        return bits >> -count % 32

    def random(self) -> float:
        """Return a number from 0 up to 1."""
        return self.getrandbits(32) / (1 << 32)


def violation_in(error: Exception, actor: ActorId, event: Event) -> StepViolation:
    """Return the violation for the *error* of a step. Raise it again if the system is wrong, not the actor."""
    if isinstance(error, Violated):
        return error.violation
    if isinstance(error, NondeterminismError):
        return StepViolation(DETERMINISTIC_STEP, str(error))
    if isinstance(error, CannotCheckError | UsageError):
        raise error
    return StepViolation(NO_HANDLER_ERROR, HandlerError.of(actor, event, error))


class StepSample:
    """Selects the steps that are tested: the first ones of each sort and ever fewer later, or *every* one.

    The variants of a system share it. Nearly each run may draw a new one, which would otherwise begin the count anew.
    """

    def __init__(self, *, every: bool) -> None:
        self._every = every
        self._steps: Counter[str] = Counter()
        self._next_test: Counter[str] = Counter()

    def is_due(self, sort: str) -> bool:
        """Count a step of *sort*, and check whether it is to be tested."""
        count = self._steps[sort] = self._steps[sort] + 1
        if count < self._next_test[sort]:
            return self._every
        self._next_test[sort] = count + min(MOST_APART, count // TESTS_APART + 1)
        return True


class CheckedNodes(LiveNodes):
    """The actors of any number of runs, through `System.step`. The steps of *sample* are tested and recorded."""

    keeps_states = True

    def __init__(self, space: StateSpace, sample: StepSample) -> None:
        self._space, self._system, self._sample = space, space.system, sample
        self._names, self._known = space.system.actors, frozenset(space.system.actors)
        self._observers = StepObservers(state_constraint=space.state_constraint)
        self._recorded: dict[tuple[Hashable, ...], RecordedStep] = {}
        self._sorts: Counter[Hashable] = Counter()

    def begin(self, run: int) -> Mapping[ActorId, State]:
        """Return the states in which the space begins."""
        return dict(zip(self._names, self._space.initial().states, strict=True))

    def step(self, run: int, actor: ActorId, state: State, event: Event, chooser: Chooser) -> Step | None:
        """Return one outcome of `System.step`. The extra ones are computed only if one may be taken."""
        with (
            PREEMPTION.only_if(not isinstance(chooser, str) or is_extra_outcome(chooser)),
            OUTCOME_LIMIT.keeping(chooser),
        ):
            if NAMED_OUTCOMES.is_on and isinstance(chooser, str):
                take = partial(self._step, actor, state, event, chooser)
                return named_first(chooser, take, lambda step: step and step.choice == chooser)
            return self._step(actor, state, event, chooser)

    def _step(self, name: ActorId, state: State, event: Event, chooser: Chooser) -> Step | None:
        sort = event.kind if type(event) is Local else type(event.message if type(event) is Deliver else event).__name__
        if self._sample.is_due(sort):
            cuts = OUTCOME_LIMIT.cuts
            outcomes = StepRunner(self._system, self._observers).run_twice((0, -1), name, (state, event))
            if OUTCOME_LIMIT.cuts == cuts and only_choice() is None:  # the other process would get other outcomes
                self._record(sort, (name, state, event), outcomes)
        else:
            if self._observers.state_constraint is None and type(event) in (Local, Deliver):
                try:
                    step = self._system.step(name, state, event)
                    if step is None or (type(step) is Step and all(one.target in self._known for one in step.sends)):
                        return step
                except USER_ERRORS:
                    pass  # the runner takes the step again, and explains the failure
            outcomes = StepRunner(self._system, self._observers).run_in_place(name, (state, event))
        return _choose(outcomes, chooser)

    def _record(self, sort: str, given: tuple[Hashable, State, Event], outcomes: Outcomes) -> None:
        if not outcomes or outcomes[0].violations or self._observers.state_constraint is not None:
            return
        alike = sort, tuple(outcomes[0].step.marks)
        if len(self._recorded) < RECORDED_STEPS and self._sorts[alike] < RECORDED_ALIKE and given not in self._recorded:
            self._sorts[alike] += 1
            # Each preemption would cost the other process a replay, and runs only a part of the same code.
            steps = tuple(outcome.step for outcome in outcomes if not is_extra_outcome(outcome.step.choice))
            self._recorded[given] = (*given, as_result(steps))

    def take_recorded(self) -> list[RecordedStep]:
        """Return the recorded steps with their results, and begin to record others."""
        taken, self._recorded = self._recorded, {}
        self._sorts.clear()
        return list(taken.values())


def _choose(outcomes: Outcomes, chooser: Chooser) -> Step | None:
    if outcomes and outcomes[0].violations:
        raise Violated(outcomes[0].violations[-1])
    return choose(tuple(outcome.step for outcome in outcomes), chooser) if outcomes else None


class SavedNodes(LiveNodes):
    """The actors of *system*, which begin in *states*. A run on them can `peek`, and then takes the step it has seen.

    The outcomes of a state are kept until its actor is asked about another. With *keeps_all* they stay, for runs that
    share most of their steps. `computed` counts the calls of `System.step`.
    """

    keeps_states = True

    def __init__(self, system: System, states: Mapping[ActorId, State], *, keeps_all: bool = False) -> None:
        self.system, self.computed = system, 0
        self._times: AbstractContextManager[None] = EXACT_TIMES
        self._states, self._keeps_all, self._observers = states, keeps_all, StepObservers()
        self._known: dict[
            Hashable, tuple[State, dict[Hashable, Outcomes]]
        ] = {}  # with the state, so its id stays taken

    @classmethod
    def of(cls, space: StateSpace, *, keeps_all: bool = False) -> SavedNodes:
        """Return the actors of *space* in its first state."""
        states = dict(zip(space.system.actors, space.initial().states, strict=True))
        nodes = cls(space.system, states, keeps_all=keeps_all)
        nodes._observers = StepObservers(state_constraint=space.state_constraint)
        nodes._times = nullcontext()  # The space must be able to replay the run.
        return nodes

    def begin(self, run: int) -> Mapping[ActorId, State]:
        """Return the initial states."""
        return self._states

    def outcomes(self, actor: ActorId, state: State, event: Event, *, may_hold: bool) -> Outcomes:
        """Return the outcomes of *event*, and if *may_hold*, also those that hold a thread."""
        slot = (actor, id(state)) if self._keeps_all else actor
        if slot not in self._known or self._known[slot][0] is not state:
            self._known[slot] = state, {}
        known = self._known[slot][1]
        key = key_in(known, (ExactMessage(event), may_hold, only_choice()))
        if key in known:
            return known[key]
        self.computed += 1
        cuts = OUTCOME_LIMIT.cuts
        with PREEMPTION.only_if(may_hold), self._times:
            outcomes = run_step(self.system, actor, state, event, self._observers)
        if OUTCOME_LIMIT.cuts == cuts:  # else the next caller may name an outcome that is left out
            known[key] = outcomes
        return outcomes

    def step(self, run: int, actor: ActorId, state: State, event: Event, chooser: Chooser) -> Step | None:
        """Return the outcome that *chooser* selects. Only a named one holds a thread."""
        may_hold = isinstance(chooser, str) and is_extra_outcome(chooser)
        with OUTCOME_LIMIT.keeping(chooser):
            return _choose(self.outcomes(actor, state, event, may_hold=may_hold), chooser)


def key_in(known: Mapping[Any, Outcomes], key: Hashable) -> Hashable:
    """Return the key of a step's outcomes in *known*. An outcome that is named, and missing under *key*, gets its own.

    A scenario looks at a step before it names an outcome, and to compute that step again would replay its node.
    """
    named = OUTCOME_LIMIT.named.get()
    return key if not named or any(one.step.choice == named for one in known.get(key, ())) else (key, named)


class UncheckedNodes(LiveNodes):
    """Takes the first outcome of each step of *system*, and lets its exceptions through. This serves to probe it."""

    keeps_states = True

    def __init__(self, system: System) -> None:
        self.system = system

    def begin(self, run: int) -> Mapping[ActorId, State]:
        """Return the initial states."""
        return {actor: self.system.initial(actor) for actor in self.system.actors}

    def step(self, run: int, actor: ActorId, state: State, event: Event, chooser: Chooser) -> Step | None:
        """Return the first outcome. Each further one would cost a replay of a node whose code waits."""
        with FORWARD, PREEMPTION.only_if(False), LOOP_PAUSES.only_if(False):
            return next(iter(as_steps(self.system.step(actor, state, event))), None)

    def resume(self, run: int, states: Sequence[State]) -> list[State]:
        """Return *states*, which are still valid."""
        return list(states)
