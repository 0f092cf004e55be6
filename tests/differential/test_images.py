"""The tables of images have what plain renaming gives, and `rename` is refused if it does not compose."""

from __future__ import annotations

from collections.abc import Hashable, Mapping

import pytest
from attrs import frozen

from checker.engine.reductions.symmetry import NotSymmetric, Symmetry, reduced_state
from checker.engine.tables.tables import Tables
from checker.model import renaming
from checker.model.renaming import rename_actors
from checker.model.state_space import StateSpace
from checker.model.system import ActorId, Bounds, Event, EventKind, State, Step
from checker.raft.builtin.system import RaftSystem
from raftframe import Options, StandardStateMap
from raftframe.api.app import RecordingApp


def symmetry_of(space: StateSpace) -> Symmetry:
    tables = Tables(space)
    return Symmetry(tables, reduced_state(tables, space.initial()))


def raft_after_steps() -> tuple[Symmetry, list[tuple[int, int]]]:
    """Return the symmetry of four servers, and pairs of a state and an event whose steps have run."""
    system = RaftSystem(StandardStateMap(RecordingApp(), Options(transfer=True)), servers=4)
    symmetry = symmetry_of(StateSpace(system=system, bounds=Bounds({"timeouts": 2, "transfers": 1})))
    tables, pairs = symmetry.tables, list[tuple[int, int]]()
    for _ in range(3):
        known = [(state, len(tables.columns[actor])) for state, (actor, _value) in enumerate(tables.states)]
        pairs = [(state, column) for state, columns in known for column in range(columns)]
        for pair in pairs:
            tables.step(*pair)
    return symmetry, pairs[::7]


@pytest.mark.parametrize("remembered", [3, renaming.MOST_REMEMBERED])
def test_images_of_states_are_the_renamed_states(remembered: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(renaming, "MOST_REMEMBERED", remembered)
    symmetry, pairs = raft_after_steps()
    states = symmetry.tables.states

    for state in {state for state, _column in pairs}:
        images = [states[image][1] for image in symmetry.states[state]]
        assert images == [rename_actors(states[state][1], dict(one.names)) for one in symmetry.group]
        assert symmetry.states.grid.values[state].tolist() == symmetry.states[state]


def test_columns_of_many_pairs_are_those_of_each() -> None:
    symmetry, pairs = raft_after_steps()

    assert symmetry.all_columns(pairs).tolist() == [symmetry.columns(*pair) for pair in pairs]


def test_the_images_of_a_pair_begin_with_the_least() -> None:
    symmetry, pairs = raft_after_steps()

    for pair in reversed(pairs):
        assert symmetry.pairs(*pair) == symmetry.images_of(*min(symmetry.images_of(*pair)))


@frozen
class BadlyRenamed:
    """Its `rename` exchanges the states *first* and *first* + 1 under every permutation that moves *moved* actors."""

    first: int
    moved: int
    actors: tuple[str, ...] = ("a", "b", "c")
    local_kinds: tuple[EventKind, ...] = (EventKind("tick", "ticks"),)

    def initial(self, actor: ActorId) -> State:
        return 0

    def step(self, actor: ActorId, state: State, event: Event) -> Step:
        return Step(state)

    def rename(self, thing: Hashable, names: Mapping[ActorId, ActorId]) -> Hashable:
        exchanged: dict[Hashable, int] = {self.first: self.first + 1, self.first + 1: self.first}
        return exchanged.get(thing, thing) if sum(old != new for old, new in names.items()) == self.moved else thing


def test_permutations_that_are_no_group_are_refused() -> None:
    with pytest.raises(NotSymmetric, match="two renamings"):
        symmetry_of(StateSpace(system=BadlyRenamed(first=0, moved=3), bounds=Bounds({"ticks": 1})))


def test_images_that_do_not_compose_are_refused() -> None:
    symmetry = symmetry_of(StateSpace(system=BadlyRenamed(first=1, moved=3), bounds=Bounds({"ticks": 1})))

    with pytest.raises(NotSymmetric, match="two renamings"):
        symmetry.states[symmetry.tables.state_id(0, 1)]
