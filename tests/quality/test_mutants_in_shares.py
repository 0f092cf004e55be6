"""Planted bugs are found by a search in shares too, by runs that are as short.

The test takes a fixed sample of the bugs. `tests/differential` compares this search with that of one engine.
"""

from __future__ import annotations

from checker.raft.mutants import MUTANTS, Mutant
from tests.unit.checker.engine.distributed.shares import check_in_shares

from .mutant_cases import by_name, group_of


@by_name(mutant for mutant in MUTANTS if mutant.goal is None and group_of(mutant, 4) == 0)
def test_the_shortest_run_is_found(mutant: Mutant) -> None:
    """The same property falls, after as many events as for one engine."""
    system = mutant.system()

    report = check_in_shares(
        system,
        workers=3,
        properties=mutant.properties_of(system),
        bounds=mutant.bound,
        network=mutant.network,
        initial=mutant.start(system),
    )

    failure = report.violations[0]
    assert (failure.property, len(failure.schedule)) == (mutant.breaks, mutant.steps), failure.reason
