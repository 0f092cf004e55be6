"""Bursts of commands, and timed runs of a Raft."""

from contextlib import closing

import pytest

from checker.raft.adapter import builtin
from checker.raft.simulation.insertions import BURSTS, BurstInserter
from checker.raft.simulation.timed import TimedRaftStrategy
from checker.raft.view import view_of
from examples import small_raft
from tests.differential.sampling import new_run, open_variant


def take(run, *events):
    for event in events:
        assert run.fire(0, event)
        run.settle(100)


def test_only_the_first_command_in_a_partition_becomes_a_burst():
    with closing(open_variant(small_raft.raft)) as variant:
        run = new_run(variant, 0)
        run.after_step = BurstInserter(variant.guide, run).after_step
        take(run, "timeout", "command")
        run.set_cut([(0, 1)])
        take(run, "command", "command")

        assert view_of(run.states[0]).log.last_index - 2 in BURSTS


@pytest.mark.parametrize("raft", [small_raft.raft, builtin.raft])
def test_lasting_faults_replace_leaders_in_timed_runs(raft):
    terms = set()
    with closing(open_variant(raft, raft.properties)) as variant:
        for seed in range(8):
            run = new_run(variant, seed)
            TimedRaftStrategy(variant.guide, run).take_phases(24)
            terms |= {view.term for view in map(view_of, run.states) if view.role == "leader"}

    assert max(terms) > 1
