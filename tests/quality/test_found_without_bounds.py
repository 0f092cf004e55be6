"""The search without bounds finds the planted bugs. It gets only their options, application and number of servers.

Runs are counted, not seconds, so the result is the same on every machine. `benchmarks/planted_bugs.py` has the times.
"""

import pytest

from benchmarks.planted_bugs import open_arguments
from checker import Unbounded, check
from checker.raft.mutants import MUTANTS

RUNS = 6_000  # about two minutes; the two hardest bugs show in about one run of 2,000
MISSED = {  # docs/project/performance.md counts them
    "changes_without_barrier",
    "believes_a_former_member",
    "leads_before_it_is_stored",
    "counts_its_vote_before_it_is_stored",
    "accepts_completions_of_earlier_terms",
}


@pytest.mark.parametrize(
    "mutant", [one for one in MUTANTS if one.goal is None and one.name not in MISSED], ids=lambda one: one.name
)
def test_a_planted_bug_is_found(mutant):
    report = check(**open_arguments(mutant, is_planted=True), strategy=Unbounded(runs=RUNS))

    assert report.verdict == "fail"
    assert report.violations[0].property != "deterministic_step"
