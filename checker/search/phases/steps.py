"""Runs each distinct step, move of a monitor and check of an invariant once, and remembers the result by numbers.

The tables of the engine have a column for each message and a fixed row for each budget. A run without bounds meets
new messages all the time, so these tables are plain dictionaries.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from typing import Any, Final, NamedTuple

from checker.engine.watchdog import never_stop
from checker.model.copies import copy_of
from checker.model.identity import MUTABLE, Interner
from checker.model.properties import Invariant, Predicate, as_reason, failed_assertion
from checker.model.sample import Sample
from checker.model.second_process import RecordedStep
from checker.model.state_space import StateSpace
from checker.model.step_runner import StepOutcome, StepRunner, StepViolation, advance_monitor, describe_error
from checker.model.system import Deliver, Disconnected, Event, Local, Step, SupportsHistories, as_result
from checker.search.phases.hints import Hints
from checker.search.problem import Predicates
from checker.traces.replay import Properties

MOST_OPEN_CALLS: Final = 4  # the monitor `linearizable` takes time exponential in the calls that wait
STEP_WORK: Final = 12  # a step that runs the system's code takes about as long as so many that are looked up
RECORDED_STEPS: Final = 2_000  # that another process takes again, at a time
RECORDED_ALIKE: Final = 150  # of these with the same event and marks, so that rare steps get their share

REFUSED: Final = -1
"""The state of a monitor after a step that no real system takes."""
CROWDED: Final = -2
"""The state of the monitor `linearizable` with too many open calls. It sees no further step."""


class PredicateHolds(StepViolation):
    """No violation: the goal or a `sometimes` or `prune` predicate holds."""


class TimeIsUp(Exception):
    """The search ends in the middle of a run."""


class Outcome(NamedTuple):
    """One outcome of a step, by numbers. `seen` has pairs of a monitor's place and its observation."""

    state: int
    sends: tuple[int, ...]
    seen: tuple[tuple[int, int], ...]
    violations: tuple[StepViolation, ...]
    step: Step


class Stimulus(NamedTuple):
    """An event at one actor. `source` is the sender of a message, or -1. `label` is its kind or message type."""

    target: int
    source: int
    event: Event
    label: str
    is_mutable: bool


