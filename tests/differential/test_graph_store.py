"""The fast store with all transitions has the graph of the exact one, without the loops of single states."""

from __future__ import annotations

from collections import Counter

import pytest

from benchmarks.liveness import CyclicCounters
from checker.engine.graph import Graph
from checker.engine.store import graph_store
from checker.explore import ExactStates, Full, Limits, check
from checker.search.strategy import EveryTransition
from tests.example_counts import examples

from .fast_search import explore_fast
from .random_systems import draw_rules


def _edges(graph: Graph | None) -> Counter[object]:
    assert graph is not None
    states = [graph.state(number) for number in range(graph.states)]
    edges = zip(graph.source.tolist(), graph.target.tolist(), range(graph.transitions), strict=True)
    return Counter(
        (states[source], graph.event(edge), states[target]) for source, target, edge in edges if source != target
    )


@pytest.mark.parametrize("depth", [2, 4])
@pytest.mark.parametrize("few_edges", [0, 10, graph_store.FEW_EDGES])
def test_both_stores_keep_the_same_graph(depth: int, few_edges: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(graph_store, "FEW_EDGES", few_edges)
    for seed in range(examples(40)):
        space, properties = draw_rules(seed)

        exact, fast = (
            explore_fast(space, properties, limits=Limits(depth=depth), strategy=Full(storage))
            for storage in (ExactStates(graph=True), EveryTransition())
        )

        assert _edges(exact.graph) == _edges(fast.graph), seed
        assert (exact.states, exact.transitions, exact.verdict) == (fast.states, fast.transitions, fast.verdict)


@pytest.mark.parametrize("limits", [Limits(), Limits(states=500)])
def test_edges_back_to_earlier_levels_find_their_targets(limits: Limits, monkeypatch: pytest.MonkeyPatch) -> None:
    at_the_end = check(CyclicCounters(3), limits=limits, strategy=Full(EveryTransition()))
    monkeypatch.setattr(graph_store, "FEW_EDGES", 0)

    by_level = check(CyclicCounters(3), limits=limits, strategy=Full(EveryTransition()))

    assert _edges(by_level.graph) == _edges(at_the_end.graph)
