"""The kernel explores exactly the graph that `state_space.py` defines."""

from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.explore import ExactStates, Full, Limits, Report
from checker.model.state_space import StateSpace
from checker.model.system import Bounds
from checker.traces.replay import Properties, replay
from examples.raft_core import election_safety, raft_core
from tests.example_counts import examples

from .fast_search import DEPTH, explore_fast
from .random_systems import Explored, draw_rules, explore_plainly


def assert_same_graph(fast: Report, plain: Explored) -> None:
    """State by state and edge by edge."""
    graph = fast.graph
    assert graph is not None
    states = [graph.state(number) for number in range(graph.states)]
    edges = zip(graph.source.tolist(), graph.target.tolist(), range(graph.transitions), strict=True)
    assert set(states) == plain.states
    assert len(states) == len(plain.states)
    assert Counter((states[source], graph.event(edge), states[target]) for source, target, edge in edges) == plain.edges
    assert (fast.transitions, fast.depth) == (plain.edges.total(), plain.depth)
    assert fast.deadlocks == plain.deadlocks


@settings(max_examples=examples(60), deadline=None, derandomize=True)
@given(seed=st.integers(0, 2**32))
def test_random_systems(seed: int) -> None:
    """On random systems: the same states, edges, deadlocks and violations, at the same depth; and both stores agree."""
    compare_on_random_system(seed)


@settings(max_examples=1_000, deadline=None)
@given(seed=st.integers(0, 2**32))
def test_many_random_systems(seed: int) -> None:
    """The same on other systems each time."""
    compare_on_random_system(seed)


def compare_on_random_system(seed: int) -> None:
    """Draw a system from *seed*, and compare what the kernel and the plain semantics find in it."""
    rules, properties = draw_rules(seed)

    plain = explore_plainly(rules, Properties.by_shape(properties), DEPTH)
    fast = explore_fast(rules, properties, limits=Limits(depth=DEPTH), strategy=Full(ExactStates(graph=True)))
    hashed = explore_fast(rules, properties, limits=Limits(depth=DEPTH), strategy=Full(workers=2))

    assert_same_graph(fast, plain)
    assert {failure.property: len(failure.schedule) + 1 for failure in fast.violations} == plain.broken
    assert [(failure.property, failure.reason, failure.schedule) for failure in hashed.violations] == [
        (failure.property, failure.reason, failure.schedule) for failure in fast.violations
    ]
    assert (hashed.states, hashed.transitions, hashed.deadlocks, hashed.complete, hashed.verdict) == (
        fast.states,
        fast.transitions,
        fast.deadlocks,
        fast.complete,
        fast.verdict,
    )


@settings(max_examples=examples(30), deadline=None, derandomize=True)
@given(seed=st.integers(0, 2**32))
def test_from_the_middle(seed: int) -> None:
    """An exploration that begins in the middle of a run finds what the plain one finds from there."""
    rules, properties = draw_rules(seed)
    run = replay(rules.system, [], properties=properties, bounds=rules.bounds, network=rules.network)
    state = run.states[0]
    middle = next((transition.state for transition in rules.transitions(state)), state)
    later = StateSpace(
        system=rules.system,
        bounds=Bounds({"ticks": 1}),
        network=rules.network,
        blocked=rules.blocked,
        monitors=rules.monitors,
        step_rules=rules.step_rules,
        start=middle,
    )

    plain = explore_plainly(later, Properties.by_shape(properties), DEPTH)
    fast = explore_fast(
        later, properties, limits=Limits(depth=DEPTH), strategy=Full(ExactStates(graph=True)), initial=middle
    )

    assert_same_graph(fast, plain)


@pytest.mark.parametrize(
    ("network", "budgets"),
    [
        ("unordered", {"timeouts": 1}),
        ("fifo", {"timeouts": 1, "commands": 1}),
        ("ever-sent", {"timeouts": 1}),
        ("unordered", {"timeouts": 1, "drops": 1, "duplicates": 1}),
        ("fifo", {"timeouts": 1, "drops": 1, "duplicates": 1, "restarts": 1}),
    ],
)
def test_raft_core(network: str, budgets: dict[str, int]) -> None:
    """A small Raft, on every network, with loss, duplication and restarts: the same graph."""
    rules = StateSpace(system=raft_core(), bounds=Bounds(budgets), network=network)

    plain = explore_plainly(rules, Properties.by_shape([election_safety]), 100)
    fast = explore_fast(rules, (election_safety,), strategy=Full(ExactStates(graph=True)))

    assert_same_graph(fast, plain)
    assert fast.verdict == "pass"
