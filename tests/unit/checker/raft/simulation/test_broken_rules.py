"""A broken rule of figure 2 fails every kind of search, even if no safety property is violated."""

import pytest

from checker import Bounds, RaftAdapter, Unbounded, check
from checker.model.properties import ExactProperties
from checker.search.known import without_known
from examples import small_raft
from tests.unit.checker.raft.simulation.test_witnesses import RefusesAfterClearingItsVote

ELECTION = Bounds({"timeouts": 1, "heartbeats": 1})
SEARCHES = pytest.mark.parametrize(
    "search", [{"bounds": ELECTION}, {"strategy": Unbounded(runs=5, workers=1, recovery=False)}], ids=["all", "sample"]
)


def adapted(program=RefusesAfterClearingItsVote, **arguments):
    return RaftAdapter(
        lambda names: small_raft.cluster(names, program), server=small_raft.server, servers=3, **arguments
    )


@SEARCHES
@pytest.mark.parametrize("stop_at_first", [True, False])
def test_a_broken_rule_fails(search, stop_at_first):
    report = check(adapted(), stop_at_first=stop_at_first, **search)

    assert (report.verdict, [found.property for found in report.violations]) == ("fail", ["one_vote"])
    assert report.departures == ()


@SEARCHES
def test_a_declared_deviation_is_legal(search):
    assert check(adapted(habits=["several_votes"]), **search).violations == ()


@SEARCHES
def test_an_ignored_rule_may_be_broken(search):
    raft = adapted()

    assert check(raft, properties=ExactProperties(raft.properties, ["one_vote"]), **search).violations == ()


def test_a_correct_raft_passes_an_exhaustive_search():
    assert check(adapted(small_raft.Server), bounds=ELECTION).verdict == "pass"


@pytest.mark.parametrize(
    ("entry", "verdict"),
    [("one_vote", "pass"), ("election_safety [after one_vote]", "pass"), ("election_safety [after applying]", "fail")],
)
def test_a_baseline_accepts_the_rule_behind_a_known_violation(entry, verdict):
    report = check(adapted(), bounds=ELECTION, stop_at_first=False)

    assert without_known(report, {entry: ""}, has_goal=False, is_interrupted=False).verdict == verdict
