"""hashicorp/raft runs with its goroutines, the same way each time."""

from __future__ import annotations

import subprocess

import pytest

from checker import PipeSystem, build_program
from checker.model.system import MESSAGE_DISCARDED, Local
from examples.hashicorp_raft import adapter
from scenarios import check_scenario
from scenarios.runner.files import load_to_run, run_loaded
from tests.unit.checker.pipes.walks import compare_runs


@pytest.fixture
def system():
    return PipeSystem([build_program(adapter.__file__)])


@pytest.mark.parametrize("header", ["", "requires: late_responses\n"])
def test_a_vote_outlasts_the_next_timeout_only_in_a_file_that_requires_late_responses(header):
    text = f"scenario: a late vote\nsystem: {adapter.__name__}:raft\n{header}\ntimeout s1\ntimeout s1\nsettle\n"

    (result,) = run_loaded(load_to_run(None, text=text)).instances

    assert (result.verdict, MESSAGE_DISCARDED in result.marks["s1"]) == ("pass", not header)


@pytest.mark.parametrize(
    ("settings", "events"),
    [
        ({}, "heartbeat command read remove"),
        ({"order": "paused", "prevote": False, "pipelines": True, "patience": 3}, "heartbeat command resume"),
        ({"order": "drawn", "prevote": False, "slow_disk": True}, "finish_write"),
    ],
)
def test_live_servers_answer_like_those_that_repeat_their_histories(settings, events, system):
    seen = compare_runs(system.with_settings(settings), runs=48, events=160)  # more nodes than can rest

    assert seen.keys() >= {"timeout", "restart", "fail_call", "message", *events.split()}


def test_the_seed_selects_the_orders_in_every_process_whatever_ran_before():
    def orders(seeds):
        system = PipeSystem([build_program(adapter.__file__)]).with_settings({"order": "paused"})
        return {seed: compare_runs(system.with_settings({"seed": seed}), runs=1, events=150) for seed in seeds}

    first = orders(range(8))

    assert first == orders(reversed(range(8)))
    assert any(seen != first[0] for seen in first.values())


def test_a_dropped_node_leaves_no_goroutine_behind(system):
    nodes, process = system.live(), str(system._connection.program().pid)

    def resident_kib(runs):
        for _ in range(runs):
            nodes.begin(0)
            for kind in "timeout", "restart", "timeout":
                nodes.take([(0, "s1", Local(kind), "")])
        return int(subprocess.check_output(["ps", "-o", "rss=", "-p", process]))

    assert resident_kib(1_000) + 30_000 > resident_kib(2_000)


def test_a_candidate_whose_own_vote_was_not_stored_may_vote_for_another():
    text = """scenario: the requests of s3 are out when the write of its vote fails
system: ../../examples/hashicorp_raft/adapter.py:raft
settings: prevote=false, slow_disk=true

timeout s3
finish_write s3
expect count(RequestVote from s3) > 0
disk s3 fail
campaign s2
exchange s2 s3
expect s2 is leader and s3.voted_for == s2
"""
    check_scenario(text, beside=__file__)


def test_an_entry_is_applied_between_snapshot_and_persist():
    text = """scenario: the sink is created, and only then is the snapshot written
system: ../../examples/hashicorp_raft/adapter.py:raft
settings: slow_disk=true

elect s1
client c1 write to s1 as x => ok
eventually all has applied x
client c1 append to s1 as y
exchange s1 s2 until s1 has committed y
disk s2 hold
compact s2
exchange until s2 has applied y
disk s2 release 1
expect s2.pending_writes == 1 and s2.first == 1
disk s2 release
exchange
expect s2.first > 1
"""
    check_scenario(text, beside=__file__)


def test_queued_changes_may_make_the_leader_the_only_voter_within_one_step():
    text = f"""scenario: s2 is demoted and promoted in the step that commits the removal of s3
system: {adapter.__name__}:raft

elect s1
exchange
reconfigure remove s3 to s1
deliver AppendEntries s1 -> s2
reconfigure learner s2 to s1
reconfigure add s2 to s1
deliver AppendEntriesResponse s2 -> s1
expect s1.commit == 5 and s1.members contains s2
"""

    (result,) = run_loaded(load_to_run(None, text=text)).instances

    assert ([failure.check for failure in result.failures], result.verdict) == ([], "pass")


@pytest.mark.parametrize("prevote", ["true", "false"])
def test_a_candidate_left_by_an_earlier_transfer_times_out_before_recovery_demands_another(prevote):
    text = f"""scenario: until its election timeout, s2 stays a candidate beside its leader, and ignores TimeoutNow
system: ../../examples/hashicorp_raft/adapter.py:raft
settings: prevote={prevote}, outsiders=1
servers: 2

timeout s1
reconfigure learner s2 to s1
exchange
transfer s1 -> s2
deliver TimeoutNow s1 -> s2
drop RequestVote s2 -> s1
restart s1
timeout s1
exchange
expect s1 is leader and s2 is candidate
recovers
"""
    check_scenario(text, beside=__file__)
