"""A broken rule of figure 2 fails every kind of search, even if no safety property is violated."""

from types import SimpleNamespace

import pytest
from attrs import evolve

from checker import Bounds, RaftAdapter, Unbounded, check
from checker.model.properties import ExactProperties
from checker.raft.adapter.rules import RULES
from checker.raft.view import APPEND, MessageView
from checker.search.known import without_known
from examples import small_raft
from raftframe import Entry, Log

ELECTION = Bounds({"timeouts": 1, "heartbeats": 1})
SEARCHES = pytest.mark.parametrize(
    "search", [{"bounds": ELECTION}, {"strategy": Unbounded(runs=5, workers=1, recovery=False)}], ids=["all", "sample"]
)


class ClearsItsVoteSafely(small_raft.Server):
    """Clears its vote when it hears the leader, and votes for nobody else in that term."""

    def on_append(self, *given, **named):
        self.vote, self.closed_term = None, self.term
        super().on_append(*given, **named)

    def on_request_vote(self, *given, **named):
        if getattr(self, "closed_term", 0) < self.term:
            super().on_request_vote(*given, **named)


class VoterStoresNothing(small_raft.Server):
    def store(self, text):
        if self.role != "follower":
            super().store(text)


def adapted(program=ClearsItsVoteSafely, **arguments):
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


@pytest.mark.parametrize(("restarts", "violated"), [(0, []), (1, ["persistence"])])
def test_a_vote_must_be_stored_only_if_servers_restart(restarts, violated):
    raft = adapted(VoterStoresNothing)

    report = check(raft, properties=ExactProperties(), bounds=Bounds({"timeouts": 1, "restarts": restarts}))

    assert [found.property for found in report.violations] == violated


@pytest.mark.parametrize(("habits", "broken"), [([], True), (["remembers_matches"], False)])
def test_a_follower_commits_beyond_the_request_only_with_the_deviation(habits, broken):
    raft = adapted(small_raft.Server, habits=habits)
    old = evolve(raft.initial("s2").view, term=2, log=Log([Entry(1, "x")]))
    move = SimpleNamespace(stepper=raft.stepper, before=old, after=evolve(old, commit=1))
    move.received = MessageView(APPEND, term=2, index=0, entries=0, commit=1)

    assert (RULES["follower_commit"].check(move) is not None) == broken
