"""The step runner reuses its copies of states. That must not hide a step that changes its arguments."""

from __future__ import annotations

import gc
from itertools import count

import pytest
from attrs import define, field, frozen

from checker.engine.garbage import OBJECTS_BETWEEN_COLLECTIONS, relaxed_gc
from checker.engine.tables.tables import Tables
from checker.model.state_space import StateSpace
from checker.model.step_runner import DETERMINISTIC_STEP, UNCHANGED_INPUT
from checker.model.system import ActorId, Bounds, Event, EventKind, Local, State, Step
from tests.unit.checker.toys import Shelf, Steps

SHARE, SPOIL = 0, 1  # event columns


@frozen
class Sharers:
    """`share` keeps the shelf as it is, in another state; `spoil` puts something on the shelf that it was given."""

    actors: tuple[str, ...] = ("a",)
    local_kinds: tuple[EventKind, ...] = (EventKind("share", "events"), EventKind("spoil", "events"))

    def initial(self, actor: ActorId) -> State:
        """A shelf, shared no time so far."""
        return 0, Shelf([0])

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """The next state has the very shelf that was given."""
        assert isinstance(state, tuple) and isinstance(event, Local)
        times, shelf = state
        if event.kind == "spoil":
            shelf.items.append(1)
        return Step((times + 1, shelf))


def found_at(tables: Tables, number: int) -> list[str]:
    """The properties that a transition breaks."""
    return [finding.property for finding in tables.violations.get(number, ())]


def test_a_later_step_does_not_change_a_stored_state() -> None:
    """A state that shares a part with what its step was given stays as it was when another step changes that part."""
    tables = Tables(StateSpace(system=Sharers(), bounds=Bounds({"events": 2})))
    first = tables.state_id(0, (0, Shelf([0])))
    shared = tables.transitions[tables.step(first, SHARE)].after
    spoilt = tables.step(first, SPOIL)

    assert found_at(tables, spoilt) == [UNCHANGED_INPUT]
    assert tables.states[shared][1] == (1, Shelf([0]))
    assert tables.states[first][1] == (0, Shelf([0]))


def test_copies_that_were_changed_do_not_serve_again() -> None:
    """The step after one that changed its input is given what it was before."""
    tables = Tables(StateSpace(system=Sharers(), bounds=Bounds({"events": 2})))
    first = tables.state_id(0, (0, Shelf([0])))
    tables.step(first, SPOIL)
    shared = tables.step(first, SHARE)

    assert found_at(tables, shared) == []
    assert tables.states[tables.transitions[shared].after][1] == (1, Shelf([0]))


@pytest.mark.parametrize("guilty", [0, 1])
def test_either_run_that_changes_its_input_is_found(guilty: int) -> None:
    """Both runs of a step are compared with the input that they were given."""
    runs = count()

    def take(state: State) -> Step:
        assert isinstance(state, Shelf)
        if next(runs) == guilty:
            state.items.append(1)
        return Step(Shelf([7]))

    tables = Tables(StateSpace(system=Steps(take, start=Shelf([0])), bounds=Bounds({"goes": 1})))
    number = tables.step(tables.state_id(0, Shelf([0])), 0)

    assert found_at(tables, number) == [UNCHANGED_INPUT]


@frozen
class Sealed:
    """A value that nobody should modify."""

    number: int


def test_a_step_that_modifies_a_frozen_value_is_found() -> None:
    """The second run of an immutable value takes no copy, so the first one has to show what the step did."""

    def take(state: State) -> Step:
        object.__setattr__(state, "number", 1)
        return Step(Sealed(7))

    tables = Tables(StateSpace(system=Steps(take, start=Sealed(0)), bounds=Bounds({"goes": 1})))
    number = tables.step(tables.state_id(0, Sealed(0)), 0)

    assert found_at(tables, number) == [UNCHANGED_INPUT]


@define(unsafe_hash=True)
class Counted:
    """A state that counts the steps that were taken on it, where nobody who compares it looks."""

    number: int
    steps: int = field(default=0, eq=False)


@frozen
class Counters:
    """A step adds how many others were taken on the very state that it is given."""

    actors: tuple[str, ...] = ("a",)
    local_kinds: tuple[EventKind, ...] = (EventKind("one", "events"), EventKind("other", "events"))

    def initial(self, actor: ActorId) -> State:
        """Nothing was taken so far."""
        return Counted(0)

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Counts itself too, in what it was given."""
        assert isinstance(state, Counted)
        state.steps += 1
        return Step(Counted(state.number + state.steps - 1))


def test_data_that_equality_ignores_show_in_the_next_step() -> None:
    """Data that `==` ignores are found by the first step that depends on them, and no result relies on them."""
    tables = Tables(StateSpace(system=Counters(), bounds=Bounds({"events": 2})))
    first = tables.state_id(0, Counted(0))
    one, other = tables.step(first, 0), tables.step(first, 1)

    assert found_at(tables, one) == []
    assert found_at(tables, other) == [DETERMINISTIC_STEP]
    assert "== ignores" in tables.violations[other][0].reason
    assert tables.states[tables.transitions[other].after][1] == Counted(0)


def test_garbage_is_looked_for_as_before_when_a_search_has_ended() -> None:
    """Whatever ends it; and nothing looks for garbage where that was switched off."""
    before = gc.get_threshold()
    within = []
    try:
        for threshold in (700, 0):
            gc.set_threshold(threshold, 10, 10)
            with pytest.raises(KeyError), relaxed_gc():
                within.append(gc.get_threshold())
                raise KeyError
            within.append(gc.get_threshold())
    finally:
        gc.set_threshold(*before)

    assert within == [(OBJECTS_BETWEEN_COLLECTIONS, 10, 10), (700, 10, 10), (0, 10, 10), (0, 10, 10)]


@frozen
class Jobs:
    """`one` is for the first of those who wait, `all` for everybody in the order of their names."""

    waiting: frozenset[object]
    actors: tuple[str, ...] = ("a",)
    local_kinds: tuple[EventKind, ...] = (EventKind("one", "events"), EventKind("all", "events"))

    def initial(self, actor: ActorId) -> State:
        """Everybody waits."""
        return "jobs", self.waiting

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """Nobody waits any more."""
        assert isinstance(state, tuple) and isinstance(event, Local)
        return Step(next(iter(state[1])) if event.kind == "one" else tuple(sorted(state[1])))


@pytest.mark.parametrize(
    "waiting",
    [
        {"good", "broken"},
        {1, 2},
        {7, 15},  # a copy has the opposite order already, so reversing it shows nothing
        {"a", "b", "c"},
        {(1, frozenset({2})), (2, frozenset())},
    ],
)
def test_a_step_that_depends_on_the_order_of_a_set_is_found(waiting: set[object]) -> None:
    """Whatever the hash seed is. A step that sorts does not depend on it."""
    system = Jobs(frozenset(waiting))
    tables = Tables(StateSpace(system=system, bounds=Bounds({"events": 1})))
    first = tables.state_id(0, system.initial("a"))
    one, everybody = tables.step(first, 0), tables.step(first, 1)

    assert found_at(tables, one) == [DETERMINISTIC_STEP]
    assert "the step depends on the order of a set" in tables.violations[one][0].reason
    assert found_at(tables, everybody) == []
