"""Random systems of two or three tiny actors, and the plain exploration that the kernel is compared with."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from attrs import define, evolve, field, frozen

from checker.model.properties import Invariant, Monitor, MonitorMove, StepRule
from checker.model.state_space import (
    FAULTS,
    NETWORKS,
    EventFilter,
    GlobalState,
    StateSpace,
    Transition,
    check_invariant,
)
from checker.model.system import ActorId, Bounds, Deliver, Event, EventKind, Local, Send, State, Step
from checker.traces.replay import Properties


@frozen
class RandomSystem:
    """Actors whose steps were drawn at random. A message can only cause smaller ones, so that runs end."""

    actors: tuple[int, ...]
    local_kinds: tuple[EventKind, ...]
    table: Mapping[Hashable, Step | tuple[Step, ...] | str | None] = field(eq=False)

    def initial(self, actor: ActorId) -> State:
        """Everybody begins in state 0."""
        return 0

    def step(self, actor: ActorId, state: State, event: Event) -> Step | tuple[Step, ...] | None:
        """Return what was drawn. Messages are pairs of a number and the source."""
        key: Hashable = (event.kind, event.number) if isinstance(event, Local) else ("lost", 0)
        if isinstance(event, Deliver):
            key = (event.source, event.message)
        drawn = self.table[actor, state, key]
        if isinstance(drawn, str):
            raise ValueError(drawn)
        return drawn


def draw_system(chance: random.Random, kinds: tuple[EventKind, ...], numbers: int) -> RandomSystem:
    """A system with 2 or 3 actors of 2 to 4 states, and up to 3 messages. Some events have several outcomes."""
    actors = tuple(range(chance.randint(2, 3)))
    states, messages = chance.randint(2, 4), chance.randint(1, 3)
    table: dict[Hashable, Step | tuple[Step, ...] | str | None] = {}

    def draw(limit: int) -> Step | tuple[Step, ...] | str | None:
        if chance.random() < 0.15:
            return None
        if chance.random() < 0.01:
            return "cannot"
        if chance.random() < 0.15:
            return tuple(evolve(draw_step(limit), choice=name) for name in "abc"[: chance.randint(1, 3)])
        return draw_step(limit)

    def draw_step(limit: int) -> Step:
        many = chance.choice((0, 0, 1, 1, 2)) if limit else 0
        sends = tuple(Send(chance.choice(actors), chance.randrange(limit)) for _ in range(many))
        return Step(chance.randrange(states), sends, disconnects=chance.random() < 0.1)

    for actor in actors:
        for state in range(states):
            for kind in kinds:
                for number in range(numbers):
                    table[actor, state, (kind.name, number)] = draw(messages if kind.budget else 0)
            table[actor, state, ("lost", 0)] = draw(1)
            for source in actors:
                for message in range(messages):
                    table[actor, state, (source, message)] = draw(message)
    return RandomSystem(actors, kinds, table)


def draw_rules(
    seed: int, networks: Sequence[str] = NETWORKS
) -> tuple[StateSpace, tuple[Invariant | Monitor | StepRule, ...]]:
    """Rules for a random system: any network, budgets, blocked channels, limits, and properties that may break."""
    chance = random.Random(seed)
    free = (EventKind("spin"),) if chance.random() < 0.3 else ()
    kinds = (EventKind("tick", "ticks", numbered=chance.random() < 0.5), EventKind("tock", "tocks"), *free)
    system = draw_system(chance, kinds, numbers=3)
    network = chance.choice(networks)
    budgets = {"ticks": chance.randint(1, 2), "tocks": chance.randint(0, 1)}
    budgets |= {name: chance.randint(0, 1) for name in FAULTS[network]}
    channels = [(source, target) for source in system.actors for target in system.actors]
    blocked = frozenset(chance.sample(channels, chance.choice((0, 0, 1))))
    pairs = {(kind.name, actor) for kind in kinds for actor in system.actors if chance.random() < 0.8}
    vary = EventFilter(local=pairs, drop=chance.random() < 0.8) if chance.random() < 0.3 else EventFilter()
    limit = chance.randint(1, 3)
    properties = draw_properties(chance)
    sorted_properties = Properties.by_shape(properties)
    rules = StateSpace(
        system=system,
        bounds=Bounds(budgets),
        network=network,
        blocked=blocked,
        allow=vary,
        state_constraint=(lambda actor, state: state <= limit) if chance.random() < 0.3 else None,
        monitors=sorted_properties.monitors,
        step_rules=sorted_properties.step_rules,
    )
    return rules, properties


def draw_properties(chance: random.Random) -> tuple[Invariant | Monitor | StepRule, ...]:
    """A monitor, invariants with and without it, and a step rule; each may break, or raise."""
    moves = {(state, seen): (chance.randrange(3), chance.random() < 0.05) for state in range(3) for seen in range(4)}
    forbidden = {tuple(chance.randrange(2) for _ in range(3)) for _ in range(2)}
    bad = (chance.randrange(3), chance.randrange(4), chance.randrange(4))

    def advance(state: int, seen: int) -> MonitorMove:
        after, broken = moves[state, seen]
        return MonitorMove(after, "bad move" if broken else None)

    def observe(actor: ActorId, before: State, event: Event, step: Step) -> Any:
        return step.state if step.state != before else None

    monitor = Monitor("moves", 0, observe, advance)

    def parities(views: Mapping[ActorId, int], history: Any) -> str | None:
        return "forbidden parities" if (*views.values(), 0)[:3] in forbidden else None

    def with_history(views: Mapping[ActorId, int], history: Any) -> str | None:
        if history == bad[0] and views[0] == bad[1]:
            raise RuntimeError("cannot judge")
        return None

    def rule(actor: ActorId, before: State, event: Event, step: Step) -> str | None:
        return "bad step" if (actor, before, step.state) == bad else None

    return (
        monitor,
        Invariant("parities", parities, view=lambda actor, state: int(str(state)) % 2),
        Invariant("with_history", with_history, monitor=monitor),
        StepRule("rule", rule),
    )


@define
class Explored:
    """The result of the plain exploration."""

    states: set[GlobalState]
    edges: Counter[tuple[GlobalState, object, GlobalState]]
    depth: int
    deadlocks: int
    broken: dict[str, int]  # the depth at which each property first breaks


def explore_plainly(rules: StateSpace, properties: Properties, max_depth: int) -> Explored:
    """Breadth first through `state_space.py`, levels counted from 1."""
    first = rules.initial()
    found = Explored({first}, Counter(), 1, 0, {})
    _judge(rules, properties, first, 1, found)
    level = [first]
    for depth in range(1, max_depth + 1):
        following: list[GlobalState] = []
        for state in level:
            transitions = list(rules.transitions(state))
            found.deadlocks += not transitions
            for transition in transitions:
                _follow(rules, properties, state, transition, depth + 1, found, following)
        if not following:
            break
        level, found.depth = following, depth + 1
    return found


def _follow(
    rules: StateSpace,
    properties: Properties,
    state: GlobalState,
    transition: Transition,
    depth: int,
    found: Explored,
    following: list[GlobalState],
) -> None:
    found.edges[state, transition.action, transition.state] += 1
    for finding in transition.violations:
        found.broken.setdefault(finding.property, depth)
    if transition.state not in found.states:
        found.states.add(transition.state)
        following.append(transition.state)
        _judge(rules, properties, transition.state, depth, found)


def _judge(rules: StateSpace, properties: Properties, state: GlobalState, depth: int, found: Explored) -> None:
    for invariant in properties.invariants:
        if check_invariant(rules.system, invariant, state) is not None:
            found.broken.setdefault(invariant.name, depth)
