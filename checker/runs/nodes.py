"""Takes the steps of a sampled run: on live nodes, or through `System.step`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from random import Random
from typing import Any, Final, NoReturn, Protocol

from checker.errors import CannotCheckError, NondeterminismError
from checker.model.live import LiveNodes, StaleState
from checker.model.preemption import PREEMPTION, holds_thread
from checker.model.second_process import RecordedStep
from checker.model.state_space import StateSpace
from checker.model.step_runner import (
    DETERMINISTIC_STEP,
    NO_HANDLER_ERROR,
    HandlerError,
    Outcomes,
    StepObservers,
    StepRunner,
    StepViolation,
)
from checker.model.system import Deliver, Event, Local, State, Step, as_result

TESTS_APART: Final = 4  # the next test of a sort of step comes after a quarter as many steps as it has had so far
MOST_APART: Final = 256  # steps; a test takes as long as five, so tests cost a few percent in the end
RECORDED_STEPS: Final = 2_000  # that another process takes again, at a time
RECORDED_ALIKE: Final = 150  # of these with the same event and marks, so that rare steps get their share


class StepRandom(Random):
    """Decides the choices of one step by a single number, which a move keeps."""

    number = 0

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


class StepFailed(Exception):
    """A step has raised, or has broken the contract of `System.step`."""

    def __init__(self, violation: StepViolation) -> None:
        super().__init__(violation.reason)
        self.violation = violation


class Actors(Protocol):
    """The actors of one run. If they `keep_states`, an earlier state stays valid, and a step can be taken back."""

    keep_states: bool

    def begin(self) -> list[State]:
        """Return the state in which each actor begins."""

    def step(self, actor: int, state: State, event: Event, seed: int, choice: str | None) -> Step | None:
        """Return the reaction of the actor at a place, or None if *event* is impossible. Raise StepFailed.

        The outcome is that with *choice* if there is one, and otherwise that of *seed*. The seed 0 takes
        the plain outcome: the first option, no pause and no loss.
        """


class LiveActors:
    """The actors of the run *number* of *nodes*."""

    keep_states = False

    def __init__(self, space: StateSpace, nodes: LiveNodes, number: int) -> None:
        self._names, self._nodes, self._number, self._random = space.system.actors, nodes, number, StepRandom(0)

    def begin(self) -> list[State]:
        """Make new nodes."""
        states = self._nodes.begin(self._number)
        return [states[actor] for actor in self._names]

    def step(self, actor: int, state: State, event: Event, seed: int, choice: str | None) -> Step | None:
        """Let the node take *event*. The same seed makes the same choice."""
        self._random.number = seed
        (answer,) = self._nodes.take(((self._number, self._names[actor], event, self._random if seed else ""),))
        if isinstance(answer, Exception):
            self._fail(actor, event, answer)
        if answer is not None:
            for send in answer.sends:
                if send.target not in self._names:
                    self._fail(actor, event, ValueError(f"the target {send.target!r} is no actor"))
        return answer

    def _fail(self, actor: int, event: Event, error: Exception) -> NoReturn:
        if isinstance(error, CannotCheckError | StaleState):
            raise error
        if isinstance(error, NondeterminismError):
            raise StepFailed(StepViolation(DETERMINISTIC_STEP, str(error)))
        raise StepFailed(StepViolation(NO_HANDLER_ERROR, HandlerError.of(self._names[actor], event, error)))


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


class SteppedActors:
    """The actors of any number of runs, through `System.step`. The steps of *sample* are tested and recorded."""

    keep_states = True

    def __init__(self, space: StateSpace, sample: StepSample) -> None:
        self._space, self._system, self._sample = space, space.system, sample
        self._names, self._known = space.system.actors, frozenset(space.system.actors)
        self._observers = StepObservers(state_constraint=space.state_constraint)
        self._random = StepRandom(0)
        self._recorded: dict[tuple[Hashable, ...], RecordedStep] = {}
        self._sorts: Counter[Hashable] = Counter()

    def begin(self) -> list[State]:
        """Return the initial states."""
        return list(self._space.initial().states)

    def step(self, actor: int, state: State, event: Event, seed: int, choice: str | None) -> Step | None:
        """Return one outcome of `System.step`. Those that hold a thread are computed only if one may be taken."""
        with PREEMPTION.only_if(bool(seed) if choice is None else holds_thread(choice)):
            return self._step(actor, state, event, seed, choice)

    def _step(self, actor: int, state: State, event: Event, seed: int, choice: str | None) -> Step | None:
        name = self._names[actor]
        sort = event.kind if type(event) is Local else type(event.message if type(event) is Deliver else event).__name__
        if self._sample.is_due(sort):
            outcomes = StepRunner(self._system, self._observers).run_twice((0, -1), name, (state, event))
            self._record(sort, (name, state, event), outcomes)
        else:
            step = self._plain_step(name, state, event)
            if step is None or type(step) is Step:
                return step
            outcomes = StepRunner(self._system, self._observers).run_in_place(name, (state, event))
        if not outcomes:
            return None
        if outcomes[0].violations:
            raise StepFailed(outcomes[0].violations[-1])
        return self._choose([outcome.step for outcome in outcomes], seed, choice)

    def _plain_step(self, name: Hashable, state: State, event: Event) -> Any:
        """Return the only step, or None if the event is impossible. Return False if the careful runner has to look."""
        if self._observers.state_constraint is not None or type(event) not in (Local, Deliver):
            return False
        try:
            step = self._system.step(name, state, event)
            is_plain = step is None or (type(step) is Step and all(one.target in self._known for one in step.sends))
        except (Exception, SystemExit):
            return False
        return step if is_plain else False

    def _choose(self, steps: Sequence[Step], seed: int, choice: str | None) -> Step:
        self._random.number, wanted = seed, "" if choice is None and not seed else choice
        return next((step for step in steps if step.choice == wanted), None) or self._random.choice(steps)

    def _record(self, sort: str, given: tuple[Hashable, State, Event], outcomes: Outcomes) -> None:
        if not outcomes or outcomes[0].violations or self._observers.state_constraint is not None:
            return
        alike = sort, tuple(outcomes[0].step.marks)
        if len(self._recorded) < RECORDED_STEPS and self._sorts[alike] < RECORDED_ALIKE and given not in self._recorded:
            self._sorts[alike] += 1
            self._recorded[given] = (*given, as_result(tuple(outcome.step for outcome in outcomes)))

    def take_recorded(self) -> list[RecordedStep]:
        """Return the recorded steps with their results, and begin to record others."""
        taken, self._recorded = self._recorded, {}
        self._sorts.clear()
        return list(taken.values())
