"""The compiled loops of the reduced search keep the states that the plain definition of normal forms leads to."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.engine.property_checks import PropertyChecker
from checker.engine.reductions import search
from checker.engine.reductions.normal import NormalForms
from checker.engine.reductions.search import ReducedSearch
from checker.engine.reductions.symmetry import ReducedState
from checker.engine.tables.tables import Tables, View
from checker.engine.watchdog import Limits, Watchdog
from checker.model.state_space import StateSpace
from checker.model.system import Bounds
from examples.raft_core import raft_core
from tests.example_counts import examples

from .crashing_systems import draw_crashing, parity
from .random_systems import draw_rules

KINDS = [("dead",), ("confluent",), ("dead", "confluent")]
FUSING = [("fused",), ("confluent", "fused"), ("dead", "confluent", "fused")]


def searched(rules: StateSpace, kinds: tuple[str, ...], *views: View) -> ReducedSearch:
    """The compiled search, gone through to its end, or to 3,000 states."""
    tables = Tables(rules, views)
    found = ReducedSearch(
        tables=tables,
        property_checker=PropertyChecker(tables, []),
        watch=Watchdog(Limits(states=3_000)),
        kinds=frozenset(kinds),
    )
    found.compile()
    found.run()
    found.close()
    return found


def plainly(forms: NormalForms, first: ReducedState) -> tuple[int, int, int]:
    """Return the numbers of representatives, of states that they represent, and of transitions, computed plainly."""
    start, _path, _turned, stands_for = forms.representative(first)
    met, todo, transitions = {start: stands_for}, [start], 0
    while todo:
        for _code, after in forms.follow(todo.pop()):
            transitions += 1
            state, _path, _turned, stands_for = forms.representative(after)
            if state not in met:
                met[state] = stands_for
                todo.append(state)
    return len(met), sum(met.values()), transitions


def assert_same(rules: StateSpace, kinds: tuple[str, ...], *views: View) -> ReducedSearch:
    """The search and the plain definition, by the same claims, find as many states and ways on."""
    found = searched(rules, kinds, *views)
    if found.complete:
        told = found.states, found.states_represented, found.counts.transitions
        assert told == plainly(found.forms, found.initial())
    return found


@settings(max_examples=examples(50), deadline=None, derandomize=True)
@given(seed=st.integers(0, 2**32))
def test_random_systems(seed: int) -> None:
    """On random systems, with and without loss, duplication, monitors and rules."""
    rules, _properties = draw_rules(seed)

    for kinds in KINDS:
        assert_same(rules, kinds)


def test_random_systems_that_crash() -> None:
    """On random systems, in a quarter of which restarts are fused."""
    fused = 0
    for seed in range(30):
        rules, _properties = draw_crashing(seed)
        for kinds in FUSING:
            fused += assert_same(rules, kinds, parity).claims.fuses

    assert fused >= 8 * len(FUSING)


@pytest.mark.parametrize("kinds", [*KINDS, ("symmetry",), ("dead", "confluent", "symmetry")])
@pytest.mark.parametrize(
    ("network", "budgets"),
    [
        ("unordered", {"timeouts": 1, "restarts": 1, "drops": 1}),
        ("unordered", {"timeouts": 1, "duplicates": 1}),
        ("ever-sent", {"timeouts": 1, "commands": 1}),
    ],
)
def test_raft_core(
    monkeypatch: pytest.MonkeyPatch, network: str, budgets: dict[str, int], kinds: tuple[str, ...]
) -> None:
    """A small Raft, whose servers are interchangeable; rows become wider on the way."""
    monkeypatch.setattr(search, "FLIGHT", 2)

    assert_same(StateSpace(system=raft_core(), bounds=Bounds(budgets), network=network), kinds)
