"""The random simulation of an adapter blames a server only for its own faults."""

from functools import partial

import pytest

from checker import RaftAdapter, Unbounded, check
from examples import small_raft

pytestmark = pytest.mark.extended


class SendsNegativeIndex(small_raft.Server):
    def tell(self, peer, kind, **fields):
        super().tell(peer, kind, **fields | ({"index": -7} if self.term > 3 and kind == "append" else {}))


def test_an_impossible_value_is_not_reported_as_an_exception_of_the_server():
    raft = RaftAdapter(partial(small_raft.cluster, program=SendsNegativeIndex), server=small_raft.server, servers=3)

    (violation,) = check(raft, strategy=Unbounded(runs=50, workers=1)).violations

    assert "shows an impossible value" in violation.reason
    assert "raised" not in str(violation)


def test_the_rules_of_figure_2_can_be_the_properties_of_a_random_simulation():
    raft = RaftAdapter(small_raft.cluster, server=small_raft.server, servers=3)

    report = check(raft, properties=raft.rules, strategy=Unbounded(runs=5, workers=1))

    assert report.verdict == "pass"