class StepMemo:
    """The known steps of *space*. Actors are numbered by their place, and all other values in the order of arrival.

    `work` counts what was done, in steps that were looked up. It is the clock of the search, so that a seed repeats it.
    """

    def __init__(
        self, space: StateSpace, properties: Properties, predicates: Predicates, guide: Hints, sample: Sample
    ) -> None:
        self.space, self.guide, self.sample = space, guide, sample
        self.actors = space.system.actors
        self.kinds = space.system.local_kinds
        self.background = [kind.name for kind in self.kinds if guide.is_background(kind)]
        self.places_by_budget: dict[str, list[int]] = {}  # of the kinds; a kind without a budget stands alone
        for place, kind in enumerate(self.kinds):
            self.places_by_budget.setdefault(kind.budget or kind.name, []).append(place)
        self.conditions: tuple[Invariant | Predicate, ...] = (*properties.invariants, *predicates.all)
        self.predicates = predicates
        self.muted = set(properties.silent)
        self.states: list[Any] = []
        self.stimuli: list[Stimulus] = []
        self.values: dict[int, Any] = {}  # of views, observations and monitors
        self.marks: Counter[str] = Counter()
        self.events: Counter[str] = Counter()
        self.matches: Counter[str] = Counter()
        self.recorded: list[RecordedStep] = []
        self.work = self.moves = 0
        self.must_end: Callable[[], bool] = never_stop  # asked before each new step, since steps may be slow
        self.steps: dict[tuple[int, int], tuple[Outcome, ...]] = {}
        self._recorded_sorts: Counter[Hashable] = Counter()
        self._interner = Interner()
        self._runner = StepRunner(space.system, space.observers, self._interner.number)
        self._histories = space.system if isinstance(space.system, SupportsHistories) else None
        self._places = {actor: place for place, actor in enumerate(self.actors)}
        self._state_numbers: dict[tuple[int, int], int] = {}
        self._owners: list[int] = []
        self._mutable_states: set[int] = set()
        self._stimulus_numbers: dict[tuple[int, int, int], int] = {}
        self._moves: dict[tuple[int, int, int], tuple[int, str | None]] = {}
        self._views: dict[int, tuple[int, ...]] = {}
        self._shapes: dict[int, Hashable] = {}
        self._verdicts: dict[tuple[int, tuple[int, ...], int], StepViolation | None] = {}
        self._read = [-1 if one.monitor is None else space.monitors.index(one.monitor) for one in self.conditions]

    def state_number(self, actor: int, state: Any) -> int:
        """Return the number of *state* at *actor*."""
        key = self._interner.number(state)
        number = self._state_numbers.get((actor, key))
        if number is None:
            number = self._state_numbers[actor, key] = len(self.states)
            if key & MUTABLE:
                self._mutable_states.add(number)
            self.states.append(copy_of(state) if key & MUTABLE else state)
            self._owners.append(actor)
        return number

    def value_number(self, value: Hashable) -> int:
        """Return the number of a view, an observation or the state of a monitor."""
        number = self._interner.number(value)
        self.values.setdefault(number, value)
        return number

    def local(self, actor: int, kind: int, count: int) -> int:
        """Return the number of the local event of the kind at the place *kind*, after *count* of its budget."""
        key = actor, -1 - kind, count
        number = self._stimulus_numbers.get(key)
        if number is None:
            name = self.kinds[kind].name
            number = self._add_stimulus(key, Stimulus(actor, -1, Local(name, count), name, is_mutable=False))
        return number

    def message(self, source: int, target: int, message: Any) -> int:
        """Return the number of the arrival of *message*, which may be the notice of a lost connection."""
        key = target, source, self._interner.number(message)
        number = self._stimulus_numbers.get(key)
        if number is None:
            is_mutable = bool(key[2] & MUTABLE)
            kept = copy_of(message) if is_mutable else message
            event = kept if isinstance(kept, Disconnected) else Deliver(self.actors[source], kept)
            number = self._add_stimulus(key, Stimulus(target, source, event, self._label(kept), is_mutable))
        return number

    def _label(self, message: Any) -> str:
        describe = getattr(self.space.system, "describe_message", None)
        if describe is None or isinstance(message, Disconnected):
            return type(message).__name__
        try:
            return str(describe(message)).partition(" ")[0].partition("(")[0]
        except (Exception, SystemExit):  # a trace reports it, if the message is part of one
            return type(message).__name__

    def _add_stimulus(self, key: tuple[int, int, int], stimulus: Stimulus) -> int:
        number = self._stimulus_numbers[key] = len(self.stimuli)
        self.stimuli.append(stimulus)
        return number

    def outcomes(self, state: int, stimulus: int) -> tuple[Outcome, ...]:
        """Return the outcomes of *stimulus* in *state*; none if it is impossible."""
        self.work += 1
        known = self.steps.get((state, stimulus))
        if known is None:
            known = self.steps[state, stimulus] = self._run(state, stimulus)
        return known

    def _run(self, state: int, number: int) -> tuple[Outcome, ...]:
        if self.must_end():
            raise TimeIsUp
        stimulus, before = self.stimuli[number], self.states[state]
        actor, given, keys = self.actors[stimulus.target], (before, stimulus.event), (state, -1 - number)
        difference = None if self._histories is None else self._histories.hidden_difference(before)
        is_tested = self.sample.has_next_step(stimulus.label, difference)
        if stimulus.is_mutable or state in self._mutable_states:
            outcomes = (self._runner.run_twice if is_tested else self._runner.run_once)(keys, actor, given)
        elif is_tested:
            outcomes = self._runner.run_twice_in_place(keys, actor, given)
        else:
            outcomes = self._runner.run_in_place(actor, given)
        if not outcomes:
            return ()
        self.work += STEP_WORK
        self.events[stimulus.label] += 1
        sort = stimulus.label, tuple(outcomes[0].step.marks)
        if self._is_worth_recording(sort) and self._is_whole(outcomes):
            self._recorded_sorts[sort] += 1
            self.recorded.append((actor, *given, as_result(tuple(outcome.step for outcome in outcomes))))
        return tuple([self._numbered(state, stimulus.target, outcome) for outcome in outcomes])

    def _is_worth_recording(self, sort: Hashable) -> bool:
        return len(self.recorded) < RECORDED_STEPS and self._recorded_sorts[sort] < RECORDED_ALIKE

    def take_recorded(self) -> list[RecordedStep]:
        """Return the recorded steps, and begin to record others."""
        taken, self.recorded = self.recorded, []
        self._recorded_sorts.clear()
        return taken

    def _is_whole(self, outcomes: Sequence[StepOutcome]) -> bool:
        """Check whether *outcomes* are what the system has returned."""
        return self.space.state_constraint is None and not outcomes[0].violations

    def _numbered(self, state: int, actor: int, outcome: StepOutcome) -> Outcome:
        step = outcome.step
        after = state if step.state is self.states[state] else self.state_number(actor, step.state)
        sends = tuple([self.message(actor, self._places[send.target], send.message) for send in step.sends])
        seen = tuple([(at, self.value_number(one)) for at, one in enumerate(outcome.observations) if one is not None])
        for mark in step.marks:
            self.marks[mark] += 1
        return Outcome(after, sends, seen, outcome.violations, step)

    def advance(self, place: int, state: int, seen: int) -> tuple[int, str | None]:
        """Return the next state of the monitor at *place*, and the reason if *seen* violates it."""
        if state == CROWDED:
            return CROWDED, None
        known = self._moves.get((place, state, seen))
        if known is None:
            known = self._moves[place, state, seen] = self._advance(place, state, seen)
        return known

    def _advance(self, place: int, state: int, seen: int) -> tuple[int, str | None]:
        monitor = self.space.monitors[place]
        move = advance_monitor(monitor, self.values[state], self.values[seen])
        if self.guide.is_void(move.state):
            return REFUSED, None
        if self.guide.open_calls(move.state) > MOST_OPEN_CALLS:
            return CROWDED, move.broken
        return self.value_number(move.state), move.broken

    def shape(self, state: int) -> Hashable:
        """Return the guide's shape of *state*."""
        shape = self._shapes.get(state)
        if shape is None:
            shape = self._shapes[state] = self.guide.shape(self.actors[self._owners[state]], self.states[state])
        return shape

    def findings(self, states: Sequence[int], monitors: Sequence[int]) -> list[StepViolation]:
        """Return the invariants that do not hold, with their reasons, and the predicates that hold."""
        found = []
        rows = [self._views.get(state) or self._view(state) for state in states]
        for place, views in enumerate(zip(*rows, strict=True)):
            key = place, views, 0 if self._read[place] < 0 else monitors[self._read[place]]
            if key not in self._verdicts:
                self._verdicts[key] = self._judge(*key)
            if (finding := self._verdicts[key]) is not None:
                found.append(finding)
        return found

    def _view(self, state: int) -> tuple[int, ...]:
        actor, value = self.actors[self._owners[state]], self.states[state]
        row = self._views[state] = tuple([self._view_number(one.view, actor, value) for one in self.conditions])
        return row

    def _view_number(self, view: Callable[[Any, Any], Hashable], actor: Any, state: Any) -> int:
        try:
            return self.value_number(view(actor, state))
        except (Exception, SystemExit) as error:
            return self.value_number(_Raised(describe_error(error)))

    def _judge(self, place: int, views: tuple[int, ...], history: int) -> StepViolation | None:
        if history == CROWDED:
            return None
        condition = self.conditions[place]
        given = {actor: self._given(view) for actor, view in zip(self.actors, views, strict=True)}
        raised = next((view for view in given.values() if type(view) is _Raised), None)
        if raised is not None:
            return StepViolation(condition.name, f"the property raised {raised.error}")
        try:
            if isinstance(condition, Invariant):
                reason = as_reason(condition.check(given, self.values.get(history)))
                return None if reason is None else StepViolation(condition.name, reason)
            holds = condition.holds(given, self.values.get(history))
        except (Exception, SystemExit) as error:
            return StepViolation(
                condition.name, failed_assertion(error) or f"the property raised {describe_error(error)}"
            )
        self.matches[condition.name] += bool(holds)
        return PredicateHolds(condition.name, "it holds") if holds else None

    def _given(self, view: int) -> Any:
        return copy_of(self.values[view]) if view & MUTABLE else self.values[view]


class _Raised(NamedTuple):
    """Stands for a view that raised."""

    error: str
