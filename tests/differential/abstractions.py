"""Builds the abstraction of a network."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from checker.engine.proofs.network_abstraction import NetworkAbstraction
from checker.engine.reductions.choice import REDUCTIONS
from checker.engine.watchdog import Limits, Watchdog
from checker.model.properties import AnyProperty
from checker.model.state_space import StateSpace
from checker.search.problem import Predicates, SearchProblem
from checker.search.slices import search_slice
from checker.traces.replay import Properties, replay_in_space

WITHOUT_SYMMETRY = tuple(name for name in REDUCTIONS if name != "symmetry")


def abstraction(
    rules: StateSpace, properties: Iterable[AnyProperty], *, with_symmetry: bool = False, work: int = 1 << 62
) -> NetworkAbstraction:
    """Return the attempt to prove *properties* after so much *work*."""
    checked = Properties.by_shape(properties)
    problem = SearchProblem(rules, checked, Predicates.of(None, (), ()), Watchdog(Limits()), True, 1)
    proof = NetworkAbstraction(
        **problem.new_parts(problem.watch),
        with_symmetry=with_symmetry,
        replay=lambda actions: replay_in_space(rules, checked, actions, tolerant=True),
        search_slice=partial(search_slice, problem, REDUCTIONS if with_symmetry else WITHOUT_SYMMETRY),
    )
    proof.advance(work)
    return proof
