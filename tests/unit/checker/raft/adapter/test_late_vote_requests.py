"""A RequestVote shows the sender's own vote only if that server can still count it."""

import pytest

from checker import RaftAdapter, Unbounded, check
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
