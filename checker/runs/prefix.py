"""Brings live nodes to the end of a scenario. They cannot be given a state, so they repeat the moves that led to it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from attrs import field, frozen

from checker.errors import UsageError
from checker.model.live import LiveNodes, StaleState
from checker.model.state_space import GlobalState
from checker.model.step_runner import describe_error
from checker.model.system import ActorId, Event, State, Step
from checker.runs.moves import Move


class RecordedMove(NamedTuple):
    """A move in which an actor took `step`. The step has no state, so a scenario retains no old states for it."""

    move: Move
    step: Step


@frozen
class ReachedState(GlobalState):
    """A state together with the `prefix` of moves that leads the actors to it. Exhaustive searches use only the state.

    The prefix has only steps. The effect of the scenario's drops, cut links and holds is in `channels`.
    """

    prefix: tuple[RecordedMove, ...] = field(default=(), eq=False, repr=False)


class Prefix:
    """Repeats the *recorded* moves of *actors* at the start of each run on one set of live nodes.

    first_states, steps: the states before the prefix, and each of its steps as a `Watch` sees it.
    """

    def __init__(self, recorded: Sequence[RecordedMove], actors: Sequence[ActorId]) -> None:
        self._recorded, self._actors = recorded, actors
        self._last_states: list[State] = []
        self.first_states: list[State] = []
        self.steps: list[tuple[int, State, Event, Step]] = []

    def begin(self, nodes: LiveNodes, slot: int) -> list[State]:
        """Begin the run *slot*, and return its states after the prefix. Raise StaleState if the nodes diverge."""
        if self._last_states and (resumed := nodes.resume(slot, self._last_states)) is not None:
            return resumed
        initial, steps = nodes.begin(slot), []
        first = [initial[actor] for actor in self._actors]
        states = [*first]
        for move, expected in self._recorded:
            assert move.event is not None, "a prefix has only steps"
            name, before = self._actors[move.actor], states[move.actor]
            try:
                step = nodes.step(slot, name, before, move.event, move.choice or "") or Step(before)
            except UsageError:
                raise
            except Exception as error:
                raise StaleState(f"{name} raised {describe_error(error)} when it repeated step {move.number}") from None
            if not self._last_states and _effects(step) != _effects(expected):
                raise StaleState(f"{name} did not repeat step {move.number} of the scenario")
            steps.append((move.actor, before, move.event, step))
            states[move.actor] = step.state
        self.first_states, self.steps, self._last_states = first, steps, [*states]
        return states


def _effects(step: Step) -> tuple[object, ...]:
    return step.sends, step.marks, step.outputs, step.choice
