"""A Raft on threads: a held thread causes no false alarm, and shows a race."""

from __future__ import annotations

import pytest

from checker import Bounds, Unbounded, check
from examples.threaded_raft import careless, raft


@pytest.mark.slow
def test_sampled_runs_that_hold_threads_find_nothing_in_a_right_raft():
    report = check(raft, properties=raft.properties, network=raft.network, strategy=Unbounded(runs=10, workers=1))

    assert not report.violations, str(report)


@pytest.mark.slow
def test_a_search_finds_the_vote_that_is_counted_in_a_later_term():
    pair = careless.with_servers(2)

    report = check(pair, properties=pair.properties, network=pair.network, bounds=Bounds({"timeouts": 2}))

    assert " is held " in "\n".join(report.violations[0].trace.schedule)
