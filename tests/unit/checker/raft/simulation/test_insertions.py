"""Bursts of commands."""

from contextlib import closing

from checker.raft.simulation.insertions import BURSTS, BurstInserter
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
