"""A RequestVote shows the sender's own vote only if that server can still count it."""

import pytest

from checker import Bounds, RaftAdapter, Unbounded, check
from examples import small_raft


class AsksAsFollower(small_raft.Server):
    """A late thread of an earlier campaign asks in the current term."""

    role_when_asking = "follower"

    def on_append(self, sender, **fields):
        super().on_append(sender, **fields)
        if self.term > 1 and self.vote == sender:
            self.role, self.votes = self.role_when_asking, {self.name}
            self.tell(sender, "request_vote", index=len(self.log), log_term=self.term_at(len(self.log)))


class AsksAsCandidate(AsksAsFollower):
    role_when_asking = "candidate"


@pytest.mark.parametrize(("kind", "violated"), [(AsksAsFollower, []), (AsksAsCandidate, ["one_vote_per_term"])])
def test_only_a_candidate_votes_twice_by_asking(kind, violated):
    raft = RaftAdapter(lambda names: small_raft.cluster(names, kind), server=small_raft.server, servers=3, trial=False)

    report = check(raft, strategy=Unbounded(runs=10, workers=1, recovery=False))

    assert [found.property for found in report.violations] == violated


class AsksAndGrants(small_raft.Server):
    """Two tasks of a candidate send in one step."""

    def on_request_vote(self, sender, **fields):
        if self.role == "candidate":
            self.tell(sender, "request_vote", index=len(self.log), log_term=self.term_at(len(self.log)))
            self.tell(sender, "vote_reply", grant=True)
        else:
            super().on_request_vote(sender, **fields)


def test_a_grant_counts_behind_a_request_of_the_same_step():
    raft = RaftAdapter(
        lambda names: small_raft.cluster(names, AsksAndGrants), server=small_raft.server, servers=3, trial=False
    )

    report = check(raft, bounds=Bounds({"timeouts": 2}))

    assert [(found.property, len(found.schedule)) for found in report.violations] == [("one_vote_per_term", 3)]


class AsksItselfLate(small_raft.Server):
    """s2 calls itself like any other voter. In its first campaign, a rival's request overtakes all of these calls."""

    def tick(self):
        if self.name == "s2" and self.term == 0 and self.ticks + 1 == small_raft.ELECTION_TICKS:
            self.role, self.term, self.ticks = "candidate", 1, 0
            self.save()
        else:
            super().tick()

    def on_request_vote(self, sender, **fields):
        is_overtaken = self.role == "candidate" and self.vote is None
        super().on_request_vote(sender, **fields)
        for peer in self.peers if is_overtaken and self.vote == sender else ():
            self.tell(peer, "request_vote", index=len(self.log), log_term=self.term_at(len(self.log)))


@pytest.mark.parametrize("search", [{"bounds": Bounds({"timeouts": 2})}, {"strategy": Unbounded(runs=30, workers=1)}])
def test_a_candidate_that_votes_for_a_rival_instead_of_itself_may_still_ask(search):
    raft = RaftAdapter(lambda names: small_raft.cluster(names, AsksItselfLate), server=small_raft.server, servers=3)

    report = check(raft, **search)

    assert [found.property for found in report.violations] == []
