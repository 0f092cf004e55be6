"""The checked system as tables of small integers, filled on demand by running the system's code.

Reachable states are many, but distinct local states, messages and channel contents are few, and so are distinct pairs
of a local state and an event. The rest is interleaving. So every value is interned (see `checker/model/identity.py`),
and every question of the search becomes a table look-up:

    step[local state, event column] -> transition      from `System.step`, run once for each pair. If the event has
                                                       several outcomes, these are the transitions from there on
    add[content, message] -> content                   a channel after a message is sent
    options of a content                               the messages that it can deliver, and the content after each
    spend[budget, kind] -> budget                      what is left of the budgets
    move[monitor state, observation] -> monitor state

To be precise, `System.step` runs twice for each pair and the results are compared, which finds code that is not
deterministic (see `step_runner.StepRunner`).

A local state is interned together with its actor, and a content together with its channel. So a number is unique among
all actors or channels. Event columns count within an actor: first its local events, which are the same for all actors,
then the messages that were ever sent to it.

If the kernel finds an entry that is UNKNOWN, it notes a miss, and `fill` computes the entry. A number never changes
once it is given. Numbers are given in the order of need, so the same search gives the same numbers in every process.

The tables are not filled beforehand for each actor alone. That would run the code on pairs of state and event that no
run reaches, and would prove nothing about majorities.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise, starmap
from typing import Any, TypeAlias

import numpy as np
from attrs import frozen
from numpy.typing import NDArray

from checker.engine.codes import parse_code
from checker.engine.coverage import Coverage
from checker.engine.layout import (
    BROKEN,
    DELIVER,
    DISCONNECT,
    DROP,
    IMPOSSIBLE,
    LOCAL,
    MISS_ADD,
    MISS_AFTER,
    MISS_FAULT,
    MISS_MOVE,
    MISS_SPEND,
    MISS_STEP,
    UNKNOWN,
    Cells,
    Int32s,
    Lookup,
    UInt8s,
)
from checker.engine.tables.arrays import Column, Grid
from checker.engine.tables.channels import ChannelTables
from checker.engine.tables.sparse import Sparse
from checker.engine.tables.transitions import InternedStep, Sent, TransitionArrays
from checker.engine.tables.zobrist import WORD, zobrist_key
from checker.errors import USER_ERRORS, ProgramInterrupt, StaleCheckpointError, UsageError
from checker.model.abilities import abilities_of
from checker.model.determinism.copies import copy_of
from checker.model.faults.searched_events import is_searched_at, searched_event
from checker.model.identity import MUTABLE, Interner, is_same
from checker.model.network import resets_channels
from checker.model.preemption import HiddenView, is_interrupted
from checker.model.sample import Sample
from checker.model.state_space import (
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    Action,
    Delivery,
    Disconnect,
    Drop,
    Duplication,
    GlobalState,
    LocalEvent,
    StateSpace,
)
from checker.model.step_runner import (
    Outcomes,
    StepOutcome,
    StepRunner,
    StepViolation,
    advance_monitor,
    describe_error,
    event_name,
)
from checker.model.system import (
    ActorId,
    Event,
    FinalSend,
    Local,
    Send,
    State,
    Step,
    Steps,
)

View: TypeAlias = Callable[[ActorId, State], Hashable]
FindKnownStep: TypeAlias = Callable[[int, int], Outcomes | None]
FindKnownMove: TypeAlias = Callable[[int, int], tuple[Hashable, bool] | None]


@frozen
class ViewRaised:
    """Takes the place of a view if the view function raised an exception."""

    text: str


class Tables(ChannelTables):
    """The tables of one system in one state space. The module docstring lists them.

    These attributes are read in bulk: `states` has (actor, local state) by number, `columns[actor]` the events by
    column, `messages` (slot, message) by number, `transitions` the steps by number, `view_column(group)` the views, and
    `lookup` the arrays for the kernel. `step` answers for pairs that no search has met yet.
    """

    def __init__(
        self,
        space: StateSpace,
        views: Sequence[View] = (),
        find_known_step: FindKnownStep | None = None,
        interner: Interner | None = None,
        sample: Sample | None = None,
        find_known_move: FindKnownMove | None = None,
    ) -> None:
        self.space = space
        self.interner = interner or Interner()  # searches of one problem share it, and the sample
        self.sample = sample or Sample()
        self.find_known_step = find_known_step  # looks a step up in the tables of another search (`known_steps.py`)
        self.find_known_move = find_known_move  # the same for a move of a monitor
        self.system = space.system
        self._hidden_difference = abilities_of(space.system).hidden_difference
        self.actors = space.system.actors
        self.kinds = space.system.local_kinds
        self.distinct_steps = 0
        self.coverage = Coverage()
        self.depth = 1  # of the level that is expanded; the search updates it, for `coverage`
        self._actor_index = {actor: index for index, actor in enumerate(self.actors)}
        self._lookup: Lookup | None = None
        self._views = tuple(views)
        self.view_values: list[list[Hashable]] = [[] for _ in views]
        self._view_ids: list[dict[int | str, int]] = [{} for _ in views]
        self._view_columns = [Column(np.int32) for _ in views]
        self.view_numbers: list[tuple[int, ...]] = []  # by state: the index of each of its views in `view_values`
        self._start_states()
        self._start_events()
        self._start_transitions()
        self._start_channels()
        self._start_budgets()
        self._start_monitors()

    # --- actor states -------------------------------------------------------------------------------------------------

    def _start_states(self) -> None:
        self.states: list[tuple[int, State]] = []
        self.state_keys: list[tuple[int, int]] = []  # actor, and the interner's number of the local state
        self.state_ids: dict[tuple[int, int], int] = {}  # by that
        self._state_hash = Column(np.uint64)

    def state_id(self, actor: int, state: State, *, copied: bool = False) -> int:
        """Return the number of *state* of the actor with index *actor*. A new one is kept, as a copy if *copied*."""
        try:
            key = actor, self.interner.number(state)
        except USER_ERRORS as error:  # the user's __hash__ or __eq__
            name = self.actors[actor]
            raise UsageError(f"hashing or comparing a state of {name} raised {describe_error(error)}") from error
        known = self.state_ids.get(key)
        if known is not None:
            return known
        if copied and key[1] & MUTABLE:
            state = copy_of(state)
        number = self.state_ids[key] = len(self.states)
        self.states.append((actor, state))
        self.state_keys.append(key)
        self._state_hash.append(zobrist_key("state", number))
        views = tuple([self._view_id(group, view, self.actors[actor], state) for group, view in enumerate(self._views)])
        self.view_numbers.append(views)
        for column, value in zip(self._view_columns, views, strict=True):
            column.append(value)
        return number

    def _view_id(self, group: int, view: View, actor: ActorId, state: State) -> int:
        new = len(self.view_values[group])
        try:
            value = HiddenView.INTERRUPTED if is_interrupted(state) else view(actor, state)
            known = self._view_ids[group].setdefault(self.interner.number(value), new)
        except USER_ERRORS as error:
            value = ViewRaised(describe_error(error))
            known = self._view_ids[group].setdefault(value.text, new)
        if known == len(self.view_values[group]):
            self.view_values[group].append(value)
        return known

    def view_column(self, group: int) -> NDArray[np.int32]:
        """Return, for each local state, the index of its view in `view_values[group]`."""
        return self._view_columns[group].values

    # --- events -------------------------------------------------------------------------------------------------------

    def _start_events(self) -> None:
        """Make the columns of local events: one for each kind, or one for each number that a numbered kind can have."""
        events: list[Event] = []
        self._first_column: list[int] = []
        for kind in self.kinds:
            self._first_column.append(len(events))
            numbers = range(1)
            if kind.numbered and kind.budget is not None:
                begun = self.space.start.used_of(kind.budget) if self.space.start is not None else 0
                numbers = range(begun, begun + self.space.bounds.of(kind.budget))
            events += [searched_event(self.kinds, kind.name, number) for number in numbers]
        self.local_columns = len(events)
        self.columns: list[list[Event]] = [list(events) for _ in self.actors]
        self._event_names: dict[tuple[int, int], str] = {}  # by actor and column
        self._step = Sparse(64, 64)
        self._pending_steps: dict[tuple[int, int], int] = {}  # not in `_step` yet: many are written together
        pairs = [[is_searched_at(self.space, kind, actor) for actor in self.actors] for kind in self.kinds]
        self._allowed = np.array(pairs, np.uint8).reshape(len(self.kinds), len(self.actors))

    # --- transitions --------------------------------------------------------------------------------------------------

    def _start_transitions(self) -> None:
        self._step_runner = StepRunner(self.system, self.space.observers, self.interner.number)
        self.transitions: list[InternedStep] = []
        self.violations: dict[int, tuple[StepViolation, ...]] = {}
        self.has_choices = False
        self._unobserved = (-1,) * len(self.space.monitors)  # most transitions share this
        self._arrays = TransitionArrays(len(self.space.monitors))

    def step(self, state: int, column: int, *, once: bool = False) -> int:
        """Return the first transition of a local state on an event column, or IMPOSSIBLE.

        If needed, this runs the system's code: twice to find differences, or *once* if the caller compares the result
        with that of a symmetric pair.
        """
        known = self.known_step(state, column)
        if known == UNKNOWN:
            known = self._pending_steps[state, column] = self._take_step(state, column, once)
            self._lookup = None
        return known

    def known_step(self, state: int, column: int) -> int:
        """Return the transition like `step`, but UNKNOWN if the system's code has not run yet."""
        known = self._pending_steps.get((state, column))
        if known is not None:
            return known
        rows, columns = self._step.covered
        return self._step[state, column] if state < rows and column < columns else UNKNOWN

    def _take_step(self, state: int, column: int, once: bool = False) -> int:
        """Run the system's code on a pair that is not in the table, unless `find_known_step` has the result."""
        name = self.name_of_event(state, column)
        self.distinct_steps += 1
        recalled = None if self.find_known_step is None else self.find_known_step(state, column)
        outcomes = recalled
        if outcomes is None:
            outcomes = self._perform(state, column, name, once=once)
        if len(outcomes) == 1:
            self.coverage.note(name, outcomes[0].step.marks, self.depth)
            return self._add_transition(state, outcomes[0], 0, copied=recalled is None)
        marks = [mark for outcome in outcomes for mark in outcome.step.marks]
        self.coverage.note(name, marks if outcomes else None, self.depth)
        if outcomes:
            self.has_choices = True
            self._check_codes()
        first = len(self.transitions) if outcomes else IMPOSSIBLE
        for count, outcome in enumerate(outcomes, 1):
            self._add_transition(state, outcome, len(outcomes) - count, copied=recalled is None)
        return first

    def input_of(self, state: int, column: int) -> tuple[int, State, Event]:
        """Return the actor's index, its state and the event that the numbers *state* and *column* stand for."""
        actor, value = self.states[state]
        return actor, value, self.columns[actor][column]

    def kinds_of_columns(self) -> list[int]:
        """Return the index in `kinds` of each local event column."""
        names = [kind.name for kind in self.kinds]
        return [names.index(event.kind) for event in self.columns[0] if isinstance(event, Local)]

    def name_of_event(self, state: int, column: int) -> str:
        """Return the name under which the event in *column* of the actor in *state* is counted."""
        place = self.states[state][0], column
        name = self._event_names.get(place)
        if name is None:
            name = self._event_names[place] = event_name(self.columns[place[0]][column])
        return name

    def _perform(self, state: int, column: int, name: str, *, once: bool) -> Outcomes:
        """Run the code for the event *name* twice. Once is enough if *once* says so, or if the values are immutable and
        the sample leaves the step out.
        """
        actor, value, event = self.input_of(state, column)
        is_mutable = self.state_keys[state][1] & MUTABLE or self._is_mutable_event(actor, column)
        difference = None if self._hidden_difference is None else self._hidden_difference(value)
        runner, given = self._step_runner, (value, event)
        if not is_mutable and (once or not self.sample.has_next_step(name, difference)):
            return runner.run_in_place(self.actors[actor], given)
        keys = state, -1 - actor - column * len(self.actors)  # numbers below 0 are of events, so that none is a state's
        run = runner.run_once if once else runner.run_twice if is_mutable else runner.run_twice_in_place
        return run(keys, self.actors[actor], given)

    def _add_transition(self, state: int, outcome: StepOutcome, left: int, *, copied: bool) -> int:
        """Intern one outcome of an event, which has *left* more.

        *copied* means that it may share mutable parts with what the code sees again.
        """
        (actor, before), number, step = self.states[state], len(self.transitions), outcome.step
        after = state if step.state is before else self.state_id(actor, step.state, copied=copied)
        if outcome.violations:
            self.violations[number] = outcome.violations
        seen, sends = self._unobserved, []
        for observation in outcome.observations:
            if observation is not None:
                seen = tuple(starmap(self.observation_id, enumerate(outcome.observations)))
                break
        for send in step.sends:
            sends.append(self.message_id(actor, self._actor_index[send.target], send.message, copied=copied))
        drained = [send.target for send in step.sends if type(send) is FinalSend] if step.disconnects else []
        final = len(drained)
        if resets_channels(step):
            sends[final:final] = self.disconnecting(actor, drained)
        self.transitions.append(
            InternedStep(
                state, after, tuple(sends), seen, step.marks, step.outputs, step.choice, step.disconnects, left, final
            )
        )
        return number

    def outcomes(self, number: int) -> Sequence[int]:
        """Return the transitions of the step whose first transition is *number*. An impossible step has none."""
        return () if number == IMPOSSIBLE else range(number, number + self.transitions[number].left + 1)

    def _arranged_transitions(self) -> TransitionArrays:
        """Return all transitions as arrays. Append those that are new since the last call."""
        for number in range(self._arrays.size, len(self.transitions)):
            one = self.transitions[number]
            self._arrays.append(one, list(map(self._sent_as, one.sends)), alarm=number in self.violations)
        return self._arrays

    def _sent_as(self, message: int) -> Sent:
        word = self._message_word[message] if self._sums else 0
        return Sent(self.messages[message][0], self.message_index[message], word)

    def monitor_move(self, state: int, observation: int) -> int:
        """Return a monitor's next state after *observation*, or BROKEN - next if the monitor reports a violation."""
        self._move.cover(len(self.monitor_states), len(self.observations[self.monitor_states[state][0]]))
        if self._move[state, observation] == UNKNOWN:
            self._fill_move(state, observation)
            self._lookup = None
        return self._move[state, observation]

    def budget_after(self, budget: int, kind: int) -> int:
        """Return the budget after an event of the kind with index *kind*, or IMPOSSIBLE. Faults come last."""
        self._cover_rest()
        if self._spend.values[budget, kind] == UNKNOWN:
            self._fill_spend(budget, kind)
            self._lookup = None
        return int(self._spend.values[budget, kind])

    def column_of(self, kind: int, left: tuple[int, ...]) -> int:
        """Return the event column of the local kind *kind* if *left* remains of the budgets, or IMPOSSIBLE."""
        budget = self.budget_id(left)  # first, since it may make the grid larger
        return int(self._kind_column.values[budget, kind])

    # --- budgets ------------------------------------------------------------------------------------------------------

    def _start_budgets(self) -> None:
        """List the budgets of the local kinds in order, then those of the faults. An event without a budget is free. A
        fault without one cannot happen here.
        """
        vary, connects = self.space.allow, self._connects
        may_happen = {
            DROPS: vary.drop and not connects,
            DUPLICATES: vary.duplicate and not connects,
            DISCONNECTS: connects,
        }
        faults = [name if may else None for name, may in may_happen.items()]
        self._spent_by: tuple[str | None, ...] = (*(kind.budget for kind in self.kinds), *faults)
        self._budget_names = self.space.budgets
        self.budgets: list[tuple[int, ...]] = []  # what is left, in the order of `StateSpace.budgets`
        self._budget_ids: dict[tuple[int, ...], int] = {}
        self._budget_hash = Column(np.uint64)
        self._spend = Grid(UNKNOWN, 16, len(self._spent_by))
        self._kind_column = Grid(IMPOSSIBLE, 16, max(1, len(self.kinds)))

    def budget_id(self, left: tuple[int, ...]) -> int:
        known = self._budget_ids.get(left)
        if known is not None:
            return known
        number = self._budget_ids[left] = len(self.budgets)
        self.budgets.append(left)
        self._budget_hash.append(zobrist_key("budget", number))
        self._kind_column.cover(number + 1, len(self.kinds))
        for index, kind in enumerate(self.kinds):
            column = self._first_column[index]
            if kind.budget is not None:
                remain = left[self._budget_names.index(kind.budget)]
                past = self.space.bounds.of(kind.budget) - remain if kind.numbered else 0
                column = column + past if remain else IMPOSSIBLE
            self._kind_column.values[number, index] = column
        return number

    def _fill_spend(self, budget: int, kind: int) -> None:
        name = self._spent_by[kind]
        left = list(self.budgets[budget])
        after = budget if kind < len(self.kinds) else IMPOSSIBLE
        if name is not None:
            after = IMPOSSIBLE
            place = self._budget_names.index(name)
            if left[place]:
                left[place] -= 1
                after = self.budget_id(tuple(left))
                self._spend.cover(len(self.budgets), len(self._spent_by))
        self._spend.values[budget, kind] = after

    # --- monitors -----------------------------------------------------------------------------------------------------

    def _start_monitors(self) -> None:
        self.monitor_states: list[tuple[int, Hashable]] = []
        self.monitor_ids: dict[tuple[int, int], int] = {}
        self._monitor_hash = Column(np.uint64)
        self.observations: list[list[Hashable]] = [[] for _ in self.space.monitors]
        self.observation_ids: list[dict[int, int]] = [{} for _ in self.space.monitors]
        self._move = Sparse()

    def slot_of_monitor(self, name: str) -> int:
        """Return the place of a monitor's state in a row."""
        return len(self.actors) + 1 + [monitor.name for monitor in self.space.monitors].index(name)

    def monitor_id(self, monitor: int, state: Hashable) -> int:
        """The number of *state* of the monitor with index *monitor*."""
        key = monitor, self.interner.number(state)
        known = self.monitor_ids.get(key)
        if known is not None:
            return known
        number = self.monitor_ids[key] = len(self.monitor_states)
        self.monitor_states.append((monitor, state))
        self._monitor_hash.append(zobrist_key("monitor", number))
        return number

    def observation_id(self, monitor: int, observation: Hashable | None) -> int:
        """Return the number of what a monitor observed, or -1 for None."""
        if observation is None:
            return -1
        key = self.interner.number(observation)
        known = self.observation_ids[monitor].setdefault(key, len(self.observations[monitor]))
        if known == len(self.observations[monitor]):
            self.observations[monitor].append(observation)
        return known

    def _fill_move(self, state: int, observation: int) -> None:
        monitor, value = self.monitor_states[state]
        known = None if self.find_known_move is None else self.find_known_move(state, observation)
        if known is None:
            seen = self.observations[monitor][observation]
            went = advance_monitor(self.space.monitors[monitor], value, seen, explains=False)
            known = went.state, went.broken is not None
        number = self.monitor_id(monitor, known[0])
        self._move[state, observation] = BROKEN - number if known[1] else number

    def known_move(self, state: int, observation: int) -> int:
        """Return the move like `monitor_move`, but UNKNOWN if the monitor's code has not run yet."""
        rows, columns = self._move.covered
        return self._move[state, observation] if state < rows and observation < columns else UNKNOWN

    # --- misses -------------------------------------------------------------------------------------------------------

    def fill(self, misses: Iterable[Sequence[int]]) -> None:
        """Fill the entries (MISS_*, row, column) that the kernel missed. The same entry may come several times."""
        fillers: dict[int, Callable[[int, int], object]] = {
            MISS_STEP: self.step,
            MISS_ADD: self._fill_add,
            MISS_SPEND: self._fill_spend,
            MISS_MOVE: self._fill_move,
            MISS_AFTER: self._fill_after,
            MISS_FAULT: self._fill_fault,
        }
        self._cover()
        with suppress(ProgramInterrupt):  # the entries stay missing, as if the time were up, and the watchdog says why
            for kind, row, column in misses:
                fillers[kind](row, column)
        self._lookup = None

    def _cover(self) -> None:
        self._store_pending_steps()
        self._cover_contents()
        self._cover_rest()

    def _cover_rest(self) -> None:
        self._spend.cover(len(self.budgets), len(self._spent_by))
        self._move.cover(len(self.monitor_states), max(map(len, self.observations), default=0))

    def _store_pending_steps(self) -> None:
        """Write pending steps into the table that the kernel reads."""
        self._step.cover(len(self.states), max(map(len, self.columns)))
        for pair, number in self._pending_steps.items():
            self._step[pair] = number
        self._pending_steps.clear()

    @property
    def lookup(self) -> Lookup:
        """Return the arrays that the kernel reads. They are valid until the next `fill`."""
        if self._lookup is None:
            self._lookup = self._make_lookup()
        return self._lookup

    def _make_lookup(self) -> Lookup:
        self._cover()
        arrays = self._arranged_transitions()
        return Lookup(
            step=self._step.cells,
            next_state=arrays.next_state.values,
            change=arrays.change.values,
            flags=arrays.flags.values,
            observed=arrays.observed.values,
            send_start=arrays.send_start.values,
            send_slot=arrays.send_slot.values,
            send_index=arrays.send_index.values,
            add=self._add.cells,
            option_start=self._option_start.values,
            option_slot=self._option_slot.values,
            option_target=self._option_target.values,
            option_column=self._option_column.values,
            option_after=self._option_after.values,
            option_fault=self._option_fault.values,
            option_hash=self._option_hash.values,
            slot_target=self._slot_target.values,
            slot_open=self._slot_open.values,
            spend=self._spend.values,
            kind_column=self._kind_column.values,
            allowed=self._allowed,
            move=self._move.cells,
            state_hash=self._state_hash.values,
            content_hash=self._content_hash.values,
            budget_hash=self._budget_hash.values,
            monitor_hash=self._monitor_hash.values,
            local_columns=self.local_columns,
            sums=self._sums,
        )

    @property
    def local_lookup(self) -> tuple[Int32s, Int32s, UInt8s, Cells]:
        """Return the arrays of `lookup` that have no steps in them: spend, kind_column, allowed, move."""
        self._cover_rest()
        return self._spend.values, self._kind_column.values, self._allowed, self._move.cells

    @property
    def steps(self) -> Sparse:
        """Return the table of the steps that were taken: the first transition, by state and event column."""
        self._store_pending_steps()
        return self._step

    @property
    def moves(self) -> Sparse:
        """Return the table of the monitors' moves, by monitor state and observation."""
        return self._move

    # --- kept for another process -------------------------------------------------------------------------------------

    def to_checkpoint(self) -> dict[str, Any]:
        """Return everything that was learnt, to be pickled, without what follows from the state space."""
        self._store_pending_steps()
        return {name: value for name, value in vars(self).items() if name not in _MADE_OF_THE_SPACE}

    def restore(self, kept: Mapping[str, Any]) -> None:
        """Restore what `to_checkpoint` returned. Raises StaleCheckpointError if the code now answers differently."""
        events = self._events_of_kinds()
        vars(self).update(kept, _lookup=None)
        self._adopt_kinds(events)
        known = self.interner.count
        for _owner, value in (*self.states, *self.messages):
            self.interner.number_of_part(value)
        if self.interner.count != known:  # the search would take a state that it has visited for a new one
            raise StaleCheckpointError("the code has changed: a class of the states or messages has other fields")
        # A monitor's state may have gained a field. `has_same_answers` repeats all moves between these states.
        self.monitor_ids = {
            (monitor, self.interner.number(state)): number
            for number, (monitor, state) in enumerate(self.monitor_states)
        }
        self._check_connections()
        for state, column, number in self._step.items():
            self._run_again(state, column, number)

    def _events_of_kinds(self) -> list[tuple[str | None, list[Event]]]:
        """Return the budget and the events of each local kind. A kind whose budget is 0 has no events here."""
        spans = pairwise((*self._first_column, self.local_columns))
        return [
            (budget, self.columns[0][first:end] if budget is None or self.space.bounds.of(budget) else [])
            for budget, (first, end) in zip(self._spent_by, spans, strict=False)
        ]

    def _adopt_kinds(self, current: list[tuple[str | None, list[Event]]]) -> None:
        """Index the restored tables by the *current* kinds. Raise StaleCheckpointError if other events can happen.

        The columns and the numbers of budgets stay as they are, because stored states and action codes refer to them.
        """
        stored = self._events_of_kinds()
        added = [kind for kind, at in zip(current, self._allowed, strict=True) if at.any() and kind not in stored]
        for _budget, events in (*added, *(kind for kind in stored if kind not in current)):
            if events:
                raise StaleCheckpointError(f"the event {event_name(events[0])} was added, removed or changed")
        # The search never takes a kind that the checkpoint lacks, so any column will do for it.
        self._first_column = [self._first_column[stored.index(kind)] if kind in stored else 0 for kind in current]
        budgets = [dict(zip(self._budget_names, left, strict=True)) for left in self.budgets]
        self._start_budgets()
        for left in budgets:
            self.budget_id(tuple(left.get(name, 0) for name in self._budget_names))

    def _run_again(self, state: int, column: int, number: int) -> None:
        actor = self.states[state][0]
        outcomes = self._perform(state, column, self.name_of_event(state, column), once=True)
        steps = tuple([outcome.step for outcome in outcomes])
        if not is_same(steps, self.rebuild_steps(number)):
            raise StaleCheckpointError(
                f"what {self.actors[actor]} does on {event_name(self.columns[actor][column])} is not what it was when "
                "the checkpoint was made: the code has changed, or it is not the same in every process"
            )

    def rebuild_steps(self, number: int) -> Steps:
        """Return the outcomes of the step whose first transition is *number*, as the system gave them."""
        return tuple(map(self.rebuild_step, self.outcomes(number)))

    def rebuild_step(self, number: int) -> Step:
        """Return a transition as the `Step` that the system returned."""
        _before, after, sent, _seen, marks, outputs, choice, disconnects, _left, final = self.transitions[number]
        sends = tuple(
            (FinalSend if at < final else Send)(self.actors[self.message_ends[message][1]], self.messages[message][1])
            for at, message in enumerate(sent)
            if message not in self.notices
        )
        return Step(self.states[after][1], sends, marks, outputs, choice, disconnects)

    # --- states and events, there and back ----------------------------------------------------------------------------

    def row(self, global_state: GlobalState) -> NDArray[np.int32]:
        """Return *global_state* as the kernel sees it: one number for each slot."""
        states = [self.state_id(index, state) for index, state in enumerate(global_state.states)]
        budget = self.budget_id(tuple(self.space.remaining(global_state, name) for name in self._budget_names))
        monitors = [self.monitor_id(index, state) for index, (_name, state) in enumerate(global_state.monitors)]
        held = self._contents_of(global_state.channels)
        channels = [held.get(self.first_channel + index, empty) for index, empty in enumerate(self.empty)]
        self._lookup = None
        return np.array([*states, budget, *monitors, *channels], np.int32)

    def root(self) -> tuple[Int32s, int]:
        """Return the row and the fingerprint of the initial state."""
        row = self.row(self.space.initial())
        return row, self.fingerprint(row)

    def fingerprint(self, row: NDArray[np.int32]) -> int:
        """Return the fingerprint of a row, computed from scratch."""
        look = self.lookup
        actors = len(self.actors)
        words = [*look.state_hash[row[:actors]], look.budget_hash[row[actors]]]
        words += [*look.monitor_hash[row[actors + 1 : self.first_channel]]]
        words += [*look.content_hash[row[self.first_channel :]]]
        return sum(map(int, words)) & WORD

    def state(self, row: Sequence[int]) -> GlobalState:
        """Return the global state that *row* stands for. A row may lack the slots of channels that came later."""
        actors = len(self.actors)
        left = self.budgets[row[actors]]
        begun = self.space.start.used_of if self.space.start is not None else lambda _name: 0
        used = [
            (name, self.space.bounds.of(name) + begun(name) - rest)
            for name, rest in zip(self._budget_names, left, strict=True)
        ]
        monitors = (self.monitor_states[number] for number in row[actors + 1 : self.first_channel])
        channels = dict(pair for number in row[self.first_channel :] for pair in self._channels_of(number))
        order = sorted(channels, key=lambda pair: (self._actor_index[pair[0]], self._actor_index[pair[1]]))
        return GlobalState(
            states=tuple(self.states[number][1] for number in row[:actors]),
            channels=tuple((pair, channels[pair]) for pair in order),
            used=tuple(sorted((name, count) for name, count in used if count)),
            monitors=tuple((self.space.monitors[index].name, state) for index, state in monitors),
        )

    def schedule(self, codes: Iterable[int]) -> list[Action]:
        """Return the actions that a path of action codes from the initial state stands for."""
        states = [self.state_id(index, state) for index, state in enumerate(self.space.initial().states)]
        actions = []
        for code in codes:
            actions.append(self.action(states, code))
            transition = self.transition_of(states, code)
            if transition is not None:
                after = self.transitions[transition].after
                states[self.states[after][0]] = after
        return actions

    def action(self, row: Sequence[int], code: int) -> Action:
        """Return the action that an action code stands for in *row*, of which only the actors' states matter."""
        operation, _choice, number = parse_code(code)
        transition = self.transition_of(row, code)
        choice = "" if transition is None else self.transitions[transition].choice
        return self.make_action(operation, number if operation == LOCAL else self.option_message[number], choice)

    def make_action(self, operation: int, number: int, choice: str) -> Action:
        """Return an action. The *number* of a local event is that of its code, and any other is a message."""
        if operation == LOCAL:
            actor, column = divmod(number, self.local_columns)
            event = self.columns[actor][column]
            assert isinstance(event, Local)
            return LocalEvent(self.actors[actor], event.kind, choice)
        source, target = (self.actors[index] for index in self.message_ends[number])
        value = self.messages[number][1]
        if operation == DELIVER:
            return Delivery(source, target, value, choice)
        if operation == DISCONNECT:
            return Disconnect(source, target)
        return Drop(source, target, value) if operation == DROP else Duplication(source, target, value)

    def transition_of(self, row: Sequence[int], code: int) -> int | None:
        """Return the transition that an actor takes when the action *code* happens in *row*. Return None for a loss or
        duplication.
        """
        operation, choice, number = parse_code(code)
        if operation == LOCAL:
            actor, column = divmod(number, self.local_columns)
            return int(self.step(row[actor], column) + choice)
        if operation != DELIVER:
            return None
        message = self.option_message[number]
        return int(self.step(row[self.message_ends[message][1]], self.message_column[message]) + choice)

    def answer_alarm(self, row: Sequence[int], code: int) -> Iterator[StepViolation]:
        """Return what the event *code* violates in the state *row*, and mute the alarm of its transition."""
        transition = self.transition_of(row, code)
        assert transition is not None
        self._arrays.mute_alarm(transition)
        return self.violations_in(row, transition)

    def violations_in(self, row: Sequence[int], transition: int) -> Iterator[StepViolation]:
        """Yield the violations when *transition* is taken in *row*: those of the step, then those of monitors."""
        yield from self.violations.get(transition, ())
        for index, observation in enumerate(self.transitions[transition].observed):
            state = row[len(self.actors) + 1 + index]
            if observation >= 0 and self.monitor_move(state, observation) <= BROKEN:
                monitor = self.space.monitors[index]
                value = self.monitor_states[state][1]
                move = advance_monitor(monitor, value, self.observations[index][observation])
                yield StepViolation(monitor.name, move.broken or "it held when it was checked again")


_MADE_OF_THE_SPACE = frozenset(
    {"space", "system", "actors", "kinds", "find_known_step", "find_known_move"}
    | {"_step_runner", "_hidden_difference", "_views", "_allowed", "_lookup", "_unobserved"}
)
