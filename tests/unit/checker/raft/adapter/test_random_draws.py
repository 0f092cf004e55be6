"""The searches of an adapted Raft vary the random numbers that decide something."""

import random

import pytest

from checker import Bounds, RaftAdapter, Unbounded, check
from examples.small_raft import Server, cluster, server


class ForgetsItsVoteByChance(Server):
    def on_request_vote(self, sender, **fields):
        if random.random() < 0.01:
            self.vote = None
        super().on_request_vote(sender, **fields)


class PicksAnAbsentPeer(Server):
    def tick(self):
        super().tick()
        if self.role == "leader":
            self.probed = {"s1": 1, "s2": 2}[random.choice(["s1", "s2", "s3"])]


def adapt(program):
    return RaftAdapter(lambda names: cluster(names, program), server=server, servers=3)


@pytest.mark.parametrize("program", [ForgetsItsVoteByChance, PicksAnAbsentPeer])
@pytest.mark.parametrize(
    "search", [{"bounds": Bounds({"timeouts": 2, "heartbeats": 1})}, {"strategy": Unbounded(runs=200)}]
)
def test_a_bug_behind_a_random_draw_is_found(program, search):
    (found, *_) = check(adapt(program), **search).violations

    assert found.is_confirmed and "random draw" in "\n".join(found.trace.schedule)
