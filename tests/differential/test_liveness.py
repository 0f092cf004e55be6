"""The search for fair loops agrees with the definition, and its graph has the events that the state space has."""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator

import numpy as np
import pytest
from attrs import evolve

from checker.engine.liveness.events import GraphEvents, fair_graph
from checker.engine.liveness.fair_graph import OUTSIDE, FairGraph, Mask
from checker.engine.liveness.lasso import Lasso, find_lasso
from checker.explore import ExactStates, Full, Limits
from checker.model.state_space import Delivery, GlobalState, LocalEvent, StateSpace
from checker.model.temporal import Fairness
from tests.example_counts import examples

from .fast_search import explore_fast
from .plain_liveness import PlainGraph
from .random_systems import draw_rules

STATES, EVENTS = 6, 4


def _mask(states: Iterable[int]) -> Mask:
    mask = np.zeros(STATES, np.bool_)
    mask[[*states]] = True
    return mask


def _draw_graph(chance: random.Random) -> PlainGraph:
    """Return a graph with few edges, so that it has several components. Some edges lead to unknown states."""
    edges = [
        (chance.randrange(STATES), chance.choice((*range(STATES), OUTSIDE)), chance.randrange(EVENTS))
        for _ in range(chance.randint(STATES, 3 * STATES))
    ]
    return PlainGraph(tuple(edges), (0, *(chance.choice((0, 1, 1, 2, 2)) for _ in range(EVENTS - 1))))


def _as_arrays(plain: PlainGraph) -> FairGraph:
    source, target, event = np.array(plain.edges, np.int64).T
    return FairGraph.of(STATES, source, target, event.astype(np.int32), np.array(plain.strengths, np.uint8))


@pytest.mark.parametrize("part", range(3))
def test_a_run_is_found_if_and_only_if_there_is_one(part: int) -> None:
    """The graphs and conditions are random. The plain definition confirms each run that is found."""
    found = 0
    for seed in range(examples(150)):
        chance = random.Random(3 * seed + part)
        plain = _draw_graph(chance)
        begin, inside, again = ({s for s in range(STATES) if chance.random() < part} for part in (0.6, 0.8, 0.6))

        lasso = find_lasso(_as_arrays(plain), _mask(begin), _mask(inside), _mask(again))

        assert (lasso is not None) == plain.has_violation(begin, inside, again), seed
        if lasso is not None:
            found += 1
            _check_lasso(plain, _as_arrays(plain), lasso, (begin, inside, again))
    assert found > 10


def _check_lasso(plain: PlainGraph, graph: FairGraph, lasso: Lasso, wish: tuple[set[int], set[int], set[int]]) -> None:
    begin, inside, again = wish
    path = [0, *graph.target[[*lasso.stem]].tolist()]
    loop = [path[-1], *graph.target[[*lasso.loop]].tolist()]
    assert graph.sources([*lasso.stem, *lasso.loop]).tolist() == path[:-1] + loop[:-1]
    assert loop[0] == loop[-1]
    assert {*loop} <= inside
    assert {*loop} & again
    assert any(path[at] in begin and {*path[at:]} <= inside for at in range(len(path)))
    assert plain.is_fair({*loop}, [plain.edges[graph.origin(edge)] for edge in lasso.loop])


def _name(space: StateSpace, action: object) -> tuple[object, ...]:
    match action:
        case LocalEvent(actor, kind):
            return actor, kind
        case Delivery(source, target, message):
            return source, target, message
    return ()


def _plain_edges(space: StateSpace, states: Iterable[GlobalState]) -> Iterator[tuple[object, ...]]:
    """Return every change by a named event, and every event that only the constraint makes impossible."""
    free = evolve(space, state_constraint=None, step_rules=(), monitors=())
    for state in states:
        possible = set()
        transitions = [*space.transitions(state)]
        changing = {_name(space, transition.action) for transition in transitions if transition.state != state}
        for transition in transitions:
            possible.add(_name(space, transition.action))
            if _name(space, transition.action) in changing:
                yield state, transition.state, _name(space, transition.action)
        bare = evolve(state, monitors=())
        for name in {_name(space, transition.action) for transition in free.transitions(bare)} - possible:
            yield state, None, name


def test_edges_have_the_events_of_the_state_space() -> None:
    """Random systems have the same events in the same states, also where a constraint takes them away."""
    cut_somewhere = 0
    for seed in range(examples(60)):
        space, properties = draw_rules(seed)
        if seed % 2:
            space = evolve(space, state_constraint=lambda _actor, state: state <= 1)
        report = explore_fast(space, properties, limits=Limits(depth=4), strategy=Full(ExactStates(graph=True)))
        assert report.graph is not None
        graph, events = report.graph, GraphEvents(report.graph)

        fair, cut = fair_graph(graph, Fairness(space.system))

        states = [graph.state(number) for number in range(graph.states)]
        names = _names_of(events)
        known = {
            (states[source], states[target] if target != OUTSIDE else None, names[event])
            for source, target, event in zip(
                fair.sources(np.arange(len(fair.target))).tolist(),
                fair.target.tolist(),
                fair.event.tolist(),
                strict=True,
            )
        }
        assert known == set(_plain_edges(space, states[: graph.expanded])), seed
        cut_somewhere += len(cut) > 0
    assert cut_somewhere > 3


def _names_of(events: GraphEvents) -> list[tuple[object, ...]]:
    tables = events.tables
    local = [(actor, kind.name) for actor in tables.actors for kind in tables.kinds]
    messages = [
        (tables.actors[ends[0]], tables.actors[ends[1]], tables.messages[number][1])
        for number, ends in enumerate(tables.message_ends)
    ]
    return [(), *local, *messages]
