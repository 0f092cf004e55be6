"""Planted bugs are found in the reduced space too.

Each bug is searched with all reductions, and with one combination of one or two. The combinations rotate over the bugs.
"""

from __future__ import annotations

from collections import Counter
from itertools import combinations

import pytest

from checker.engine.reductions.choice import REDUCTIONS
from checker.explore import Limits, Reduced, Report, check
from checker.raft.mutants import MUTANTS, Mutant

from .mutant_cases import by_name, group_of

EVERY = REDUCTIONS
COMBINATIONS = (*combinations(REDUCTIONS, 1), *combinations(REDUCTIONS, 2))

BREAKING = tuple(mutant for mutant in MUTANTS if mutant.goal is None)
BY_NAME = by_name(BREAKING)
BY_GOAL = by_name(mutant for mutant in MUTANTS if mutant.goal is not None)


def search(mutant: Mutant, *kinds: str, mutated: bool = True, max_states: int | None = None) -> Report:
    """Look for the planted bug in the space reduced by *kinds*."""
    system = mutant.system(mutated=mutated)
    return check(
        system,
        properties=mutant.properties_of(system),
        bounds=mutant.bound,
        network=mutant.network,
        initial=mutant.start(system),
        goal=mutant.goal,
        limits=Limits(states=max_states),
        strategy=Reduced(kinds),
    )


def combination_of(mutant: Mutant) -> tuple[str, ...]:
    return COMBINATIONS[group_of(mutant, len(COMBINATIONS))]


@BY_NAME
def test_with_every_reduction_it_is_found(mutant: Mutant) -> None:
    """The same property falls; its trace was replayed in the full space, and is no shorter than the shortest."""
    report = search(mutant, *EVERY)

    assert report.verdict == "fail"
    assert report.violations[0].property == mutant.breaks
    assert all(len(failure.schedule) >= mutant.steps for failure in report.violations)


@BY_NAME
def test_by_one_or_two_reductions_it_is_found(mutant: Mutant) -> None:
    """The same property falls. The run is a shortest one, unless a reduction takes some events at once."""
    kinds = combination_of(mutant)

    report = search(mutant, *kinds)

    assert report.verdict == "fail", kinds
    assert report.violations[0].property == mutant.breaks, kinds
    assert all(len(failure.schedule) >= mutant.steps for failure in report.violations), kinds
    if report.shortest or set(kinds) <= {"dead", "covered"}:
        assert len(report.violations[0].schedule) == mutant.steps, kinds


def test_each_combination_of_reductions_has_several_mutants() -> None:
    mutants = Counter(map(combination_of, BREAKING))

    assert [kinds for kinds in COMBINATIONS if mutants[kinds] < 3] == []


@BY_GOAL
@pytest.mark.parametrize("kinds", [("dead",), EVERY])
def test_a_prevented_goal_is_not_reached_in_the_reduced_space(mutant: Mutant, kinds: tuple[str, ...]) -> None:
    """The correct rules reach the goal there too; with the bug, all of the reduced space is without it."""
    correct, mutated = (search(mutant, *kinds, mutated=mutated) for mutated in (False, True))

    assert correct.reached is not None
    assert len(correct.reached.schedule) >= mutant.steps
    assert len(correct.reached.schedule) == mutant.steps or "confluent" in correct.reduced_by
    assert (mutated.verdict, mutated.complete, mutated.reached, mutated.violations) == ("fail", True, None, ())


def test_a_search_on_a_refuted_claim_is_given_up_early() -> None:
    """Messages that were taken for dead are not; that is known before there are fifty thousand states, though the
    search that left them out would find ten million.
    """
    mutant = next(mutant for mutant in MUTANTS if mutant.name == "counts_stale_acknowledgements")

    report = search(mutant, "dead", "covered", max_states=50_000)

    assert (report.verdict, report.states) == ("fail", 7_210)
