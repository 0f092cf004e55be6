"""Defines the reduced space in plain Python: normal forms, representatives, and their successors.

A state has a *normal form*. Dead messages are removed. As long as some delivery is confluent, or some local event is
fused, it is performed. This ends when none is left, or when a state repeats. Of all images of the normal form under
symmetry, the least one is its *representative*. Only representatives are stored.

`kernel.py` does the same in compiled loops and is tested against this module. This module also reconstructs
counterexamples: the kernel stores only the event that led to each state, and `run` fills in the events that were
performed on the way to normal forms.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple, TypeAlias

from attrs import define

from checker.engine.codes import parse_code, with_choice
from checker.engine.layout import BROKEN, CODE_BITS, DELIVER, DISCONNECT, DROP, DUPLICATE, IMPOSSIBLE, LOCAL
from checker.engine.reductions.claims import Claims
from checker.engine.reductions.layout import CHAIN, LocalStep
from checker.engine.reductions.steps import LocalSteps
from checker.engine.reductions.symmetry import ReducedState, Symmetry
from checker.engine.tables.tables import Tables
from checker.model.state_space import (
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    Action,
)

DEAD, CONFLUENT, SYMMETRY, FUSED = "dead", "confluent", "symmetry", "fused"


class TakenAction(NamedTuple):
    """The code of an action on a path, and the local state of the actor that takes it, -1 for a fault."""

    code: int
    state: int


Parts: TypeAlias = Sequence[tuple[tuple[TakenAction, ...], int]]  # of a run, each followed by a permutation


@define
class NormalForms:
    """The normal forms, representatives and successors of states, with the reductions in `kinds`. Events are codes."""

    tables: Tables
    steps: LocalSteps
    claims: Claims
    symmetry: Symmetry | None
    kinds: frozenset[str]

    def representative(self, global_state: ReducedState) -> tuple[ReducedState, tuple[TakenAction, ...], int, int]:
        """Return the representative of *global_state*, with the way there and the size of the orbit.

        The way consists of the events that lead to the normal form, and the permutation from there.
        """
        global_state, path = self.normal(global_state)
        if self.symmetry is None:
            return global_state, path, 0, 1
        global_state, permutation, orbit_size = self.symmetry.least(global_state)
        return global_state, path, permutation, orbit_size

    def normal(self, global_state: ReducedState) -> tuple[ReducedState, tuple[TakenAction, ...]]:
        """Return the normal form of *global_state*, and the events that lead there."""
        path: list[TakenAction] = []
        visited: set[ReducedState] = set()
        while True:
            self._offer(global_state)
            global_state = self._without_dead(global_state)
            performed = (
                None
                if global_state in visited or len(visited) == CHAIN
                else self._delivered_at_once(global_state) or self._fused(global_state)
            )
            if performed is None:
                return global_state, tuple(path)
            visited.add(global_state)
            code, after = performed
            path.append(self._taken_in(global_state, code))
            global_state = after

    def _offer(self, global_state: ReducedState) -> None:
        for _option, message in self._options(global_state):
            if self.tables.may_arrive(message):
                self._offer_one(*self._pair(global_state, message))
        for _budget, actor, column in self._local(global_state):
            self._offer_one(global_state.states[actor], column)

    def _offer_one(self, state: int, column: int) -> None:
        images = [(state, column)] if self.symmetry is None else self.symmetry.pairs(state, column)
        for image in images:
            self.claims.offer(*image)

    def _pair(self, global_state: ReducedState, message: int) -> tuple[int, int]:
        """Return the state of the target of *message*, and the event column of its delivery."""
        return global_state.states[self._target(message)], self.tables.message_column[message]

    def _claimed(self, global_state: ReducedState, message: int) -> tuple[int, int]:
        """Return the pair of state and event that a claim about *message* is made for."""
        pair = self._pair(global_state, message)
        return pair if self.symmetry is None else self.symmetry.pair(*pair)

    def _without_dead(self, global_state: ReducedState) -> ReducedState:
        if DEAD not in self.kinds or self.tables.has_queues:
            return global_state
        alive = [
            message
            for message in global_state.flight
            if not self.claims.use_dead(*self._claimed(global_state, message))
        ]
        return global_state._replace(flight=tuple(alive))

    def _delivered_at_once(self, global_state: ReducedState) -> tuple[int, ReducedState] | None:
        """Perform the first delivery that is confluent, or dead in a queue.

        Return its code and the state after it, or None if there is none.
        """
        for option, message in self._options(global_state):
            if self.tables.may_arrive(message) and self._goes_first(global_state, message):
                step = self.steps.of(*self._pair(global_state, message))
                if step is None:  # a dead message that the actor refuses for ever stops the queue
                    continue
                after = self._after_step(
                    self._without_message(global_state, option), self._target(message), step, global_state.monitors
                )
                return DELIVER << CODE_BITS | option, after
        return None

    def _goes_first(self, global_state: ReducedState, message: int) -> bool:
        """Check whether the delivery of *message* may be the only event that is explored."""
        if message in self.tables.notices:  # the news changes what the actor can send, whatever it does
            return False
        pair = self._claimed(global_state, message)
        dead = DEAD in self.kinds and self.tables.has_queues and self.claims.use_dead(*pair)
        return dead or (CONFLUENT in self.kinds and self.claims.use_confluent(*pair))

    def _fused(self, global_state: ReducedState) -> tuple[int, ReducedState] | None:
        """Perform the first fused local event. Return its code and the state after it, or None if there is none."""
        if FUSED not in self.kinds:
            return None
        for budget, actor, column in self._local(global_state):
            pair = global_state.states[actor], column
            if self.claims.use_fused(*(pair if self.symmetry is None else self.symmetry.pair(*pair))):
                return next(self._perform_local(global_state, budget, actor, column))
        return None

    def _perform_local(
        self, global_state: ReducedState, budget: str | None, actor: int, column: int
    ) -> Iterator[tuple[int, ReducedState]]:
        """Perform a local event. Yield its code and the state after it, for each of its outcomes."""
        after = global_state._replace(left=self._spend(global_state.left, budget))
        code = LOCAL << CODE_BITS | actor * self.tables.local_columns + column
        yield from self._outcomes(after, actor, self.steps.of(global_state.states[actor], column), code)

    def _outcomes(
        self, global_state: ReducedState, actor: int, step: LocalStep | None, code: int
    ) -> Iterator[tuple[int, ReducedState]]:
        """Yield code and state for each outcome of the event *code* at *actor*.

        Its message was taken, or its budget spent, in *global_state* already.
        """
        for choice, outcome in enumerate(() if step is None else step.outcomes):
            monitors = self._monitors_after(global_state, outcome)
            yield with_choice(code, choice), self._after_step(global_state, actor, outcome, monitors)

    # --- what can happen ----------------------------------------------------------------------------------------------

    def follow(self, global_state: ReducedState) -> Iterator[tuple[int, ReducedState]]:
        """Yield the code of every event that is possible in *global_state*, with the state after it, not normalised."""
        for budget, actor, column in self._local(global_state):
            yield from self._perform_local(global_state, budget, actor, column)
        for option, message in self._options(global_state):
            if self.tables.may_arrive(message):
                step, after = (
                    self.steps.of(*self._pair(global_state, message)),
                    self._without_message(global_state, option),
                )
                yield from self._outcomes(after, self._target(message), step, DELIVER << CODE_BITS | option)
            yield from self._faults(global_state, option)
        yield from self._lost_connections(global_state)

    def _lost_connections(self, global_state: ReducedState) -> Iterator[tuple[int, ReducedState]]:
        if self.tables.space.network_rules.has_connections and self._left(global_state, DISCONNECTS):
            left = self._spend(global_state.left, DISCONNECTS)
            for option in (option for parcel in global_state.flight for option in self.tables.options(parcel)):
                if self.tables.is_loss(option):
                    yield DISCONNECT << CODE_BITS | option, self._after_fault(global_state, option)._replace(left=left)

    def _faults(self, global_state: ReducedState, option: int) -> Iterator[tuple[int, ReducedState]]:
        allowed = self.tables.space.allow
        if self.tables.space.network_rules.has_connections:
            return
        if allowed.drop and self._left(global_state, DROPS):
            left = self._spend(global_state.left, DROPS)
            yield DROP << CODE_BITS | option, self._without_message(global_state, option)._replace(left=left)
        if allowed.duplicate and self._left(global_state, DUPLICATES):
            left = self._spend(global_state.left, DUPLICATES)
            yield DUPLICATE << CODE_BITS | option, self._after_fault(global_state, option)._replace(left=left)

    def _local(self, global_state: ReducedState) -> Iterator[tuple[str | None, int, int]]:
        """Yield budget, actor and column of each local event that the budgets allow."""
        for kind, local in enumerate(self.tables.kinds):
            column = self.tables.column_of(kind, global_state.left)
            for number, actor in enumerate(self.tables.actors):
                if column != IMPOSSIBLE and self.tables.space.allow.allows(local.name, actor):
                    yield local.budget, number, column

    def _left(self, global_state: ReducedState, budget: str) -> int:
        return global_state.left[self.tables.space.budgets.index(budget)]

    def _spend(self, left: tuple[int, ...], budget: str | None) -> tuple[int, ...]:
        if budget is None:
            return left
        place = self.tables.space.budgets.index(budget)
        return (*left[:place], left[place] - 1, *left[place + 1 :])

    def _target(self, message: int) -> int:
        return self.tables.message_ends[message][1]

    def _after_step(
        self, global_state: ReducedState, actor: int, step: LocalStep, monitors: tuple[int, ...]
    ) -> ReducedState:
        states = (*global_state.states[:actor], step.after, *global_state.states[actor + 1 :])
        return self._with_messages(global_state._replace(states=states, monitors=monitors), step.sends)

    # --- messages in flight -------------------------------------------------------------------------------------------

    def _options(self, global_state: ReducedState) -> Iterator[tuple[int, int]]:
        """Yield each option of *global_state* that is a message, with the message."""
        if not self.tables.has_queues:
            yield from ((message, message) for message in dict.fromkeys(global_state.flight))
            return
        for option in (option for parcel in global_state.flight for option in self.tables.options(parcel)):
            if not self.tables.is_loss(option):
                yield option, self.tables.option_message[option]

    def _without_message(self, global_state: ReducedState, option: int) -> ReducedState:
        if self.tables.has_queues:
            return self._with_queue(global_state, option, self.tables.content_after(option))
        if self.tables.space.network_rules.keeps_messages:
            return global_state
        place = global_state.flight.index(option)
        return global_state._replace(flight=global_state.flight[:place] + global_state.flight[place + 1 :])

    def _after_fault(self, global_state: ReducedState, option: int) -> ReducedState:
        """Return the state after the message of *option* was duplicated, or the connection lost."""
        if self.tables.has_queues:
            return self._with_queue(global_state, option, self.tables.content_after_fault(option))
        return self._with_messages(global_state, (option,))

    def _with_queue(self, global_state: ReducedState, option: int, parcel: int) -> ReducedState:
        """Return the state in which the queue that *option* belongs to has become *parcel*."""
        others = [one for one in global_state.flight if one != self.tables.option_content(option)]
        return global_state._replace(flight=tuple(sorted((*others, *self.tables.parcels(parcel)))))

    def _enqueue(self, global_state: ReducedState, message: int) -> ReducedState:
        tables = self.tables
        slot = tables.messages[message][0]
        others = [parcel for parcel in global_state.flight if tables.contents[parcel][0] != slot]
        [held] = set(global_state.flight).difference(others) or {tables.empty[slot - tables.first_channel]}
        after = tables.parcels(tables.content_with(held, message))
        return global_state._replace(flight=tuple(sorted((*others, *after))))

    def _with_messages(self, global_state: ReducedState, messages: tuple[int, ...]) -> ReducedState:
        if self.tables.has_queues:
            for message in messages:
                global_state = self._enqueue(global_state, message)
            return global_state
        both = (*global_state.flight, *messages)
        stays = self.tables.space.network_rules.keeps_messages
        return global_state._replace(flight=tuple(sorted(set(both) if stays else both)))

    def _monitors_after(self, global_state: ReducedState, step: LocalStep) -> tuple[int, ...]:
        """Return the states of the monitors after they observed *step*."""
        moved = [
            state if seen < 0 else self.tables.monitor_move(state, seen)
            for state, seen in zip(global_state.monitors, step.observed, strict=True)
        ]
        return tuple(BROKEN - state if state <= BROKEN else state for state in moved)

    # --- runs ---------------------------------------------------------------------------------------------------------

    def run(self, first: ReducedState, codes: list[int], last: int | None, images: Iterable[int]) -> list[Action]:
        """Return the run of the full space that the event *codes* between representatives stand for.

        The run begins in *first*. Each code is an event of the representative that the previous one led to; *last* is
        an event of the final one, if there is any. Representatives rename actors, so the codes are translated back to
        real identities. Of the runs to the given *images* of the final state, this returns the one in which the first
        actors act first.
        """
        global_state, path, permutation, _orbit_size = self.representative(first)
        parts = [(path, permutation)]
        for code in codes:
            taken, after = self._taken_in(global_state, code), dict(self.follow(global_state))[code]
            global_state, path, permutation, _orbit_size = self.representative(after)
            parts.append(((taken, *path), permutation))
        parts.append(((() if last is None else (self._taken_in(global_state, last),)), 0))
        runs = (self._in_one_orientation(parts, image) for image in images)
        return [self._event(taken) for taken in min(runs, key=lambda run: [self._actor(taken.code) for taken in run])]

    def run_along(self, parts: Parts) -> list[Action]:
        """Return the actions of *parts*, each of which is followed by a permutation, in the names of one run."""
        return [self._event(taken) for taken in self._in_one_orientation(parts, 0)]

    def _actor(self, code: int) -> int:
        """Return the actor that acts in an event, or the receiver of a message that is lost or duplicated."""
        return self.steps.event_of(code)[0]

    def _taken_in(self, global_state: ReducedState, code: int) -> TakenAction:
        """Return the action *code* as it is taken in *global_state*."""
        acts = parse_code(code)[0] in (LOCAL, DELIVER)
        return TakenAction(code, global_state.states[self._actor(code)] if acts else -1)

    def _step_of(self, taken: TakenAction) -> LocalStep:
        """Return the step of an actor's event. It is the first outcome, if there are several."""
        _actor, column = self.steps.event_of(taken.code)
        step = self.steps.run(taken.state, column)
        assert step is not None
        return step

    def _in_one_orientation(self, parts: Parts, image: int) -> list[TakenAction]:
        """Translate a run to real identities. Each of its *parts* is followed by a permutation."""
        if self.symmetry is None:
            return [taken for path, _permutation in parts for taken in path]
        found: list[TakenAction] = []
        orientation = image  # the permutation from the representative at the end of a part to the real actors
        for path, permutation in reversed(parts):
            orientation = self.symmetry.then(permutation, orientation)
            found = [self._renamed_event(orientation, taken) for taken in path] + found
        return found

    def _renamed_event(self, permutation: int, taken: TakenAction) -> TakenAction:
        assert self.symmetry is not None
        operation, choice, number = parse_code(taken.code)
        if operation == LOCAL:
            actor, column = divmod(number, self.tables.local_columns)
            place = self.symmetry.group[permutation].places[actor]
            image_column = self.symmetry.local_column(permutation, column)
            code = LOCAL << CODE_BITS | place * self.tables.local_columns + image_column
        else:
            code = operation << CODE_BITS | self._renamed_option(permutation, number)
        if taken.state < 0:
            return TakenAction(code, -1)
        image, step = TakenAction(code, self.symmetry.states[taken.state][permutation]), self._step_of(taken)
        if step.alternatives:
            choice = self.symmetry.choice_of_image(permutation, step, choice, self._step_of(image))
        return image._replace(code=with_choice(code, choice))

    def _renamed_option(self, permutation: int, option: int) -> int:
        assert self.symmetry is not None
        if not self.tables.has_queues:
            return self.symmetry.messages[option][permutation]
        image = self.tables.options(self.symmetry.parcels[self.tables.option_content(option)][permutation])
        if self.tables.is_loss(option):
            return image[-1]
        message = self.symmetry.messages[self.steps.message_of(option)][permutation]
        return next(one for one in image if self.steps.message_of(one) == message)

    def _event(self, taken: TakenAction) -> Action:
        operation, choice, number = parse_code(taken.code)
        chosen = ""
        if taken.state >= 0:
            chosen = self.tables.transitions[self._step_of(taken).outcomes[choice].transition].choice
        return self.tables.make_action(
            operation, number if operation == LOCAL else self.steps.message_of(number), chosen
        )
