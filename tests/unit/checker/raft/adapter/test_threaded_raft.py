"""A Raft on threads: a held thread causes no false alarm, and shows a race."""

from __future__ import annotations

import pytest

from checker import Deliver, Local, Unbounded, check
from checker.model.preemption import PREEMPTION
from checker.model.system import as_steps
from examples.threaded_raft import careless, raft


def test_sampled_runs_that_hold_threads_find_nothing_in_a_right_raft():
    report = check(raft, properties=raft.properties, network=raft.network, strategy=Unbounded(runs=10, workers=1))

    assert not report.violations, str(report)


@pytest.mark.parametrize(("adapter", "role"), [(raft, "candidate"), (careless, "leader")])
def test_a_vote_whose_thread_is_held_counts_in_a_later_term_only_at_the_careless_server(adapter, role):
    with PREEMPTION.only_if(False):
        (stands,) = as_steps(adapter.step("s1", adapter.initial("s1"), Local("timeout")))
        (votes,) = as_steps(adapter.step("s2", adapter.initial("s2"), Deliver("s1", stands.sends[0].message)))
    arrivals = as_steps(adapter.step("s1", stands.state, Deliver("s2", votes.sends[0].message)))
    held = next(step for step in arrivals if "count_vote is held at its start" in step.choice)

    with PREEMPTION.only_if(False):
        (again,) = as_steps(adapter.step("s1", held.state, Local("timeout")))
        ends = as_steps(adapter.step("s1", again.state, Local("loop_turn")))

    assert {(step.state.role, step.state.term) for step in ends} == {(role, 2)}
