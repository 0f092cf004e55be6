"""The reduced space gives the verdicts of the full one, and shows the same views."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from checker.engine.reductions import search
from checker.explore import Full, Limits, Reduced, check
from checker.model.properties import Invariant, Monitor, StepRule
from checker.model.state_space import StateSpace
from checker.model.system import Bounds
from examples.raft_core import election_safety, raft_core
from tests.example_counts import examples

from .crashing_systems import draw_crashing
from .random_systems import draw_rules
from .same_verdicts import Seen, assert_same_verdicts, explore, role_term_log_commit

REDUCTIONS = [
    ("dead",),
    ("confluent",),
    ("dead", "confluent"),
    ("covered",),
    ("dead", "covered"),
    ("dead", "confluent", "covered"),
]
QUEUES = ("fifo", "tcp")
FUSING = [("fused",), ("dead", "fused"), ("confluent", "fused"), ("dead", "confluent", "covered", "fused")]


def explore_rules(
    rules: StateSpace, properties: tuple[Invariant | Monitor | StepRule, ...], reduce: tuple[str, ...]
) -> Seen:
    """Explore a random system. Its view is the parity of a state, so that some steps are invisible."""
    return explore(
        rules.system,
        lambda _actor, state: int(str(state)) % 2,
        properties=properties,
        bounds=rules.bounds,
        network=rules.network,
        blocked=rules.blocked,
        allow=rules.allow,
        state_constraint=rules.state_constraint,
        limits=Limits(states=40_000),
        strategy=Reduced(reduce),
    )


@settings(max_examples=examples(60), deadline=None, derandomize=True)
@given(seed=st.integers(0, 2**32), watched=st.booleans())
def test_random_systems(seed: int, watched: bool) -> None:
    """On random systems, with and without loss, duplication, monitors and rules; without confluence, runs as short."""
    compare_on_random_system(seed, watched)


@settings(max_examples=600, deadline=None)
@given(seed=st.integers(0, 2**32), watched=st.booleans())
def test_many_random_systems(seed: int, watched: bool) -> None:
    """The same on other systems each time."""
    compare_on_random_system(seed, watched)


def compare_on_random_system(seed: int, watched: bool) -> None:
    """Draw a system from *seed*, and compare each reduced search of it with the full one."""
    rules, properties = draw_rules(seed)
    asked = properties if watched else ()
    full = explore_rules(rules, asked, ())
    assume(full.report.complete)

    for kinds in REDUCTIONS:
        reduced = explore_rules(rules, asked, kinds)
        assert_same_verdicts(reduced, full)
        assert reduced.report.states <= full.report.states
        if "confluent" not in kinds and rules.network not in QUEUES:
            assert reduced.lengths == full.lengths


@settings(max_examples=examples(50), deadline=None, derandomize=True)
@given(seed=st.integers(0, 2**32), watched=st.booleans())
def test_random_systems_with_queues(seed: int, watched: bool) -> None:
    """Messages that arrive in order, and connections that are lost, keep every verdict and view."""
    rules, properties = draw_rules(seed, QUEUES)
    asked = properties if watched else ()
    full = explore_rules(rules, asked, ())
    assume(full.report.complete)

    for kinds in (("dead",), ("confluent",), ("dead", "confluent")):
        reduced = explore_rules(rules, asked, kinds)
        assert_same_verdicts(reduced, full)
        assert reduced.report.states <= full.report.states
        assert reduced.report.reduced_by == kinds


@pytest.mark.parametrize(("first", "end", "least"), [(0, 12, 3), (12, 600, 90)])
def test_random_systems_that_crash(first: int, end: int, least: int) -> None:
    """On random systems in which restarts are mostly unseen; in a sixth of them, some are fused."""
    fused = 0
    for seed in range(first, end):
        rules, properties = draw_crashing(seed)
        full = explore_rules(rules, properties, ())
        if not full.report.complete:
            continue
        for kinds in FUSING:
            reduced = explore_rules(rules, properties, kinds)
            assert_same_verdicts(reduced, full)
            assert reduced.report.states <= full.report.states
            fused += "fused" in reduced.report.reduced_by

    assert fused >= least * len(FUSING)


@pytest.mark.parametrize(("first", "end"), [(0, 12), (12, 200)])
def test_claims_that_are_judged_while_the_search_goes_on(monkeypatch: pytest.MonkeyPatch, first: int, end: int) -> None:
    """Random systems, where claims are judged whenever there are twice as many states, from the first state on."""
    monkeypatch.setattr(search, "FIRST_CLAIM_CHECK", 1)
    compared = 0
    for seed in range(first, end):
        rules, properties = draw_rules(seed)
        full, reduced = (explore_rules(rules, properties, kinds) for kinds in ((), ("dead", "confluent", "covered")))

        if full.report.complete:
            assert_same_verdicts(reduced, full)
            compared += 1

    assert compared >= (end - first) * 3 // 4


@pytest.mark.parametrize("kinds", REDUCTIONS)
@pytest.mark.parametrize(
    ("network", "budgets"),
    [
        ("unordered", {"timeouts": 2}),
        ("unordered", {"timeouts": 1, "commands": 1}),
        ("unordered", {"timeouts": 1, "restarts": 1, "drops": 1}),
        ("unordered", {"timeouts": 1, "drops": 1, "duplicates": 1}),
        ("ever-sent", {"timeouts": 1, "commands": 1}),
        ("fifo", {"timeouts": 2}),
        ("fifo", {"timeouts": 1, "drops": 1, "duplicates": 1}),
        ("tcp", {"timeouts": 1, "disconnects": 1}),
    ],
)
def test_raft_core(network: str, budgets: dict[str, int], kinds: tuple[str, ...]) -> None:
    """A small Raft: the same tuples of role, term, log and commit index."""
    options = {"properties": [election_safety], "bounds": Bounds(budgets), "network": network}
    full = explore(raft_core(), role_term_log_commit, strategy=Full(), **options)

    reduced = explore(raft_core(), role_term_log_commit, strategy=Reduced(kinds), **options)

    assert_same_verdicts(reduced, full)


def test_all_that_safety_speaks_of() -> None:
    """A thousand of 3,378,034 states are left; they show each of the 664 tuples of role, term, log and commit index."""
    asked: dict[str, Any] = {"properties": [election_safety], "bounds": Bounds({"timeouts": 2, "commands": 1})}
    full = explore(raft_core(), role_term_log_commit, strategy=Full(), **asked)

    reduced = explore(raft_core(), role_term_log_commit, **asked)

    assert_same_verdicts(reduced, full)
    assert (len(reduced.views), reduced.report.states) == (664, 1_014)


@pytest.mark.parametrize(
    ("network", "kinds", "states"),
    [
        ("unordered", ("dead",), 2_101),
        ("unordered", ("dead", "confluent"), 607),
        ("unordered", ("covered",), 6_376),
        ("unordered", ("dead", "confluent", "covered"), 265),
        ("ever-sent", ("dead",), 631),
    ],
)
def test_reductions_leave_few_states(network: str, kinds: tuple[str, ...], states: int) -> None:
    """Of 33,052 states (17,041 where everything ever sent may arrive), few are left, and the report says why."""
    report = check(
        raft_core(),
        properties=[election_safety],
        bounds=Bounds({"timeouts": 2}),
        network=network,
        strategy=Reduced(kinds),
    )

    assert (report.verdict, report.complete, report.states <= states) == ("pass", True, True)
    assert (report.reduced_by, dict(report.not_reduced)) == (kinds, {})
