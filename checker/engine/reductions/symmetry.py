"""Symmetry reduction: of all states that differ only by a permutation of interchangeable actors, one is explored.

A permutation of the actors maps states, messages and monitor states to each other. All of them are numbers here, and
the tables of images are filled on demand by the system's `rename`. The *group* has the permutations that leave the
initial state and the rules of the search unchanged. The representative of a state is its least image, in numbers.

This is sound only if each permutation maps steps to steps. The checker does not trust the user's code here: `compare`
and `check_move` compare every step and every monitor move that the search looks up with all its images, on the real
code. `NotSymmetric` names a difference. Only raftframe's own rules, whose symmetry its tests establish, have their
images derived and a sample compared (`may_derive_images`).

Properties need not be symmetric, because the search checks invariants and predicates on every image of a
representative.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence, Sized
from itertools import cycle, islice, permutations
from typing import NamedTuple

import numpy as np
from attrs import Factory, define, field, frozen
from numpy.typing import NDArray

from checker.engine.layout import BROKEN, UNKNOWN, Int32s
from checker.engine.reductions.layout import DERIVED, LocalStep
from checker.engine.tables.arrays import Grid
from checker.engine.tables.tables import Tables
from checker.errors import USER_ERRORS, CheckerError
from checker.model.abilities import abilities_of
from checker.model.determinism.reachable_code import reaches_only_shipped_code
from checker.model.renaming import Renaming
from checker.model.sample import Sample
from checker.model.state_space import GlobalState, StateSpace
from checker.model.step_runner import describe_error, describe_event
from checker.model.system import (
    ActorId,
    Disconnected,
    Local,
)

ALL = 6  # permutations of three actors, which are all tried on every step
MOST = 720  # permutations of six actors; more are not worth their tables
TESTED = 2  # images with which a step of the sample is compared


class NotSymmetric(CheckerError):
    """The system treats its actors differently."""


def may_derive_images(space: StateSpace, sample: Sample) -> bool:
    """Check whether the system is symmetric by construction, and no foreign code takes part in its steps.

    The *sample*, which all searches of a problem share, keeps the answer.
    """
    if sample.derives_images is None:
        system, observers = space.system, (space.monitors, space.step_rules, space.state_constraint)
        is_symmetric = not sample.every and abilities_of(system).is_symmetric()
        sample.derives_images = is_symmetric and reaches_only_shipped_code(system, observers)
    return sample.derives_images


class ReducedState(NamedTuple):
    """A global state in numbers. `flight` has the numbers of the parcels (see `layout.py`) in ascending order."""

    states: tuple[int, ...]
    left: tuple[int, ...]
    monitors: tuple[int, ...]
    flight: tuple[int, ...]


def reduced_state(tables: Tables, global_state: GlobalState) -> ReducedState:
    """Return *global_state* in the numbers of *tables*."""
    rules = tables.space
    contents = tables.row(global_state)[tables.first_channel :].tolist()
    return ReducedState(
        states=tuple(tables.state_id(number, state) for number, state in enumerate(global_state.states)),
        left=tuple(rules.remaining(global_state, name) for name in rules.budgets),
        monitors=tuple(tables.monitor_id(number, state) for number, (_, state) in enumerate(global_state.monitors)),
        flight=tuple(sorted(parcel for content in contents for parcel in tables.parcels(content))),
    )


@frozen(eq=False)
class Permutation:
    """Actor i becomes actor `places[i]`. `number` is its index in the group; the identity is 0."""

    number: int
    places: tuple[int, ...]
    names: Mapping[ActorId, ActorId]
    back: Mapping[ActorId, ActorId]


class Images(dict[int, list[int]]):
    """The images of each value of one kind under every permutation of a group, all by number.

    The system's code renames the values of an orbit by a few permutations, the *generators*. All other images follow by
    composition: *then*[first, second] is the permutation that applies *first* and then *second*. This takes few calls,
    because an orbit mostly has far fewer values than the group has permutations. `grid` has a row for each known value.
    """

    def __init__(
        self, group: Sequence[Permutation], then: NDArray[np.int64], rename: Callable[[Permutation, int], int]
    ) -> None:
        self._group, self._then, self._rename = group, then, rename
        self._made = list(_compositions(then, _generators(group, then)))
        self.grid = Grid(UNKNOWN, 64, len(group))
        self._covered = 0

    def cover(self, known: Sized) -> Int32s:
        """Return the images of all values in *known*, one row each.

        Computing them may add values, which are covered too.
        """
        while self._covered < len(known):
            self[self._covered]  # so that it is known
            self._covered += 1
        return self.grid.values

    def __missing__(self, number: int) -> list[int]:
        row, known = [number] * len(self._group), dict[tuple[int, int], int]()
        for permutation, first, generator in self._made:
            at = row[first], generator
            if at not in known:
                known[at] = self._rename(self._group[generator], row[first])
            row[permutation] = known[at]
        orbit = {value: permutation for permutation, value in enumerate(row)}
        values = np.array(row)
        composed = values.take(self._then)
        self.grid.cover(max(orbit) + 1, len(self._group))
        self.grid.values[values] = composed
        # Orbits never overlap, and a value that occurs twice in the row must get the same images both times.
        if orbit.keys() & self.keys() or (self.grid.values[values] != composed).any():
            raise NotSymmetric("two renamings differ from their composition")
        self.update(zip(orbit, composed[list(orbit.values())].tolist(), strict=True))
        return self[number]


def _composition_table(places: Int32s) -> NDArray[np.int64]:
    """Return the number of the permutation that applies a first and then a second one. *places* is in sorted order."""
    actors = places.shape[1]
    digits = actors ** np.arange(actors)[::-1]  # read as a number, a permutation keeps its place in the order
    codes, composed = places @ digits, (places[:, places] @ digits).T
    if not np.isin(composed, codes).all():
        raise NotSymmetric("two renamings differ from their composition")
    return np.ascontiguousarray(np.searchsorted(codes, composed))


def _generators(group: Sequence[Permutation], then: NDArray[np.int64]) -> list[int]:
    """Return a few permutations of which all others are composed. Those that move many actors compose the most."""
    found: list[int] = []
    made = {0}
    for one in sorted(group, key=lambda one: sum(at == place for at, place in enumerate(one.places))):
        if one.number not in made:
            found.append(one.number)
            made = {0, *(permutation for permutation, _first, _generator in _compositions(then, found))}
    return found


def _compositions(then: NDArray[np.int64], generators: Sequence[int]) -> Iterator[tuple[int, int, int]]:
    """Yield each permutation that *generators* compose, with one that was yielded before, or 0, and the generator that
    leads from there.
    """
    made, met = [0], {0}
    for first in made:
        for generator in generators:
            permutation = int(then[first, generator])
            if permutation not in met:
                met.add(permutation)
                made.append(permutation)
                yield permutation, first, generator


@define(eq=False)
class Symmetry:
    """The permutations that leave the system, the rules and the state *initial* unchanged.

    The first is the identity.
    """

    tables: Tables
    initial: ReducedState
    group: list[Permutation] = field(init=False)
    places: Int32s = field(init=False)  # [permutation, actor] the actor that it becomes
    sources: Int32s = field(init=False)  # [permutation, actor] the actor that becomes it
    states: Images = field(init=False)
    messages: Images = field(init=False)
    parcels: Images = field(init=False)
    monitors: Images = field(init=False)
    compares_all: bool = field(init=False)
    runs_every_image: bool = field(init=False)
    _compared: list[int] = field(init=False)  # permutations under which steps are compared, the identity first
    inverse: NDArray[np.int64] = field(init=False)  # [permutation] the one that leads back
    _then: NDArray[np.int64] = field(init=False)
    _turns: Iterator[int] = field(init=False)  # the permutations for the tests of a sample
    _rename: Callable[[Hashable, Mapping[ActorId, ActorId]], Hashable] = field(init=False)
    _rename_kind: Callable[[str, Mapping[ActorId, ActorId]], str] | None = field(init=False)
    _pairs: dict[tuple[int, int], tuple[int, int]] = Factory(dict)
    _images: dict[tuple[int, int], list[tuple[int, int]]] = Factory(dict)  # by the least of them
    _local: dict[tuple[int, int], int] = Factory(dict)  # event columns of local events, by permutation and column
    _moves: set[tuple[int, int, int]] = Factory(set)
    _observations: dict[tuple[int, int, int], int] = Factory(dict)  # images, by permutation, monitor and number

    def __attrs_post_init__(self) -> None:
        abilities = abilities_of(self.tables.system)
        assert abilities.rename is not None
        self._rename, self._rename_kind = abilities.rename, abilities.rename_kind  # a look-up takes longer than a call
        self.group = self._find_group()
        if len(self.group) == 1:
            raise NotSymmetric("no two actors are alike in the initial state and the rules")
        self.places = np.array([renaming.places for renaming in self.group], np.int32)
        self._then = _composition_table(self.places)
        self.inverse = np.argmin(self._then, axis=1)  # the identity is 0
        self.sources = np.argsort(self.places, axis=1).astype(np.int32)
        self.states = Images(self.group, self._then, self._renamed_state)
        self.messages = Images(self.group, self._then, self._renamed_message)
        self.monitors = Images(self.group, self._then, self._renamed_monitor)
        self.parcels = self.messages
        if self.tables.has_queues:
            self.parcels = Images(self.group, self._then, self._renamed_content)
        swaps = [
            renaming.number
            for renaming in self.group
            if sum(at != place for at, place in enumerate(renaming.places)) == 2
        ]
        self.runs_every_image = not may_derive_images(self.tables.space, self.tables.sample)
        self.compares_all = self.runs_every_image or len(self.group) <= ALL or not swaps
        self._compared = list(range(len(self.group))) if self.compares_all else [0, *swaps]
        self._turns = cycle(range(1, len(self.group)))

    def _find_group(self) -> list[Permutation]:
        actors = self.tables.actors
        group: list[Permutation] = []
        for places in permutations(range(len(actors))):
            if len(group) > MOST or len(actors) > 7:
                raise NotSymmetric("there are too many permutations of so many actors")
            names = {actors[place]: actors[target] for place, target in enumerate(places)}
            back = {name: actor for actor, name in names.items()}
            renaming = Permutation(len(group), places, Renaming(names), Renaming(back))
            if self._keeps_rules(renaming) and self._keeps_initial(renaming):
                group.append(renaming)
        return group

    def _keeps_rules(self, renaming: Permutation) -> bool:
        rules, names = self.tables.space, renaming.names
        blocked = {(names[source], names[target]) for source, target in rules.blocked}
        local = rules.allow.local
        return (
            blocked == rules.blocked
            and self._keeps_kinds(renaming)
            and (
                local is None or {(self._renamed_kind(renaming, kind), names[actor]) for kind, actor in local} == local
            )
        )

    def _keeps_initial(self, renaming: Permutation) -> bool:
        global_state = self.initial
        renamed = self._renamed_content if self.tables.has_queues else self._renamed_message
        states = [0] * len(global_state.states)
        for actor, state in enumerate(global_state.states):
            states[renaming.places[actor]] = self._renamed_state(renaming, state)
        return (
            tuple(states) == global_state.states
            and tuple(self._renamed_monitor(renaming, state) for state in global_state.monitors)
            == global_state.monitors
            and tuple(sorted(renamed(renaming, parcel) for parcel in global_state.flight)) == global_state.flight
        )

    # --- images -------------------------------------------------------------------------------------------------------

    def cover(self) -> tuple[Int32s, Int32s, Int32s]:
        """Return the images of every state, monitor state and parcel in the tables, by number."""
        tables = self.tables
        parcels = self.parcels.cover(tables.contents if tables.has_queues else tables.messages)
        return self.states.cover(tables.states), self.monitors.cover(tables.monitor_states), parcels

    @property
    def bytes(self) -> int:
        """Return the memory of the images."""
        return sum(images.grid.bytes for images in (self.states, self.monitors, self.parcels))

    def image(self, permutation: int, global_state: ReducedState) -> ReducedState:
        """Return the image of *global_state* under *permutation*."""
        sources = self.sources[permutation].tolist()
        states = tuple([self.states[global_state.states[actor]][permutation] for actor in sources])
        flight = sorted([self.parcels[parcel][permutation] for parcel in global_state.flight])
        monitors = tuple([self.monitors[state][permutation] for state in global_state.monitors])
        return ReducedState(states, global_state.left, monitors, tuple(flight))

    def least(self, global_state: ReducedState) -> tuple[ReducedState, int, int]:
        """Return the representative of *global_state*, the permutation that leads there, and the size of the orbit."""
        images = [self.image(permutation, global_state) for permutation in range(len(self.group))]
        best = min(images)
        return best, images.index(best), len(set(images))

    def _renamed_state(self, renaming: Permutation, state: int) -> int:
        actor, value = self.tables.states[state]
        return self.tables.state_id(renaming.places[actor], self._renamed(renaming, value))

    def _renamed_message(self, renaming: Permutation, message: int) -> int:
        source, target = self.tables.message_ends[message]
        value = self.tables.messages[message][1]
        return self.tables.message_id(renaming.places[source], renaming.places[target], self._renamed(renaming, value))

    def _renamed_content(self, renaming: Permutation, content: int) -> int:
        return self.tables.image_of_content(
            content, renaming.places, lambda message: self._renamed_message(renaming, message)
        )

    def _renamed_monitor(self, renaming: Permutation, state: int) -> int:
        monitor, value = self.tables.monitor_states[state]
        return self.tables.monitor_id(monitor, self._renamed(renaming, value))

    def _renamed(self, renaming: Permutation, value: Hashable) -> Hashable:
        if isinstance(value, Disconnected):
            return type(value)(renaming.names[value.peer])
        rename = self._rename
        try:
            renamed_value = rename(value, renaming.names)
            self.tables.interner.number(renamed_value)  # it may be no value that a state can be
            is_tested = self.tables.sample.has_next(("renamed", type(value)))
            same = not is_tested or rename(renamed_value, renaming.back) == value
        except USER_ERRORS as error:
            raise NotSymmetric(f"rename raised {describe_error(error)}") from error
        if not same:
            raise NotSymmetric(f"{value!r} changes when it is renamed and renamed back")
        return renamed_value

    # --- pairs of state and event -------------------------------------------------------------------------------------

    def pairs(self, state: int, column: int) -> list[tuple[int, int]]:
        """Return the images of the least image of a state and an event, by permutation. Equal images are repeated."""
        return self._images[self.pair(state, column)]

    def pair(self, state: int, column: int) -> tuple[int, int]:
        """Return the least image of a state and an event."""
        known = self._pairs.get((state, column))
        if known is None:
            images = self.images_of(state, column)
            known = min(images)
            self._images[known] = [images[place] for place in self._then[images.index(known)].tolist()]
            self._pairs.update(dict.fromkeys(images, known))
        return known

    def images_of(self, state: int, column: int) -> list[tuple[int, int]]:
        """Return the image of a state and an event under each permutation."""
        return list(zip(self.states[state], self.columns(state, column), strict=True))

    def columns(self, state: int, column: int) -> list[int]:
        """Return the event columns of the images of an event, each at the image of its actor."""
        tables, first = self.tables, self.tables.local_columns
        if column < first:
            return [self.local_column(permutation, column) for permutation in range(len(self.group))]
        message = tables.column_messages[tables.states[state][0]][column - first]
        return [tables.message_column[image] for image in self.messages[message]]

    def all_columns(self, pairs: Sequence[tuple[int, int]]) -> NDArray[np.int64]:
        """Return `columns` of all *pairs*, one row each."""
        tables, first = self.tables, self.tables.local_columns
        found = np.empty((len(pairs), len(self.group)), np.int64)
        columns = np.array([column for _state, column in pairs])
        for column in np.unique(columns[columns < first]).tolist():
            found[columns == column] = self.columns(0, column)
        messages = [
            tables.column_messages[tables.states[state][0]][column - first]
            for state, column in pairs
            if column >= first
        ]
        images = self.messages.cover(tables.messages)[messages]
        found[columns >= first] = np.array(tables.message_column, np.int64)[images]
        return found

    def local_column(self, permutation: int, column: int) -> int:
        """Return the event column of the image of a local event under *permutation*."""
        known = self._local.get((permutation, column))
        if known is None:
            events = self.tables.columns[0][: self.tables.local_columns]
            event = events[column]
            assert isinstance(event, Local)
            renamed = Local(self._renamed_kind(self.group[permutation], event.kind), event.number)
            known = self._local[permutation, column] = events.index(renamed)
        return known

    def _renamed_kind(self, renaming: Permutation, kind: str) -> str:
        if self._rename_kind is None:
            return kind
        try:
            return self._rename_kind(kind, renaming.names)
        except USER_ERRORS as error:
            raise NotSymmetric(f"rename_kind raised {describe_error(error)}") from error

    def _keeps_kinds(self, renaming: Permutation) -> bool:
        """Check whether each kind of local events becomes an existing kind with the same budget."""
        kinds = {kind.name: (kind.budget, kind.numbered) for kind in self.tables.kinds}
        return all(kinds.get(self._renamed_kind(renaming, name)) == spent for name, spent in kinds.items())

    @property
    def tested_images(self) -> int:
        """Return the number of images with which a step of the sample is compared."""
        return min(TESTED, len(self.group) - 1)

    def next_tested(self) -> Iterator[int]:
        """Return the permutations for the next test of a sample.

        All of them take turns. So a difference shows sooner than if each test ran all images of fewer steps.
        """
        return islice(self._turns, self.tested_images)

    def compared(self, state: int, column: int) -> Iterator[tuple[int, tuple[int, int]]]:
        """Return the images whose steps must be compared, each with the permutation that leads to it from the first."""
        images = self.pairs(state, column) if self.compares_all else self.images_of(state, column)
        return ((permutation, images[permutation]) for permutation in self._compared)

    def compare(
        self, permutation: int, step: LocalStep | None, image: LocalStep | None, state: int, column: int
    ) -> None:
        """Raise NotSymmetric unless the step *image* is the image of *step*.

        *image* is the step of *state* on the event in *column*.
        """
        if step is None or image is None:
            alike = step is image
        elif not step.alternatives and not image.alternatives:
            alike = self._is_image(permutation, step, image)
        else:
            alike = self._have_same_outcomes(permutation, step, image)
        if not alike:
            actor = self.tables.states[state][0]
            event = describe_event(self.tables.columns[actor][column])
            raise NotSymmetric(
                f"{self.tables.actors[actor]} on {event} behaves differently after a renaming, or a property sees it "
                "differently"
            )

    def image_of_step(self, permutation: int, step: LocalStep) -> LocalStep:
        """Return the image of a step that breaks nothing and is the only outcome. No code runs for it."""
        if permutation == 0:
            return step
        seen = step.observed
        if not step.is_silent:
            seen = tuple([self.observation(permutation, monitor, number) for monitor, number in enumerate(seen)])
        sends = step.sends
        if sends:
            sends = self.tables.in_order([self.messages[message][permutation] for message in sends])
        return LocalStep(
            DERIVED, self.states[step.after][permutation], sends, seen, step.broken, step.is_silent, step.is_no_op
        )

    def _is_image(self, permutation: int, outcome: LocalStep, image: LocalStep) -> bool:
        """Check whether the single outcome *image* is the image of *outcome*."""
        return (
            self.states[outcome.after][permutation] == image.after
            and self.tables.in_order([self.messages[message][permutation] for message in outcome.sends]) == image.sends
            and outcome.broken == image.broken
            and self._see_alike(permutation, outcome.observed, image.observed)
        )

    def _have_same_outcomes(self, permutation: int, step: LocalStep, image: LocalStep) -> bool:
        """Check whether the outcomes of *image* are the images of those of *step*, in any order."""
        left = list(image.outcomes)
        for outcome in step.outcomes:
            found = next((one for one, other in enumerate(left) if self._is_image(permutation, outcome, other)), None)
            if found is None:
                return False
            del left[found]
        return not left

    def choice_of_image(self, permutation: int, step: LocalStep, choice: int, image: LocalStep) -> int:
        """Return the number of the outcome of *image* that is the image of outcome *choice* of *step*."""
        outcome = step.outcomes[choice]
        return next(one for one, other in enumerate(image.outcomes) if self._is_image(permutation, outcome, other))

    def _see_alike(self, permutation: int, seen: Sequence[int], images: Sequence[int]) -> bool:
        """Check whether the observations *images* are the images of the observations *seen*."""
        return all(
            self.observation(permutation, monitor, number) == image
            for monitor, (number, image) in enumerate(zip(seen, images, strict=True))
        )

    def observation(self, permutation: int, monitor: int, number: int) -> int:
        """Return the number of the image of an observation under a permutation. That of -1, no observation, is -1."""
        if number < 0:
            return number
        key = permutation, monitor, number
        if key not in self._observations:
            observation = self.tables.observations[monitor][number]
            self._observations[key] = self.tables.observation_id(
                monitor, self._renamed(self.group[permutation], observation)
            )
        return self._observations[key]

    def check_move(self, monitor: int, state: int, observation: int) -> None:
        """Raise NotSymmetric unless the images of this monitor move are moves of the monitor."""
        if (monitor, state, observation) in self._moves:
            return
        self._moves.add((monitor, state, observation))
        next_state = self.tables.monitor_move(state, observation)
        for permutation in self._compared[1:]:
            image = self.observation(permutation, monitor, observation)
            after = self.monitors[BROKEN - next_state if next_state <= BROKEN else next_state][permutation]
            expected = BROKEN - after if next_state <= BROKEN else after
            if self.tables.monitor_move(self.monitors[state][permutation], image) != expected:
                raise NotSymmetric(f"the monitor {self.tables.space.monitors[monitor].name} treats actors differently")

    # --- permutations -------------------------------------------------------------------------------------------------

    def then(self, first: int, second: int) -> int:
        """Return the permutation that applies *first* and then *second*, all by number."""
        return int(self._then[first, second])
