"""Lets a search restart the servers that a scenario has crashed, in a system without the event `crash`.

In such a system, `restart` is the crash and the recovery at once, so no state says that a server is down. A scenario
keeps that fact beside the state. A search has only states, so `Down` wraps the state until the restart.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Final, TypeVar, cast

import attrs
from attrs import evolve, frozen

from checker.model.abilities import delegate_to, state_reader
from checker.model.lanes import shared_nodes
from checker.model.live import Chooser, LiveNodes, SteppedNodes
from checker.model.properties import Monitor, Predicate, StepRule
from checker.model.real_types import without_real_types
from checker.model.system import (
    ActorId,
    Deliver,
    Event,
    Local,
    State,
    Step,
    Steps,
    System,
)

T = TypeVar("T")
CRASH: Final = Local("crash")  # only a prefix has it


@frozen
class Down:
    """The state of a crashed server."""

    state: State


def unwrapped(state: State) -> State:
    """Return *state* as its system knows it."""
    return state.state if isinstance(state, Down) else state


class WithCrashed:
    """*system*, in which a server that is `Down` can only restart. Its messages are lost, unless *is_reliable*."""

    def __init__(self, system: Any, is_reliable: bool) -> None:  # Any: a `System` with any of its optional methods
        self._system: System = system
        self._is_reliable = is_reliable
        self.actors, self.local_kinds, self.initial = system.actors, system.local_kinds, system.initial
        if hasattr(system, "describe_state"):
            self.describe_state = _SeesThrough(system.describe_state)

    __getattr__ = delegate_to(
        "_system",
        *("describe_message", "ignored", "states_per_step", "validate_network"),
        *("name_in_reports", "crash_effects", "unexplored_races", "not_explored"),
        hidden_difference="_hidden_difference",
        live="_live",
    )

    def _hidden_difference(self, state: State) -> Any:
        return cast(Any, self._system).hidden_difference(unwrapped(state))

    def _live(self) -> LiveNodes | None:
        nodes = shared_nodes(self._system)
        return None if isinstance(nodes, SteppedNodes) else _LiveWithCrashed(self, nodes)

    def __reduce__(self) -> tuple[Any, ...]:
        return WithCrashed, (self._system, self._is_reliable)

    def step(self, actor: ActorId, state: State, event: Event) -> Step | Steps | None:
        """Return the reaction of *actor*."""
        if not isinstance(state, Down) or event == Local("restart"):
            return self._system.step(actor, unwrapped(state), event)
        return self.step_while_down(state, event)

    def step_while_down(self, state: Down, event: Event) -> Step | None:
        """Return the reaction of a crashed server to anything but its restart."""
        return Step(state, marks=("lost",)) if isinstance(event, Deliver) and not self._is_reliable else None

    def read(self, state: State, question: Callable[[Any], Any]) -> Any:
        """Return the answer to *question* about what *state* stands for."""
        return state_reader(self._system)(unwrapped(state), question)


class _LiveWithCrashed(LiveNodes):
    """The live nodes of *system*. *nodes* are those of the system that it wraps."""

    def __init__(self, system: WithCrashed, nodes: LiveNodes) -> None:
        self._system, self._nodes, self.width = system, nodes, nodes.width

    def begin(self, run: int) -> Mapping[ActorId, State]:
        return self._nodes.begin(run)

    def step(self, run: int, actor: ActorId, state: State, event: Event, chooser: Chooser) -> Step | None:
        if event == CRASH:
            return Step(Down(state))
        if not isinstance(state, Down) or event == Local("restart"):
            return self._nodes.step(run, actor, unwrapped(state), event, chooser)
        return self._system.step_while_down(state, event)

    def close(self) -> None:
        self._nodes.close()


@frozen
class _SeesThrough:
    """A function of an actor, its state, and perhaps an event and a step. It gets no `Down`, and no lost message."""

    function: Callable[..., Any]

    @property
    def func(self) -> Callable[..., Any]:
        """The function as its author wrote it, under the name that `partial` has for it."""
        function = without_real_types(self.function)
        return function.func if isinstance(function, partial) else function

    def __call__(self, actor: ActorId, state: State, *step: Any) -> Any:
        if isinstance(state, Down) and step and isinstance(step[0], Deliver):
            return None
        return self.function(actor, unwrapped(state), *step)


def seeing_through(given: Iterable[T]) -> list[T]:
    """Return the *given* properties and predicates for a search of `WithCrashed`. They keep sharing their monitors."""
    known: dict[int, Any] = {}

    def changed(one: Any) -> Any:  # Any: a property of any kind, or a part of one
        if id(one) not in known:
            values = {field.name: getattr(one, field.name) for field in attrs.fields(type(one))}
            readers = {"check"} if isinstance(one, StepRule) else {"view", "observe"}
            changes = {name: _SeesThrough(values[name]) for name in readers & values.keys()}
            changes |= {name: changed(part) for name, part in values.items() if isinstance(part, Monitor | Predicate)}
            known[id(one)] = evolve(one, **changes)
        return known[id(one)]

    return [changed(one) for one in [*given]]
