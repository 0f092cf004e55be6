"""Searches a slice of a state space: the runs in which every actor stays within certain local states.

A violation in a slice is one of the whole space. A slice without a violation says nothing about the rest.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing

from attrs import evolve

from checker.engine.proofs.network_abstraction import SliceResult
from checker.engine.reductions.search import WORK_OF_A_STATE, ReducedSearch
from checker.engine.workers import Workers
from checker.model.step_runner import StateConstraint
from checker.search.problem import SearchProblem


def search_slice(
    problem: SearchProblem, reductions: Iterable[str], is_inside: StateConstraint, most_states: int
) -> SliceResult:
    """Search the slice of *problem* in which `is_inside(actor, state)` is true, up to *most_states* states."""
    watch, outer = problem.watch, problem.space.state_constraint
    constraint = is_inside if outer is None else lambda actor, state: outer(actor, state) and is_inside(actor, state)
    limits = evolve(watch.limits, states=min(most_states, watch.limits.states or most_states))
    part = evolve(
        problem,
        space=evolve(problem.space, state_constraint=constraint),
        watch=evolve(watch, limits=limits, level_sizes=[], on_progress=None),
        tables=[*problem.tables],  # other searches must not find steps in those of a slice, where some are missing
    )
    search = ReducedSearch(**part.new_parts(part.watch), kinds=frozenset(reductions), workers=Workers(part.workers))
    with closing(search):
        search.run()
        runs = [search.schedule(violation) for violation in search.discoveries.violations]
        steps = search.tables.distinct_steps  # Other searches have run most of them, so they are cheap.
        work = WORK_OF_A_STATE * (search.states + steps)
        return SliceResult(min(runs, key=len, default=None), search.complete, work)
